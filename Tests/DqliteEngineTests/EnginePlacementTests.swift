import DqliteProtocol
import DqliteSQL
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// An event loop runs a read itself if every instruction of the read is brief.
@Suite("Reads on the caller's thread", .exclusive) struct EnginePlacementTests {
    static func engine(_ sql: String) throws -> TestEngine {
        let engine = try TestEngine()
        try engine.session().exec(sql)
        return engine
    }

    /// Runs a query, and returns its rows and whether they were sent on the caller's thread.
    static func query(
        _ session: TestSession, _ sql: String, _ parameters: [Value] = []
    ) throws -> (rows: [[Value]], isOnCaller: Bool) {
        let caller = ObjectIdentifier(Thread.current)
        let isOnCaller = Mutex(false)
        let sink = CollectingSink {
            isOnCaller.withLock { $0 = ObjectIdentifier(Thread.current) == caller }
        }
        let rows = try session.rows(of: session.startQuery(sql, parameters, sink: sink)).rows
        session.waitUntilIdle()
        return (rows, isOnCaller.withLock { $0 })
    }

    @Test(
        "typical short reads run on the caller's thread from their third run on",
        arguments: [
            "SELECT * FROM t WHERE a = 1", "SELECT b FROM t WHERE b = 'x'", "SELECT count(*) FROM t WHERE a > 0",
            "SELECT a FROM t ORDER BY b DESC LIMIT 2", "SELECT upper(b), max(a) FROM t GROUP BY b",
            "SELECT DISTINCT t.b FROM t JOIN t AS u ON u.b = t.b WHERE t.a IN (1, 2)",
            "WITH c AS (SELECT a FROM t) SELECT * FROM c WHERE a = (SELECT min(a) FROM t)",
            "SELECT nullif(b, ''), CURRENT_TIMESTAMP FROM t WHERE a = 1",
        ])
    func briefReads(sql: String) throws {
        let engine = try Self.engine("CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'x')")
        let session = try engine.session()
        for _ in 0..<2 { #expect(try !Self.query(session, sql).isOnCaller) }
        for _ in 0..<3 { #expect(try Self.query(session, sql).isOnCaller) }
    }

    /// Run this after `ulimit -s 512` too.
    @Test(arguments: [
        "SELECT json_object('b', b) ->> 'b' FROM t WHERE a = 1",
        "SELECT json_group_array(json_object('a', a)) FROM t WHERE a > 0",
        "SELECT * FROM t WHERE a IN (SELECT +value FROM json_each('[1, 2]'))",
    ])
    func jsonNeedsALargeStack(sql: String) throws {
        let engine = try Self.engine("CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'x')")
        let session = try engine.session()
        for _ in 0..<2 { _ = try Self.query(session, sql) }
        #expect(try Self.query(session, sql).isOnCaller == Bytecode.hasStackForJSON)
    }

    @Test(arguments: ["", "x"]) func largeConstantLeavesCallersThread(prefix: String) throws {
        let engine = try Self.engine("CREATE TABLE t (a)")
        let session = try engine.session()
        let sql = "SELECT typeof(\(prefix)'\(String(repeating: "31", count: Connection.maximumBriefValueSize + 1))')"
        for _ in 0..<4 { #expect(try !Self.query(session, sql).isOnCaller) }
    }

    @Test(arguments: ["=", ">=", "<"]) func comparisonWithDecimalIsBrief(operation: String) throws {
        let sql = "SELECT a FROM t WHERE a = 1 AND b \(operation) ?"
        let pieces = try #require(AdaptedSQL(sql, parameters: [0: SQLParameter(.decimal)]).pieces)
        try self.briefReads(sql: pieces.map { if case .sql(let sql) = $0 { sql } else { "'1.5' " } }.joined())
    }

    @Test func readLeavesThreadThatMayNotRunSQL() throws {
        let engine = try TestEngine {
            $0.callerMayRunSQL = { false }
        }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'x')")
        for _ in 0..<5 { #expect(try !Self.query(session, "SELECT * FROM t WHERE a = 1").isOnCaller) }
    }

    @Test(
        "a read with an instruction of unlimited length never runs on the caller's thread",
        arguments: [
            "SELECT count(*) FROM t", "SELECT printf('%s', b) FROM t", "SELECT * FROM json_tree('[1]')",
            "SELECT * FROM pragma_table_info('t')", "SELECT * FROM json_each('[1]'), json_tree('[1]')",
            "SELECT json_set('{}', '$.a', b) FROM t", "SELECT json_patch('{}', '{}')",
            "SELECT randomblob(1) IS NULL FROM t",
        ])
    func longInstructions(sql: String) throws {
        let engine = try Self.engine("CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'x')")
        let session = try engine.session()
        for _ in 0..<4 { #expect(try !Self.query(session, sql).isOnCaller) }
    }

    @Test func virtualTableWithTheNameOfJSONEachLeavesCallersThread() throws {
        let engine = try Self.engine("CREATE VIRTUAL TABLE json_each USING fts5(value)")
        let session = try engine.session()
        for _ in 0..<4 { #expect(try !Self.query(session, "SELECT value FROM json_each('a')").isOnCaller) }
    }

    /// The first list is too much work, and the second one is too large a value.
    @Test(.enabled(if: Bytecode.hasStackForJSON), arguments: [8000, 20_000])
    func longListLeavesCallersThread(count: Int) throws {
        let engine = try Self.engine("CREATE TABLE t (a INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (\(count))")
        let session = try engine.session()
        let sql = "SELECT a FROM t WHERE a IN (SELECT +value FROM json_each(?))"
        for _ in 0..<2 { _ = try Self.query(session, sql, [.text("[1]")]) }
        #expect(try Self.query(session, sql, [.text("[1]")]).isOnCaller)
        let long = try Self.query(session, sql, [.text("\(Array(1...count))")])
        #expect(long.rows == [[.integer(1)], [.integer(Int64(count))]])
        #expect(!long.isOnCaller)
    }

    /// No page is read here, so only the number of instructions can stop the statement.
    @Test(.enabled(if: Bytecode.hasStackForJSON)) func joinOfShortListsLeavesCallersThread() throws {
        let engine = try Self.engine("CREATE TABLE t (a)")
        let session = try engine.session()
        let sql = "SELECT sum(1) FROM json_each(?1), json_each(?1), json_each(?1)"
        for _ in 0..<2 { _ = try Self.query(session, sql, [.text("[1]")]) }
        #expect(try Self.query(session, sql, [.text("[1]")]).isOnCaller)
        let long = try Self.query(session, sql, [.text("\(Array(1...50))")])
        #expect(long.rows == [[.integer(125_000)]] && !long.isOnCaller)
    }

    @Test("a large value moves a read to another thread, whether it is stored or a parameter")
    func largeValues() throws {
        let engine = try Self.engine(
            "CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, zeroblob(60000)), (2, zeroblob(70000))"
        )
        let session = try engine.session()
        let stored = "SELECT b FROM t WHERE a = ?"
        let parameter = "SELECT length(?)"
        for _ in 0..<2 {
            _ = try (Self.query(session, stored, [.integer(1)]), Self.query(session, parameter, [.integer(1)]))
        }
        for (size, key) in [(60_000, 1), (70_000, 2), (60_000, 1)] {
            let blob = Value.blob([UInt8](repeating: 0, count: size))
            let isSmall = size == 60_000
            let read = try Self.query(session, stored, [.integer(Int64(key))])
            #expect(read.rows == [[blob]])
            #expect(read.isOnCaller == isSmall)
            let length = try Self.query(session, parameter, [blob])
            #expect(length.rows == [[.integer(Int64(size))]])
            #expect(length.isOnCaller == isSmall)
        }
    }

    @Test("a read that moves to another thread after its first row sends this row only once")
    func largeSecondRow() throws {
        let engine = try Self.engine(
            "CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'x'), (2, zeroblob(70000))")
        let session = try engine.session()
        let sql = "SELECT a, b FROM t WHERE a <= ?"
        for _ in 0..<2 { _ = try Self.query(session, sql, [.integer(1)]) }
        #expect(try Self.query(session, sql, [.integer(1)]).isOnCaller)
        let read = try Self.query(session, sql, [.integer(2)])
        #expect(read.rows.map(\.first) == [.integer(1), .integer(2)])
        #expect(!read.isOnCaller)
    }

    /// To read a column, SQLite follows the overflow pages of all columns before it, in a single instruction.
    @Test("a read of a column after a large one moves to another thread")
    func columnAfterLargeOne() throws {
        let engine = try Self.engine(
            """
            CREATE TABLE t (a INTEGER PRIMARY KEY, b, c); \
            INSERT INTO t VALUES (1, 'x', 1), (2, zeroblob(8000000), 2), (3, 'x', 3)
            """
        )
        let session = try engine.session()
        let sql = "SELECT c FROM t WHERE a = ?"
        for _ in 0..<2 { _ = try Self.query(session, sql, [.integer(1)]) }
        #expect(try Self.query(session, sql, [.integer(1)]).isOnCaller)
        let long = try Self.query(session, sql, [.integer(2)])
        #expect(long.rows == [[.integer(2)]])
        #expect(!long.isOnCaller)
        // That run was long, so the next one starts on another thread too. The one after it does not.
        #expect(try !Self.query(session, sql, [.integer(3)]).isOnCaller)
        #expect(try Self.query(session, sql, [.integer(3)]).isOnCaller)
    }

    @Test("after a change of the schema, a read is compiled and examined again on another thread")
    func changedSchema() throws {
        let engine = try Self.engine(
            "CREATE TABLE t (a INTEGER PRIMARY KEY, b); CREATE VIEW v AS SELECT b FROM t; INSERT INTO t VALUES (1, 'x')"
        )
        let session = try engine.session()
        let sql = "SELECT * FROM v"
        for _ in 0..<2 { _ = try Self.query(session, sql) }
        #expect(try Self.query(session, sql).isOnCaller)
        try engine.session().exec("CREATE TABLE u (a)")
        #expect(try !Self.query(session, sql).isOnCaller)
        #expect(try Self.query(session, sql).isOnCaller)
        // The same statement now has an instruction that can take long.
        try engine.session().exec("DROP VIEW v; CREATE VIEW v AS SELECT b LIKE 'x' AS b FROM t")
        for _ in 0..<3 {
            let read = try Self.query(session, sql)
            #expect(read.rows == [[.integer(1)]])
            #expect(!read.isOnCaller)
        }
    }

    @Test("a result of several parts runs on another thread")
    func severalParts() throws {
        let engine = try Self.engine("CREATE TABLE t (a INTEGER PRIMARY KEY, b)")
        let session = try engine.session()
        for key in 0..<8 { try session.exec("INSERT INTO t VALUES (\(key), zeroblob(\(key == 7 ? 70_000 : 30_000)))") }
        let sql = "SELECT b FROM t"
        for _ in 0..<2 { _ = try Self.query(session, sql) }
        let read = try Self.query(session, sql)
        #expect(read.rows.count == 8)
        #expect(!read.isOnCaller)
    }

    // MARK: Open transactions

    /// Runs a statement, and returns whether its response was sent on the caller's thread.
    ///
    /// - Parameter changes: The expected number of changed rows, if it matters.
    private static func exec(
        _ session: TestSession, _ sql: String, _ parameters: [Value] = [], changes: UInt64? = nil
    ) throws -> Bool {
        let caller = ObjectIdentifier(Thread.current)
        let isOnCaller = Mutex(false)
        let sink = CollectingSink { isOnCaller.withLock { $0 = ObjectIdentifier(Thread.current) == caller } }
        defer { Self.waitForLane(session) }
        let result = try TestSession.result(of: session.startExec(sql, parameters, sink: sink))
        if let changes { #expect(result.rowsAffected == changes) }
        return isOnCaller.withLock { $0 }
    }

    private static let tables = """
        CREATE TABLE t (a INTEGER PRIMARY KEY, b UNIQUE CHECK (b <> 0), c DEFAULT CURRENT_TIMESTAMP); \
        CREATE TABLE u (a); CREATE TRIGGER r AFTER INSERT ON u BEGIN DELETE FROM t; END
        """

    @Test("small inserts in an open transaction run on the caller's thread")
    func insertsInTransaction() throws {
        let engine = try Self.engine(Self.tables)
        let session = try engine.session()
        let insert = "INSERT INTO t (b) VALUES (?)"
        #expect(try !Self.exec(session, "BEGIN"))
        for value in 1...6 {
            #expect(try Self.exec(session, insert, [.integer(Int64(value))], changes: 1) == (value > 2))
        }
        #expect(try !Self.exec(session, insert, [.blob([UInt8](repeating: 1, count: 70_000))]))
        #expect(failure { try Self.exec(session, insert, [.integer(1)]) }?.code == 2067)
        #expect(try !Self.exec(session, "COMMIT"))
        #expect(try engine.session().query("SELECT count(*), count(c) FROM t").rows == [[.integer(7), .integer(7)]])
        // In autocommit mode, inserts run in the lane.
        #expect(try !Self.exec(session, insert, [.integer(8)]))
    }

    @Test(
        "statements of unknown length never run on the caller's thread",
        arguments: [
            "UPDATE t SET b = b + 100 WHERE a = 1", "DELETE FROM t WHERE a = 1", "INSERT INTO u VALUES (1)",
            "INSERT INTO t (c) SELECT 1", "INSERT INTO t (c) VALUES (1), (2)", "INSERT INTO t (c) VALUES (zeroblob(1))",
            "REPLACE INTO t VALUES (1, 1, 1)", "SAVEPOINT s", "UPDATE t SET c = 1", "UPDATE t SET c = 1 WHERE a > 0",
            "UPDATE OR REPLACE t SET a = 1 WHERE a = 1", "UPDATE t SET c = zeroblob(1) WHERE a = 1",
            "UPDATE t SET c = 1 WHERE a = 1 RETURNING c", "UPDATE t SET c = b || b || b || b || b || b WHERE a = 1",
            "SELECT * FROM t", "SELECT count(*) FROM t", "SELECT c LIKE 'x' FROM t WHERE a = 1",
            "UPDATE t SET (c, c) = (1, 2) WHERE a = 1",
        ])
    func longStatementsInTransaction(sql: String) throws {
        let engine = try Self.engine("\(Self.tables); INSERT INTO t (b) VALUES (1)")
        let session = try engine.session()
        try session.exec("BEGIN IMMEDIATE")
        for _ in 0..<4 { #expect(try !Self.exec(session, sql)) }
    }

    // MARK: Statements by key

    private static let accounts = """
        CREATE TABLE t (a INTEGER PRIMARY KEY, b, n INT NOT NULL DEFAULT 0 CHECK (n >= 0), k TEXT UNIQUE); \
        INSERT INTO t (a, b, k) VALUES (1, 'x', 'one'), (2, zeroblob(70000), 'two'), (3, zeroblob(8000000), 'three'); \
        CREATE TABLE w (k TEXT PRIMARY KEY, n INT) WITHOUT ROWID; INSERT INTO w VALUES ('one', 0); \
        CREATE TABLE history (a, time)
        """

    /// Runs a request, and returns whether its response was sent on the caller's thread.
    private static func isOnCaller(_ session: TestSession, _ request: some RequestMessage) throws -> Bool {
        let caller = ObjectIdentifier(Thread.current)
        let isOnCaller = Mutex(false)
        let sink = CollectingSink { isOnCaller.withLock { $0 = ObjectIdentifier(Thread.current) == caller } }
        if case .failure(let error) = try session.start(request, sink: sink).waitForEnd() { throw error }
        Self.waitForLane(session)
        return isOnCaller.withLock { $0 }
    }

    private static func waitForLane(_ session: TestSession) {
        session.waitUntilIdle()
        let limit = ContinuousClock.now + .seconds(30)
        while !session.session.database.lane.isIdle, ContinuousClock.now < limit { sched_yield() }
    }

    /// Returns the integers of a result.
    private static func numbers(_ session: TestSession, _ sql: String) throws -> [Int64] {
        defer { Self.waitForLane(session) }
        return try session.query(sql).rows.joined().compactMap { if case .integer(let n) = $0 { n } else { nil } }
    }

    @Test(
        "statements by key run on the caller's thread from their third run on, in each kind of request",
        arguments: [
            ("UPDATE t SET n = n + ?1 WHERE a = ?1", 10), ("SELECT n FROM t WHERE a = ?", 0),
            ("update or ignore main.t as x set b = 'where', n = n + ? where k = 'one';", 10),
            ("UPDATE w SET n = n + ? WHERE k = 'one'", 10), ("SELECT *, ? FROM t WHERE k = 'one' LIMIT 1", 0),
            ("UPDATE t SET b = coalesce(a, 2) = 1, n = n + :n WHERE a = :n AND n >= 0", 10),
            ("UPDATE t SET n = 1 WHERE a = 100 + ?", 0), ("INSERT INTO history VALUES (?, CURRENT_TIMESTAMP)", 0),
        ])
    func statementsByKey(sql: String, sum: Int64) throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        let (id, values) = (try session.prepare(sql).statementID, [Value.integer(1)])
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for run in 0..<3 {
            #expect(try Self.isOnCaller(session, ExecSQLRequest(sql: sql, parameters: values)) == (run == 2))
            #expect(try Self.isOnCaller(session, ExecRequest(statementID: id, parameters: values)) == (run == 2))
        }
        for _ in 0..<2 {
            #expect(try Self.isOnCaller(session, QuerySQLRequest(sql: sql, parameters: values)))
            #expect(try Self.isOnCaller(session, QueryRequest(statementID: id, parameters: values)))
        }
        try session.exec("COMMIT")
        #expect(try Self.numbers(session, "SELECT (SELECT n FROM t WHERE a = 1) + (SELECT n FROM w)") == [sum])
    }

    @Test func newSessionRunsStatementsOfSpareConnectionOnCallersThread() throws {
        let engine = try Self.engine(Self.accounts)
        let statements = [
            "UPDATE t SET n = n + 1 WHERE a = 1", "SELECT n FROM t WHERE a = 1",
            "INSERT INTO history VALUES (1, CURRENT_TIMESTAMP)",
        ]
        for transaction in 0..<6 {
            let session = try engine.session()
            _ = try Self.exec(session, "BEGIN IMMEDIATE")
            for sql in statements { #expect(try Self.exec(session, sql) || transaction < 4) }
            _ = try Self.exec(session, "COMMIT")
            session.close()
        }
        #expect(try Self.numbers(engine.session(), "SELECT n FROM t WHERE a = 1") == [6])
    }

    @Test(
        "a large row moves a statement to the lane before any change, and the transaction continues",
        arguments: [
            ("UPDATE t SET b = 'y', n = n + 1 WHERE a = ?", 1), ("UPDATE t SET n = n + 1 WHERE a = ?", 1),
            ("SELECT n FROM t WHERE a = ? AND b <> 1", 0), ("SELECT 1, 2 UNION ALL SELECT n, b FROM t WHERE a = ?", 0),
        ], [2, 3])
    func largeRowInTransaction(statement: (sql: String, change: Int64), key: Int64) throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        _ = try Self.exec(session, "BEGIN IMMEDIATE; INSERT INTO history VALUES (1, 1)")
        for run in 0..<3 { #expect(try Self.exec(session, statement.sql, [.integer(1)]) == (run == 2)) }
        #expect(try !Self.isOnCaller(session, QuerySQLRequest(sql: statement.sql, parameters: [.integer(key)])))
        try session.exec("COMMIT")
        let sql = "SELECT n, (SELECT count(*) FROM history) FROM t WHERE a = \(key)"
        #expect(try Self.numbers(session, sql) == [statement.change, 1])
    }

    /// To read a column, SQLite follows the pages of the columns before it, until the pager fails a read.
    @Test func failedReadOfTrialLeavesTransactionOpen() throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        let sql = "SELECT k FROM t WHERE a = ?"
        _ = try Self.exec(session, "BEGIN IMMEDIATE; INSERT INTO history VALUES (1, 1)")
        for run in 0..<3 { #expect(try Self.exec(session, sql, [.integer(1)]) == (run == 2)) }
        #expect(try !Self.exec(session, sql, [.integer(3)]))
        try session.exec("COMMIT")
        #expect(try Self.numbers(session, "SELECT count(*) FROM history") == [1])
    }

    /// To read a page, SQLite may write a changed one, which a large transaction keeps in a file.
    @Test(arguments: ["SELECT n FROM w WHERE k = 'one'", "UPDATE w SET n = n + 1 WHERE k = 'one'"])
    func largeTransactionLeavesCallersThread(sql: String) throws {
        let engine = try TestEngine { $0.memoryPages = 64 }
        let session = try engine.session()
        try session.exec("CREATE TABLE w (k TEXT PRIMARY KEY, n INT); INSERT INTO w VALUES ('one', 0)")
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for run in 0..<3 { #expect(try Self.exec(session, sql) == (run == 2)) }
        _ = try Self.exec(session, "INSERT INTO w VALUES ('two', zeroblob(2000000))")
        for _ in 0..<4 { #expect(try !Self.exec(session, sql)) }
        _ = try Self.exec(session, "ROLLBACK; BEGIN IMMEDIATE")
        for _ in 0..<3 { _ = try Self.exec(session, sql) }
        #expect(try Self.exec(session, sql))
    }

    /// The pages of an earlier large transaction are in a file, and a read of that file can hang.
    @Test(arguments: ["SELECT n FROM t WHERE a = ?", "UPDATE t SET n = n + 1 WHERE a = ?"])
    func rowThatIsNotInMemoryLeavesCallersThread(sql: String) throws {
        let engine = try TestEngine { $0.memoryPages = 16 }
        let session = try engine.session()
        try session.exec("PRAGMA cache_size = 30")
        try session.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, n, b)")
        try session.exec(
            """
            INSERT INTO t WITH s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 400) \
            SELECT i, 2, zeroblob(3000) FROM s
            """)
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for key: Int64 in [100, 200] {
            #expect(try !Self.exec(session, sql, [.integer(key)]))
            for _ in 0..<2 { _ = try Self.exec(session, sql, [.integer(key)]) }
            // The row is now in memory.
            #expect(try Self.exec(session, sql, [.integer(key)]))
        }
        try session.exec("COMMIT")
        #expect(try Self.numbers(session, "SELECT sum(n) FROM t") == [sql.hasPrefix("UPDATE") ? 808 : 800])
    }

    /// EXPLAIN compiles without limits, and only a run shows that the current schema keeps a statement within them.
    @Test func selectIsExaminedOnlyAfterItHasSucceeded() throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        let sql = "SELECT abs(?) FROM t WHERE a = 1"
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        _ = try Self.exec(session, sql, [.integer(1)])
        #expect(failure { try Self.exec(session, sql, [.integer(.min)]) }?.message == "integer overflow")
        for run in 0..<2 { #expect(try Self.exec(session, sql, [.integer(1)]) == (run == 1)) }
    }

    /// If a page splits, SQLite reads its neighbors, which the trial has not read.
    @Test(arguments: ["=", "=="]) func textThatGrowsLeavesCallersThread(sign: String) throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        let update = "UPDATE t SET n = n + 100, b \(sign) ? WHERE a = 1"
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for _ in 0..<2 { _ = try Self.exec(session, update, [.text("four")]) }
        let values: [(Value, isOnCaller: Bool)] = [
            (.text("same"), true), (.text("longer"), false), (.text("short"), true), (.null, true),
            (.blob([1]), false), (.integer(1 << 40), true), (.text("1"), false),
        ]
        for (value, isOnCaller) in values {
            #expect(try Self.exec(session, update, [value], changes: 1) == isOnCaller, "\(value)")
        }
        #expect(try Self.numbers(session, "SELECT n FROM t WHERE a = 1") == [900])
    }

    @Test func trialsChangeNeitherCountsNorErrors() throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        let update = "UPDATE OR ROLLBACK t SET n = n + abs(?) - 2 WHERE a = 1"
        for run: Int64 in 1...4 {
            _ = try Self.exec(session, update, [.integer(3)], changes: 1)
            _ = try Self.exec(session, "INSERT INTO history VALUES (0, 0), (0, 0)")
            _ = try Self.exec(session, "SELECT n FROM t WHERE a = 1", changes: 2)
            _ = try Self.exec(session, "UPDATE w SET n = changes() WHERE k = 'one'")
            let sql = "SELECT n, changes(), total_changes(), last_insert_rowid() FROM w"
            #expect(try Self.numbers(session, sql) == [2, 1, 4 * run, 2 * run])
        }
        // The trial fails with the overflow too, but only the statement reports it.
        #expect(failure { try Self.exec(session, update, [.integer(.min)]) }?.message == "integer overflow")
        for _ in 0..<2 { #expect(try Self.exec(session, update, [.integer(0)], changes: 1)) }
        #expect(failure { try Self.exec(session, update, [.integer(0)]) }?.code == 275)
        #expect(try Self.numbers(session, "SELECT count(*) FROM history") == [0])
    }

    @Test(arguments: [("UPDATE t SET n = n + 1 WHERE a = 1", "UPDATE"), ("INSERT INTO t (n) VALUES (1)", "INSERT")])
    func writeWithNewTriggerLeavesCallersThread(sql: String, event: String) throws {
        let engine = try Self.engine(Self.accounts)
        let session = try engine.session()
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for run in 0..<3 { #expect(try Self.exec(session, sql) == (run == 2)) }
        try session.exec("COMMIT")
        try engine.session().exec("CREATE TRIGGER r AFTER \(event) ON t BEGIN INSERT INTO history VALUES (1, 1); END")
        _ = try Self.exec(session, "BEGIN IMMEDIATE")
        for _ in 0..<4 { #expect(try !Self.exec(session, sql, changes: 1)) }
        #expect(try Self.numbers(session, "SELECT sum(n), (SELECT count(*) FROM history) FROM t") == [7, 4])
    }
}

extension TestSession {
    /// Waits until the session can begin a request immediately, which is shortly after the response to the last one.
    func waitUntilIdle() {
        let limit = ContinuousClock.now + .seconds(30)
        while !self.session.isIdle {
            guard ContinuousClock.now < limit else {
                Issue.record("the session did not become idle")
                return
            }
            sched_yield()
        }
    }
}
