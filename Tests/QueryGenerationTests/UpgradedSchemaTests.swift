import DqliteClient
import TestTraits
import Testing

@testable import QueryGeneration

/// An upgraded database has the schema of a new one, or the release check says so.
@Suite(.exclusive) struct UpgradedSchemaTests {
    private static let audit = """
        DROP TRIGGER IF EXISTS audit;
        CREATE TRIGGER audit AFTER UPDATE OF name ON main."Account" BEGIN INSERT INTO log VALUES (new.name); END;
        CREATE UNIQUE INDEX IF NOT EXISTS [by name] ON account (name);
        CREATE TABLE work (a); CREATE INDEX on_work ON work (a); DROP TABLE work;
        CREATE INDEX brief ON log (text); DROP INDEX brief;
        INSERT INTO log VALUES ('ran');
        """
    private static let deployed: [String: String] = [
        "V1__a.sql": "CREATE TABLE account (id INTEGER PRIMARY KEY, name TEXT); CREATE TABLE log (text TEXT);",
        "R__1_audit.sql": audit,
        "R__2_view.sql": "DROP VIEW IF EXISTS names; CREATE VIEW names AS SELECT name FROM account -- open",
        "R__3_insert.sql": """
        CREATE TRIGGER names INSTEAD OF INSERT ON names BEGIN INSERT INTO account (name) VALUES (new.name); END;
        """,
        "/Queries/A.sql": "-- name: all :many\nSELECT name FROM names;",
    ]
    private static let rebuild = """
        CREATE TABLE next (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO next SELECT * FROM account;
        DROP TABLE account; ALTER TABLE next RENAME TO account;
        """

    private static func release(_ changes: [String: String?]) throws -> MigrationProject {
        var files: [String: String] = self.deployed
        for (name, text) in changes { files[name] = text }
        return try MigrationProject(files)
    }

    /// Returns the definitions after each list of migrations has run in a new database.
    private static func schema(after releases: [MigrationProject]) async throws -> [String] {
        var schema: [String] = []
        try await MigrationProject.withNode { client in
            for release in releases { try await client.migrate(release.migrations()) }
            let query: DqliteQuery = "SELECT sql FROM sqlite_schema WHERE sql NOTNULL ORDER BY name, type"
            schema = try await client.values(query, as: String.self).collect()
        }
        return schema
    }

    private static let cases: [([String: String?], [String])] = [
        (["V2__b.sql": "DROP VIEW IF EXISTS names;" + rebuild], []),
        (
            [
                "V2__b.sql": "",
                "R__2_view.sql": "DROP VIEW IF EXISTS names; CREATE VIEW names AS SELECT name FROM account;",
            ], []
        ),
        (["V2__b.sql": "DROP TRIGGER IF EXISTS names;", "R__3_insert.sql": nil], []),
        (["V2__b.sql": "", "R__3_insert.sql": nil], ["V2__b schema trigger names"]),
        (
            ["V2__b.sql": "", "R__1_audit.sql": audit.replacing("account (name)", with: "account (name, id)")],
            ["R__1_audit schema index by name"]
        ),
    ]

    @Test(arguments: cases) func checkReportsExactlyTheDifferences(
        changes: [String: String?], findings: [String]
    ) async throws {
        let (old, new) = (try Self.release([:]), try Self.release(changes))
        let (upgraded, created) = (try await Self.schema(after: [old, new]), try await Self.schema(after: [new]))
        #expect((upgraded == created) == findings.isEmpty, "\(upgraded)")
        #expect(try ReleaseCheck(new.generate(), against: old.generate()).keys == findings)
    }

    @Test func missingTableIsAFinding() throws {
        let cache: [String: String?] = ["R__4_cache.sql": "CREATE TABLE IF NOT EXISTS cache (a);"]
        let old = try Self.release(cache)
        let new = try Self.release(cache.merging(["V2__b.sql": "DROP TABLE IF EXISTS cache;"]) { first, _ in first })
        #expect(try ReleaseCheck(new.generate(), against: old.generate()).keys == ["V2__b schema table cache"])
    }

    /// A view that came back after the first of the two migrations would make the second one fail.
    @Test func objectsReturnAfterTheLastMigrationAndNoRowsAreRepeated() async throws {
        let new = try Self.release(["V2__b.sql": "DROP VIEW IF EXISTS names;", "V3__c.sql": Self.rebuild])
        try await MigrationProject.withNode { client in
            for release in [try Self.release([:]), new] { try await client.migrate(release.migrations()) }
            try await client.execute("INSERT INTO names VALUES ('a'); UPDATE account SET name = 'b'")
            #expect(try await client.values("SELECT text FROM log", as: String.self).collect() == ["ran", "b"])
        }
    }

    @Test func laterMigrationInTheListDropsForGood() async throws {
        let all: [DqliteMigration] = [
            DqliteMigration("view", schedule: .whenChanged, sql: "CREATE VIEW v AS SELECT 1"),
            DqliteMigration("drop", sql: "DROP VIEW v"),
        ]
        try await MigrationProject.withNode { client in
            for count in 1...2 { try await client.migrate(DqliteMigrations(Array(all[..<count]))) }
            #expect(try await client.value("SELECT count(*) FROM sqlite_schema WHERE name = 'v'", as: Int.self) == 0)
        }
    }

    @Test func laterMigrationCanHaveLikeInAnIndex() async throws {
        let sql = ["CREATE TABLE t (a TEXT);", "CREATE INDEX i ON t (a) WHERE a LIKE 'x%';"]
        try await MigrationProject(["1_a.sql": sql[0], "2_b.sql": sql[1]]).expectSameResult(asPlain: sql.joined())
    }
}
