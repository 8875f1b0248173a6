import Foundation
import TestTraits
import Testing

@testable import QueryGeneration

/// A finding about results or stored data stops the build, until the line in its message accepts it.
@Suite(.exclusive) struct FindingTests {
    private static let schema = """
        CREATE TABLE t (
            id INTEGER PRIMARY KEY, state TEXT CHECK (state IN ('open', 'paid')), expires DATETIME, ms INTEGER,
            price INTEGER, amount TEXT UNIQUE, owner UUID);
        CREATE TABLE log (created DATETIME DEFAULT (unixepoch()), rate NUMERIC, fee DECIMAL(10, 2));
        CREATE TABLE word (text TEXT PRIMARY KEY);
        CREATE VIRTUAL TABLE page USING fts5 (book UNINDEXED, text);
        CREATE VIEW v AS SELECT id, amount AS due FROM t;
        CREATE TRIGGER g INSTEAD OF DELETE ON v BEGIN DELETE FROM t WHERE id = old.id; END;
        """
    private static let settings = """
        enum: t.state State
        column: t.ms Date unix-milliseconds
        column: t.price DqliteMoney
        column: t.amount Decimal
        column: log.rate Decimal
        column: log.fee Decimal

        """

    private func project(_ command: String, _ sql: String, _ line: String = "") throws -> MigrationProject {
        try MigrationProject([
            "1_a.sql": Self.schema, "/queries.conf": Self.settings + (line.hasPrefix("--") ? "" : line),
            "/Queries/a.sql": "-- name: run \(command)\n-- scan: ok\n\(line.hasPrefix("--") ? line : "")\n\(sql);",
        ])
    }

    private func expectStop(_ project: MigrationProject, until line: String, in accepted: MigrationProject) throws {
        let messages = try project.messages()
        #expect(messages.map { $0.contains(": error: ") && $0.contains("\"\(line)\"") } == [true], "\(messages)")
        #expect(try project.generate().files.isEmpty)
        #expect(try accepted.messages() == [] && !accepted.generate().files.isEmpty)
    }

    @Test(arguments: [
        (":exec", "UPDATE t SET expires = expires + 3600", "-- accept: form"),
        (":exec", "DELETE FROM t WHERE ms < unixepoch()", "-- accept: form"),
        (":exec", "DELETE FROM t WHERE length(state) = '4'", "-- accept: comparison"),
        (":many", "SELECT id FROM v WHERE due > 20", "-- accept: comparison"),
        (":exec", "-- param: o [UUID] json\nDELETE FROM t WHERE owner = :o ->> 0", "-- accept: comparison"),
        (":exec", "DELETE FROM t WHERE state <> 'opne'", "-- accept: enum"),
        (":exec", "DELETE FROM t WHERE price > 19.99", "-- accept: fraction"),
        (":exec", "DELETE FROM t WHERE owner = \"phase\"", "-- accept: quoted"),
        (":many", "SELECT id FROM t ORDER BY :column", "-- accept: order"),
        (":one", "SELECT max(amount) FROM t", "-- accept: decimal"),
        (":many", "SELECT id FROM t WHERE (amount, id) > (:amount, :id)", "-- accept: decimal"),
        (":exec", "UPDATE t SET amount = amount + 1", "-- accept: digits"),
        (":one", "-- column: x Decimal\nSELECT total(rowid) AS x FROM word", "-- accept: digits"),
        (":lastid", "INSERT OR IGNORE INTO word VALUES ('a')", "-- accept: lastid"),
        (":execrows", "DELETE FROM v", "-- accept: changes"),
        (":many", "SELECT text FROM word \u{a0}LEFT JOIN t ON 0", "-- accept: invisible"),
        (":exec", "DELETE FROM log WHERE created < :limit", "accept: log.created default"),
        (":exec", "UPDATE log SET rate = :rate", "accept: log.rate type"),
        (":many", "SELECT book FROM page", "accept: page.book type"),
    ])
    func statementStopsTheBuild(_ command: String, _ sql: String, _ line: String) throws {
        try self.expectStop(self.project(command, sql), until: line, in: self.project(command, sql, line))
    }

