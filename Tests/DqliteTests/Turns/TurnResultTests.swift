import Dqlite
import DqliteEngine
import DqliteNode
import DqliteTesting
import Foundation
import NIOCore
import TestTraits
import Testing

/// A `write` on a follower has the results that the leader stores, and runs once (rule 86).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct TurnResultTests {
    private let count = sized(30, full: 600)

    @Test func rowidsAndCountersAreThoseOfTheLeader() async throws {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, n, seen);
            CREATE TABLE counter AS SELECT 0 AS value;
            CREATE VIRTUAL TABLE words USING fts5 (text);
            CREATE TRIGGER note AFTER INSERT ON t BEGIN UPDATE counter SET value = value + 1; END
            """
        try await TurnCluster.with(schema) { turns in
            let ids = try await turns.run(self.count, on: turns.all) { transaction, number in
                // Each transaction begins like a new connection of SQLite.
                let first = try await transaction.execute("SELECT 1")
                #expect(first.changes == 0 && first.lastInsertRowID == 0)
                let seen: Int = try await transaction.value("SELECT value FROM counter")
                #expect(try await transaction.value("SELECT count(*) FROM words('word')", as: Int.self) == seen)
                try await transaction.execute("INSERT INTO words VALUES ('a word')")
                return try await transaction.execute("INSERT INTO t (n, seen) VALUES (\(number), \(seen))")
                    .lastInsertRowID
            }.map { try $0.get() }
            #expect(try await turns.leader.values("SELECT id FROM t ORDER BY n", as: Int64.self).collect() == ids)
            let seen = try await turns.leader.values("SELECT seen FROM t ORDER BY id", as: Int.self).collect()
            #expect(seen == Array(0..<self.count))
            turns.expectNoMove()
        }
    }

    @Test func returnedRandomDefaultIsTheStoredOne() async throws {
        try await TurnCluster.with("CREATE TABLE t (n, token DEFAULT (random()))") { turns in
            let tokens = try await turns.run(self.count) { transaction, number -> Int64 in
                try await transaction.execute("INSERT INTO t VALUES (-1, 0)")
                return try await transaction.value("INSERT INTO t (n) VALUES (\(number)) RETURNING token")
            }.map { try $0.get() }
            let stored = try await turns.leader.values("SELECT token FROM t WHERE n >= 0 ORDER BY n", as: Int64.self)
            #expect(try await stored.collect() == tokens)
            #expect(try await turns.leader.value("SELECT count(*) FROM t", as: Int.self) == 2 * self.count)
            #expect(turns.counts.moved == self.count)
        }
    }

    @Test func randomRowidIsTheStoredOne() async throws {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (\(Int64.max), -1);
            CREATE TABLE large (id INTEGER PRIMARY KEY); INSERT INTO large VALUES (1 << 61)
            """
        try await TurnCluster.with(schema) { turns in
            let results = await turns.run(self.count) { transaction, _ in
                try await transaction.execute("INSERT INTO large VALUES (NULL)").changes
            }
            #expect(try results.map { try $0.get() }.allSatisfy { $0 == 1 })
            turns.expectNoMove()
            let ids = try await turns.run(self.count) { transaction, number -> Int64 in
                let insert: DqliteQuery = "INSERT INTO t (n) VALUES (\(number))"
                if number % 2 == 0 { return try await transaction.value("\(insert) RETURNING id") }
                return try await transaction.execute(insert).lastInsertRowID
            }.map { try $0.get() }
            let stored = try await turns.leader.values("SELECT id FROM t WHERE n >= 0 ORDER BY n", as: Int64.self)
            #expect(try await stored.collect() == ids)
        }
    }

    @Test func formattedTextHasTheLimitOfTheLeader() async throws {
        try await TurnCluster.with("CREATE TABLE t (n, label AS (printf('%03d', n)) UNIQUE)") { turns in
            let sizes = try await turns.run(4) { transaction, number -> Int? in
                let name: DqliteQuery = number % 2 == 0 ? "printf" : "format"
                let size = try await transaction.value("SELECT length(\(name)('%*d', 1100000, 1))", as: Int?.self)
                try await transaction.add(number)
                return size
            }.map { try $0.get() }
            #expect(Set(sizes) == [1_100_000])
        }
    }

    @Test(arguments: ["CURRENT_TIMESTAMP", "(strftime('%Y-%m-%d %H:%M:%f'))"])
    func returnedTimeIsTheStoredOne(time: String) async throws {
        // A whole second passes, so that the time of a statement and that of its replay differ in some of them.
        try await TurnCluster.with("CREATE TABLE t (n, time DEFAULT \(time))", roundTrip: .milliseconds(300)) { turns in
            let clock: DqliteQuery = "SELECT strftime('%Y-%m-%d %H:%M:%f')"
            let before: String = try await turns.leader.value(clock)
            let times = try await turns.run(self.count) { transaction, number in
                let rows = try await transaction.query("INSERT INTO t (n) VALUES (\(number)) RETURNING *")
                return try await rows.decode((Int, String).self).collect()[0].1
            }.map { try $0.get() }
            #expect(try await turns.leader.values("SELECT time FROM t ORDER BY n", as: String.self).collect() == times)
            let stored = try await turns.leader.values("SELECT time FROM t ORDER BY rowid", as: String.self).collect()
            let all = [String(before.prefix(19))] + stored + [try await turns.leader.value(clock)]
            #expect(all == all.sorted())
            turns.expectNoMove()
        }
    }

    @Test func totalChangesCountsOnlyItsOwnTransaction() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            let totals = try await turns.run(self.count) { transaction, _ -> Int in
                try await transaction.execute("INSERT INTO t VALUES (1), (2)")
                try await transaction.execute("INSERT INTO t VALUES (3)")
                return try await transaction.value("SELECT 10 * total_changes() + changes()")
            }.map { try $0.get() }
            #expect(Set(totals) == [31])
        }
    }

    @Test func deferredForeignKeyFailsOnlyItsOwnTransaction() async throws {
        let schema = """
            CREATE TABLE parent (id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1);
            CREATE TABLE child (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
            """
        try await TurnCluster.with(schema) { turns in
            let results = await turns.run(self.count) { transaction, number in
                try await transaction.execute("INSERT INTO child VALUES (\(number % 10 == 3 ? 2 : 1))").lastInsertRowID
            }
            for (number, result) in results.enumerated() where number % 10 == 3 {
                let error = #expect(throws: DqliteError.self) { try result.get() }
                #expect(error?.isConstraintViolation == true && error?.outcome == .notCommitted)
            }
            #expect(results.compactMap { try? $0.get() }.sorted() == Array(1...Int64(self.count / 10 * 9)))
            turns.expectNoMove()
        }
    }

    private static func addBetweenErrors(in transaction: DqliteTransaction, _ number: Int) async throws {
        try await transaction.add(number)
        let error = await #expect(throws: DqliteError.self) { try await transaction.add(-1) }
        #expect(error?.violatedConstraint == "t.n")
        _ = try? await transaction.write { inner in
            try await inner.add(-2)
            throw ProgramError()
        }
        _ = try await transaction.numbers()
        if number % 3 == 0 { throw ProgramError() }
    }

    @Test func errorsAndSavepointsUndoOnlyTheirOwnChanges() async throws {
        try await TurnCluster.with("CREATE TABLE t (n UNIQUE); INSERT INTO t VALUES (-1)") { turns in
            let results = await turns.run(self.count) { try await Self.addBetweenErrors(in: $0, $1) }
            var succeeded: [Int] = []
            for case (let number, .success) in results.enumerated() { succeeded.append(number) }
            let (kept, stored) = ((0..<self.count).filter { $0 % 3 != 0 }, try await turns.leader.numbers())
            #expect(succeeded == kept && stored == [-1] + kept)
            turns.expectNoMove()
        }
    }

    @Test func blankFirstStatementLetsNoClosureRunTwice() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            for result in await turns.run(10, Self.addAfterComment) { try result.get() }
            #expect(try await turns.leader.numbers() == Array(0..<10))
        }
    }

    @Sendable private static func addAfterComment(in transaction: DqliteTransaction, _ number: Int) async throws {
        try await transaction.execute("-- nothing")
        try await transaction.add(number)
    }

    /// Without the collation, SQLite would not fail, but ignore the index, and find another row first.
    @Test func indexWithACollationOfTheApplicationLetsNoClosureRunTwice() async throws {
        let reversed = DqliteCollation("reversed", compare: { $0 == $1 ? 0 : $0 > $1 ? -1 : 1 })
        let schema = """
            CREATE TABLE t (name, pad); CREATE INDEX i ON t (name COLLATE reversed);
            INSERT INTO t (name) VALUES ('a'), ('b')
            """
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.node.collations = [reversed] }
        try await TurnCluster.with(schema, configure: configure) { turns in
            for _ in 0..<3 {
                let first = await turns.run(1) { transaction, _ in
                    try await transaction.value("SELECT name FROM t LIMIT 1", as: String.self)
                }
                let name = try first[0].get()
                #expect(name == "b")
            }
        }
    }

    /// SQLite compiles a cached statement again only when it runs.
    @Test func newIndexWithSuchACollationLetsNoClosureRunTwice() async throws {
        let reversed = DqliteCollation("reversed", compare: { $0 == $1 ? 0 : $0 > $1 ? -1 : 1 })
        let schema = "CREATE TABLE t (name, pad); INSERT INTO t (name) VALUES ('a'), ('b')"
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.node.collations = [reversed] }
        try await TurnCluster.with(schema, configure: configure) { turns in
            for expected in ["a", "b"] {
                let first = await turns.run(1, on: [turns.follower]) { transaction, _ in
                    try await transaction.value("SELECT name FROM t LIMIT 1", as: String.self)
                }
                let name = try first[0].get()
                #expect(name == expected)
                try await turns.leader.execute("CREATE INDEX IF NOT EXISTS i ON t (name COLLATE reversed)")
            }
        }
    }

    @Test func everythingElseContinuesOnTheLeader() async throws {
        let double = DqliteFunction("double") { (value: Int) in 2 * value }
        let many = "WITH s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 3000)"
        let cases: [(sql: String, rows: Int)] = [
            ("SELECT double(2)", 1), ("PRAGMA user_version", 1), ("CREATE TABLE IF NOT EXISTS u (a)", 0),
            ("CREATE TEMP TABLE own (a)", 0), ("SELECT * FROM pragma_table_info('t')", 1), ("ANALYZE", 0),
            ("\(many) SELECT zeroblob(100) FROM s", 3000), ("SELECT length(hex(zeroblob(2000000)))", 1),
            // This exceeds the memory of a private copy.
            ("\(many) INSERT INTO wide SELECT zeroblob(2000) FROM s", 0),
        ]
        let schema = "CREATE TABLE t (n); CREATE TABLE wide (a)"
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.node.functions = [double] }
        try await TurnCluster.with(schema, configure: configure) { turns in
            for (number, (sql, rows)) in cases.enumerated() {
                try await turns.run(1) { transaction, _ in
                    try await transaction.add(number)
                    #expect(try await transaction.query(DqliteQuery(unsafeSQL: sql)).collect().count == rows, "\(sql)")
                    #expect(try await transaction.numbers() == Array(0...number))
                }[0].get()
                #expect(turns.counts.moved == number + 1, "\(sql)")
            }
            #expect(try await turns.leader.numbers() == Array(cases.indices))
        }
    }

    @Test(arguments: ["COMMIT", "commit;", "END"]) func ownCommitOfAClosureReachesTheLeader(sql: String) async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            let result = await turns.run(1) { transaction, _ in
                try await transaction.add(1)
                try await transaction.execute(DqliteQuery(unsafeSQL: sql))
            }[0]
            let (error, stored) = (
                #expect(throws: DqliteError.self) { try result.get() }, try await turns.leader.numbers()
            )
            #expect(error?.outcome == .unknown && stored == [1])
        }
    }

    @Test func smallFramesLetNoClosureRunTwice() async throws {
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.node.limits.frameSize = 256 << 10 }
        try await TurnCluster.with("CREATE TABLE t (n)", configure: configure) { turns in
            let text = String(repeating: "x", count: 100_000)
            try await turns.run(1, on: [turns.follower]) { transaction, _ in
                for _ in 0..<4 { try await transaction.execute("INSERT INTO t VALUES (\(text))") }
            }[0].get()
            #expect(try await turns.leader.value("SELECT count(*) FROM t", as: Int.self) == 4)
        }
    }

    @Test func errorAfterAnOwnEndIsTheSameAsOnTheLeader() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            let results = await turns.run(2, on: [turns.follower]) { transaction, number in
                try await transaction.add(number)
                try await transaction.execute(number == 0 ? "COMMIT" : "ROLLBACK")
                throw ProgramError()
            }
            let error = #expect(throws: DqliteError.self) { try results[0].get() }
            #expect(error?.outcome == .unknown && error?.underlyingError is ProgramError)
            #expect(throws: ProgramError.self) { try results[1].get() }
            let stored = try await turns.leader.numbers()
            #expect(stored == [0])
        }
    }

    /// Returns whether the table has the rowid of a closure that has returned it, and of one that has thrown it.
    private func reportsStoredRowID(
        configure: @escaping @Sendable (inout DqliteConfiguration) -> Void = { _ in }
    ) async throws -> Bool {
        struct Thrown: Error { var run: Int }
        var isTrue = false
        try await TurnCluster.with(TurnCluster.differingSchema, configure: configure) { turns in
            let insert: DqliteQuery = "INSERT INTO t VALUES (1)"
            let id = try await turns.follower.write(repeatable: true) { try await $0.execute(insert).lastInsertRowID }
            isTrue = try await turns.leader.values("SELECT rowid FROM t WHERE n", as: Int64.self).collect() == [id]
            // The error of a run whose results are refuted must not reach the caller, even after a move.
            for moves in [false, true] {
                var runs = 0
                let error = await #expect(throws: Thrown.self) {
                    try await turns.follower.write(repeatable: true) { transaction in
                        runs += 1
                        try await transaction.execute(insert)
                        if moves { _ = try? await transaction.execute("PRAGMA user_version") }
                        throw Thrown(run: runs)
                    }
                }
                if isTimeSimulated, error?.run != 2 { isTrue = false }
            }
        }
        return isTrue
    }

    @Test func resultThatTheLeaderRefutesNeverReachesTheCaller() async throws {
        #expect(try await self.reportsStoredRowID())
    }

    #if PlantedDefects
        @Test func skippedComparisonIsFound() async throws {
            #expect(try await !self.reportsStoredRowID { $0.node.engineDefects = .skipsComparison })
        }
    #endif
}
