import DqliteClient
import Synchronization
import TortureChecks
import UntidyPrograms

/// Measures the time since the start of the run.
struct RunClock: Sendable {
    let began: ContinuousClock.Instant

    /// All processes agree on this time, even if their simulated clocks differ.
    var now: Duration { self.began.duration(to: .now) - SimulatedSystem.clockError }
}

/// The state that all clients of a run share.
final class RunState: Sendable {
    private struct State {
        var acknowledgments: [Duration] = []
        var errors: [String: Int] = [:]
        var violations: [Violation] = []
        var backups = 0
        var responses = 0
        var faultEnd = Duration.zero
        var isOver = false
    }

    let clock: RunClock
    /// The factor by which the pauses of clients are longer than usual.
    let pace: Int
    /// The faults so far. Only the process that injects them knows them.
    let causes = CauseLog()
    private let state = Mutex(State())
    private let counter: Atomic<Int>

    /// - Parameters:
    ///   - began: The start of the run, which is the same in all processes.
    ///   - lastNumber: The number after which ``nextNumber()`` starts. Other processes of the run use other ranges.
    init(began: ContinuousClock.Instant = .now, lastNumber: Int = 0, pace: Int = 1) {
        self.pace = pace
        self.clock = RunClock(began: began)
        self.counter = Atomic(lastNumber)
    }

    /// Whether clients must stop.
    var isOver: Bool {
        get { self.state.withLock { $0.isOver } }
        set { self.state.withLock { $0.isOver = newValue } }
    }

    /// Sleeps for a duration, or until the run is over.
    func rest(_ duration: Duration) async throws {
        let end = self.clock.now + duration
        repeat {
            try await Task.sleep(for: min(end - self.clock.now, .milliseconds(500)))
        } while !self.isOver && self.clock.now < end
    }

    /// The planned end of the latest fault that can leave a replaced leader behind.
    var faultEnd: Duration {
        get { self.state.withLock { $0.faultEnd } }
        set { self.state.withLock { $0.faultEnd = newValue } }
    }

    /// Returns a number that is unique in the run.
    func nextNumber() -> Int { self.counter.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Records the time of an acknowledged write.
    func acknowledged() {
        let now = self.clock.now
        self.state.withLock { $0.acknowledgments.append(now) }
    }

    /// Counts a failed call by its error.
    func countError(_ error: any Error) {
        self.checkForUnverifiedPage(error)
        let name = Self.name(error)
        self.state.withLock { $0.errors[name, default: 0] += 1 }
    }

    /// A node names the damage that it finds. SQLite finds some only if a wrong page has reached it (rule 44).
    func checkForUnverifiedPage(_ error: any Error) {
        guard (error as? DqliteError)?.server?.message == "database disk image is malformed" else { return }
        self.report(Violation(.divergence, "SQLite has found a malformed page"))
    }

    /// Reports a finding, unless the run had given one of its causes at that time.
    func requireCause(for finding: Finding, at time: Duration) {
        guard !self.causes.hasAny(of: finding.causes, at: time) else { return }
        self.report(Violation(.unexplained, "at \(time.text), \(finding)"))
    }

    func countBackup() { self.state.withLock { $0.backups += 1 } }

    /// Counts the responses that were compared with plain SQLite.
    func countResponses(_ count: Int) { self.state.withLock { $0.responses += count } }

    func report(_ violation: Violation) { self.state.withLock { $0.violations.append(violation) } }

    var acknowledgments: [Duration] { self.state.withLock { $0.acknowledgments } }
    var backups: Int { self.state.withLock { $0.backups } }
    var responses: Int { self.state.withLock { $0.responses } }
    var errors: [String: Int] { self.state.withLock { $0.errors } }
    var violations: [Violation] { self.state.withLock { $0.violations } }

    private static func name(_ error: any Error) -> String {
        switch error {
        case let error as DqliteError:
            "\(error.code)\(error.server.map { " \($0.extendedResultCode)" } ?? ""), \(error.outcome)"
        default: "\(type(of: error))"
        }
    }
}

extension Outcome {
    /// Determines the outcome of a write from the error that it threw.
    init(_ error: any Error) {
        switch (error as? DqliteError)?.outcome {
        case .notCommitted: self = .failed
        case .committed: self = .acknowledged
        case .unknown: self = .unknown
        case nil where error is CommandLineClient.Failure: self = .unknown
        // The error of a workload rolls back its transaction.
        case nil: self = .failed
        }
    }
}

/// Identifies an operation, because each client performs one at a time.
private struct OperationKey: Hashable {
    var client: Int
    var began: Duration
}

/// Records the operations of a workload.
final class Recorder<Action: Codable & Hashable & Sendable>: Sendable {
    let run: RunState
    private let state = Mutex<[Operation<Action>]>([])
    /// A file with all operations. An operation that has ended is listed twice.
    private let journal: Journal?

    init(run: RunState, journal: String? = nil) throws {
        self.run = run
        self.journal = try journal.map { try Journal(path: $0) }
    }

    var history: [Operation<Action>] { self.state.withLock { $0 } }

    func record(_ operation: Operation<Action>) {
        self.journal?.append(operation)
        self.state.withLock { $0.append(operation) }
    }

    /// Records the operations in the journal of another process.
    ///
    /// - Returns: The number of acknowledged operations.
    func load(_ journal: String) throws -> Int {
        var operations: [OperationKey: Operation<Action>] = [:]
        for operation in try Journal.entries(Operation<Action>.self, path: journal) {
            operations[OperationKey(client: operation.client, began: operation.began)] = operation
        }
        for operation in operations.values { self.record(operation) }
        return operations.values.count { $0.outcome == .acknowledged }
    }

    /// Performs an operation and records its outcome.
    ///
    /// - Parameters:
    ///   - wanted: The action to record if the operation fails.
    ///   - body: Performs the operation and returns the action to record.
    func perform(client: Int, isWrite: Bool, _ wanted: Action, _ body: () async throws -> Action) async {
        let began = self.run.clock.now
        // A failed read has no effect and no result.
        var operation = Operation(
            client: client, began: began, ended: began, outcome: isWrite ? .unknown : .failed, action: wanted)
        self.journal?.append(operation)
        do {
            operation.action = try await body()
            operation.outcome = .acknowledged
            if isWrite { self.run.acknowledged() }
        } catch {
            self.run.countError(error)
            if isWrite { operation.outcome = Outcome(error) }
        }
        operation.ended = self.run.clock.now
        self.record(operation)
    }
}