    private static let rebuild = "DROP TABLE t; CREATE TABLE t "

    @Test(arguments: [
        ("2_b.sql", rebuild + "(id INTEGER PRIMARY KEY AUTOINCREMENT, a);", "dropped: \"t(a)\""),
        ("2_b.sql", rebuild + "(id INTEGER PRIMARY KEY, a UNIQUE);", "dropped: \"t(AUTOINCREMENT)\""),
        ("2_b.sql", "UPDATE t SET a = \"token\";", "accept: 2_b quoted"),
        ("2_b.sql", "ALTER TABLE t ADD b NOT NULL;", "accept: 2_b rows"),
        ("2_b.sql", "CREATE TABLE u (b DEFAULT (date('now', 'future')));", "accept: 2_b default"),
        ("2_b/up.sql", "CREATE TABLE u (b REFERENCES gone);", "accept: 2_b broken"),
        ("2_b.sql", "CREATE VIEW v AS SELECT gone FROM t;", "accept: 2_b broken"),
        ("2_b.sql", "CREATE TABLE u (b INTEGER \u{a0}UNIQUE);", "accept: 2_b invisible"),
        ("2_b.sql", "-- +goose ENVSUB ON\nUPDATE t SET a = '${a}';", "accept: 2_b placeholder"),
        ("2_b.go", "", "accept: 2_b skipped"), ("old/2_b.sql", "", "accept: 2_b skipped"),
        ("meta/_journal.json", #"{"entries": [{"tag": "0_gone"}]}"#, "accept: _journal differs"),
    ])
    func migrationStopsTheBuild(_ path: String, _ text: String, _ line: String) throws {
        var files = ["1_a.sql": "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE);", path: text]
        let project = try MigrationProject(files)
        files["/queries.conf"] = line
        let accepted = try MigrationProject(files)
        try self.expectStop(project, until: line, in: accepted)
        // The release check neither calls the line unused, nor needs it in the release that is already deployed.
        let deployed = try QueryFolder(accepted.folder.path()).deployed(project.folder.path())
        #expect(try ReleaseCheck(accepted.generate(), against: deployed).log.list == [])
    }

    @Test func lineAcceptsNothingElse() throws {
        let sql = "DELETE FROM t WHERE state <> 'opne' AND price > 19.99"
        #expect(try self.project(":exec", sql, "-- accept: enum").messages().count == 1)
        #expect(
            try self.project(":many", "SELECT created, rate FROM log", "accept: log.rate type").messages().count == 1)
    }

    @Test func declaredDigitsThatARealKeepsAreNoFinding() throws {
        #expect(Database().literal(of: "CAST(CAST('12345678.91' AS NUMERIC) AS TEXT)") == "'12345678.91'")
        #expect(try self.project(":exec", "UPDATE log SET fee = :fee").messages() == [])
    }

    @Test(arguments: [("", "text: String,"), ("-- param: text String?", "text: String?,")])
    func keyIsOptionalOnlyOnRequest(_ line: String, _ parameter: String) throws {
        let result = try self.project(":exec", "INSERT INTO word VALUES (:text)", line).generate()
        #expect(result.diagnostics == [] && result.files.first?.text.contains(parameter) == true)
    }

