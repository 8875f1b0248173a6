import TestTraits
import Testing

/// A comparison whose result cannot depend on its values stops the build.
@Suite(.exclusive) struct ConstantComparisonTests {
    private static let schema = """
        CREATE TABLE e (id INTEGER PRIMARY KEY, name TEXT NOT NULL, hash BLOB, spent INTEGER NOT NULL,
            created DATETIME NOT NULL CHECK (created <> 0), indexed_at DATETIME, expires INTEGER, ends INTEGER);
        CREATE INDEX e_indexed_at ON e (indexed_at);
        CREATE INDEX e_ends ON e (ends);
        CREATE VIEW total AS SELECT name, sum(spent) AS amount FROM e GROUP BY name;
        CREATE TABLE m (amount TEXT, fee TEXT, cents INTEGER, n INTEGER, d DECIMAL(9, 2),
            s INTEGER, ms INTEGER, r REAL);
        CREATE INDEX m_fee ON m (fee);
        CREATE VIRTUAL TABLE page USING fts5 (book, text);
        """

    private func messages(_ sql: String, _ settings: String = "") -> [String] {
        SampleSchema.generate(sql, settings: settings, schema: Self.schema).messages
    }

    @Test(arguments: [
        "-- param: limit String\nSELECT id FROM e WHERE spent + 10 <= :limit",
        "-- param: day DqliteDay\nSELECT id FROM e WHERE expires < :day",
        "SELECT id FROM e WHERE name = :x OR length(name) = :x",
        "SELECT id FROM e WHERE created > :since AND unixepoch() > :since",
        "SELECT id FROM e WHERE created > unixepoch() - 60",
        "SELECT id FROM e WHERE indexed_at > unixepoch() - 60",
        "SELECT id FROM e WHERE expires < datetime('now')",
        "SELECT id FROM e WHERE ends < CURRENT_TIMESTAMP",
        "SELECT id FROM e WHERE expires > '2026-01-01'",
        "SELECT id FROM e WHERE ends < '2026-01-01 12:00'",
        "SELECT id FROM e WHERE strftime('%Y', created) = 2026",
        "SELECT id FROM e WHERE strftime('%w', created) IN (0, 5, 6)",
        "SELECT name FROM e GROUP BY name HAVING count(*) > '5'",
        "SELECT id FROM e WHERE hash = 'ab'",
        "SELECT id FROM e WHERE created > strftime('%s', 'now')",
        "SELECT id FROM e WHERE indexed_at < strftime('%J', 'now', '-1 day')",
        "SELECT id FROM e WHERE strftime('%s', created) < datetime('now')",
        // No rule adapts this.
        "-- param: x Decimal\nWITH l (v) AS (SELECT :x) SELECT id FROM e, l WHERE spent + 1 < v",
    ])
    func constantComparisonIsRejected(_ sql: String) {
        let messages = self.messages(sql)
        #expect(messages.map { $0.contains("error: SQLite compares") } == [true], "\(messages)")
    }

    @Test(arguments: [
        "SELECT id FROM e WHERE spent + 10 <= :limit",
        "SELECT id FROM e WHERE spent = '5' AND name = 5 AND name = spent AND ends > '5'",
        "SELECT id FROM e WHERE created > datetime('now') AND unixepoch(created) > expires AND indexed_at < :now",
        "SELECT id FROM e WHERE CAST(strftime('%Y', created) AS INTEGER) = 2026",
        "-- param: x Date unix-seconds\nSELECT id FROM e WHERE ends < :x AND unixepoch() < :x",
        "-- param: x Own\nSELECT id FROM e WHERE name = :x OR length(name) = :x",
        "SELECT sum(spent) OVER (ORDER BY id RANGE BETWEEN 1 PRECEDING AND 2 FOLLOWING) AS n FROM e",
        "SELECT DISTINCT x FROM (SELECT id AS x FROM e UNION ALL SELECT name FROM e) ORDER BY x LIMIT 3",
        "UPDATE e SET created = :created RETURNING id",
        "SELECT id FROM e WHERE coalesce(:since, 0) = 0 OR created > :since",
        "SELECT id FROM e WHERE length(name) = $2 AND lower(name) = $1",
        "SELECT text FROM page WHERE book = 5",
        "SELECT id FROM e WHERE expires > strftime('%s', 'now') AND created > strftime('%Y-%m', 'now')",
        "SELECT id FROM e WHERE created > '2026-01-01' AND name < '2026-01' AND spent = CAST('2026-01' AS INTEGER)",
        // The function adapts these.
        "-- param: x Decimal\nSELECT id FROM e WHERE (:x, id) IN (SELECT spent + 1, id FROM e)",
        "-- param: x Decimal\nSELECT id FROM e WHERE spent + 1 < CASE WHEN id > 1 THEN :x END",
        "-- param: x Decimal\nSELECT id FROM e WHERE :x IS NULL OR spent + 10 <= :x",
        "-- param: x Decimal\nSELECT name FROM total WHERE amount = :x",
        "-- param: x Decimal\nSELECT id FROM e WHERE (spent + 1, id) > (coalesce(:x, '0'), :id)",
        "-- param: x Decimal\nSELECT id FROM e WHERE spent + 10 IN (:x)",
    ])
    func otherComparisonIsAccepted(_ sql: String) { #expect(self.messages(sql) == []) }

    @Test(arguments: ["String", "DqliteValue", "Own"])
    func settingDecidesWhatAColumnContains(_ type: String) {
        #expect(self.messages("SELECT id FROM e WHERE hash IN (:x, 'a')", "column: e.hash \(type)") == [])
    }

    private static let forms = """
        column: m.amount Decimal
        column: m.fee Decimal
        column: m.d Decimal
        column: m.cents Decimal cents
        column: m.s Date unix-seconds
        column: m.ms Date unix-milliseconds
        column: m.r Date unix-real
        """

    @Test(arguments: [
        "amount > 100", "0.5 <= m.amount", "fee >= 100", "fee BETWEEN 0 AND 10", "amount NOT BETWEEN 5 AND 10",
        "amount < fee", "amount > n * 2", "amount > 0 AND amount < '10'", "cents = amount", "s < ms",
    ])
    func formsThatDoNotCompareAreRejected(_ condition: String) {
        let messages = self.messages("SELECT n FROM m WHERE " + condition, Self.forms)
        #expect(messages.map { $0.contains("error: SQLite compares") } == [true], "\(messages)")
    }

    @Test(arguments: [
        "amount > :x", "fee BETWEEN :x AND :y", "amount > 0 AND 0 >= fee", "amount > n", "d > 100", "cents > 100",
        "fee = 100 OR fee > :x", "amount <> 100", "amount = fee", "CAST(amount AS NUMERIC) > 100", "amount + 0 > 100",
        "s < r", "s * 1000 < ms",
    ])
    func formsThatCompareAreAccepted(_ condition: String) {
        #expect(self.messages("SELECT n FROM m WHERE " + condition, Self.forms) == [])
    }

    @Test func messageNamesBothSides() {
        #expect(
            self.messages("SELECT name FROM e GROUP BY name HAVING count(*) > '5'").joined().contains(
                "a number (the result of count) with text (a constant)"))
        #expect(
            self.messages("-- param: now Date\nSELECT id FROM e\nWHERE expires < :now").joined().hasPrefix(
                "query.sql:5:17: error: SQLite compares a number (e.expires) with text (the parameter now) by their"))
    }
}
