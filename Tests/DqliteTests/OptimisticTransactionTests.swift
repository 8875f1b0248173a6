import Dqlite
import DqliteTesting
import TestSupport
import TestTraits
import Testing

/// Transactions that read without the write lock (rule 69).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct OptimisticTransactionTests {
    private struct Stop: Error, Equatable { var balance: Int }

    private static let balance: DqliteQuery = "SELECT balance FROM account WHERE id = 1"

    /// Passes a follower's copy and the leader's. Another task must use the latter while a closure runs.
    private func withCopies(_ body: (DqliteDatabase, _ other: DqliteDatabase) async throws -> Void) async throws {
        try await Copies.with { copies in
            let (leader, followers) = try await copies.roles()
            try await body(copies[followers[0]], copies[leader])
        }
    }

    @Test func clientWithoutFollowerTakesNoLock() async throws {
        let setup = DqliteMigration("1", sql: "CREATE TABLE account AS SELECT 1 AS id, 100 AS balance")
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([setup])) { _, client in
            var seen: [Int] = []
            try await client.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                let balance: Int = try await snapshot.value(Self.balance)
                if seen.isEmpty {
                    _ = try await Task.detached { try await client.execute("UPDATE account SET balance = 7") }.value
                }
                seen.append(balance)
                writes.add("UPDATE account SET balance = \(balance + 1)")
            }
            #expect(seen == [100, 7])
            #expect(try await client.value(Self.balance, as: Int.self) == 8)
        }
    }

    @Test func concurrentTransfersAreSerializable() async throws {
        try await Copies.with { copies in
            try await copies.withClient { client in
                let sources: [any DqliteQueryable] = (0..<3).map { copies[$0] } + [client]
                try await withThrowingDiscardingTaskGroup { group in
                    for source in sources + sources {
                        group.addTask {
                            for _ in 0..<20 {
                                try await source.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                                    let balance = try await snapshot.value(Self.balance, as: Int.self)
                                    writes.add("UPDATE account SET balance = \(balance + 1) WHERE id = 1")
                                    writes.add("INSERT INTO event (text) VALUES (\(balance))")
                                }
                            }
                        }
                    }
                }
                let seen = try await client.values("SELECT 0 + text FROM event ORDER BY id", as: Int.self).collect()
                #expect(seen == Array(100..<260))
            }
        }
    }

    /// The other copy writes while the closure runs, which it could not do if the closure held the lock.
    @Test func closureRunsAgainExactlyIfAResultHasChanged() async throws {
        let row = "SELECT a FROM t WHERE id = 1"
        let cases: [(read: String, write: String, runs: Int)] = [
            (row, "UPDATE t SET a = 5 WHERE id = 2", 1), (row, "UPDATE t SET b = 'other' WHERE id = 1", 1),
            (row, "UPDATE t SET a = 2 WHERE id = 1; UPDATE t SET a = 1 WHERE id = 1", 1),
            (row, "CREATE INDEX i ON t (a)", 1), (row, "UPDATE t SET a = 1.0 WHERE id = 1", 2),
            (row, "UPDATE t SET a = '1' WHERE id = 1", 2), (row, "UPDATE t SET a = NULL WHERE id = 1", 2),
            (row, "DELETE FROM t WHERE id = 1", 2), (row, "DROP TABLE t", 2),
            ("SELECT * FROM t", "ALTER TABLE t RENAME b TO c", 2),
            ("SELECT b FROM t", "UPDATE t SET b = CAST(b AS BLOB)", 2),
            ("SELECT b FROM t", "UPDATE t SET b = iif(id = 1, 'x', 'yz')", 2),
            ("SELECT id FROM t ORDER BY a", "UPDATE t SET a = -a", 2),
            ("SELECT id FROM t WHERE a = 9", "INSERT INTO t VALUES (3, 9, '')", 2),
            ("SELECT a FROM missing", "CREATE TABLE missing AS SELECT 1 AS a", 2),
            ("PRAGMA user_version", "PRAGMA user_version = 3", 2),
            ("SELECT zeroblob(70000), a FROM t", "UPDATE t SET b = ''", 1),
            ("SELECT zeroblob(70000), a FROM t", "UPDATE t SET a = 7 WHERE id = 2", 2),
        ]
        func rows(_ sql: String, in source: some DqliteQueryable) async -> String {
            let result = try? await source.query(DqliteQuery(unsafeSQL: sql))
            let cells = try? await result?.collect().map { try $0.map { try $0.decode(DqliteValue.self) } }
            return "\(result?.columns.names ?? []) \(cells ?? [])"
        }
        try await self.withCopies { database, other in
            for (read, write, expected) in cases {
                try await database.execute(
                    """
                    DROP TABLE IF EXISTS t; CREATE TABLE t (id INTEGER PRIMARY KEY, a, b);
                    INSERT INTO t VALUES (1, 1, 'xy'), (2, 2, 'z')
                    """)
                let writesAnything = read.count.isMultiple(of: 2)
                var runs = 0
                let seen = try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                    runs += 1
                    let seen = await rows(read, in: snapshot)
                    if runs == 1 { try await other.execute(DqliteQuery(unsafeSQL: write)) }
                    if writesAnything { writes.add("INSERT INTO event DEFAULT VALUES") }
                    return seen
                }.value
                #expect(runs == expected, "\(read), \(write)")
                #expect(await seen == rows(read, in: other), "\(read), \(write)")
            }
            let count = cases.count { $0.read.count.isMultiple(of: 2) }
            #expect(try await other.value("SELECT count(*) FROM event", as: Int.self) == count)
        }
    }

    @Test(.realSockets, arguments: [false, true])
    func errorOfTheClosureComesFromCurrentRows(conflicts: Bool) async throws {
        try await self.withCopies { database, other throws in
            var runs = 0
            await #expect(throws: Stop(balance: conflicts ? 7 : 100)) {
                try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                    runs += 1
                    let balance = try await snapshot.value(Self.balance, as: Int.self)
                    if conflicts, runs == 1 { try await other.execute("UPDATE account SET balance = 7") }
                    writes.add("INSERT INTO event DEFAULT VALUES")
                    throw Stop(balance: balance)
                }
            }
            #expect(runs == (conflicts ? 2 : 1))
            #expect(try await other.value("SELECT count(*) FROM event", as: Int.self) == 0)
        }
    }

    /// A session and a transaction run the closure with the lock at once.
    @Test func closureHasTheSameRulesWithAndWithoutTheLock() async throws {
        func check(_ source: some DqliteQueryable) async throws {
            let (insert, results) = try await source.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                let balance = try await snapshot.read { try await $0.value(Self.balance, as: Int.self) }
                #expect(balance == 100)
                let insert = writes.add("INSERT INTO event (text) VALUES ('a') RETURNING text")
                let late = await #expect(throws: DqliteError.self) { try await snapshot.query(Self.balance) }
                #expect(late?.description.contains("cannot read its own writes") == true)
                return insert
            }
            #expect(try results[insert].value(as: String.self) == "a")
            let failure = await #expect(throws: DqliteError.self) {
                try await source.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                    _ = try await snapshot.value(Self.balance, as: Int.self)
                    writes.add("DELETE FROM event")
                    writes.add("INSERT INTO account VALUES (1, 0)")
                }
            }
            #expect(failure?.isUniqueViolation == true && failure?.failedStatement == 1)
            await #expect(throws: DqliteError.self) {
                try await source.withOptimisticTransaction(repeatable: true) { snapshot, _ in
                    _ = try await snapshot.query("DELETE FROM event RETURNING id")
                }
            }
        }
        try await self.withCopies { database, _ in
            try await check(database)
            try await database.client.withConnection { try await check($0) }
            try await database.write { try await check($0) }
            #expect(try await database.value("SELECT count(*) FROM event", as: Int.self) == 3)
            let misuse = await #expect(throws: DqliteError.self) {
                try await database.withOptimisticTransaction(repeatable: true) { _, _ in
                    try await database.execute("DELETE FROM event")
                }
            }
            #expect(misuse?.code == .transactionInProgress)
        }
    }

    @Test func writesAreCommittedOnceThroughFailovers() async throws {
        try await DqliteTestCluster.with(migrations: Copies.migrations) { cluster, client in
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<4 {
                    group.addTask {
                        for _ in 0..<40 {
                            try await client.withOptimisticTransaction(
                                repeatable: true, options: .init(timeout: .seconds(60))
                            ) {
                                snapshot, writes in
                                _ = try await snapshot.value(Self.balance, as: Int.self)
                                writes.add("UPDATE account SET balance = balance + 1 WHERE id = 2")
                            }
                        }
                    }
                }
                for count in [20, 80] {
                    while try await client.value("SELECT balance FROM account WHERE id = 2", as: Int.self) < count {}
                    let leader = try await cluster.leader()
                    cluster.kill(leader)
                    _ = try await cluster.leader(except: leader)
                    try await cluster.start(leader)
                }
            }
            #expect(try await client.value("SELECT balance FROM account WHERE id = 2", as: Int.self) == 160)
        }
    }
}
