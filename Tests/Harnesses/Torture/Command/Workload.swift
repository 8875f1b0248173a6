import DqliteClient
import TestSupport
import TortureChecks

/// Random operations on a database, and a check of their results.
protocol Workload: Sendable {
    associatedtype Action: Codable & Hashable & Sendable

    /// The recorder of all operations.
    var recorder: Recorder<Action> { get }
    /// A write that never happened. If it is recorded as acknowledged, the check must report it as lost.
    var fabricatedAction: Action { get }
    /// The name of the database.
    var database: String { get }
    /// Statements that create the tables. They can run more than once.
    var schema: String { get }
    /// Performs a random operation.
    func step(_ client: WorkloadClient, random: inout SeededRandom) async
    /// Reads all data after the clients have stopped.
    func finish(_ client: WorkloadClient) async
    /// Returns the violations in the recorded operations.
    func check() -> [Violation]
}

extension RunState {
    /// Creates the workloads of a run.
    ///
    /// - Parameter journal: The beginning of the paths of the workloads' journals, or `nil` to write none.
    func workloads(journal: String? = nil) throws -> [any Workload] {
        [
            ListWorkload(recorder: try Recorder(run: self, journal: journal.map { $0 + "list.db" })),
            BankWorkload(recorder: try Recorder(run: self, journal: journal.map { $0 + "bank.db" })),
            SetWorkload(recorder: try Recorder(run: self, journal: journal.map { $0 + "set.db" })),
        ]
    }
}

extension Workload {
    /// The recorded operations in the order in which they ended.
    var history: [String] { self.recorder.history.sorted { $0.ended < $1.ended }.map(\.description) }

    /// Returns the durations of the operations that began and ended within a part of the run.
    func durations(from start: Duration, to end: Duration) -> [Duration] {
        self.recorder.history.filter { $0.began >= start && $0.ended <= end }.map { $0.ended - $0.began }
    }

    /// Records the operations of clients in another process. See ``RunState/workloads(journal:)``.
    func load(_ journal: String) throws -> Int { try self.recorder.load(journal + self.database) }

    /// The number of operations for each outcome.
    var outcomes: [Outcome: Int] { Dictionary(self.recorder.history.map { ($0.outcome, 1) }, uniquingKeysWith: +) }

    /// Records the fabricated write as acknowledged, in the middle of the run.
    func plantLostWrite() {
        let ends = self.recorder.history.map(\.ended).sorted()
        let middle = ends.dropFirst(ends.count / 2).first ?? .zero
        self.recorder.record(
            Operation(
                client: 0, began: middle, ended: middle + .milliseconds(1), outcome: .acknowledged,
                action: self.fabricatedAction))
    }
}

/// A client of a workload.
struct WorkloadClient: Sendable {
    let number: Int
    let client: DqliteClient

    /// Performs random operations until the run is over.
    func run(_ workload: some Workload, seed: UInt64, run: RunState) async {
        var random = SeededRandom(seed: seed &+ UInt64(self.number) &* 7919)
        while !run.isOver, !Task.isCancelled {
            await workload.step(self, random: &random)
            try? await run.rest(.milliseconds(random.below(8 * run.pace)))
        }
    }
}

extension DqliteClient {
    /// Runs statements as a transaction in a single request.
    func transact(_ statements: [String]) async throws {
        let sql = (["BEGIN IMMEDIATE"] + statements + ["COMMIT"]).joined(separator: "; ")
        try await self.withConnection { connection in
            _ = try await connection.execute(DqliteQuery(unsafeSQL: sql))
        }
    }
}
