import TestTraits
import Testing

@testable import QueryGeneration

/// The checks of values that need no setting: they follow from constants, defaults, and declared types.
@Suite(.exclusive) struct PlainColumnTests {
    private static let schema = """
        CREATE TABLE t (
            id INTEGER PRIMARY KEY, note TEXT, seen TEXT DEFAULT CURRENT_TIMESTAMP, expires INTEGER,
            made INTEGER DEFAULT (strftime('%s', 'now')), mixed INTEGER DEFAULT CURRENT_TIMESTAMP,
            total DECIMAL(12, 2), ratio NUMERIC);
        """

    private func messages(_ sql: String, settings: String = "", schema: String = Self.schema) -> [String] {
        SampleSchema.generate(sql, settings: settings, schema: schema).messages
    }

    @Test(arguments: [
        ("null", "SELECT id FROM t WHERE note = NULL"), ("null", "SELECT id FROM t WHERE NULL != note"),
        ("null", "UPDATE t SET note = NULL WHERE expires <> NULL RETURNING id"),
        ("null", "UPDATE t SET expires = note = NULL RETURNING id"),
        ("null", "SELECT id FROM t WHERE note NOT IN ('a', NULL)"),
        ("null", "SELECT CASE note WHEN NULL THEN 1 ELSE 2 END FROM t"),
        ("form", "SELECT id FROM t WHERE seen > unixepoch() - 60"),
        ("form", "SELECT id FROM t WHERE seen > strftime('%Y-%m-%dT%H:%M:%SZ', 'now')"),
        ("form", "SELECT id FROM t WHERE made < unixepoch() * 1000"), ("form", "SELECT date(made) FROM t"),
        ("form", "UPDATE t SET seen = unixepoch() RETURNING id"),
        ("form", "UPDATE t SET made = CURRENT_TIMESTAMP RETURNING id"),
        ("form", "UPDATE t SET expires = datetime('now', '+1 day') RETURNING id"),
        ("form", "SELECT id FROM t WHERE expires < strftime('%Y-%m-%dT%H:%M:%SZ', 'now')"),
        ("digits", "UPDATE t SET total = total + :amount RETURNING id"),
        ("digits", "UPDATE t SET total = max(0, total - :amount) RETURNING id"),
        ("digits", "INSERT INTO t (total) SELECT sum(total) FROM t RETURNING id"),
    ])
    func mistakeCausesOneErrorThatALineAccepts(_ kind: String, _ sql: String) {
        let messages: [String] = self.messages(sql)
        #expect(messages.map { $0.contains("error:") && $0.hasSuffix("accept: \(kind)\"") } == [true], "\(messages)")
        #expect(self.messages("-- accept: \(kind)\n" + sql) == [])
    }

    @Test(arguments: [
        "UPDATE t SET note = NULL, expires = NULL WHERE note IS NULL = :flag AND expires IS NOT NULL RETURNING id",
        "INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET note = NULL, seen = 'never' RETURNING id",
        "SELECT iif(id = 1, NULL, note) FROM t WHERE id NOT IN (1, coalesce(NULL, 2))",
        "SELECT id FROM t WHERE seen > datetime('now', '-1 day') AND seen >= date('now') AND seen > :since",
        "SELECT id FROM t WHERE unixepoch(seen) > made AND made > unixepoch() - :age AND expires < unixepoch()",
        "SELECT date(made, 'unixepoch') FROM t WHERE date(seen) = date('now') AND unixepoch() - made > 2592000",
        "UPDATE t SET seen = strftime('%Y-%m-%d %H:%M:%f'), made = 0, mixed = unixepoch() RETURNING id",
        "UPDATE t SET expires = strftime('%s', 'now'), note = unixepoch(), mixed = datetime() RETURNING id",
        "UPDATE t SET expires = strftime('%Y%m%d'), ratio = ratio * 1.1 RETURNING id",
        "UPDATE t SET total = round(total + :amount, 2) RETURNING id", "UPDATE t SET total = -total RETURNING id",
        "UPDATE t SET total = coalesce(:total, id * 2) RETURNING id",
    ])
    func rightStatementIsSilent(_ sql: String) { #expect(self.messages(sql) == []) }

    @Test func settingReplacesTheGuess() {
        #expect(self.messages("SELECT id FROM t WHERE seen > unixepoch()", settings: "column: t.seen String") == [])
    }

    /// Some of these depend on the version of SQLite.
    @Test(arguments: [
        "datetime('now', '-1 week')", "date('now', '-30days')", "strftime('%V', note)", "unixepoch('subsec')",
        "date(note, 'start of week')", "datetime('now', '-' || id || ' weeks')", "datetime(1800000000)",
        "date('-1 day')", "date('now', '+1 day', '+1 day', '+1 day', '+1 day', '+1 week')",
        "datetime('now', '-' || id || ' days')", "date(expires, 'unixepoch', 'weekday 1')", "date()", "strftime('%s')",
        "date(1800000000, substr('unixepoch', id))", "date('now', '+1 ' || substr('day', id))",
        "date('now', CASE WHEN id THEN '+1 day' ELSE '-' || id || ' days' END)", "strftime(note, 'now', 'localtime')",
    ])
    func dateStopsTheBuildExactlyIfItIsNull(_ expression: String) {
        let row = "SELECT 1 AS id, '2027-01-15' AS note, 1800000000 AS expires"
        let isNull: Bool = Database().literal(of: "(SELECT \(expression) FROM (\(row)))") == nil
        let messages: [String] = self.messages("SELECT \(expression) AS x FROM t")
        #expect(messages.map { $0.contains("error: \(expression) is always NULL") } == (isNull ? [true] : []))
    }

    @Test func roundingIsNeededForTheDeclaredScale() {
        #expect(Database().literal(of: "0.1 + 0.2 = 0.3") == "0")
        #expect(Database().literal(of: "round(0.1 + 0.2, 2) = 0.3") == "1")
    }

    @Test func adviceForAFormNeverContradictsTheDefault() {
        let schema = "CREATE TABLE t (at DATETIME DEFAULT CURRENT_TIMESTAMP)"
        let sql = "UPDATE t SET at = strftime('%Y-%m-%dT%H:%M:%SZ', 'now') RETURNING at"
        for settings in ["", "column: t.at Date iso8601"] {
            let messages: [String] = self.messages(sql, settings: settings, schema: schema)
            #expect(messages.map { $0.contains("add \"column:") } == [false], "\(messages)")
        }
    }

    @Test(arguments: [("TIMESTAMPTZ", "Date"), ("timestamp with time zone", "Date"), ("JSONB", "DqliteValue")])
    func unknownTypeGetsOneWarningWithItsSetting(declared: String, type: String) {
        let (schema, sql) = ("CREATE TABLE t (a \(declared), b \(declared), c, d ANY)", "SELECT * FROM t")
        let line = "type: \(declared.uppercased()) \(type)"
        let messages: [String] = self.messages(sql, schema: schema)
        #expect(messages.map { $0.contains("warning:") && $0.contains("\"\(line)\"") } == [true], "\(messages)")
        #expect(self.messages(sql, settings: line, schema: schema) == [])
    }
}
