import TestTraits
import Testing

@testable import QueryGeneration

/// A statement stops the build exactly if plain SQLite gives it other rows for decimals in text than for numbers.
@Suite(.exclusive) struct DecimalOrderTests {
    /// `a` has no index, `b` has one of its own, and `c` has that of a constraint.
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER NOT NULL, a MONEY_TEXT, b MONEY_TEXT, c MONEY_TEXT UNIQUE);
        CREATE INDEX by_b ON t (b);
        CREATE VIEW shown AS SELECT id, a AS x FROM t;
        CREATE VIEW dearest AS SELECT id FROM t ORDER BY a DESC LIMIT 1;
        CREATE VIEW highest AS SELECT max(a) AS x FROM t;
        CREATE TRIGGER g INSTEAD OF DELETE ON highest BEGIN SELECT 1; END;
        INSERT INTO t VALUES (1, 1, '9.5', '9.5', '9.5'), (2, 1, '25', '25', '25'), (3, 1, '100', '100', '100');
        """

    @Test(arguments: [
        "SELECT max(a) FROM t", "SELECT min(b) FROM t", "SELECT max(c) FROM t", "SELECT min(DISTINCT a) FROM t",
        "SELECT k, max(a) FROM t GROUP BY k", "SELECT max(a, '30') FROM t", "SELECT max(nullif(a, '0')) FROM t",
        "SELECT max(a) OVER (ORDER BY id ROWS 1 PRECEDING) FROM t", "SELECT (SELECT max(x) FROM shown)",
        "SELECT id FROM t ORDER BY a", "SELECT id FROM t ORDER BY b DESC", "SELECT id FROM t ORDER BY c LIMIT 1, 2",
        "SELECT id FROM t ORDER BY k, a DESC NULLS LAST", "SELECT id, a FROM t ORDER BY 2",
        "SELECT a AS id FROM t ORDER BY id", "SELECT * FROM shown ORDER BY x",
        "SELECT id FROM t ORDER BY a COLLATE NOCASE",
        "SELECT id FROM t ORDER BY coalesce(a, '0')", "SELECT id FROM t ORDER BY CASE WHEN k THEN a END",
        "SELECT a, count(*) FROM t GROUP BY a ORDER BY a", "SELECT DISTINCT a FROM t ORDER BY a",
        "SELECT a FROM t UNION SELECT b FROM t ORDER BY 1", "SELECT a FROM t UNION ALL SELECT c FROM t ORDER BY a",
        "SELECT id, rank() OVER (PARTITION BY k ORDER BY a) FROM t ORDER BY id",
        "SELECT id, sum(id) OVER w FROM t WINDOW w AS (ORDER BY a ROWS 1 PRECEDING) ORDER BY id",
        "WITH m AS MATERIALIZED (SELECT id, a AS rows FROM t) SELECT id FROM m ORDER BY rows",
        "SELECT id FROM t INDEXED BY by_b ORDER BY b", "SELECT id FROM dearest", "SELECT x FROM highest",
        "SELECT t.id FROM t, json_each('[1]') j WHERE k = j.key + 1 ORDER BY a",
        "DELETE FROM t WHERE id = (SELECT id FROM t ORDER BY a LIMIT 1) RETURNING id",
        "UPDATE t SET b = (SELECT max(a) FROM t) RETURNING b",
        // These have the same rows.
        "SELECT id FROM t ORDER BY CAST(a AS NUMERIC)", "SELECT max(a + 0), count(a) FROM t",
        "SELECT a FROM t ORDER BY id",
        "SELECT min(id) FROM t GROUP BY a ORDER BY 1", "SELECT count(DISTINCT a) FROM t", "SELECT a, max(id) FROM t",
        "SELECT id, count(*) OVER (PARTITION BY a ORDER BY k) FROM t ORDER BY id",
        "SELECT id FROM t ORDER BY a IS NULL, id",
        "SELECT id AS a FROM t ORDER BY a", "SELECT id FROM t WHERE id = 2 ORDER BY a",
        "SELECT x FROM shown ORDER BY id",
        "SELECT a FROM t, json_each('[1]') j ORDER BY j.key, t.id", "SELECT a FROM t INDEXED BY by_b ORDER BY k, id",
    ])
    func findingAppearsExactlyIfTextChangesTheRows(_ sql: String) throws {
        let results = try ["MONEY_TEXT", "NUMERIC"].map { type in
            let database = Database()
            try database.replay(Self.schema.replacing("MONEY_TEXT", with: type))
            var values: [String] = []
            let text = type == "NUMERIC" ? sql.replacing("'30'", with: "30") : sql
            try database.rows(text) { values += (0..<$0.columnCount).map($0.text) }
            return values
        }
        let messages = SampleSchema.generate(sql, settings: "type: MONEY_TEXT Decimal", schema: Self.schema).messages
        let findings = messages.map { $0.contains("error:") && $0.hasSuffix("\"-- accept: decimal\"") }
        #expect(findings == (results[0] == results[1] ? [] : [true]), "\(results) \(messages)")
    }

    @Test(arguments: [
        ("SELECT id FROM t WHERE id IN (:ids) ORDER BY a", true), ("SELECT id FROM t WHERE id = :id ORDER BY a", false),
        ("SELECT a FROM t WHERE id IN (:ids) ORDER BY k", false),
    ])
    func listOfKeysHasSeveralRows(_ sql: String, _ isReported: Bool) {
        let messages = SampleSchema.generate(sql, settings: "type: MONEY_TEXT Decimal", schema: Self.schema).messages
        #expect(messages.contains { $0.hasSuffix("\"-- accept: decimal\"") } == isReported, "\(messages)")
    }

    @Test(arguments: [
        ("SELECT max(a) AS x FROM t", true), ("SELECT a AS x FROM t ORDER BY a", true),
        ("SELECT a AS x FROM t ORDER BY b", false), ("SELECT max(k) AS x FROM t", false),
    ])
    func annotationShowsDecimals(_ sql: String, _ isReported: Bool) {
        let schema = "CREATE TABLE t (a TEXT, b TEXT, k INTEGER)"
        let messages = SampleSchema.generate("-- column: x Decimal?\n" + sql, schema: schema).messages
        #expect(messages.contains { $0.hasSuffix("\"-- accept: decimal\"") } == isReported, "\(messages)")
    }

    /// The result of `coalesce` has no collation.
    @Test(arguments: [
        ("SELECT max(a) FROM t GROUP BY b ORDER BY 1", false), ("SELECT max(a, '1') FROM t", false),
        ("SELECT b FROM t ORDER BY b COLLATE decimal", false), ("SELECT max(b COLLATE decimal, b) FROM t", false),
        ("SELECT a FROM t ORDER BY coalesce(a, '0')", true), ("SELECT a FROM t ORDER BY a, b", true),
    ])
    func collationOrdersDecimals(_ sql: String, _ isReported: Bool) {
        let messages = SampleSchema.generate(
            sql, settings: "type: MONEY_TEXT Decimal\ncollation: decimal",
            schema: "CREATE TABLE t (a MONEY_TEXT COLLATE decimal, b MONEY_TEXT)"
        ).messages
        #expect(messages.map { $0.hasSuffix("\"-- accept: decimal\"") } == (isReported ? [true] : []), "\(messages)")
    }
}
