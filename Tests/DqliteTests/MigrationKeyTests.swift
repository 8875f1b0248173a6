import Dqlite
import TestTraits
import Testing

/// Tests which foreign keys a migration checks.
@Suite(.exclusive, .timeLimit(.minutes(1))) struct MigrationKeyTests {
    private static let schema: DqliteQuery = """
        CREATE TABLE Parent (id INTEGER PRIMARY KEY, code, mail UNIQUE); CREATE UNIQUE INDEX code ON parent (code);
        CREATE TABLE child (p REFERENCES PARENT, c REFERENCES parent (code), n);
        CREATE TABLE "it's" (id INTEGER PRIMARY KEY, code UNIQUE); CREATE VIEW v AS SELECT 1;
        INSERT INTO parent VALUES (1, 'a', 'm'); INSERT INTO child VALUES (1, 'a', 0);
        """

    private func expectViolation(by sql: String, on client: DqliteClient) async {
        let error: DqliteError? = await #expect(throws: DqliteError.self, "\(sql)") {
            try await client.migrate(DqliteMigrations([DqliteMigration("bad", schedule: .whenMissing, sql: sql)]))
        }
        #expect(error?.message?.contains("would refer to a missing row") == true, "\(sql)")
    }

    @Test(arguments: [Route.ownNode, .dqliteEncoding]) func brokenKeyIsFound(route: Route) async throws {
        try await route.with { client, _ in
            try await client.execute(Self.schema)
            // The connection of this transaction keeps the compiled statement for the first migration.
            _ = try? await client.write { try await $0.execute("DELETE FROM parent") }
            let long = String(repeating: "x", count: 300)
            for sql in [
                "DELETE FROM parent", "UPDATE parent SET code = 'b'", "REPLACE INTO parent VALUES (2, 'a', 'm')",
                "INSERT INTO child (p) VALUES (2)", "UPDATE child SET p = 2", "DROP TABLE parent",
                "CREATE TRIGGER r INSTEAD OF INSERT ON v BEGIN DELETE FROM parent; END; INSERT INTO v VALUES (1)",
                #"DROP TABLE parent; ALTER TABLE "it's" RENAME TO parent"#,
                "ALTER TABLE main.parent RENAME TO a; DELETE FROM a; ALTER TABLE a RENAME TO PARENT",
                #"PRAGMA legacy_alter_table = ON; ALTER TABLE parent RENAME TO a; ALTER TABLE "it's" RENAME TO parent"#,
                "ALTER TABLE child ADD q DEFAULT 2 REFERENCES parent",
                "ALTER TABLE child DROP p; ALTER TABLE child ADD p DEFAULT 2 REFERENCES PARENT",
                "DELETE FROM parent; PRAGMA foreign_keys = OFF; CREATE TEMP TABLE child (p)",
                "CREATE TABLE \(long) (a); DROP TABLE \(long);"
                    + "PRAGMA foreign_keys = OFF; DELETE FROM parent",
            ] {
                await self.expectViolation(by: sql, on: client)
            }
        }
    }

    /// The child already has a row without a parent, so a migration fails exactly if it checks that table.
    @Test func otherKeysAreNotChecked() async throws {
        try await Route.socket.with { client, _ in
            try await client.execute(Self.schema)
            _ = try await client.withConnection {
                try await $0.execute("PRAGMA foreign_keys = OFF; DELETE FROM parent")
            }
            for sql in [
                #"INSERT INTO "it's" SELECT p, c FROM child; ALTER TABLE "it's" RENAME TO other"#,
                "ALTER TABLE child ADD a; alter table main.parent /* */ add column b NOT NULL DEFAULT 1 CHECK (b)",
                "CREATE INDEX p ON child (p); CREATE UNIQUE INDEX b ON parent (b)", "DROP INDEX p; ANALYZE",
                "CREATE TABLE sibling (p REFERENCES parent)",
                "CREATE TRIGGER r AFTER INSERT ON child BEGIN DELETE FROM parent; END",
                // SQLite cannot check the child without this index.
                "DROP INDEX code",
            ] {
                try await client.migrate(DqliteMigrations([DqliteMigration(sql, schedule: .whenMissing, sql: sql)]))
            }
            await self.expectViolation(by: "CREATE UNIQUE INDEX code ON parent (code)", on: client)
        }
    }
}
