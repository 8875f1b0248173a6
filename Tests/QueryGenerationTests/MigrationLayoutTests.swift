import DqliteClient
import Foundation
import QueryGeneration
import TestTraits
import Testing

/// Runs the same three migrations in the layout of each tool.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct MigrationLayoutTests {
    private static let create = "CREATE TABLE step (name TEXT);\nINSERT INTO step VALUES ('first');\n"
    private static let trigger =
        "CREATE TRIGGER copy AFTER INSERT ON step WHEN new.name = 'third' BEGIN\nINSERT INTO step VALUES ('copy');\nEND"
    private static let second = trigger + ";\nINSERT INTO step VALUES ('second');\n"
    private static let third = "INSERT INTO step VALUES ('third');\n"
    private static let drop = "DROP TABLE step;\n"

    private static let layouts: [String: (files: [String: String], names: [String])] = [
        "goose": (
            [
                "1_a.sql": "-- +goose Up\n\(create)\n-- +goose Down\n\(drop)",
                "9_b.sql": "-- +goose NO TRANSACTION\n--+goose up\n-- +goose StatementBegin\n\(trigger)\n"
                    + "-- +goose StatementEnd\nINSERT INTO step VALUES ('second');\n-- +goose down\nit's irreversible",
                "10_c.sql": "-- +goose Up\n\(third)", "atlas.sum": "h1:",
            ], ["1_a", "9_b", "10_c"]
        ),
        "dbmate": (
            [
                "20260101000000_a.sql": "-- migrate:up transaction:false\n\(create)-- migrate:down\n\(drop)",
                "20260102000000_b.sql": "-- migrate:up\n\(trigger)\n-- migrate:down\n\(drop)"
                    + "-- migrate:up\nINSERT INTO step VALUES ('second');\n-- migrate:down\n",
                "20260103000000_c.sql": "--migrate:up\n\(third)--migrate:down\n\(drop)",
            ], ["20260101000000_a", "20260102000000_b", "20260103000000_c"]
        ),
        "sql-migrate": (
            [
                "1_a.sql": "-- +migrate Down\nit's gone: \(drop)\n-- +migrate Up notransaction\n\(create)",
                "1_b.sql": "-- +migrate Up\n\(second)-- +migrate Down\n\(drop)", "c.sql": "-- +migrate Up\n\(third)",
            ], ["1_a", "1_b", "c"]
        ),
        "golang-migrate and sqlx": (
            [
                "1_a.up.sql": create, "1_a.down.sql": drop, "2_b.up.sql": "-- no-transaction\nBEGIN;\n\(second)COMMIT;",
                "2_b.down.sql": drop, "10_c.sql": third,
            ], ["1_a.up", "2_b.up", "10_c"]
        ),
        "Flyway": (
            ["V1.9__a.sql": create, "U1.9__a.sql": drop, "2026/V1_10__b.sql": second, "R__c.sql": third],
            ["V1.9__a", "V1_10__b", "R__c"]
        ),
        "Flyway with a baseline": (
            ["B2__a.sql": create, "V3__b.sql": second, "V10__c.sql": third], ["B2__a", "V3__b", "V10__c"]
        ),
        "Diesel": (
            [
                "2026-01-05-093000_a/up.sql": create, "2026-01-05-093000_a/down.sql": drop,
                "2026-01-06_120000_b/up.sql": second, "2026-01-06_120000_b/metadata.toml": "run_in_transaction = false",
                "2026-01-06-130000-0000_c/up.sql": third, ".keep": "",
            ], ["2026-01-05-093000_a", "2026-01-06_120000_b", "2026-01-06-130000-0000_c"]
        ),
        "Prisma": (
            [
                "0_init/migration.sql": create, "20260105093000_b/migration.sql": second,
                "20260105_c/migration.sql": third, "migration_lock.toml": "provider = \"sqlite\"",
            ], ["0_init", "20260105093000_b", "20260105_c"]
        ),
        "Drizzle": (
            [
                "0000_z.sql": create,
                "0000_b.sql": "\(trigger)--> statement-breakpoint\nINSERT INTO step VALUES ('second')",
                "0001_c.sql": third, "meta/0000_snapshot.json": "{}",
                "meta/_journal.json": #"{"entries": [{"idx": 0, "tag": "0000_z"}, {"idx": 1, "tag": "0000_b"}]}"#,
            ], ["0000_z", "0000_b", "0001_c"]
        ),
        "schema.sql": (["/schema.sql": create + second + third], ["schema"]),
        "schema.sql and later changes": (["schema.sql": create + second, "0001_c.sql": third], ["schema", "0001_c"]),
        "other case": (
            ["/migrations/01_a.sql": create, "/migrations/02_b.SQL": second, "/migrations/03_c.Sql": third],
            ["01_a", "02_b", "03_c"]
        ),
        "dates": (
            ["2026-09-30_a.sql": create, "2026-10-01_b.sql": second, "2026-10-02_c.sql": third],
            ["2026-09-30_a", "2026-10-01_b", "2026-10-02_c"]
        ),
    ]

    @Test(arguments: layouts.keys.sorted())
    func layoutGivesTheSameResultAsPlainSQLite(tool: String) async throws {
        let layout = try #require(Self.layouts[tool])
        let project = try MigrationProject(layout.files)
        #expect(try project.messages() == [])
        #expect(try project.migrations().migrations.map(\.name) == layout.names)
        try await project.expectSameResult(asPlain: Self.create + Self.second + Self.third)
    }

    @Test(arguments: layouts.keys.sorted().filter { $0 != "schema.sql" })
    func newMigrationFollowsTheNumberedOnes(tool: String) throws {
        let layout = try #require(Self.layouts[tool])
        let project = try MigrationProject(layout.files)
        _ = try QueryFolder(project.folder.path()).createMigration("new")
        #expect(try project.messages() == [])
        let names = try project.migrations().migrations.map(\.name)
        #expect(names.filter { !$0.contains("new") } == layout.names)
        #expect(names.last { $0.contains { $0.isNumber } }?.contains("new") == true)
    }

    @Test(arguments: [
        "CREATE TABLE a (b DEFAULT (date('2026-01-05', '+1 day')), c, d); INSERT INTO a (c, d) VALUES "
            + "(json_set('{}', '$.a', max(1, 2)), strftime('%Y', datetime(0, 'unixepoch')));",
        "SELECT 1;", "", "-- nothing", ";;",
        "PRAGMA journal_mode = WAL; PRAGMA main.cache_size = -64000; PRAGMA user_version = 7; PRAGMA optimize;",
        "BEGIN IMMEDIATE TRANSACTION; CREATE TABLE a (b); END TRANSACTION; BEGIN; INSERT INTO a VALUES (1); COMMIT",
        "CREATE TABLE a (b); SAVEPOINT s; INSERT INTO a VALUES (1); ROLLBACK TO s; CREATE TABLE c (d); RELEASE s;",
        "CREATE TABLE a (b); INSERT INTO a VALUES (1), (2) RETURNING b; VACUUM; ANALYZE;",
        "CREATE TEMP TABLE t AS SELECT 1 AS b; CREATE TABLE a AS SELECT * FROM t;",
        "CREATE TABLE a (b); ALTER TABLE a ADD c NOT NULL; CREATE TABLE d (e REFERENCES gone, f REFERENCES a (b));",
        "CREATE TABLE a (b); INSERT INTO a VALUES ('\n-- +goose Down\n'); /*\n-- migrate:down\n*/ CREATE TABLE c (d);",
        "CREATE TABLE a (b DEFAULT \"text\"); INSERT INTO a VALUES (\"other text\");",
        """
        CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE TABLE c (a REFERENCES a ON DELETE CASCADE);
        INSERT INTO a VALUES (1); INSERT INTO c VALUES (1);
        PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF; BEGIN;
        CREATE TABLE new_a (id INTEGER PRIMARY KEY, b); INSERT INTO new_a SELECT id, 2 FROM a; DROP TABLE a;
        ALTER TABLE new_a RENAME TO a; PRAGMA foreign_key_check("a"); COMMIT; PRAGMA foreign_keys=ON;
        """,
    ])
    func statementsGiveTheSameResultAsPlainSQLite(sql: String) async throws {
        try await MigrationProject(["1_a.sql": sql]).expectSameResult(asPlain: sql)
    }

    @Test(.fullSizeOnly) func largeMigrationGivesTheSameResultAsPlainSQLite() async throws {
        let rows = (0..<3000).map { "INSERT INTO a VALUES ('\($0); END; --');\n" }.joined()
        let body = String(repeating: "UPDATE a SET b = CASE WHEN 0 THEN 1 ELSE b END WHERE 0;\n", count: 700)
        let list = "INSERT INTO a VALUES " + (0..<3000).map { "(\($0))" }.joined(separator: ", ") + ";"
        let sql = "CREATE TABLE a (b);\n\(rows)CREATE TRIGGER t AFTER DELETE ON a BEGIN\n\(body)END;\n\(rows)\(list)"
        try await MigrationProject(["1_a.sql": sql]).expectSameResult(asPlain: sql)
    }

    @Test func outputOfTheSchemaCommandIsAccepted() async throws {
        let table = "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT);\n"
        try await MigrationProject(["schema.sql": table + "CREATE TABLE sqlite_sequence(name,seq);\n"])
            .expectSameResult(asPlain: table)
    }

    @Test func examplesOfTheGuideRun() async throws {
        let guide = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../docs/migrations.md")
        let examples = try String(contentsOf: guide.standardized, encoding: .utf8).components(separatedBy: "```sql\n")
            .dropFirst().map { $0.components(separatedBy: "```")[0] }
        try #require(examples.count == 2)
        let first = "CREATE TABLE book (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO book VALUES (1, 'Solaris');"
        let project = try MigrationProject(["1_a.sql": first, "2_b.sql": examples[0], "3_c.sql": examples[1]])
        #expect(try project.messages() == [])
        try await project.expectSameResult(
            asPlain: first + examples[0].components(separatedBy: "-- +goose Down")[0] + examples[1])
    }

    @Test(arguments: [
        (["1_a.sql": "BEGIN\nCREATE TABLE a (b);"], "1_a.sql:2: error: near \"CREATE\": syntax error"),
        (
            ["1_a.sql": "PRAGMA foreign_keys = ON\nCREATE TABLE a (b);"],
            "1_a.sql:2: error: near \"CREATE\": syntax error"
        ),
        (["1_a.sql": "PRAGMA writable_schema = 1;"], "1_a.sql:1: error: PRAGMA writable_schema is not allowed"),
        (["1_a.sql": "ATTACH ':memory:' AS b;"], "1_a.sql:1: error: ATTACH cannot run"),
        (["1_a.sql": "CREATE TEMP TABLE a (b);", "2_b.sql": "DELETE FROM a;"], "2_b.sql:1: error: no such table: a"),
        (
            ["1_a.sql": "CREATE TABLE a (b CHECK (b\(String(repeating: " + 1", count: 150))));"],
            "1_a.sql:1: error: Expression tree is too large"
        ),
        (["V1__a.sql": "\nSELECT ${a};"], "V1__a.sql:2: error: placeholders are not supported"),
        (["V1__a.sql": "SELECT '${a}';"], "V1__a.sql:1: error: placeholders are not supported"),
        (["1_a.sql": "-- +goose ENVSUB ON\nSELECT '${a}';"], "1_a.sql:2: error: placeholders are not supported"),
        (["V1__a.sql": "", "V1.0__b.sql": ""], "V1__a.sql:1: error: V1.0__b has the same number"),
        (["1_a.sql": "", "1_a/up.sql": ""], "error: "),
        (
            ["V1__a.sql": "", "B1__b.sql": ""],
            "V1__a.sql:1: warning: this file does not run, because B1__b replaces it"
        ),
        (["V1__a.sql": "", "afterMigrate.sql": ""], "afterMigrate.sql:1: error: this file does not run"),
        (["1_a.sql": "", "old/2_b.sql": ""], "2_b.sql:1: error: this file does not run"),
        (["1_a.sql": "", "2_b.go": ""], "2_b.go:1: error: this file is not read"),
        (["1_a.sql": "", "2_b.sql.txt": ""], "2_b.sql.txt:1: error: this file is not read"),
        (["1_a.sql": "", "1_a.sql~": ""], "1_a.sql~:1: warning: this file is not read"),
        (["1_a.sql": "", "1_a.sql.orig": ""], "1_a.sql.orig:1: warning: this file is not read"),
        (["1_a.sql": "", "/Queries/a.sql.txt": ""], "a.sql.txt:1: warning: this file is not read"),
        (["1_a.sql": "", "/schema.sql": ""], "schema.sql:1: warning: this file is not read"),
        (["1_a.sql": "", "/Query/a.sql": ""], "a.sql:1: warning: the SQL files in Query are not read"),
        (
            ["1_a.sql": "", "/Queries/a.sql": "", "/Queries/a.SQL": ""],
            "a.sql:1: error: another query file is also named a"
        ),
        (["1_a.sql": "-- dqlite:checksum 12"], "1_a.sql:1: error: dqlite:checksum needs"),
        (["1_a.sql": "", "meta/_journal.json": "<<<<<<<"], "_journal.json:1: error: cannot read the list"),
        (
            ["1_a.sql": "", "1_b.sql": "", "meta/_journal.json": #"{"entries": [{"tag": "1_b"}]}"#],
            "1_a.sql:1: error: this file does not run, because meta/_journal.json does not list it"
        ),
    ])
    func messageNamesTheFile(files: [String: String], message: String) throws {
        let messages = try MigrationProject(files).messages()
        #expect(messages.count == 1 && messages[0].contains(message), "\(messages)")
    }

    @Test func folderWithoutMigrationsIsAnError() throws {
        for files in [[:], ["README.md": ""], ["/db/1_a.sql": ""]] {
            let project = try MigrationProject(files)
            let error = #expect(throws: QueryFolder.FileError.self) { try project.generate() }
            #expect(error?.description.hasPrefix("found no SQL files") == true)
        }
        #expect(try MigrationProject(["sqlite/1_a.sql": ""]).generate().hasErrors)
    }

    @Test func queryFilesAreFoundInSubfoldersAndInAnyCase() throws {
        let project = try MigrationProject([
            "1_a.sql": "", "/queries/A/Read.sql": "-- name: a :one\nSELECT 1;", "/queries/._Read.sql": "\0",
            "/queries/B/Read.SQL": "-- name: b :one\nSELECT 2;", "/Queries.conf": "access: public",
        ])
        let files = try project.generate().files
        #expect(files.map(\.name) == ["A+Read.sql.swift", "B+Read.sql.swift", "Migrations.sql.swift"])
        #expect(files.allSatisfy { $0.text.contains("public ") })
    }

    // MARK: Encodings

    private static let texts = [
        "1_a.sql": "-- +goose Up\nCREATE TABLE a (b TEXT DEFAULT 'Zürich 😀');\n-- +goose Down\nDROP TABLE a;\n",
        "/Queries/a.sql": "-- name: a :one\nSELECT 'Zürich 😀';\n", "/queries.conf": "# Zürich\naccess: public\n",
    ]

    @Test(arguments: [String.Encoding.utf8, .utf16LittleEndian, .utf16BigEndian, .utf32LittleEndian])
    func encodingsAndLineEndsDoNotChangeTheCode(encoding: String.Encoding) throws {
        let project = try MigrationProject(Self.texts)
        let expected = try project.generate()
        let sql = try project.migrations().migrations.map(\.sql)
        for mark in encoding == .utf8 ? ["", "\u{feff}"] : ["\u{feff}"] {
            for lineEnd in ["\n", "\r\n", "\r\r\n", "\r"] {
                for (path, text) in Self.texts {
                    let data = try #require((mark + text.replacing("\n", with: lineEnd)).data(using: encoding))
                    try project.write(Array(data), to: path)
                }
                #expect(try project.messages() == [])
                #expect(try project.migrations().migrations.map(\.sql) == sql)
                // The checksum ignores carriage returns, so it differs if they are the only line ends.
                let count = lineEnd == "\r" ? 1 : 2
                #expect(try project.generate().files.prefix(count) == expected.files.prefix(count))
            }
        }
    }

    /// The checksum is the one that release 0.9.0 records for the text in each of these encodings.
    @Test(arguments: [
        (String.Encoding.utf8, "", true), (.utf8, "\u{feff}", true), (.utf16LittleEndian, "\u{feff}", true),
        (.utf16BigEndian, "\u{feff}", true), (.utf32LittleEndian, "\u{feff}", true), (.utf16LittleEndian, "", false),
        (.utf16BigEndian, "", false), (.utf32LittleEndian, "", false), (.utf32BigEndian, "", false),
    ])
    func appliedMigrationKeepsItsChecksum(encoding: String.Encoding, mark: String, isRead: Bool) throws {
        let text = "-- +goose Up\r\nCREATE TABLE a (b DEFAULT 'Zürich 😀');\r\n-- +goose Down\r\n"
        let project = try MigrationProject([:])
        try project.write(Array(try #require((mark + text).data(using: encoding))), to: "1_a.sql")
        if !isRead {
            #expect(try project.messages().map { $0.contains("error:") && $0.hasSuffix("save it as UTF-8") } == [true])
            try project.write(Array(text.utf8), to: "1_a.sql")
        }
        #expect(try project.migrations().migrations.map(\.checksum) == ["0ffda254c4321b4c"])
    }

    /// The checksums are those that release 0.9.0 records, although the comment is not UTF-8.
    @Test(arguments: [
        ("", "73183b58e5dcb52f"), ("\u{feff}", "73183b58e5dcb52f"),
        ("-- dqlite:checksum 0123456789abcdef\n", "0123456789abcdef"),
    ])
    func adviceForAnotherEncodingKeepsTheChecksum(start: String, checksum: String) throws {
        let text = "-- café\r\nBEGIN; CREATE TABLE a (b); COMMIT;\r\n"
        let project = try MigrationProject([:])
        try project.write(Array(start.utf8) + text.unicodeScalars.map { UInt8($0.value) }, to: "1_a.sql")
        let line = try #require(try project.messages().first?.split(separator: "\"").last)
        try project.write(Array("\(line)\n\(text)".utf8), to: "1_a.sql")
        #expect(try project.migrations().migrations.map(\.checksum) == [checksum])
    }

    @Test(arguments: [
        ("1_a.sql", "\nSELECT 'ü';", "1_a.sql:2: error: this file is not UTF-8: the byte 0xFC"),
        ("1_a.sql", "-- ü\nSELECT 1;", "1_a.sql:1: error: this file is not UTF-8"),
        ("1_a.sql", "SELECT 1;\n\0", "1_a.sql:2: error: this file contains a zero byte"),
        ("/Queries/a.sql", "-- name: a :one\nSELECT 'ü';", "a.sql:2: error: this file is not UTF-8"),
        ("/queries.conf", "# ü\nimport: ü", "queries.conf:1: error: this file is not UTF-8"),
    ])
    func otherEncodingsAreNamed(path: String, text: String, message: String) throws {
        let project = try MigrationProject(["1_a.sql": ""])
        try project.write(text.unicodeScalars.map { UInt8($0.value) }, to: path)
        let messages = try project.messages()
        #expect(messages.count == 1 && messages[0].hasPrefix(message), "\(messages)")
    }
}
