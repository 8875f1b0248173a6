import Dqlite
import DqliteTesting
import TestTraits
import Testing

/// Transactions that share commits (rule 6), and elections after a leader has died (rule 64).
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SharedCommitClusterTests {
    private struct Seen: Error { var count: Int }

    private static let migrations = DqliteMigrations([DqliteMigration("0001", sql: "CREATE TABLE t (a UNIQUE)")])

    enum Ending: CaseIterable { case result, ownError, constraint, afterCaughtLoss }

    /// The leader is cut off with an uncommitted row, which the first run of the closure reads.
    @Test(arguments: Ending.allCases) func lostRowReachesNoCaller(_ ending: Ending) async throws {
        try await DqliteTestCluster.withDatabases(migrations: Self.migrations) { configuration in
            (configuration.callTimeout, configuration.node.consensus.electionTimeout) = (.seconds(60), .seconds(2))
            // Otherwise, a run that comes before the insert would wait for a round until the leader steps down.
            configuration.node.consensus.leases = true
        } _: { cluster in
            let leader = try await cluster.leader()
            let database = try cluster.database(leader)
            var counts: [Int] = []
            let outcome: Result<Int, any Error> = try await database.client.withConnection { connection in
                // The closure waits for this lock, so its first run follows the insert.
                try await connection.execute("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
                cluster.disconnect(leader)
                async let lost = try? connection.execute("COMMIT")
                let outcome: Result<Int, any Error>
                do {
                    let count = try await database.withTransaction(repeatable: true, options: .sharingCommits) {
                        let count = try await $0.value("SELECT count(*) FROM t", as: Int.self)
                        counts.append(count)
                        if count == 1 {
                            _ = try await cluster.leader(except: leader)
                            cluster.reconnect(leader)
                        }
                        return try await self.end($0, ending, after: count)
                    }
                    outcome = .success(count)
                } catch {
                    outcome = .failure(error)
                }
                #expect(await lost == nil)
                return outcome
            }
            #expect(counts.first == 1 && counts.last == 0)
            switch outcome {
            case .success(let count): #expect(count == 0 && (ending == .result || ending == .constraint))
            case .failure(let error): #expect((error as? Seen)?.count == 0, "\(error)")
            }
        }
    }

    private func end(_ transaction: DqliteTransaction, _ ending: Ending, after count: Int) async throws -> Int {
        switch ending {
        case .result: break
        case .ownError: throw Seen(count: count)
        case .constraint: try await transaction.execute("INSERT INTO t VALUES (1)")
        case .afterCaughtLoss:
            while count == 1, (try? await transaction.execute("SELECT 1")) != nil {
                try await Task.sleep(for: .milliseconds(10))
            }
            throw Seen(count: count)
        }
        return count
    }

    @Test(.realSockets) func concurrentClosuresCountEveryIncrement() async throws {
        try await DqliteTestCluster.withDatabases(migrations: Self.migrations) { cluster in
            let numbers = try await withThrowingTaskGroup(of: Int.self) { group in
                for task in 0..<48 {
                    let database = try cluster.database(UInt64(task % 3 + 1))
                    group.addTask {
                        var options = DqliteCallOptions.sharingCommits
                        options.timeout = .seconds(60)
                        return try await database.withTransaction(repeatable: true, options: options) {
                            let next = try await $0.value("SELECT count(*) FROM t", as: Int.self)
                            try await $0.execute("INSERT INTO t VALUES (\(next))")
                            return next
                        }
                    }
                }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(numbers.sorted() == Array(0..<48))
        }
    }

    @Test func closureDoesNotHideTheErrorOfBegin() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Self.migrations) { cluster in
            let database = try cluster.database(1)
            try await database.client.withConnection { holder in
                try await holder.execute("BEGIN IMMEDIATE")
                var options = DqliteCallOptions.sharingCommits
                options.timeout = .milliseconds(200)
                let error = await #expect(throws: DqliteError.self) {
                    try await database.withTransaction(repeatable: true, options: options) {
                        _ = try? await $0.execute("INSERT INTO t VALUES (1)")
                    }
                }
                #expect(error?.isBusy == true && error?.outcome == .notCommitted)
            }
            #expect(try await database.value("SELECT count(*) FROM t", as: Int.self) == 0)
        }
    }

    /// The exactly-once session of the client's connection has ended with the first term.
    @Test(arguments: [DqliteTransaction.Mode.immediate, .deferred])
    func closureRunsOnceAfterTheLeaderHasReturned(_ mode: DqliteTransaction.Mode) async throws {
        try await DqliteTestCluster.withDatabases(migrations: Self.migrations) { cluster in
            let leader = try await cluster.leader()
            let (database, other) = (try cluster.database(leader), try cluster.database(leader % 3 + 1))
            try await database.execute("INSERT INTO t VALUES (1)")
            for target in [leader % 3 + 1, leader] {
                while try await cluster.leader() != target {
                    try? await other.client.withConnection { try await $0.transferLeadership(to: target) }
                }
            }
            try await database.withTransaction(mode) { try await $0.execute("INSERT INTO t VALUES (2)") }
            #expect(try await database.value("SELECT count(*) FROM t", as: Int.self) == 2)
        }
    }

    /// The call would time out long before the followers' election timers.
    @Test func deadLeaderIsReplacedWithoutTheElectionTimeout() async throws {
        let timeout = Duration.seconds(4)
        try await DqliteTestCluster.withDatabases(migrations: Self.migrations) {
            $0.node.consensus.electionTimeout = timeout
        } _: { cluster in
            // A node keeps the promises that it may have made before it started.
            try await Task.sleep(for: timeout * 2)
            let leader = try await cluster.leader()
            cluster.kill(leader)
            try await cluster.database(leader % 3 + 1).execute(
                "INSERT INTO t VALUES (1)", options: .init(timeout: timeout / 2))
        }
    }
}
