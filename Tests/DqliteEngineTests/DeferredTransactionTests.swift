import DqliteProtocol
import DqliteWire
import TestTraits
import Testing

@testable import DqliteEngine

/// Deferred transactions that write after another session has committed (rule 97).
@Suite(.exclusive) struct DeferredTransactionTests {
    private static let schema = [
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a)", "INSERT INTO t VALUES (1, 'x'), (2, 2), (3, x'78')",
        "CREATE INDEX computed ON t (id + 1)", "CREATE TABLE other (a)", "CREATE TABLE own (a)",
        "CREATE TABLE child (id REFERENCES t)", "CREATE VIEW chance AS SELECT random() NOT NULL AS a FROM t",
        "CREATE VIRTUAL TABLE words USING fts5 (a)", "INSERT INTO words VALUES ('red')",
    ]
    private static let unrelated = "INSERT INTO other VALUES (1)"
    private static let write = "INSERT INTO own VALUES (1)"

    /// A database with a session for the deferred transaction, and one that commits meanwhile.
    private struct Pair {
        let engine: TestEngine
        let one: TestSession
        let two: TestSession

        init(_ encoding: WireEncoding = .protobuf, _ change: (inout EngineConfiguration) -> Void = { _ in }) throws {
            self.engine = try TestEngine {
                $0.maximumRecordedDuration = .seconds(60)
                change(&$0)
            }
            self.one = try self.engine.session("test", encoding)
            self.two = try self.engine.session("test", encoding)
            try self.two.exec(schema.joined(separator: ";"))
        }

        /// Lets the second session commit, and returns `true` if the first one can then write and commit.
        func survives(_ commit: String = unrelated) throws -> Bool {
            try self.two.exec(commit)
            do {
                try self.one.exec(write)
            } catch let error as EngineError where error.message == StatementRunner.snapshotIsStale.message {
                // The lock is free, and the transaction is still open.
                try self.two.exec(unrelated)
                try self.one.exec("ROLLBACK")
                return false
            }
            try self.one.exec("COMMIT")
            return true
        }
    }

    @Test(arguments: [WireEncoding.dqlite, .protobuf])
    func transactionFailsOnlyIfPlainSQLiteHasAnotherResult(encoding: WireEncoding) throws {
        let queries = [
            "SELECT a FROM t WHERE id = 2", "SELECT count(*) FROM t", "SELECT id FROM t WHERE id + 1 > 9",
            "SELECT id FROM t ORDER BY a", "SELECT a FROM words WHERE words MATCH 'red' ORDER BY rank",
            "PRAGMA user_version", "PRAGMA table_info(t)", "SELECT name FROM pragma_table_info('t')",
        ]
        let commits = [
            Self.unrelated, "UPDATE t SET a = 2.0 WHERE id = 2", "INSERT INTO t VALUES (10, 1)",
            "UPDATE t SET a = 0 WHERE id = 3", "INSERT INTO words VALUES ('blue')", "DELETE FROM words",
            "PRAGMA user_version = 7",
        ]
        for query in queries {
            let (pair, plain) = (try Pair(encoding), try PlainConnection.after(Self.schema))
            var writes: Int64 = 0
            for commit in commits {
                let before = try plain.rows(query)
                try plain.rows(commit)
                let isSame = try plain.rows(query) == before
                try pair.one.exec("BEGIN")
                _ = try pair.one.query("SELECT 1 FROM child")
                #expect(try pair.one.query(query).rows == before)
                #expect(try pair.survives(commit) == isSame, "\(query), and then \(commit)")
                writes += isSame ? 1 : 0
            }
            #expect(try pair.two.query("SELECT count(*) FROM own").rows == [[.integer(writes)]])
        }
    }

    @Test(arguments: [WireEncoding.dqlite, .protobuf])
    func checkUsesTheParametersOfEachRun(encoding: WireEncoding) throws {
        let pair = try Pair(encoding)
        let statement = try pair.one.prepare("SELECT count(*) FROM t WHERE a IS ?").statementID
        let values: [(Value, String)] = [
            (.text("x"), "'x'"), (.blob([0x78]), "x'78'"), (.integer(2), "2"), (.real(0.1), "0.1"), (.null, "NULL"),
            (.boolean(true), "1"), (.text(""), "''"),
        ]
        for (index, (value, _)) in values.enumerated() {
            for (other, (_, literal)) in values.enumerated() {
                try pair.one.exec("BEGIN")
                _ = try pair.one.query(statement, [value])
                _ = try pair.one.query(statement, [.text("never")])
                #expect(try pair.survives("INSERT INTO t (a) VALUES (\(literal))") == (index != other))
            }
        }
    }

    @Test func transactionSeesTheNewestStateOnlyAfterItsCheck() throws {
        let pair = try Pair()
        // The first transaction sees its commit, and the second one does not.
        for commit in [Self.unrelated, Self.unrelated + "; DELETE FROM t"] {
            try pair.one.exec("BEGIN")
            _ = try pair.one.query("SELECT * FROM t")
            try pair.two.exec(commit)
            _ = try? pair.one.exec(Self.write)
            #expect(try pair.one.query("SELECT count(*) FROM other").rows == [[.integer(1)]])
            #expect(try pair.one.query("SELECT count(*) FROM t").rows == [[.integer(3)]])
            try pair.one.exec("COMMIT")
        }
    }

    @Test func savepointsAndSettingsRemain() throws {
        let pair = try Pair()
        try pair.one.exec("INSERT INTO own VALUES (0); SAVEPOINT outer; SAVEPOINT gone; RELEASE gone; SAVEPOINT [in]")
        _ = try pair.one.query("SELECT * FROM t")
        try pair.one.exec("PRAGMA defer_foreign_keys = ON; PRAGMA busy_timeout = 900; PRAGMA recursive_triggers = ON")
        _ = try pair.one.prepare("SELECT * FROM other")
        try pair.two.exec(Self.unrelated)
        try pair.one.exec("INSERT INTO child VALUES (last_insert_rowid() + changes() + 7)")
        #expect(try pair.one.query("SELECT id FROM child").rows == [[.integer(9)]])
        #expect(failure { try pair.one.exec("RELEASE gone") }?.message == "no such savepoint: gone")
        #expect(failure { try pair.one.exec("RELEASE outer") }?.code == 787)
        try pair.one.exec("ROLLBACK TO [in]; \(Self.write); RELEASE outer")
        #expect(try pair.two.query("SELECT count(*) FROM own UNION ALL SELECT 9 FROM child").rows == [[.integer(2)]])

        try pair.one.exec("BEGIN; PRAGMA foreign_keys = OFF; SELECT * FROM t")
        try pair.two.exec(Self.unrelated)
        try pair.one.exec("INSERT INTO child VALUES (9); COMMIT")
    }

    @Test func queryBeforeRollbackToSavepointStillCounts() throws {
        let pair = try Pair()
        try pair.one.exec("BEGIN; SAVEPOINT a")
        _ = try pair.one.query("SELECT * FROM other")
        try pair.one.exec("ROLLBACK TO a")
        #expect(try !pair.survives())
    }

    @Test func batchIsRecordedAndKeepsItsSavepoint() throws {
        let pair = try Pair()
        try pair.one.exec("BEGIN")
        try pair.one.batch(["SELECT 1", "SELECT * FROM other"])
        #expect(try !pair.survives())
        try pair.one.exec("BEGIN; SELECT * FROM t")
        try pair.two.exec(Self.unrelated)
        let error = failure { try pair.one.batch(["SELECT * FROM t", Self.write, "INSERT INTO child VALUES (9)"]) }
        #expect(error?.code == 787)
        try pair.one.exec("COMMIT")
        #expect(try pair.two.query("SELECT * FROM own").rows == [])
    }

    /// Each of these would have the same response after the unrelated commit.
    @Test(arguments: [
        "SELECT random() NOT NULL", "SELECT length(randomblob(1))", "SELECT * FROM chance",
        "SELECT date('now') > '2000'", "SELECT length(CURRENT_TIMESTAMP)", "SELECT changes() * 0",
        "SELECT last_insert_rowid() * 0", "PRAGMA data_version", "PRAGMA foreign_keys", "SELECT unsteady(1)",
        "EXPLAIN SELECT 1", "SELECT * FROM missing", "SELECT abs(-9223372036854775807 - id) FROM t",
        "INSERT INTO scratch VALUES (1)", "SELECT count(*) FROM scratch", "SELECT * FROM passing",
        "PRAGMA case_sensitive_like = ON", "EXPLAIN PRAGMA reverse_unordered_selects = ON",
    ])
    func statementEndsTheRight(sql: String) throws {
        let definitions = try Definitions(
            [("steady", true), ("unsteady", false)].map { name, isDeterministic in
                Definition(name, version: 1, .scalar(argumentCount: 1, isDeterministic: isDeterministic) { _ in })
            }, extensions: [])
        let pair = try Pair { $0.definitions = definitions }
        try pair.one.exec("CREATE TEMP TABLE scratch (a); CREATE TEMP VIEW passing AS SELECT id FROM t")
        for runsStatement in [false, true, false] {
            try pair.one.exec("BEGIN")
            _ = try pair.one.query("SELECT steady(a), date('2020-01-01') FROM t")
            if runsStatement { _ = try? pair.one.query(sql) }
            #expect(try pair.survives() == !runsStatement)
        }
    }

    @Test func changeOfTheSchemaEndsTheRight() throws {
        let pair = try Pair()
        try pair.one.exec("BEGIN; SELECT * FROM t")
        #expect(try !pair.survives("CREATE TABLE new (a)"))
    }

    /// Another connection would read the table, or ignore the case, and see no change.
    @Test(arguments: [
        ("CREATE TEMP VIEW child AS SELECT 1 FROM other", "SELECT count(*) FROM child"),
        ("PRAGMA case_sensitive_like = ON", "SELECT count(*) FROM other WHERE a NOT LIKE 'X'"),
    ])
    func queryMeansWhatItMeansInItsSession(setup: String, query: String) throws {
        let pair = try Pair()
        try pair.one.exec(setup + "; BEGIN")
        _ = try pair.one.query(query)
        #expect(try !pair.survives("INSERT INTO other VALUES ('x')"))
        // The connection of the check has left no setting to later sessions.
        #expect(try pair.engine.session().query("SELECT 'a' LIKE 'A', changes()").rows == [[.integer(1), .integer(0)]])
    }

    @Test func checkHasTheSettingsOfAResumedSession() throws {
        let pair = try Pair()
        var context = RequestContext()
        context.resumedState = SessionState()
        context.resumedState?.contents = SessionContents(settings: [
            SessionSetting(name: "case_sensitive_like", value: 1)
        ])
        let sink = CollectingSink()
        pair.one.session.run(.execSQL, revision: 0, request: Bytes([]), context: context, sink: sink)
        #expect(sink.waitForEnd() == .empty)
        for (letter, survives) in [("X", true), ("x", false)] {
            try pair.one.exec("BEGIN")
            _ = try pair.one.query("SELECT count(*) FROM other WHERE a NOT LIKE 'X'")
            #expect(try pair.survives("INSERT INTO other VALUES ('\(letter)')") == survives)
        }
    }

    @Test func settingAfterAQueryEndsTheRight() throws {
        let pair = try Pair()
        try pair.one.exec("BEGIN")
        _ = try pair.one.query("SELECT count(*) FROM other WHERE a LIKE 'X'")
        _ = try pair.one.prepare("PRAGMA case_sensitive_like = ON")
        #expect(try !pair.survives("INSERT INTO other VALUES ('x')"))
    }

    @Test(arguments: [(1, false), (9000, true)])
    func interruptedQueryCountsAsFarAsItHasRun(changedRow: Int, survives: Bool) throws {
        let pair = try Pair { $0.partSize = 1024 }
        let numbers = "WITH RECURSIVE n (a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n LIMIT 9000)"
        try pair.two.exec(numbers + " INSERT INTO other SELECT a FROM n")
        try pair.one.exec("BEGIN")
        let sink = try pair.one.startQuery("SELECT a FROM other", sink: CollectingSink(pausesAfterEachPart: true))
        sink.wait { $0.pauses == 1 }
        pair.one.session.interrupt()
        _ = sink.waitForEnd()
        #expect(try pair.survives("UPDATE other SET a = 0 WHERE rowid = \(changedRow)") == survives)
    }

    @Test(arguments: [("INSERT INTO other VALUES (1)", true), ("DELETE FROM t", false)])
    func commitDuringTheWaitForTheLockIsChecked(commit: String, survives: Bool) throws {
        let held = try HeldEngine(after: Self.schema.joined(separator: ";"))
        let (one, two) = (try held.session(), try held.session())
        try held.run("BEGIN; SELECT count(*) FROM t", in: one)
        try held.run("BEGIN IMMEDIATE; " + commit, in: two)
        // The first attempt gives up, which tells nothing about the data.
        let first = try held.send(Self.write, in: one)
        held.pass(.seconds(6))
        #expect(first.error?.code == FailureCode.busy)
        let second = try held.send(Self.write, in: one)
        try held.send("COMMIT", in: two)
        // The new snapshot contains that commit, so its response has to wait. A refusal keeps the old snapshot.
        #expect((second.now.end == nil) == survives)
        held.commit()
        #expect(second.now.end != nil)
        #expect(second.error?.code == (survives ? nil : FailureCode.busySnapshot))
    }

    @Test func writeThatFailsBeforeItsFirstStepKeepsTheCheckedSnapshot() throws {
        let pair = try Pair()
        try pair.one.exec("BEGIN; SELECT count(*) FROM t")
        try pair.two.exec(Self.unrelated)
        #expect(failure { try pair.one.exec("INSERT INTO own VALUES (?)") }?.code == FailureCode.range)
        #expect(try !pair.survives("DELETE FROM t"))
    }

    @Test func recordHasLimitsAndIsFreed() throws {
        let pair = try Pair()
        let memory = pair.one.session.database.parts.sessionMemory
        let available = memory.available
        for (count, survives) in [(ReadRecord.maximumCount - 1, true), (ReadRecord.maximumCount, false)] {
            try pair.one.exec("BEGIN;" + String(repeating: "SELECT a FROM t;", count: count))
            #expect(try pair.survives() == survives)
        }
        for (size, survives) in [(ReadRecord.maximumSize - 100, true), (ReadRecord.maximumSize, false)] {
            try pair.one.exec("BEGIN")
            _ = try pair.one.query("SELECT 1 FROM t WHERE a = ?", [.blob([UInt8](repeating: 1, count: size))])
            #expect((memory.available < available - size) == survives)
            #expect(try pair.survives() == survives)
        }
        #expect(memory.available == available)
    }

    @Test func checkEndsAtItsTimeLimit() throws {
        let pair = try Pair { $0.maximumRecordedDuration = .milliseconds(100) }
        try pair.one.exec("BEGIN")
        // After the commit, this query never ends.
        let endless = "WITH RECURSIVE n AS (SELECT a FROM other UNION ALL SELECT a FROM n) SELECT count(*) FROM n"
        _ = try pair.one.query(endless)
        #expect(try !pair.survives())
    }

    #if PlantedDefects
        @Test func skippedQueryLetsAConflictPass() throws {
            let pair = try Pair { $0.defects = .skipsRecordedQuery }
            try pair.one.exec("BEGIN; SELECT count(*) FROM other")
            #expect(try pair.survives())
        }
    #endif
}
