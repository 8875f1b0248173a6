import TestTraits
import Testing

/// Input from other tools and from web pages either works, or gets a message that names the cause.
@Suite(.exclusive) struct MessageTests {
    @Test(arguments: ["sqlc.slice(('ids'))", "sqlc.slice( ((ids)) )"])
    func macroCanHaveFurtherParentheses(_ macro: String) {
        let (code, messages) = SampleSchema.generate("SELECT title FROM book WHERE id IN (\(macro))")
        #expect(messages == [] && code.contains("ids: [Int]"))
    }

    /// These are lines of `.schema` in the shell `sqlite3`.
    @Test func tablesOfVirtualTablesAreLeftOut() async throws {
        let project = try MigrationProject([
            "1_schema.sql": """
            CREATE VIRTUAL TABLE f USING fts5 (t)
            /* f(t) */;
            CREATE TABLE IF NOT EXISTS 'f_data'(id INTEGER PRIMARY KEY, block BLOB);
            CREATE TABLE IF NOT EXISTS 'f_idx'(segid, term, pgno, PRIMARY KEY(segid, term)) WITHOUT ROWID;
            CREATE VIRTUAL TABLE box USING rtree (id, x0, x1);
            CREATE TABLE IF NOT EXISTS "box_rowid"(rowid INTEGER PRIMARY KEY,nodeno);
            CREATE TABLE IF NOT EXISTS f_own (id);
            """
        ])
        #expect(try project.messages() == [])
        try await project.expectSameResult(
            asPlain: """
                CREATE VIRTUAL TABLE f USING fts5 (t);
                CREATE VIRTUAL TABLE box USING rtree (id, x0, x1);
                CREATE TABLE f_own (id);
                """)
    }

    /// Each version of SQLite treats these as 3.40 treats `subsec`.
    @Test(arguments: [
        ("CREATE TABLE a (at TEXT NOT NULL DEFAULT (datetime('now', 'future')))", "is NULL in SQLite 3."),
        ("CREATE TABLE a (at TEXT DEFAULT (future()))", "fails with \"no such function: future\" in SQLite 3."),
        ("CREATE TABLE a (at TEXT NOT NULL DEFAULT (date('now', 'future'))); INSERT INTO a DEFAULT VALUES", "is NULL"),
        ("CREATE TABLE a (at TEXT NOT NULL DEFAULT (datetime('now')), other DEFAULT (NULL))", nil),
        ("CREATE TABLE a (at TEXT NOT NULL DEFAULT (datetime('now', 'future'))); DROP TABLE a", nil),
    ])
    func defaultThatNeedsANewerSQLiteIsNamed(_ schema: String, _ text: String?) {
        let findings = SampleSchema.generate("SELECT 1", schema: schema).messages.filter {
            $0.contains("accept: 1_schema default")
        }
        #expect(
            findings.map { $0.hasPrefix("1_schema.sql:1:") && $0.contains(text ?? "") } == (text == nil ? [] : [true]))
    }

    @Test func columnOfAnyTypeIsNamed() {
        let messages = SampleSchema.generate("SELECT label FROM box").messages
        #expect(messages.map { $0.contains("error: box.label is not indexed and can contain any type") } == [true])
    }

    @Test(arguments: [("\u{a0}", "U+00A0 (no-break space)"), ("\u{200b}", "U+200B"), ("\u{3000}", "U+3000")])
    func invisibleCharacterIsNamed(_ character: String, _ name: String) {
        let results = [
            SampleSchema.generate("SELECT\(character)id FROM book"),
            // SQLite reads this as an inner join, with an alias for `book`.
            SampleSchema.generate("SELECT title FROM book \(character)LEFT JOIN stock USING (id)"),
            SampleSchema.generate("--\(character)param: id Int?\nSELECT title FROM book WHERE id = :id"),
            SampleSchema.generate("SELECT 1", settings: "type:\(character)MONEY_TEXT Decimal"),
            SampleSchema.generate("SELECT 1", schema: "CREATE TABLE a (id INTEGER \(character)PRIMARY\(character)KEY)"),
        ]
        for result in results { #expect(result.messages.joined().contains(name), "\(result.messages)") }
        #expect(SampleSchema.generate("-- A\(character)note\nSELECT 'a\(character)b' AS text").messages == [])
    }

    @Test(arguments: [
        ("SELECT now()", "write CURRENT_TIMESTAMP"), ("SELECT greatest(1, 2)", "write max(a, b)"),
        ("SELECT id FROM book FOR UPDATE", "inside write"),
        ("SELECT id FROM book WHERE id = 1 FOR UPDATE SKIP LOCKED", "inside write"),
        ("SELECT id FROM book WHERE (author, id) IN (:keys)", "pass composite keys as JSON"),
    ])
    func sqlOfOtherDatabasesGetsItsTranslation(_ sql: String, _ advice: String) {
        let messages: [String] = SampleSchema.generate(sql).messages
        #expect(messages.map { $0.contains(advice) } == [true], "\(messages)")
    }

    @Test func defaultOfPostgreSQLGetsItsTranslation() {
        let messages = SampleSchema.generate("SELECT 1", schema: "CREATE TABLE a (at TIMESTAMP DEFAULT now())").messages
        #expect(messages.map { $0.contains("write DEFAULT CURRENT_TIMESTAMP") } == [true], "\(messages)")
    }

    @Test func adviceForCompositeKeysWorks() throws {
        let sql = "SELECT id FROM book WHERE (author, id) IN (SELECT value ->> 0, value ->> 1 FROM json_each(:keys))"
        let (code, messages) = SampleSchema.generate("-- param: keys [[Int]] json\n" + sql)
        #expect(messages == [] && code.contains("keys: [[Int]]"))
        #expect(try SampleSchema().rows(sql.replacing(":keys", with: "'[[1, 4], [1, 2]]'")) == [["4"]])
    }
}
