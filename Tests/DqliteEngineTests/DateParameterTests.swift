import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A node keeps dates away from INTEGER and REAL columns (rule 94).
@Suite(.exclusive) struct DateParameterTests {
    private static let date = Value.iso8601("2027-01-02 03:04:05")

    /// Each table has a column `x` with the type under test, and neighbors with both kinds of types.
    private static func schema(_ type: String, isIndexed: Bool) -> String {
        """
        CREATE TABLE t (id INTEGER PRIMARY KEY, g INT AS (n + 1), at DATETIME, x \(type), n INTEGER, name TEXT);
        CREATE TABLE w (n INTEGER, x \(type), at DATETIME, PRIMARY KEY (at, x)) WITHOUT ROWID;
        CREATE TABLE logged (n INTEGER, x \(type), at DATETIME);
        CREATE TRIGGER log AFTER INSERT ON logged BEGIN UPDATE t SET n = new.n WHERE id < 5; END;
        CREATE TABLE computed (n, x \(type) AS (n || ''));
        CREATE TEMP TABLE scratch (n INTEGER, x \(type));
        CREATE VIEW v AS SELECT x AS y, n FROM t;
        """ + (isIndexed ? "CREATE INDEX t_x ON t (x, n); CREATE INDEX t_n ON t (n DESC, x, at)" : "")
    }

    /// Each of these has dates that meet `x`.
    private static let statements: [String] = [
        "INSERT INTO t (x) VALUES (?)", "INSERT INTO t (at, x, n) VALUES (?, ?, 1) RETURNING id",
        "INSERT INTO t (n, x) VALUES (1, ?), (2, NULL), (3, 4)", "INSERT INTO t (n, x) VALUES (1, 2), (2, ?)",
        "INSERT INTO logged (n, x, at) VALUES (1, ?, ?), (2, NULL, ?)", "INSERT INTO t (x, n) SELECT ?, n FROM t",
        "INSERT INTO t (x, n) SELECT ?, n FROM w ORDER BY n", "REPLACE INTO w VALUES (1, ?, ?)",
        "INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET x = ?", "INSERT INTO scratch VALUES (1, ?)",
        "UPDATE t SET x = ?", "UPDATE t SET x = coalesce(?, x) WHERE n = 1", "UPDATE t SET x = max(x, ?)",
        "UPDATE t SET x = CASE WHEN n > 0 THEN ? ELSE NULL END", "UPDATE w SET x = ? WHERE at < ?",
        "UPDATE t SET x = ? FROM w WHERE w.n = t.id", "DELETE FROM t WHERE x < ?", "DELETE FROM scratch WHERE x < ?",
        "SELECT * FROM t WHERE x = ?", "SELECT * FROM t WHERE ? <= x", "SELECT * FROM t WHERE x IS NOT ?",
        "SELECT n FROM t WHERE x < ? ORDER BY x DESC", "SELECT n FROM t WHERE x BETWEEN ? AND ?",
        "SELECT at FROM t WHERE n = 1 AND x > ?", "SELECT * FROM t WHERE (x, id) > (?, 5) ORDER BY x, id LIMIT 3",
        "SELECT * FROM t WHERE x IN (?, ?)", "SELECT * FROM t WHERE x IN (?, ?, ?, ?)",
        "SELECT * FROM t WHERE x NOT IN (?, ?, ?)", "SELECT * FROM t WHERE x IN (SELECT +value FROM json_each(?))",
        "SELECT * FROM t WHERE ? IN (SELECT x FROM t)", "SELECT * FROM t WHERE x > ? OR n = 3",
        "SELECT * FROM t WHERE ?1 IS NULL OR x > ?1", "SELECT * FROM t WHERE x >= coalesce(?, x)",
        "SELECT * FROM t WHERE coalesce(x, 0) < ?", "SELECT * FROM t WHERE x < (SELECT ?)",
        "SELECT n FROM t GROUP BY n HAVING max(x) < ?", "SELECT count(*) FILTER (WHERE x < ?) FROM t",
        "SELECT * FROM w WHERE at = ? AND x >= ?", "SELECT * FROM v WHERE y > ?", "SELECT * FROM computed WHERE x > ?",
        "SELECT * FROM w LEFT JOIN t ON t.name = w.at AND t.x = ?",
        "SELECT * FROM (SELECT x FROM t ORDER BY name LIMIT 5) WHERE x > ?",
        "WITH p (since) AS MATERIALIZED (SELECT ?) SELECT * FROM t, p WHERE x > since",
        "SELECT * FROM w WHERE EXISTS (SELECT 1 FROM t WHERE t.n = w.n AND t.x < ?)",
        "/* a comment */ CREATE TABLE copy AS SELECT * FROM t WHERE x < ?",
    ]

