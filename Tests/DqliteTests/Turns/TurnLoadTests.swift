import Dqlite
import DqliteTesting
import NIOCore
import Synchronization
import TestTraits
import Testing

/// Turns keep much of their speed beside closures that need the leader, and regain it after a stall (rule 86).
@Suite(.exclusive, .timeLimit(.minutes(10)), .serialized)
struct TurnLoadTests {
    /// Tasks on all instances that write in a loop, and try again at once after an error.
    private final class Load: Sendable {
        /// The time for which each closure computes.
        let work = Mutex(Duration.milliseconds(1))
        let isMixed = Atomic(false)
        let commits = Atomic(0)
        let errors = Atomic(0)
        let lastError = Mutex("")
        let isOver = Atomic(false)

        /// Each task counts its own closures. A shared counter would fall into step with the turns, and give all
        /// closures that need the leader to the same instance.
        func write(to database: DqliteDatabase, task: Int) async {
            for number in task... {
                if self.isOver.load(ordering: .relaxed) { return }
                let needsLeader = number.isMultiple(of: 25) && self.isMixed.load(ordering: .relaxed)
                do {
                    try await database.write { transaction in
                        let value: Int = try await transaction.value("SELECT n FROM hot")
                        try await Task.sleep(for: self.work.withLock { $0 })
                        try await transaction.execute(
                            needsLeader ? "INSERT INTO t VALUES (randomblob(16))" : "INSERT INTO t VALUES (1)")
                        try await transaction.execute("UPDATE hot SET n = \(value + 1)")
                    }
                    self.commits.add(1, ordering: .relaxed)
                } catch {
                    #expect((error as? DqliteError)?.outcome == .notCommitted, "\(error)")
                    self.lastError.withLock { $0 = "\(error)" }
                    self.errors.add(1, ordering: .relaxed)
                    try? await Task.sleep(for: .milliseconds(1))
                }
            }
        }

        /// Returns the commits per second during the next `count` commits, or during 20 s if those take longer.
        @discardableResult func rate(of count: Int) async throws -> Double {
            let (first, start) = (self.commits.load(ordering: .relaxed), ContinuousClock.now)
            while self.commits.load(ordering: .relaxed) < first + count, .now < start + .seconds(20) {
                try await Task.sleep(for: .milliseconds(5))
            }
            return Double(self.commits.load(ordering: .relaxed) - first) / ((.now - start) / .seconds(1))
        }
    }

    /// Expects that the rate after `change` is at least `share` of the rate before it.
    private func expect(
        share: Double, tasks: Int, roundTrip: TimeAmount, commits: Int, after change: (Load) async throws -> Void
    ) async throws {
        let schema = "CREATE TABLE t (n); CREATE TABLE hot AS SELECT 0 AS n"
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.callTimeout = .seconds(5) }
        try await TurnCluster.with(schema, roundTrip: roundTrip, weighs: true, configure: configure) { turns in
            let load = Load()
            try await withThrowingDiscardingTaskGroup { group in
                defer { load.isOver.store(true, ordering: .relaxed) }
                for task in 0..<tasks { group.addTask { await load.write(to: turns.all[task % 3], task: task) } }
                try await load.rate(of: sized(1, full: 2) * tasks)
                let before = try await load.rate(of: commits)
                try await change(load)
                let errors = load.errors.load(ordering: .relaxed)
                let after = try await load.rate(of: commits)
                let later = load.errors.load(ordering: .relaxed) - errors
                print(
                    "\(tasks) tasks: \(before), then \(after) commits/s; \(errors) + \(later) errors; \(turns.counts)")
                if isTimeSimulated { #expect(after >= share * before) }
                // A full-size load still has refusals for a while after its rate has returned.
                if isTimeSimulated, !isFullSize { #expect(later == 0) }
                if later > 0 { print("The last error: \(load.lastError.withLock { $0 })") }
            }
            let count = load.commits.load(ordering: .relaxed)
            #expect(try await turns.leader.value("SELECT n FROM hot", as: Int.self) == count)
        }
    }

    @Test func closureThatNeedsTheLeaderDoesNotSlowItsNeighbors() async throws {
        // The share is about 0.5. It varies with the seed, especially in a short run.
        let (share, commits) = sized((0.4, 180), full: (0.45, 1800))
        try await self.expect(share: share, tasks: 45, roundTrip: .milliseconds(30), commits: commits) {
            $0.isMixed.store(true, ordering: .relaxed)
            try await $0.rate(of: 45)
        }
    }

    @Test func rateReturnsAfterAStall() async throws {
        let (tasks, roundTrip) = sized((45, TimeAmount.milliseconds(100)), full: (450, .milliseconds(30)))
        try await self.expect(share: 0.9, tasks: tasks, roundTrip: roundTrip, commits: sized(2, full: 4) * tasks) {
            load in
            let usual = load.work.withLock { exchange(&$0, with: .milliseconds(150)) }
            try await Task.sleep(for: .seconds(4))
            load.work.withLock { $0 = usual }
            try await Task.sleep(for: .seconds(5))
        }
    }
}
