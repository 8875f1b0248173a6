import DqliteClient
import TestTraits
import Testing

/// Runs a program of release 0.2.0 beside a program that is built from the same files today.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct MigrationUpgradeTests {
    private static let files = [
        "0001_office.up.sql": "\u{feff}CREATE TABLE office (\r\n  city TEXT\r\n);\r\n\r\n",
        "0002_index.sql":
            "-- +goose Up\nCREATE INDEX office_city ON office (city);\n\n-- +goose Down\nDROP INDEX office_city;\n",
        "0004_skipped.SQL": "CREATE TABLE skipped (a);\n",
        "0005_old_mac.sql": "CREATE TABLE old_mac (a,\rb);\r",
        "0006_person.down.sql": "DROP TABLE IF EXISTS person;\n",
    ]
    private static let latin1Files = [
        "0003_zurich.sql": "INSERT INTO office VALUES ('Zürich');\n",
        "0007_person.up.sql": "-- café\nCREATE TABLE person (name);\n",
    ]

    /// The migrations of the released program. The checksums are those that this program printed.
    private static let released = [
        ("0001_office.up", "afac4b609f07337b", "CREATE TABLE office (\n  city TEXT\n);"),
        ("0002_index", "437d8e4bed659676", "CREATE INDEX office_city ON office (city); DROP INDEX office_city;"),
        ("0003_zurich", "10ebe29fdc859edd", "INSERT INTO office VALUES ('Z\u{fffd}rich');"),
        ("0005_old_mac", "04451af053aefaa9", "CREATE TABLE old_mac (a,b);"),
        ("0006_person.down", "5d7adb64a45de52b", "DROP TABLE IF EXISTS person;"),
        ("0007_person.up", "6fb2c5fbc2c302a2", "CREATE TABLE person (name);"),
    ]

    /// Does what `migrate` of the released program does with its first `count` migrations.
    private static func startReleased(_ client: DqliteClient, count: Int = released.count) async throws {
        try await client.execute(
            """
            CREATE TABLE IF NOT EXISTS dqlite_migration (
                position INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, checksum TEXT NOT NULL,
                applied TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP
            )
            """)
        let applied = try await client.query("SELECT name, checksum FROM dqlite_migration ORDER BY position")
            .decode((String, String).self).collect()
        for (index, (name, checksum, sql)) in self.released.prefix(count).enumerated() {
            if index < applied.count {
                #expect(applied[index] == (name, checksum))
                continue
            }
            try await client.execute(DqliteQuery(unsafeSQL: sql))
            try await client.execute(
                "INSERT INTO dqlite_migration (position, name, checksum) VALUES (\(index + 1), \(name), \(checksum))")
        }
    }

    private static func project() throws -> MigrationProject {
        let project = try MigrationProject(self.files)
        for (path, text) in self.latin1Files {
            try project.write(text.unicodeScalars.map { UInt8($0.value) }, to: path)
        }
        return project
    }

    @Test(arguments: 0...released.count)
    func releasedAndNewProgramsStartInTurn(appliedByReleased count: Int) async throws {
        let project = try Self.project()
        // Follow the advice of each error.
        for (path, text) in Self.latin1Files.sorted(by: <) {
            let error = try #require(try project.messages().first { $0.hasPrefix(path + ":1: error") })
            let line = try #require(error.split(separator: "\"").last)
            try project.write(Array("\(line)\n\(text)".utf8), to: path)
        }
        try project.write(Array("INSERT INTO skipped VALUES (1);".utf8), to: "0008_new.sql")
        let migrations = try project.migrations()
        try await MigrationProject.withNode { client in
            try await Self.startReleased(client, count: count)
            for _ in 0..<2 {
                try await client.migrate(migrations)
                try await Self.startReleased(client)
            }
            #expect(try await client.value("SELECT count(*) FROM skipped", as: Int.self) == 1)
            #expect(
                try await client.value("SELECT city FROM office", as: String.self)
                    == (count < 3 ? "Zürich" : "Z\u{fffd}rich"))
            let indexes = try await client.value("SELECT count(*) FROM pragma_index_list('office')", as: Int.self)
            #expect(indexes == (count < 2 ? 1 : 0))
        }
    }

    @Test func filesThatWereOnlyConvertedOrGivenStandardPathsAreRecognized() async throws {
        let converted = Self.files.merging(Self.latin1Files) { first, _ in first }
        var renamed = converted
        renamed["0004_skipped.sql"] = renamed.removeValue(forKey: "0004_skipped.SQL")
        try await MigrationProject.withNode { client in
            try await Self.startReleased(client)
            for files in [converted, renamed] { try await client.migrate(try MigrationProject(files).migrations()) }
            try await Self.startReleased(client)
            #expect(try await client.value("SELECT count(*) FROM office", as: Int.self) == 1)
            for name in ["0002_index.sql", "0003_zurich.sql", "0004_skipped.SQL"] {
                var changed = converted
                changed[name] = "SELECT 1;\n" + (changed[name] ?? "")
                let migrations = try MigrationProject(changed).migrations()
                let error = await #expect(throws: DqliteError.self) { try await client.migrate(migrations) }
                #expect(error?.message?.contains("has changed since it was applied") == true)
            }
        }
    }

    @Test func repeatableMigrationRunsAgainWhenItChanges() async throws {
        func version(_ number: Int, _ more: [String: String] = [:]) throws -> DqliteMigrations {
            let files = ["V1__a.sql": "CREATE TABLE run (number);", "R__b.sql": "INSERT INTO run VALUES (\(number));"]
            return try MigrationProject(files.merging(more) { first, _ in first }).migrations()
        }
        let newest = try version(3, ["V2__c.sql": "INSERT INTO run VALUES (0);"])
        let reverted = try version(1, ["V2__c.sql": "INSERT INTO run VALUES (0);", "V3__d.sql": ""])
        try await MigrationProject.withNode { client in
            for _ in 0..<2 { try await client.migrate(version(1)) }
            // Without a numbered migration, nothing shows which of the two texts is newer.
            let error = await #expect(throws: DqliteError.self) { try await client.migrate(version(2)) }
            #expect(error?.code == .invalidMigration && error?.message?.contains("add a numbered migration") == true)
            // A text that has failed needs no further number.
            let faulty = DqliteMigrations(
                newest.migrations.dropLast() + [DqliteMigration("R__b", schedule: .whenChanged, sql: "wrong")])
            let failure = await #expect(throws: DqliteError.self) { try await client.migrate(faulty) }
            #expect(failure?.code == .sqlite)
            // An old program does not restore its text, but a new one can.
            for migrations in [newest, try version(1), newest, reverted, newest] {
                try await client.migrate(migrations)
            }
            #expect(try await client.values("SELECT number FROM run", as: Int.self).collect() == [1, 0, 3, 1])
        }
    }
}
