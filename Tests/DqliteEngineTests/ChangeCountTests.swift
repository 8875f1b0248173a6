import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// `changes()`, `total_changes()`, and `last_insert_rowid()` describe the session's own statements.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct ChangeCountTests {
    private static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)"
    private static let update = "UPDATE t SET n = n + 1 WHERE id > 1"
    private static let trigger = "CREATE TRIGGER r AFTER INSERT ON job BEGIN INSERT INTO log VALUES (changes()); END"

    @Test(arguments: [
        ("CREATE TABLE log (n)", "WITH c AS (SELECT changes() AS n) INSERT INTO log SELECT n FROM c"),
        ("CREATE TABLE log (n); CREATE VIEW v AS SELECT \"Changes\" ()", "INSERT INTO log SELECT * FROM v"),
        ("CREATE TABLE log (n); CREATE TABLE job (a); \(Self.trigger)", "INSERT INTO job VALUES (1)"),
        ("CREATE TABLE log (n DEFAULT (changes()))", "INSERT INTO log DEFAULT VALUES"),
        ("CREATE TEMP TABLE log (n DEFAULT (changes()))", "INSERT INTO log DEFAULT VALUES"),
        ("CREATE TABLE log (n CHECK (n = changes()))", "INSERT INTO log VALUES (2)"),
    ])
    func eachRunSeesTheEarlierStatement(schema: String, sql: String) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("\(Self.table); \(schema)")
        for _ in 0..<4 { for sql in ["BEGIN", Self.update, sql, "COMMIT"] { try session.exec(sql) } }
        #expect(try session.query("SELECT n FROM log").rows == Array(repeating: [.integer(2)], count: 4))
    }

    @Test func triggerThatIsNewerThanItsStatementSeesTheCount() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session(), try engine.session())
        try session.exec("\(Self.table); CREATE TABLE log (n); CREATE TABLE job (a)")
        for run in 0..<4 {
            if run == 1 { try other.exec(Self.trigger) }
            for sql in ["BEGIN", Self.update, "INSERT INTO job VALUES (1)", "COMMIT"] { try session.exec(sql) }
        }
        #expect(try session.query("SELECT n FROM log").rows == Array(repeating: [.integer(2)], count: 3))
    }

    @Test func requestWithoutSessionSeesNoEarlierCount() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec(
            """
            \(Self.table); CREATE TABLE log (n DEFAULT (changes() + total_changes())); CREATE TABLE job (a);
            CREATE VIEW v AS SELECT total_changes(); \(Self.trigger)
            """)
        try session.exec(Self.update)
        var count = 3
        do {
            try session.exec("INSERT INTO log DEFAULT VALUES")
        } catch let error as EngineError where error.message.contains("has no value") {
            // SQLite 3.54 reports the calls in a default as those of each statement that uses the column.
            count = 2
        }
        try session.exec(Self.update)
        try session.exec("INSERT INTO job VALUES (1), (2)")
        // These are the results on a new connection.
        let rows = try session.query("SELECT n FROM log").rows
        #expect(rows == Array(repeating: [.integer(0)], count: count))
        for sql in ["WITH c AS (SELECT changes()) SELECT * FROM c", "INSERT INTO log SELECT * FROM v"] {
            try session.exec(Self.update)
            #expect(failure { try session.query(sql) }?.message.contains("has no value") == true, "\(sql)")
        }
    }

    /// In a trigger, `changes()` describes the previous step. Before the first step and after the trigger, it describes
    /// the previous statement.
    @Test(arguments: [false, true]) func triggerOfResumedSessionSeesItsOwnSteps(isInTransaction: Bool) throws {
        let schema = """
            \(Self.table); CREATE TABLE log (n);
            CREATE TRIGGER r AFTER UPDATE ON t BEGIN
                INSERT INTO log VALUES (changes()); DELETE FROM log WHERE 0; INSERT INTO log VALUES (changes());
            END
            """
        let (earlier, sql) = ("INSERT INTO t (n) VALUES (0), (0), (0), (0), (0)", "UPDATE t SET n = changes()")
        let query = "SELECT n FROM log UNION ALL SELECT n FROM t"
        let (engine, plain) = (try TestEngine(), try PlainConnection(path: ":memory:"))
        try engine.session().exec(schema)
        let statements = schema.split(separator: ";", maxSplits: 3).map(String.init)
        for sql in statements { _ = plain.run(RandomStatement(sql: sql, returnsRows: false)) }
        let session = try engine.session("test", .protobuf)
        if isInTransaction { try session.exec("BEGIN") }
        for _ in 0..<3 {
            for sql in [earlier, sql] { _ = plain.run(RandomStatement(sql: sql, returnsRows: false)) }
            try session.exec(earlier + "; DELETE FROM log WHERE 0")
            try Self.resume(session, changes: 5)
            try session.exec(sql)
        }
        guard case .rows(let expected) = plain.run(RandomStatement(sql: query, returnsRows: true)) else {
            Issue.record("plain SQLite has failed")
            return
        }
        #expect(expected.rows.prefix(2) == [[.integer(5)], [.integer(0)]])
        #expect(try session.query(query).rows == expected.rows)
    }

    /// The engine has to restore the count for TEMP tables without the write lock, and must leave nothing behind.
    @Test func temporaryTriggerSeesTheCountWhileAnotherSessionWrites() throws {
        let engine = try TestEngine()
        let (session, writer) = (try engine.session("test", .protobuf), try engine.session())
        try writer.exec("\(Self.table); BEGIN IMMEDIATE")
        try session.exec(
            """
            CREATE TEMP TABLE log (n); CREATE TEMP TABLE job (a);
            CREATE TEMP TRIGGER r AFTER INSERT ON job BEGIN
                INSERT INTO log VALUES (changes()); DELETE FROM log WHERE 0; INSERT INTO log VALUES (changes());
            END
            """)
        try Self.resume(session, changes: 1234)
        try session.exec("INSERT INTO job VALUES (changes() + last_insert_rowid())")
        let values = try session.query("SELECT n FROM log UNION ALL SELECT a FROM job UNION ALL SELECT total_changes()")
        let expected: [Int64] = [1234, 0, 1234 + 77, 9 + 3]
        #expect(values.rows == expected.map { [.integer($0)] })
        #expect(try session.query("SELECT count(*) FROM temp.sqlite_schema").rows == [[.integer(3)]])
    }

    /// A full-text table stores its pending rows when the next write begins, which can be the one that restores the
    /// count.
    @Test func totalIncludesTheRowsThatAVirtualTableStoresLater() throws {
        let (engine, plain) = (try TestEngine(), try PlainConnection(path: ":memory:"))
        let session = try engine.session()
        let round = ["BEGIN", "INSERT INTO f VALUES ('a b')", "INSERT INTO log SELECT changes() FROM log", "COMMIT"]
        let schema = ["CREATE VIRTUAL TABLE f USING fts5 (a)", "CREATE TABLE log AS SELECT 1"]
        for sql in schema + round + round + round {
            try session.exec(sql)
            _ = plain.run(RandomStatement(sql: sql, returnsRows: false))
        }
        let query = "SELECT total_changes()"
        guard case .rows(let expected) = plain.run(RandomStatement(sql: query, returnsRows: true)) else {
            Issue.record("plain SQLite has failed")
            return
        }
        #expect(try session.query(query).rows == expected.rows)
        #expect(
            failure { try session.exec("INSERT INTO \(EmptyTable.name) VALUES (1)") }?.code == FailureCode.notAuthorized
        )
    }

    /// Counting so many rows would never end.
    @Test(
        arguments: [
            ("CREATE TABLE other (a)", 1 << 60), ("DELETE FROM t WHERE 0", 0), ("DROP TABLE parent", 0),
            ("DROP TABLE t", 1 << 60), ("UPDATE t SET n = total_changes()", 3),
            ("CREATE TEMP TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END", 1 << 60), (Self.update, 2),
        ] as [(String, Int64)])
    func onlyAWriteThatCallsChangesPaysForTheCount(sql: String, changes: Int64) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("\(Self.table); CREATE TABLE parent (a UNIQUE); CREATE TABLE child (a REFERENCES parent (a))")
        try session.exec("DELETE FROM child")
        try Self.resume(session, changes: 1 << 60)
        try session.exec(sql)
        #expect(try session.query("SELECT changes()").rows == [[.integer(changes)]])
    }

    private static func resume(_ session: TestSession, changes: Int64) throws {
        var context = RequestContext()
        context.resumedState = SessionState(version: 0, lastInsertRowID: 77, changes: changes, totalChanges: 9)
        let (request, sink) = (try session.bytes(ExecSQLRequest(sql: "")), CollectingSink())
        session.session.run(.execSQL, revision: 0, request: request, context: context, sink: sink)
        #expect(sink.waitForEnd() == .empty)
    }

    @Test(arguments: ["", "BEGIN", "BEGIN IMMEDIATE; CREATE TABLE undone (a); \(Self.update)"], [0, 5] as [Int64])
    func usedSessionResumes(beginning: String, changes: Int64) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE gone (a); INSERT INTO gone VALUES (1); DROP TABLE gone; \(Self.table)")
        try session.exec(beginning)
        try Self.resume(session, changes: changes)
        let counts = "SELECT last_insert_rowid(), changes(), total_changes()"
        #expect(try session.query(counts).rows == [[.integer(77), .integer(changes), .integer(9)]])
        try session.exec(Self.update)
        #expect(try session.query(counts).rows == [[.integer(77), .integer(2), .integer(11)]])
        guard !beginning.isEmpty else { return }
        try session.exec("ROLLBACK")
        try engine.session().exec("CREATE TABLE other (a)")
        #expect(failure { try session.exec("DELETE FROM undone") }?.message == "no such table: undone")
        #expect(try session.query("SELECT sum(n) FROM t").rows == [[.integer(0)]])
    }
}
