import Dqlite
import DqliteTesting
import Foundation
import NIOCore
import TestTraits
import Testing

/// Turns save round trips, and make nothing wait that would not wait without them (rule 86).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct TurnTimeTests {
    enum Workload: CaseIterable, Sendable {
        case pgbench, hotRow, parentWithChildren, checkout

        func run(in transaction: DqliteTransaction) async throws {
            let (read, update): (DqliteQuery, DqliteQuery) = ("SELECT n FROM hot", "UPDATE hot SET n = n + 1")
            switch self {
            case .pgbench:
                try await transaction.execute(update)
                _ = try await transaction.value(read, as: Int.self)
                for _ in 0..<2 { try await transaction.execute("UPDATE hot SET other = other + 1") }
                try await transaction.execute("INSERT INTO t (n) VALUES (CURRENT_TIMESTAMP)")
            case .hotRow:
                try await transaction.execute("UPDATE hot SET n = \(transaction.value(read, as: Int.self) + 1)")
            case .parentWithChildren:
                let id: Int = try await transaction.value("UPDATE hot SET n = n + 1 RETURNING n")
                for _ in 0..<3 { try await transaction.add(id) }
            case .checkout:
                var value: Int = try await transaction.value(read)
                for _ in 0..<4 {
                    value = try await transaction.value("INSERT INTO t VALUES (\(value)) RETURNING rowid")
                }
                try await transaction.add(value)
                try await transaction.execute(update)
            }
        }
    }

    private static let schema = "CREATE TABLE t (n); CREATE TABLE hot AS SELECT 0 AS n, 0 AS other"

    @Test(arguments: sampled(Workload.allCases))
    func fifteenTasksShareTheirRoundTrips(workload: Workload) async throws {
        let (count, roundTrip) = (sized(90, full: 900), Duration.milliseconds(isTimeSimulated ? 200 : 10))
        try await TurnCluster.with(Self.schema, roundTrip: TimeAmount(roundTrip), weighs: true) { turns in
            let time = try await ContinuousClock().measure {
                for result in await turns.run(
                    count, on: turns.all,
                    {
                        try await workload.run(in: $0)
                        _ = $1
                    })
                {
                    try result.get()
                }
            }
            print("\(workload): \(time / roundTrip / Double(count)) round trips; \(turns.counts)")
            #expect(try await turns.leader.value("SELECT n FROM hot", as: Int.self) == count)
            guard isTimeSimulated else { return }
            #expect(time / roundTrip / Double(count) <= 0.7)
            // The leader needs no turns, so it must not have done the work alone.
            #expect(turns.counts.replayed >= count / 2)
        }
    }

    @Test func singleStatementsOnAnIdleFollowerSoonTakeNoTurn() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(2), weighs: true) { turns in
            for number in 0..<30 { try await turns.follower.write(repeatable: true) { try await $0.add(number) } }
            #expect(try await turns.leader.numbers() == Array(0..<30))
            if isTimeSimulated { #expect(turns.counts.replayed <= 10) }
        }
    }

    @Test func closureCanWaitForAnEarlierWrite() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(10)) { turns in
            let follower = turns.follower
            let tasks = try await turns.leader.write { holder in
                _ = try await holder.numbers()
                // Only the one in the middle takes no turn.
                var tasks: [Task<Void, any Error>] = []
                for number in 0..<5 {
                    let earlier = tasks.last
                    tasks.append(
                        Task.detached {
                            if number == 2 { return try await follower.add(number) }
                            try await follower.write { transaction in
                                try await earlier?.value
                                try await transaction.add(number)
                            }
                        })
                    while try await turns.leader.cluster.sessions().sessions.count(where: \.awaitsWriteLock) <= number {
                        try await Task.sleep(for: .milliseconds(5))
                    }
                }
                return tasks
            }
            try await tasks.last?.value
            let order = try await turns.leader.values("SELECT n FROM t ORDER BY rowid", as: Int.self).collect()
            #expect(order == Array(0..<5))
        }
    }

    @Test func slowClosureMovesAndShowsItsChangesToNoReader() async throws {
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            $0.node.storage.transactionIdleLimit = .seconds(1)
        }
        try await TurnCluster.with(Self.schema, configure: configure) { turns in
            let local = turns.follower.reading(.local)
            // It takes longer than the leader lets a transaction be idle.
            try await turns.run(1, on: [turns.follower]) { transaction, _ in
                for number in 0..<8 {
                    try await transaction.add(number)
                    #expect(try await Task.detached { try await local.numbers() }.value == [])
                    try await Task.sleep(for: .milliseconds(200))
                }
            }[0].get()
            #expect(try await local.numbers() == Array(0..<8))
            #expect(turns.counts.moved == 1)
        }
    }

    @Test func statementKeepsItsTimeoutWhileItWaitsForTheLock() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            let (follower, failures) = (turns.follower, AsyncStream.makeStream(of: DqliteError?.self))
            let write = try await turns.leader.write { holder in
                _ = try await holder.numbers()
                let write = Task.detached {
                    try await follower.write(repeatable: true) { transaction in
                        let options = DqliteCallOptions(timeout: .milliseconds(50))
                        let error = await #expect(throws: DqliteError.self) {
                            try await transaction.execute("INSERT INTO t VALUES (1)", options: options)
                        }
                        failures.continuation.yield(error)
                        try await transaction.add(2)
                    }
                }
                let error = await failures.stream.first { _ in true } ?? nil
                #expect(error?.code == .deadlineExceeded && error?.outcome == .notCommitted)
                return write
            }
            try await write.value
            #expect(try await turns.leader.numbers() == [2])
        }
    }

    @Test(.realTime("SQL that takes time")) func statementKeepsItsTimeoutOnTheCopy() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            let error = await #expect(throws: DqliteError.self) {
                try await turns.follower.write { transaction in
                    _ = try await transaction.numbers()
                    try await transaction.execute(
                        "WITH s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 60000) SELECT count(*) FROM s",
                        options: DqliteCallOptions(timeout: .milliseconds(2)))
                }
            }
            #expect(error?.code == .deadlineExceeded && error?.outcome == .notCommitted)
        }
    }

    @Test func failoverDuringATurnAppliesEachWriteOnce() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(4)) { turns in
            let leader = try await turns.cluster.leader()
            try await inTasks(10) { task in
                for number in stride(from: task, to: 60, by: 10) {
                    try await turns.followers[task % 2].write(repeatable: true) { transaction in
                        try await transaction.add(number)
                        if number == 25 { turns.cluster.kill(leader) }
                        try await Workload.hotRow.run(in: transaction)
                    }
                }
            }
            #expect(try await turns.follower.numbers() == Array(0..<60))
            #expect(try await turns.follower.value("SELECT n FROM hot", as: Int.self) == 60)
        }
    }

    @Test(.realSockets) func closureThatBlocksItsThreadDelaysNoEarlierCommit() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(20)) { turns in
            let (leader, committed) = (turns.leader, DispatchSemaphore(value: 0))
            let block: @Sendable () -> Bool = { committed.wait(timeout: .now() + 20) == .success }
            let second = try await leader.write { transaction in
                try await transaction.add(1)
                return Task.detached {
                    try await leader.write { transaction in
                        _ = try await transaction.numbers()
                        return block()
                    }
                }
            }
            committed.signal()
            #expect(try await second.value)
        }
    }

    private actor Shop {
        private var calls = 0

        private func touch() { self.calls += 1 }

        /// Returns whether the write has ended while another caller of this actor was blocked.
        func order(in database: DqliteDatabase) async throws -> Bool {
            let (calling, committed) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
            let block: @Sendable (DispatchSemaphore) -> Bool = { $0.wait(timeout: .now() + 20) == .success }
            let other = try await database.write { transaction in
                for _ in 0..<3 {
                    self.touch()
                    try await transaction.add(1)
                }
                let other = Task.detached {
                    calling.signal()
                    await self.touch()
                    return block(committed)
                }
                _ = block(calling)
                // The other task needs a moment to reach the actor's queue. If it is late, the test proves less.
                usleep(20_000)
                try await transaction.add(1)
                return other
            }
            committed.signal()
            return await other.value
        }
    }

    @Test(.realSockets) func statementWaitsForNoOtherTaskOfItsActor() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            #expect(try await Shop().order(in: turns.leader))
        }
    }

    /// The query never ends, so its first rows have to reach the closure while it runs.
    @Test(.realSockets) func closureGetsFirstRowsOfRunningQuery() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            // The first runs compile the query. After that, the thread that runs it can differ from run to run.
            for limit in [10, 10, -1, -1, -1] {
                let first: String? = try await turns.leader.write { transaction in
                    try await transaction.add(1)
                    let rows = try await transaction.values(
                        """
                        WITH s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT \(limit))
                        SELECT printf('%100d', i) FROM s WHERE i <= 1000 OR i < 0
                        """, as: String.self)
                    for try await text in rows { return text }
                    return nil
                }
                #expect(first == String(repeating: " ", count: 99) + "1")
            }
            #expect(try await turns.leader.numbers() == [1, 1, 1, 1, 1])
        }
    }

    @MainActor @Test func closureStaysOnItsActor() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            for database in turns.all {
                try await database.write { transaction in
                    MainActor.assertIsolated()
                    try await transaction.add(1)
                    MainActor.assertIsolated()
                }
                MainActor.assertIsolated()
            }
            #expect(try await turns.leader.numbers() == [1, 1, 1])
        }
    }
}
