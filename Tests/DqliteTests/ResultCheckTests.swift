import Dqlite
import DqliteTesting
import Synchronization
import TestSupport
import TestTraits
import Testing

/// A fixed live query runs in the client only for changes that concern it (rule 53).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct ResultCheckTests {
    private final class Counts: Sendable {
        let runs = Atomic(0)
        let results = Mutex<[Int]>([])
    }

    /// Makes each write while a query is observed on a follower's copy, and waits for its result there.
    ///
    /// - Returns: The number of runs of the closure, and that of the results.
    private func observe(_ query: DqliteQuery, after setup: String, during writes: [String]) async throws -> (
        runs: Int, results: Int
    ) {
        let counts = Counts()
        try await Copies.with { copies in
            let copy = copies[try await copies.roles().followers[0]]
            try await copy.execute(DqliteQuery(unsafeSQL: setup))
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { group.cancelAll() }
                group.addTask {
                    var values = copy.observe { snapshot in
                        counts.runs.add(1, ordering: .relaxed)
                        return try await snapshot.value(query, as: Int.self)
                    }
                    // This is `observe(query)` with a count of its runs.
                    values.hasFixedQueries = copy.observe(query).hasFixedQueries
                    for try await value in values { counts.results.withLock { $0.append(value) } }
                }
                for sql in ["SELECT 1"] + writes {
                    try await copy.execute(DqliteQuery(unsafeSQL: sql))
                    let expected = try await copy.value(query, as: Int.self)
                    repeat {
                        try await Task.sleep(for: .milliseconds(100))
                    } while counts.results.withLock({ $0.last }) != expected
                }
            }
        }
        return (counts.runs.load(ordering: .relaxed), counts.results.withLock { $0.count })
    }

    @Test func changesOfOtherRowsCostAtMostOneRunForEachResult() async throws {
        var random = SeededRandom(seed: 5)
        let ids = (0..<120).map { _ in 1 + random.below(20) }
        let counts = try await self.observe(
            "SELECT n FROM t WHERE id = 1",
            after:
                """
                CREATE TABLE t AS WITH n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n LIMIT 20)
                SELECT id, 0 AS n FROM n
                """,
            during: ids.map { "UPDATE t SET n = n + 1 WHERE id = \($0)" })
        #expect(counts.results == 1 + ids.count { $0 == 1 } && counts.results > 3)
        #expect(counts.runs <= 2 * counts.results)
    }

    @Test(arguments: ["id IN (SELECT value FROM json_each('[1, 2]'))", "id IN (SELECT atom FROM json_tree('[1]'))"])
    func listsAndLargeWritesElsewhereCauseNoRun(_ condition: String) async throws {
        let counts = try await self.observe(
            DqliteQuery(unsafeSQL: "SELECT sum(balance) FROM account WHERE \(condition)"),
            after: "INSERT INTO event (text) VALUES (zeroblob(9000))",
            during: ["INSERT INTO event (text) VALUES ('a')", "INSERT INTO event (text) VALUES (zeroblob(3000000))"])
        #expect(counts == (1, 1))
    }

    @Test func largeWritesWakeTheQueriesOfTheirPages() async throws {
        let large = "INSERT INTO event (text) VALUES (zeroblob(3000000))"
        let counts = try await self.observe(
            "SELECT * FROM v",
            after: """
                CREATE VIEW v AS SELECT sum(balance) FROM account;
                CREATE TRIGGER t AFTER INSERT ON event BEGIN UPDATE account SET balance = balance + 1; END
                """, during: [large, "UPDATE account SET balance = 1", large])
        #expect(counts == (4, 4))
    }

    /// Full-text indexes keep what they have read, so their pages say too little.
    @Test func tableWithTheNameOfAListIsNoList() async throws {
        let counts = try await self.observe(
            "SELECT count(*) FROM json_each('word')",
            after: "CREATE VIRTUAL TABLE json_each USING fts5 (text); INSERT INTO json_each VALUES ('word')",
            during: ["INSERT INTO event DEFAULT VALUES", "INSERT INTO json_each VALUES ('word')"])
        #expect(counts == (3, 2))
    }

    @Test func closureThatComputesAParameterSeesEachCommit() async throws {
        try await Route.ownNode.with { client, _ async throws in
            let now = Atomic(0)
            var due = client.observe {
                try await $0.values("SELECT n FROM t WHERE n <= \(now.load(ordering: .relaxed))", as: Int.self)
                    .collect()
            }.makeAsyncIterator()
            #expect(try await due.next() == [])
            now.store(1, ordering: .relaxed)
            try await client.add(1)
            #expect(try await due.next() == [1])
        }
    }

    @Test func commitBetweenAParameterAndItsQueryIsSeen() async throws {
        try await Route.ownNode.with { client, _ async throws in
            let now = Atomic(0)
            let due = client.observe { snapshot in
                let time = now.exchange(1, ordering: .relaxed)
                // A detached task stands for another client, because the closure itself may not use this one.
                if time == 0 { try await Task.detached { try await client.add(1) }.value }
                return try await snapshot.values("SELECT n FROM t WHERE n <= \(time)", as: Int.self).collect()
            }
            let rows = try await due.first { !$0.isEmpty }
            #expect(rows == [1])
        }
    }
}
