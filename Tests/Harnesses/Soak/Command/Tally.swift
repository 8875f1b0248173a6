import BenchmarkSupport
import DqliteClient
import DqliteProtocol
import NodeProcess
import SoakChecks
import Synchronization

/// The progress of the clients of a run.
final class Tally: Sendable {
    enum Activity: String, CaseIterable {
        case write = "single writes"
        case transaction = "write transactions"
        case read = "single reads"
        case snapshot = "overlapping snapshots"
        case readTransaction = "overlapping read transactions"
        case liveResult = "results of live queries"
        case tenant = "tenants"
        case imported = "imports"
        case backup = "checked backups"
        case overload = "phases of overload"
        case sessionList = "lists of sessions"
    }

    /// The measurements since the last sample.
    struct Interval {
        /// The latencies of single writes and reads, in milliseconds.
        var latencies: [Activity: [Double]] = [:]
        /// The longest time that a writer has waited for a commit, including its retries.
        var longestPause = Duration.zero
    }

    private struct Actor: Hashable {
        var activity: Activity
        var number: Int
    }

    private struct State {
        var steps = Array(repeating: 0, count: Model.writers)
        var counts: [Activity: Int] = [:]
        var lastSuccess: [Actor: ContinuousClock.Instant] = [:]
        var retries = 0
        var interval = Interval()
    }

    /// The longest time without progress. It allows for several elections on a busy machine.
    static let timeout = Duration.seconds(120)

    private let state = Mutex(State())

    /// The last acknowledged step of each writer.
    var steps: [Int] { self.state.withLock { $0.steps } }
    /// A lower bound for the number of pages that were committed to the main database.
    var pages: Int { self.steps.reduce(0, +) * Model.pagesPerStep }
    var retries: Int { self.state.withLock { $0.retries } }

    func count(of activity: Activity) -> Int { self.state.withLock { $0.counts[activity] ?? 0 } }

    func acknowledge(step: Int, of writer: Int, after pause: Duration) {
        self.state.withLock { state in
            state.steps[writer] = step
            state.interval.longestPause = max(state.interval.longestPause, pause)
        }
    }

    /// Records a success. From now on, the task with this number must keep succeeding in this activity.
    func record(_ activity: Activity, by number: Int = 0, latency: Duration? = nil) {
        self.state.withLock { state in
            state.counts[activity, default: 0] += 1
            state.lastSuccess[Actor(activity: activity, number: number)] = .now
            if let latency { state.interval.latencies[activity, default: []].append(latency.inSeconds * 1000) }
        }
    }

    func takeInterval() -> Interval {
        self.state.withLock { state in
            defer { state.interval = Interval() }
            return state.interval
        }
    }

    /// Throws if a task has not succeeded for a long time.
    func checkProgress() throws {
        let oldest = self.state.withLock { $0.lastSuccess.min { $0.value < $1.value } }
        guard let (actor, time) = oldest, time + Self.timeout * 2 < .now else { return }
        throw HarnessFailure("task \(actor.number) has had no \(actor.activity.rawValue) for \(Self.timeout * 2)")
    }

    /// Runs `body` again after errors that a change of the leader or a slow machine can cause, until the timeout.
    ///
    /// An attempt that fails may have been committed, so `body` must be safe to repeat.
    func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
        let deadline = ContinuousClock.now + Self.timeout
        while true {
            do {
                return try await body()
            } catch let error as DqliteError where error.isPassing {
                if deadline < .now { throw error }
                self.state.withLock { $0.retries += 1 }
                try await Task.sleep(for: .milliseconds(50))
            }
        }
    }
}

extension DqliteError {
    /// Whether a healthy cluster can cause this error.
    fileprivate var isPassing: Bool {
        // A node returns the first two codes while it installs a snapshot, and a new leader the others.
        let codes = [FailureCode.interrupted, FailureCode.cannotOpen, FailureCode.noReceipt, FailureCode.responseLost]
        return self.with(outcome: .notCommitted).canBeRetried
            || codes.contains { $0 == self.server?.extendedResultCode }
    }
}
