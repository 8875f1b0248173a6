import TestTraits
import Testing

@testable import QueryGeneration

/// The values that a statement stores or compares fit their columns.
@Suite(.exclusive) struct ValueCheckTests {
    private static let schema = """
        CREATE TABLE t (
            id INTEGER PRIMARY KEY, n INTEGER NOT NULL, rate REAL, day DATE, plain DATETIME, iso TEXT,
            ms INTEGER UNIQUE, s INTEGER, price INTEGER, old INTEGER,
            state TEXT CHECK (state IN ('open', 'paid')), a UUID, b BLOB, info JSON);
        CREATE TABLE d (up DATE UNIQUE, down DATE, UNIQUE (down DESC));
        CREATE TABLE k (at DATETIME NOT NULL PRIMARY KEY, level INTEGER CHECK (level IN (-1, 2)))
        """
    private static let settings = """
        column: t.iso Date iso8601
        column: t.ms Date unix-milliseconds
        column: t.s Date unix-seconds
        column: t.price DqliteMoney
        column: t.old Decimal cents
        column: t.b UUID blob
        enum: t.state State
        enum: k.level Level low high
        """

    private func generate(_ sql: String) -> (code: String, messages: [String]) {
        SampleSchema.generate(sql, settings: Self.settings, schema: Self.schema)
    }

    private static let mistakes: [(String, String)] = [
        ("form", "SELECT id FROM t WHERE plain = date('now')"),
        ("form", "SELECT id FROM t WHERE plain > strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"),
        ("form", "SELECT id FROM t WHERE iso > CURRENT_TIMESTAMP"),
        ("form", "SELECT id FROM t WHERE ms > unixepoch()"),
        ("form", "SELECT id FROM t WHERE ms > unixepoch() - :age"),
        ("form", "SELECT id FROM t WHERE ms > strftime('%s', 'now')"),
        ("form", "SELECT id FROM t WHERE unixepoch() - ms > 60"),
        ("form", "SELECT id FROM t WHERE coalesce(iso, '') < datetime('now', :shift)"),
        ("form", "SELECT id FROM t WHERE plain < '2026-01-01T10:00'"),
        ("form", "SELECT id FROM t WHERE date(s) = :d"),
        ("form", "SELECT id FROM t WHERE date(ms, 'unixepoch') = :d"),
        ("form", "SELECT max(ms) > unixepoch() FROM t"),
        ("form", "SELECT level FROM k WHERE at = CURRENT_DATE"),
        ("form", "UPDATE t SET s = CURRENT_TIMESTAMP RETURNING id"),
        ("form", "UPDATE t SET s = ms RETURNING id"),
        ("form", "UPDATE t SET ms = coalesce(:at, unixepoch()) RETURNING id"),
        ("form", "UPDATE t SET plain = time('now') RETURNING id"),
        ("form", "UPDATE t SET a = b RETURNING id"),
        ("form", "INSERT INTO k VALUES (unixepoch(), 2) RETURNING level"),
        ("form", "INSERT INTO t (n, ms) SELECT n, s FROM t ORDER BY n RETURNING id"),
        ("form", "SELECT id FROM t WHERE ms + :ttl > :now"),
        ("form", "SELECT id FROM t WHERE s > :now - :ttl"),
        ("form", "SELECT id FROM t WHERE :now - ms > 2592000000"),
        ("form", "UPDATE t SET ms = :now + 60000 RETURNING id"),
        ("form", "UPDATE t SET s = :now + :ttl RETURNING id"),
        ("form", "SELECT id FROM t WHERE day >= datetime('now')"),
        ("form", "SELECT id FROM t WHERE CURRENT_TIMESTAMP > day"),
        ("form", "SELECT up FROM d WHERE up >= datetime('now')"),
        ("form", "SELECT up FROM d WHERE down >= datetime('now')"),
        ("form", "UPDATE t SET day = day + :n RETURNING id"),
        ("form", "SELECT :today - day FROM t"),
        ("form", "SELECT id FROM t WHERE CURRENT_TIMESTAMP - plain > 7"),
        ("fraction", "UPDATE t SET price = price + 5.00 RETURNING id"),
        ("fraction", "SELECT id FROM t WHERE price > '20.00'"),
        ("fraction", "UPDATE t SET info = json_set(info, '$.fee', info ->> 'fee' + :more) RETURNING id"),
        ("fraction", "SELECT n FROM t GROUP BY n HAVING sum(json_extract(info, '$.fee')) > :least"),
        ("fraction", "SELECT id FROM t WHERE price > 19.99"),
        ("fraction", "SELECT id FROM t WHERE price + old BETWEEN 0 AND 19.99"),
        ("fraction", "UPDATE t SET price = '19.99' RETURNING id"),
        ("fraction", "UPDATE t SET price = price * 1.1 RETURNING id"),
        ("fraction", "UPDATE t SET old = old * rate RETURNING id"),
        ("fraction", "UPDATE t SET price = price / 2.0 RETURNING id"),
        ("fraction", "UPDATE t SET price = round(price * rate, 2) RETURNING id"),
        ("fraction", "-- param: r Decimal standard\nUPDATE t SET old = old * :r RETURNING id"),
        ("fraction", "-- column: x DqliteMoney\nSELECT avg(price) AS x FROM t"),
        ("null", "INSERT INTO t (rate) VALUES (:r) RETURNING id"),
        ("null", "INSERT OR IGNORE INTO t (rate) SELECT level FROM k RETURNING id"),
        ("null", "UPDATE t SET n = NULL RETURNING id"),
        ("enum", "SELECT id FROM t WHERE state = 'payed'"),
        ("enum", "SELECT id FROM t WHERE state NOT IN ('open', 'paid', 'late')"),
        ("enum", "UPDATE t SET state = iif(n, 'open', 'Paid') RETURNING id"),
        ("enum", "SELECT at FROM k WHERE level <> 1"),
        ("order", "SELECT id FROM t WHERE n ORDER BY :sort"),
        ("order", "SELECT id FROM t WHERE n ORDER BY n, (:sort) DESC LIMIT 1"),
    ]