    @Test(arguments: [
        "CREATE TABLE n (id INTEGER PRIMARY KEY); DROP TABLE t; ALTER TABLE n RENAME TO t;",
        "ALTER TABLE t RENAME TO o; CREATE TABLE t (key INTEGER PRIMARY KEY); DROP TABLE o;",
        "CREATE TABLE n (rowid, id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE t; ALTER TABLE n RENAME TO t;",
        "DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY, note DEFAULT 'AUTOINCREMENT');",
        "ALTER TABLE t RENAME id TO key;",
    ])
    func rebuildStopsTheBuildExactlyIfSQLiteUsesAnIDTwice(_ migration: String) throws {
        let table = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT);"
        let (database, insert) = (Database(), "INSERT INTO t DEFAULT VALUES;")
        try database.replay(table + migration + insert + "DELETE FROM t;" + insert)
        let isUsedTwice = database.literal(of: "last_insert_rowid()") == "1"
        let messages = try MigrationProject(["1_a.sql": table, "2_b.sql": migration]).messages()
        #expect(messages.map { $0.contains("error:") && $0.contains("AUTOINCREMENT") } == (isUsedTwice ? [true] : []))
    }

    @Test(
        arguments: [
            ("INTEGER", "Date", nil), ("DOUBLE", "DqliteDay", nil), ("DATETIME", "Date", "append(at)"),
            ("INTEGER", "Date standard", "DateAsText>(at)"), ("TEXT", "Decimal", "DecimalAsText>(at)"),
        ] as [(String, String, String?)])
    func textInAColumnForNumbersNeedsItsForm(declared: String, type: String, code: String?) throws {
        let project = try MigrationProject([
            "1_a.sql": "CREATE TABLE t (at \(declared) NOT NULL);", "/queries.conf": "column: t.at \(type)",
            "/Queries/a.sql": "-- name: add :exec\nINSERT INTO t VALUES (:at);",
        ])
        #expect(try project.messages().map { $0.contains("nodes refuse") } == (code == nil ? [true] : []))
        if let code { #expect("\(try project.generate().files)".contains(code)) }
    }

    @Test(arguments: ["made DATETIME NOT NULL, due INTEGER NOT NULL", "due INTEGER NOT NULL, made DATETIME NOT NULL"])
    func dateForTwoColumnsHasTheStatedForm(columns: String) {
        let (code, messages) = SampleSchema.generate(
            "INSERT INTO t VALUES (:now, :now) RETURNING due", settings: "column: t.due Date standard",
            schema: "CREATE TABLE t (\(columns))")
        #expect(messages == [] && code.contains("DateAsText>(now)"))
    }

    /// A list of plain decimals would not compile.
    @Test(arguments: ["[Decimal]", "Set<Decimal>", "[Decimal]?"])
    func elementsOfAnArrayInJSONHaveTheirForm(type: String) {
        let sql = "SELECT price FROM t WHERE price IN (SELECT value FROM json_each(:prices))"
        let (code, messages) = SampleSchema.generate(
            "-- param: prices \(type) json\n" + sql, settings: "column: t.price Decimal",
            schema: "CREATE TABLE t (price TEXT)")
        #expect(messages == [] && !code.contains("append(list: prices"))
        #expect(code.contains(").map(DqliteStored<DqliteForm.DecimalAsText>.init(_:)))"))
    }

    /// With seconds in the column, a date in the standard form would delete all rows.
    @Test(arguments: [
        ("type: DATETME Date unix-seconds", "", true), ("type: TIMESTAMP Date unix-seconds", "", true),
        ("column: v.at Date unix-seconds", "", true), ("", "-- param: at Date unix-seconds", true),
        ("type: UUID UUID blob", "", false), ("type: TIMESTAMP Date", "", false), ("", "-- param: at Date", false),
        ("type: TIMESTAMP Date unix-seconds\ncolumn: t.at Date standard", "", false),
        ("type: DATETME Date unix-seconds\ncolumn: t.other Date unix-seconds", "", true),
        ("column: v.at Date unix-seconds\ncolumn: t.at Date unix-seconds", "", false),
    ])
    func storedFormWithoutEffectStopsTheBuild(settings: String, annotation: String, stops: Bool) throws {
        let project = try MigrationProject([
            "1_a.sql": "CREATE TABLE t (at DATETIME UNIQUE, other INT); CREATE VIEW v AS SELECT at FROM t;",
            "/queries.conf": settings,
            "/Queries/a.sql": "\(annotation)\n-- name: expire :exec\nDELETE FROM t WHERE at < :at;",
        ])
        #expect(try project.generate().diagnostics.map(\.severity) == [stops ? .error : .warning])
        #expect(try project.generate().files.isEmpty == stops)
    }
}
