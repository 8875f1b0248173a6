import TestTraits
import Testing

@testable import QueryGeneration

/// Tests which functions with `-- values: many` may split their rows.
@Suite(.exclusive) struct RowSplittingTests {
    private static let plain = "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER UNIQUE, b TEXT);"
    private static let child = plain + "CREATE TABLE c (t INTEGER REFERENCES t ON UPDATE CASCADE);"
    private static let insert = "INSERT INTO t (a) VALUES (:a)"

    private static func table(_ column: String) -> String {
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a INT, \(column));"
    }

    private static func trigger(_ body: String, _ event: String = "INSERT ON t") -> String {
        "CREATE TRIGGER g AFTER \(event) BEGIN \(body); END;"
    }

    private func code(_ schema: String, _ sql: String) throws -> String {
        let result = QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :exec\n-- values: many\n\(sql);\n")])
        let code = result.files.first { $0.name == QueryGeneration.outputName("query") }
        return try #require(code?.text, "\(result.diagnostics)")
    }

    private static let allowed: [(String, String)] = [
        (plain, "INSERT OR IGNORE INTO t (a, b) VALUES (:a, hex(randomblob(4)))"),
        (child, insert + " ON CONFLICT (a) DO UPDATE SET b = replace(b, 'x', 'y') WHERE id IN (:ids)"),
        (child, "INSERT INTO c VALUES (:t)"),
        (table("b INT DEFAULT (unixepoch())"), "INSERT INTO t (a, b) VALUES (:a, :b)"),
        (table("b TEXT CHECK (b IS date(b))"), insert),
        (table("b INT REFERENCES t DEFERRABLE INITIALLY DEFERRED"), insert),
        (child + trigger("UPDATE t SET b = (SELECT max(b) FROM t) WHERE id = new.id"), insert),
    ]

    private static let refused: [(String, String, String)] = [
        (plain, "INSERT INTO t (a, id) VALUES (:a, (SELECT max(id) + 1 FROM t))", "a subquery"),
        (plain, insert + " ON CONFLICT DO UPDATE SET b = (SELECT max(b) FROM t)", "a subquery"),
        (child, "INSERT INTO t (a, id) VALUES (:a, 1 IN c)", "a subquery"),
        (plain, "WITH n AS (SELECT 1) " + insert, "it does not begin"),
        (plain, "INSERT INTO t (a, b) VALUES (:a, datetime())", "datetime could"),
        (table("b TEXT DEFAULT CURRENT_TIMESTAMP"), insert, "current_timestamp could"),
        (plain + trigger("UPDATE t SET b = date() WHERE id = new.id"), insert, "date could"),
        (
            child + trigger("SELECT time()", "UPDATE ON c"), insert + " ON CONFLICT DO UPDATE SET id = -id",
            "time could"
        ),
        (plain, "INSERT INTO t (a, id) VALUES (:a, last_insert_rowid() + 2)", "last_insert_rowid()"),
        (plain, "INSERT OR FAIL INTO t (a) VALUES (:a)", "FAIL keeps"),
        (table("UNIQUE (a) ON CONFLICT FAIL"), insert, "FAIL keeps"),
        (plain + trigger("SELECT RAISE(FAIL, 'no') WHERE new.a < 0"), insert, "FAIL keeps"),
        (table("b INT REFERENCES t"), insert, "a foreign key of t"),
        (table("b INT REFERENCES t NOT DEFERRABLE INITIALLY DEFERRED"), insert, "a foreign key of t"),
        (child, "REPLACE INTO t (id, a) VALUES (:id, :a)", "a foreign key of c"),
        (child + trigger("INSERT INTO c VALUES (new.a)"), insert, "a foreign key of c"),
    ]

    @Test(arguments: allowed) func independentRowsAreSplit(schema: String, sql: String) throws {
        #expect(try self.code(schema, sql).contains("query.allowSplitting()"))
    }

    @Test(arguments: refused) func refusalNamesItsReason(schema: String, sql: String, reason: String) throws {
        let code = try self.code(schema, sql)
        #expect(code.contains("because: \"" + reason) && !code.contains("allowSplitting"))
    }
}