    @Test(arguments: mistakes)
    func mistakeCausesOneErrorThatALineAccepts(_ kind: String, _ sql: String) {
        let messages: [String] = self.generate(sql).messages
        #expect(
            messages.map { $0.contains("error:") && $0.hasSuffix("\"-- accept: \(kind)\"") } == [true], "\(messages)")
        let accepted = self.generate("-- accept: \(kind)\n" + sql)
        #expect(accepted.messages == [] && accepted.code.contains("func run("))
    }

    @Test(arguments: [
        "SELECT id FROM t WHERE plain >= date('now') AND iso < date('now', '+1 day')",
        "SELECT id FROM t WHERE date(plain) = date('now')",
        "SELECT id FROM t WHERE datetime(iso) > CURRENT_TIMESTAMP",
        "SELECT id FROM t WHERE ms > unixepoch() * 1000 - 2592000000",
        "SELECT id FROM t WHERE ms / 1000 > unixepoch() - :age",
        "SELECT id FROM t WHERE s > 0 AND s < 253402300799",
        "SELECT id FROM t WHERE date(ms / 1000, 'unixepoch') = date(s, 'auto')",
        "SELECT id FROM t WHERE julianday('now') - julianday(iso) > 7",
        "SELECT id FROM t WHERE day = date('now')",
        "-- param: at Date unix-milliseconds\nSELECT id FROM t WHERE ms - :at > 2592000000",
        "-- param: now Date unix-milliseconds\nSELECT id FROM t WHERE ms + :ttl > :now",
        "-- param: now Date unix-seconds\nUPDATE t SET s = :now + :ttl RETURNING id",
        "-- param: now Int\nUPDATE t SET ms = :now + 60000 RETURNING id",
        "UPDATE t SET ms = ms + :ttl, s = unixepoch() + :ttl RETURNING id",
        "SELECT max(ms) - min(ms) > :span FROM t",
        "SELECT id FROM t WHERE day > datetime('now') OR day <= datetime('now') OR plain >= day",
        "SELECT up FROM d WHERE up <= datetime('now')",
        "SELECT up FROM d WHERE down <= datetime('now')",
        "SELECT id FROM t WHERE price / 100.0 > 19.99 OR price > old * 1.5 OR price = '1999'",
        "SELECT id FROM t WHERE unixepoch() * 1000 - ms > 2592000000",
        "SELECT level FROM k WHERE at BETWEEN date('now') AND date('now', '+1 day')",
        "UPDATE t SET s = strftime('%s', 'now'), ms = s * 1000, plain = datetime(iso), day = CURRENT_DATE RETURNING id",
        "UPDATE t SET s = s + 60, ms = 0, iso = NULL RETURNING id",
        "UPDATE t SET ms = CAST((julianday() - 2440587.5) * 86400000 AS INTEGER) RETURNING id",
        "UPDATE t SET price = round(price * rate) * n, old = CAST(old * 1.1 AS INTEGER) / 2 RETURNING id",
        "UPDATE t SET n = CASE WHEN :x THEN 1 END RETURNING id",
        "SELECT id FROM t WHERE coalesce(state, 'none') = 'none' OR state IN ('open', 'paid') OR state > 'a'",
        "SELECT at FROM k WHERE level = '-1'",
        "UPDATE t SET day = date(day, :n || ' days'), n = strftime('%Y', day) + 1 WHERE price > 0.0 RETURNING id",
        "-- param: more Int\nSELECT info ->> 'visits' + :more FROM t WHERE info ->> 'name' = :name",
        "SELECT id FROM t WHERE n ORDER BY CASE :sort WHEN 'n' THEN n END, n = :n LIMIT :a, :b",
    ])
    func rightStatementIsSilent(_ sql: String) { #expect(self.generate(sql).messages == []) }

    @Test(arguments: [("19.99", "1999 for"), ("price + 0.5", "1999 for"), ("19.99 * n", "convert whole units")])
    func adviceForWholeUnitsConvertsThem(_ value: String, _ advice: String) {
        let messages: [String] = self.generate("UPDATE t SET price = \(value) RETURNING id").messages
        #expect(messages.map { $0.contains(advice) } == [true], "\(messages)")
    }

    @Test(arguments: [("DECIMAL(10, 2)", 1), ("numeric", 1), ("DECIMAL(10,0)", 0), ("NUMERIC(12)", 0), ("BIGINT", 0)])
    func centsInAColumnWithDecimalsStopTheBuild(_ type: String, _ count: Int) {
        let messages: [String] = SampleSchema.generate(
            "SELECT a FROM t", settings: "column: t.a DqliteMoney", schema: "CREATE TABLE t (a \(type))"
        ).messages
        #expect(messages.count == count && messages.allSatisfy { $0.contains("read as 20 cents") }, "\(messages)")
    }

    @Test func lineAcceptsOnlyItsKind() {
        let messages: [String] = self.generate("-- accept: form\nINSERT INTO t DEFAULT VALUES RETURNING *")
            .messages
        #expect(messages.map { $0.contains("error: t.n is NOT NULL") } == [true], "\(messages)")
    }

    @Test func otherCommentWithAcceptStaysDocumentation() {
        #expect(self.generate("-- accept: an offer\nSELECT 1").code.contains("/// accept: an offer"))
    }

    /// SQLite itself shows whether a comparison tells five minutes ago from five minutes ahead.
    @Test func findingAppearsExactlyIfSQLiteComparesWrongly() {
        let times: [(column: String, sql: String)] = [
            ("plain", "datetime(@)"), ("iso", "strftime('%Y-%m-%dT%H:%M:%SZ', @)"), ("s", "unixepoch(@)"),
            ("ms", "unixepoch(@) * 1000"),
        ]
        for (column, stored) in times {
            for clock in times.map(\.sql) + ["julianday(@)", "strftime('%Y-%m-%d %H:%M:%f', @)"] {
                let results: [String?] = ["11:55", "12:05"].map { time in
                    Database().literal(
                        of: stored.replacing("@", with: "'2030-06-01 \(time)'") + " > "
                            + clock.replacing("@", with: "'2030-06-01 12:00'"))
                }
                let sql: String = "SELECT id FROM t WHERE \(column) > " + clock.replacing("@", with: "'now'")
                #expect(self.generate(sql).messages.isEmpty == (results == ["0", "1"]), "\(sql)")
            }
        }
    }
}