    private func error(_ body: () throws -> some Any) throws -> EngineError? {
        do { _ = try body() } catch let error as EngineError { return error }
        return nil
    }

    /// Runs SQL with a date for each parameter, and returns the message if the node refuses that.
    private func refusal(of sql: String, in session: TestSession) throws -> String? {
        let count = sql.contains("?1") ? 1 : sql.count { $0 == "?" }
        let value: Value = sql.contains("json_each") ? .iso8601(#"["2027-01-02"]"#) : Self.date
        guard let error = try self.error({ try session.query(sql, Array(repeating: value, count: count)) }) else {
            return nil
        }
        try #require(error.code == FailureCode.mismatch && error.outcome == .notCommitted, "\(sql): \(error)")
        return error.message
    }

    @Test(
        arguments: ["INTEGER", "REAL", "bigint", "DOUBLE PRECISION", "DATETIME", "TEXT", "NUMERIC", ""], [false, true])
    func onlyColumnsForNumbersRefuseDates(type: String, isIndexed: Bool) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema(type, isIndexed: isIndexed))
        let isNumber = !["DATETIME", "TEXT", "NUMERIC", ""].contains(type)
        for sql in Self.statements {
            let message = try self.refusal(of: sql, in: session)
            #expect((message != nil) == isNumber, "\(sql)")
            if let message, !sql.contains("computed") { #expect(message.contains(".x, "), "\(sql): \(message)") }
        }
        if isNumber { #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(0)]]) }
    }

    @Test(arguments: [false, true]) func datesThatMeetNoNumberAreAllowed(isIndexed: Bool) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema("INTEGER", isIndexed: isIndexed))
        for sql in [
            "INSERT INTO t (x, at, n) VALUES (unixepoch(?), ?, strftime('%s', ?)), (julianday(?), ?, 1)",
            "UPDATE t SET n = ? IS NULL, x = CAST(? AS INTEGER), at = ?", "UPDATE t SET n = iif(at < ?, 1, n)",
            "UPDATE t SET n = CASE WHEN at < ? THEN x ELSE n END, at = CASE WHEN n > x THEN ? END",
            "SELECT * FROM t WHERE x < unixepoch(?) AND datetime(n, 'unixepoch') < ? AND id > length(?)",
            "SELECT * FROM t WHERE n = 1 AND x = 2 AND at > ?", "SELECT * FROM t WHERE (n, at, id) > (1, ?, 2)",
            "SELECT * FROM t WHERE CASE name WHEN 'id' THEN id ELSE at END > ?",
            "SELECT * FROM t WHERE CASE name WHEN 'at' THEN at ELSE id END > ?",
            "SELECT n FROM t UNION SELECT ? ORDER BY 1", "SELECT DISTINCT ?, n, max(at) < ? FROM t GROUP BY n",
            "SELECT sum(at < ?) OVER (ORDER BY n ROWS 1 PRECEDING) > x FROM t",
            "SELECT * FROM t, json_each(?) AS e WHERE n = e.key", "DELETE FROM t RETURNING at < ?",
            "UPDATE t SET n = 1 RETURNING at BETWEEN ? AND ?, at IN (?, ?, ?)",
            "INSERT INTO t (n, at) SELECT n, ? FROM w ORDER BY n",
            "INSERT INTO t (n, at) SELECT n, ? FROM w UNION ALL SELECT n, ? FROM logged ORDER BY 1",
            """
            WITH RECURSIVE d (day, n) AS (SELECT ?, 1 UNION ALL SELECT date(day, '+1 day'), n + 1 FROM d LIMIT 3)
            SELECT * FROM d JOIN t ON t.at >= day AND t.n = d.n
            """, "EXPLAIN DELETE FROM t WHERE x < ?", "SELECT ?",
        ] {
            #expect(try self.refusal(of: sql, in: session) == nil, "\(sql)")
        }
        for sql in ["SELECT * FROM t WHERE id = ?", "SELECT * FROM t WHERE id < ?", "DELETE FROM t WHERE id > ?"] {
            #expect(try self.refusal(of: sql, in: session)?.contains("t.id, ") == true, "\(sql)")
        }
    }

    /// If each branch inherited the values of all earlier ones, the node would give up before the end.
    @Test func longCaseIsFollowedToItsEnd() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (name TEXT, x INTEGER)")
        let sql = "UPDATE t SET x = CASE name" + String(repeating: " WHEN 'a' THEN ?", count: 1500) + " END"
        #expect(try self.refusal(of: sql, in: session) != nil)
    }

    @Test func onlyTheMarkMakesADate() throws {
        let engine = try TestEngine()
        let (session, go) = (try engine.session("test", .protobuf), try engine.session("test", .dqlite))
        try session.exec("CREATE TABLE t (x INTEGER)")
        for _ in 0..<4 {
            #expect(failure { try session.exec("INSERT INTO t VALUES (?)", [Self.date]) } != nil)
            try session.exec("INSERT INTO t VALUES (?)", [.text("2027-01-02 03:04:05")])
            try go.exec("INSERT INTO t VALUES (?)", [Self.date])
            #expect(try go.query("SELECT 1 FROM t WHERE x = ? LIMIT 1", [Self.date]).rows.count == 1)
        }
    }

    @Test(arguments: ["INSERT INTO t VALUES (?)", "SELECT * FROM t WHERE x < ?", "SELECT 1 FROM t WHERE x = ? LIMIT ?"])
    func changeOfTheSchemaRenewsTheVerdict(sql: String) throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session("test", .protobuf), try engine.session("test", .protobuf))
        try other.exec("CREATE TABLE t (x DATETIME)")
        let prepared = try session.prepare(sql)
        let values: [Value] = prepared.parameterCount == 1 ? [Self.date] : [Self.date, .integer(1)]
        func expect(refusal: Bool) throws {
            for _ in 0..<4 {
                let plain = try self.error { try session.query(sql, values) }
                let other = try self.error { try session.query(prepared.statementID, values) }
                #expect([plain, other].allSatisfy { $0?.code == (refusal ? FailureCode.mismatch : nil) })
            }
        }
        func declare(_ type: String, in session: TestSession) throws {
            try session.exec("DROP TABLE t; CREATE TABLE t (x \(type))")
        }
        try expect(refusal: false)
        try declare("INTEGER", in: other)
        try expect(refusal: true)
        try declare("TEXT", in: other)
        try expect(refusal: false)
        try session.exec("BEGIN IMMEDIATE")
        try expect(refusal: false)
        try session.exec("SAVEPOINT s")
        try declare("REAL", in: session)
        try expect(refusal: true)
        try session.exec("ROLLBACK TO s")
        try expect(refusal: false)
        try session.exec("CREATE TEMP TABLE t (x INTEGER)")
        try expect(refusal: true)
        try session.exec("DROP TABLE temp.t")
        try expect(refusal: false)
        try session.exec("COMMIT; DROP TABLE t")
        #expect(failure { try session.query(sql, values) }?.message == "no such table: t")
    }

    @Test func verdictLeavesTheSessionAsItIs() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session("test", .protobuf), try engine.session("test", .protobuf))
        try session.exec("CREATE TABLE t (n, at); CREATE TEMP TABLE scratch (at); INSERT INTO t (n) VALUES (1), (2)")
        #expect(
            try session.query("INSERT INTO t VALUES (changes(), ?) RETURNING n", [Self.date]).rows == [[.integer(2)]])
        // Neither of these opens the snapshot of the transaction.
        try session.exec("BEGIN")
        _ = try session.query("SELECT ?", [Self.date])
        try session.exec("INSERT INTO scratch VALUES (?)", [Self.date])
        try other.exec("DELETE FROM t")
        try session.exec("INSERT INTO t (n) VALUES (3); COMMIT")
    }
}
