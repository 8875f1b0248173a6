import CDqliteSQLite
import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// SQLite compiles nested parts of a statement recursively. A stack overflow would end the whole process, including
/// these tests.
@Suite("Limits for nested SQL", .exclusive)
struct NestingLimitTests {
    private static func additions(_ count: Int) -> String { String(repeating: "+1", count: count) }

    /// Returns a query on nested common table expressions, which SQLite merges into one expression.
    private static func query(levels: Int, depth: Int) -> String {
        let tables = (1...levels).map { "a\($0)(x) AS (SELECT x\(Self.additions(depth)) FROM a\($0 - 1))" }
        return "WITH a0(x) AS (SELECT rowid FROM sqlite_schema), \(tables.joined(separator: ", ")) "
            + "SELECT x FROM a\(levels)"
    }

    @Test("nested common table expressions with deep expressions are rejected", arguments: [(30, 900), (1200, 1)])
    func commonTableExpressions(levels: Int, depth: Int) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let error = failure { try session.query(Self.query(levels: levels, depth: depth)) }
        #expect(error?.message.contains(/too (large|complex|deep)/) == true)
    }

    /// SQLite 3.54 also counts the subqueries toward the depth of an expression.
    @Test(
        "statements within the limits run",
        arguments: [(10, 900), (70, 100), (sqlite3_libversion_number() < 3_054_000 ? 300 : 90, 10)])
    func allowedNesting(levels: Int, depth: Int) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        #expect(
            try session.query(Self.query(levels: levels, depth: depth)).rows == [[.integer(Int64(1 + levels * depth))]])
    }

    @Test("a deep condition and a UNION of 500 SELECTs are allowed")
    func commonStatements() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let condition = Array(repeating: "a = 1", count: 990).joined(separator: " OR ")
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1); DELETE FROM t WHERE \(condition)")
        let union = Array(repeating: "SELECT 1 WHERE 1 = 1 AND 2 = 2", count: 500).joined(separator: " UNION ")
        #expect(try session.query(union).rows == [[.integer(1)]])
    }

    @Test("generated columns that depend on each other do not overflow the stack")
    func generatedColumns() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let deep = "CREATE TABLE d (a, b AS (a\(Self.additions(150))))"
        #expect(failure { try session.exec(deep) }?.message == "Expression tree is too large (maximum depth 100)")
        // To check a new table, newer versions of SQLite compile SELECT *. The size of its program grows with the
        // square of the number of columns.
        let last = sqlite3_libversion_number() < 3_041_000 ? 1999 : 199
        let columns = (1...last).map { "g\($0) AS (g\($0 - 1)\(Self.additions(98)))" }.joined(separator: ", ")
        try session.exec("CREATE TABLE t (g0, \(columns)); INSERT INTO t VALUES (0)")
        #expect(try session.query("SELECT g\(last) FROM t").rows == [[.integer(Int64(last * 98))]])
    }

    @Test("nested views do not overflow the stack")
    func views() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let views = (1...100).map { "CREATE VIEW v\($0) AS SELECT x\(Self.additions(9)) AS x FROM v\($0 - 1)" }
        try session.exec("BEGIN; CREATE VIEW v0 AS SELECT rowid AS x FROM sqlite_schema")
        try session.exec(views.joined(separator: ";") + "; COMMIT")
        #expect(try session.query("SELECT max(x) FROM v100").rows == [[.integer(101 + 900)]])
        let wide = (1...12).map { "CREATE VIEW w\($0) AS SELECT x FROM w\($0 - 1) UNION ALL SELECT x FROM w\($0 - 1)" }
        try session.exec("CREATE VIEW w0 AS SELECT 1 AS x; \(wide.joined(separator: ";"))")
        #expect(try session.query("SELECT count(*) FROM w3").rows == [[.integer(8)]])
        #expect(failure { try session.query("SELECT count(*) FROM w12") }?.message.contains("too complex") ?? false)
    }

    @Test("the limit applies to each statement that a virtual table compiles")
    func statementsOfVirtualTables() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(
            """
            CREATE VIRTUAL TABLE doc USING fts5 (body); INSERT INTO doc VALUES ('a'); CREATE TABLE q (word);
            WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000) INSERT INTO q SELECT 'a' FROM n
            """)
        let search = "SELECT (SELECT rowid FROM doc WHERE doc MATCH q.word ORDER BY rank LIMIT 1) FROM q"
        #expect(try session.query(search).rows == Array(repeating: [.integer(1)], count: 2000))
        #expect(try session.exec("INSERT INTO doc \(search)").rowsAffected == 2000)

        // While SQLite compiles these views, it connects each full-text table, which runs statements.
        let views = (1...12).map {
            """
            CREATE VIRTUAL TABLE f\($0) USING fts5 (x); CREATE VIEW w\($0) AS
            SELECT x FROM w\($0 - 1) UNION ALL SELECT x FROM f\($0) UNION ALL SELECT x FROM w\($0 - 1)
            """
        }
        try session.exec("CREATE VIEW w0 AS SELECT 1 AS x; \(views.joined(separator: ";"))")
        try session.exec("CREATE VIRTUAL TABLE deep USING fts5 (x, content = w12, content_rowid = x)")
        try session.exec("CREATE VIEW v AS SELECT x FROM w1")
        #expect(try session.query("SELECT count(*) FROM v").rows == [[.integer(2)]])
        try session.exec("DROP VIEW v; CREATE VIEW v AS SELECT x FROM w12")
        for sql in ["SELECT count(*) FROM v", "SELECT x FROM deep"] {
            #expect(failure { try session.query(sql) }?.message.contains("too complex") == true, "\(sql)")
        }
    }

    @Test("nested triggers do not overflow the stack", .fullSizeOnly)
    func triggers() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let count = 2000
        let tables = (0...count).map { "CREATE TABLE t\($0) (a)" }
        let triggers = (1...count).map {
            "CREATE TRIGGER r\($0) AFTER INSERT ON t\($0) BEGIN INSERT INTO t\($0 - 1) VALUES (1); END"
        }
        try session.exec("BEGIN; \(tables.joined(separator: ";"))")
        try session.exec("\(triggers.joined(separator: ";")); COMMIT")
        try session.exec("INSERT INTO t500 VALUES (1)")
        #expect(try session.query("SELECT a FROM t0").rows == [[.integer(1)]])
        let error = failure { try session.exec("INSERT INTO t\(count) VALUES (1)") }
        #expect(error?.message.contains("nested too deep") ?? false, "\(error?.message ?? "")")
    }
}
