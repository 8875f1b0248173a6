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

    /// Returns the generated code, and the warnings about large calls.
    private func generate(_ schema: String, _ sql: String) throws -> (code: String, warnings: [String]) {
        let result = QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :exec\n-- values: many\n\(sql);\n")])
        let code = result.files.first { $0.name == QueryGeneration.outputName("query") }
        let warnings: [String] = result.diagnostics.map(\.message).filter { $0.contains("accept: rows") }
        return (try #require(code?.text, "\(result.diagnostics)"), warnings)
    }

    private static let allowed: [(String, String)] = [
        (plain, "INSERT OR IGNORE INTO t (a, b) VALUES (:a, hex(randomblob(4)))"),
        (child, insert + " ON CONFLICT (a) DO UPDATE SET b = replace(b, 'x', 'y') WHERE id IN (:ids)"),
        (child, "INSERT INTO c VALUES (:t)"),
        (table("b INT DEFAULT (unixepoch())"), "INSERT INTO t (a, b) VALUES (:a, :b)"),
        (table("b TEXT CHECK (b IS date(b))"), insert),
        (table("b INT REFERENCES t DEFERRABLE INITIALLY DEFERRED"), insert),
        (child + trigger("UPDATE t SET b = (SELECT max(b) FROM t) WHERE id = new.id"), insert),
        (plain, "INSERT INTO t (a, b) VALUES (:a, datetime())"),
        (table("b TEXT DEFAULT CURRENT_TIMESTAMP"), insert),
        (plain + trigger("UPDATE t SET b = date() WHERE id = last_insert_rowid()"), insert),
    ]

    private static let deferring: [(String, String)] = [
        (table("b INT REFERENCES t ON DELETE RESTRICT"), insert),
        (table("b INT REFERENCES t NOT DEFERRABLE INITIALLY DEFERRED"), insert),
        (child, "REPLACE INTO t (id, a) VALUES (:id, :a)"),
        (child + trigger("INSERT INTO c VALUES (new.a)"), insert),
    ]

    private static let refused: [(String, String, String)] = [
        (plain, "-- accept: subquery\nINSERT INTO t (a, id) VALUES (:a, (SELECT max(id) + 1 FROM t))", "a subquery"),
        (plain, insert + " ON CONFLICT DO UPDATE SET b = (SELECT max(b) FROM t)", "a subquery"),
        (child, "INSERT INTO t (a, id) VALUES (:a, 1 IN c)", "a subquery"),
        (plain, "WITH n AS (SELECT 1) " + insert, "it does not begin"),
        (
            child + trigger("SELECT changes()", "UPDATE ON c"), insert + " ON CONFLICT DO UPDATE SET id = -id",
            "changes()"
        ),
        (plain, "INSERT INTO t (a, id) VALUES (:a, last_insert_rowid() + 2)", "last_insert_rowid()"),
        (plain, "INSERT OR FAIL INTO t (a) VALUES (:a)", "FAIL keeps"),
        (plain, "INSERT OR FAIL INTO t (a, b) VALUES (:a, (SELECT 'b'))", "FAIL keeps"),
        (table("UNIQUE (a) ON CONFLICT FAIL"), insert, "FAIL keeps"),
        (plain + trigger("SELECT RAISE(FAIL, 'no') WHERE new.a < 0"), insert, "FAIL keeps"),
    ]

    @Test(arguments: allowed) func independentRowsAreSplit(schema: String, sql: String) throws {
        let (code, warnings) = try self.generate(schema, sql)
        #expect(code.contains("query.finishRows()") && warnings.isEmpty)
    }

    @Test(arguments: deferring) func keysAreDeferredIfARowCanNeedALaterOne(schema: String, sql: String) throws {
        let (code, warnings) = try self.generate(schema, sql)
        #expect(code.contains("query.finishRows(deferringKeys: true)") && warnings.isEmpty)
    }

    @Test func restrictPreventsDeferredKeys() throws {
        let schema: String = Self.table("b INT REFERENCES t ON DELETE RESTRICT")
        let sql = "REPLACE INTO t (id, a) VALUES (:id, :a)"
        let (code, warnings) = try self.generate(schema, sql)
        #expect(code.contains("query.finishRows()") && warnings.first?.contains("RESTRICT") == true)
        #expect(try self.generate(schema, "-- accept: rows\n" + sql).warnings.isEmpty)
    }

    @Test(arguments: refused) func refusalNamesItsReason(schema: String, sql: String, reason: String) throws {
        let (code, warnings) = try self.generate(schema, sql)
        #expect(code.contains("because: \"" + reason) && !code.contains("manyRows"))
        #expect(warnings.count == 1 && warnings[0].contains(reason))
        #expect(code.contains("query.undoesRowsOnFailure = true") == reason.hasPrefix("FAIL"))
    }
}
