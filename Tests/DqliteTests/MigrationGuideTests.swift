import Dqlite
import DqliteClient
import DqliteNode
import DqliteTesting
import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Stands for the generated code.
private enum Migrations {
    static let all = DqliteMigrations(
        [
            DqliteMigration(
                "0001_create_book", sql: "CREATE TABLE book (title TEXT); INSERT INTO book VALUES ('seed')"),
            DqliteMigration("0002_add_year", sql: "ALTER TABLE book ADD COLUMN year INTEGER"),
        ], schema: DqliteSchema([.init("book", columns: [.init("title", "TEXT"), .init("year", "INTEGER")])]))
}

/// Runs the Swift examples of `docs/migrations.md`, and adopts imported databases.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct MigrationGuideTests {
    private static let imported = "CREATE TABLE book (title TEXT); INSERT INTO book VALUES ('imported')"

    private static func withClient(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            try await body(client)
        }
    }

    @Test func examplesAreInThisFile() throws {
        let file = URL(filePath: #filePath)
        let guide = file.deletingLastPathComponent().appending(path: "../../docs/migrations.md").standardized
        let examples = try String(contentsOf: guide, encoding: .utf8).components(separatedBy: "```swift\n").dropFirst()
        let code = try String(contentsOf: file, encoding: .utf8).filter { !$0.isWhitespace }
        #expect(!examples.isEmpty)
        for example in examples.map({ $0.components(separatedBy: "```")[0] }) {
            #expect(code.contains(example.filter { !$0.isWhitespace }), "\(example)")
        }
    }

    @Test func handwrittenMigrationsAreApplied() async throws {
        try await Self.withClient { client in
            let migrations = DqliteMigrations([
                DqliteMigration(
                    "0001_create_book", sql: "CREATE TABLE book (id INTEGER PRIMARY KEY, title TEXT NOT NULL)"),
                DqliteMigration("0002_add_year", sql: "ALTER TABLE book ADD COLUMN year INTEGER"),
            ])
            try await client.migrate(migrations)
            #expect(try await client.value("SELECT count(year) FROM book", as: Int.self) == 0)
        }
    }

    @Test func oldRowsSurviveTheMigrations() async throws {
        let released = DqliteMigrations(Array(Migrations.all.migrations.prefix(1)))
        try await DqliteTestCluster.with(nodes: 1, migrations: released) { _, database in
            try await database.execute("INSERT INTO book (title) VALUES ('Emma')")
            try await database.migrate(Migrations.all)
            let year: Int? = try await database.value("SELECT year FROM book WHERE title = 'Emma'")
            #expect(year == nil)
        }
    }

    @Test func backfillReachesEachRowAndKeepsNewerValues() async throws {
        try await Self.withClient { database in
            try await database.execute(
                """
                CREATE TABLE book (id INTEGER PRIMARY KEY, title TEXT, slug TEXT);
                WITH n (i) AS (SELECT -5 UNION ALL SELECT i + 1 FROM n LIMIT 2500)
                INSERT INTO book SELECT i * 7, iif(i = 1, NULL, 'Emma'), iif(i = 2, 'newer', NULL) FROM n
                """)
            var last = Int.min
            while true {
                let next: DqliteQuery =
                    "SELECT max(id) FROM (SELECT id FROM book WHERE id > \(last) ORDER BY id LIMIT 1000)"
                guard let end = try await database.value(next, as: Int?.self) else { break }
                try await database.execute(
                    "UPDATE book SET slug = lower(title) WHERE id > \(last) AND id <= \(end) AND slug IS NULL")
                last = end
            }
            let counts: DqliteQuery = "SELECT quote(slug) || count(*) FROM book GROUP BY slug"
            #expect(
                try await database.values(counts, as: String.self).collect() == ["NULL1", "'emma'2498", "'newer'1"])
        }
    }

    @Test func lateMigrationReachesAllTenants() async throws {
        try await Self.withClient { database in
            let all: [DqliteMigration] = Migrations.all.migrations + [.init("0003", sql: "ALTER TABLE book ADD isbn")]
            let histories: [[Int]] = [[], [0], [0, 1], [0, 2], [0, 1, 2]]
            var migrations = Migrations.all
            if let late = migrations.migrations.firstIndex(where: { $0.name == "0002_add_year" }) {
                migrations.migrations[late].schedule = .whenMissing
            }
            for history in histories {
                let tenant: DqliteClient = try await database.database(
                    named: "\(history)", migrations: DqliteMigrations(history.map { all[$0] }))
                for _ in 0..<2 { try await tenant.migrate(DqliteMigrations(migrations.migrations + [all[2]])) }
                #expect(try await tenant.value("SELECT count(year) + count(isbn) FROM book", as: Int.self) == 0)
            }
        }
    }

    @Test func tenantMigratesAfterItsRowsAreCorrected() async throws {
        try await Self.withClient { database in
            let name = "tenant-7"
            try await database.database(named: name, migrations: Migrations.all)
                .execute("INSERT INTO book (title) VALUES ('seed')")
            let migrations = DqliteMigrations(
                Migrations.all.migrations + [.init("0003", sql: "CREATE UNIQUE INDEX title ON book (title)")])
            let error = await #expect(throws: DqliteError.self) {
                try await database.existingDatabase(named: name, migrations: migrations)
            }
            #expect(error?.isUniqueViolation == true && error?.description.contains(name) == true)
            let tenant = try await database.existingDatabase(named: name)
            try await tenant.execute("UPDATE book SET title = title || ' (2)' WHERE rowid = 2")
            try await tenant.migrate(migrations)
        }
    }

    @Test func nodeOfATestNeedsLittleDisk() async throws {
        let directory: Mutex<String> = Mutex("")
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { configuration in
            directory.withLock { $0 = configuration.dataDirectory }
        } _: { _, _ in
            let path: String = directory.withLock { $0 }
            let sizes: [Int] = try FileManager.default.subpathsOfDirectory(atPath: path).compactMap {
                try? URL(filePath: path + "/" + $0).resourceValues(forKeys: [.fileSizeKey]).fileSize
            }
            #expect((1..<4 << 20).contains(sizes.reduce(0, +)))
        }
    }

    @Test func nameThatIsTooLateIsRefused() async throws {
        let steps: [(sql: String, missing: String)] = [
            ("ALTER TABLE book ADD COLUMN year INTEGER", "column book.year"),
            ("CREATE TABLE IF NOT EXISTS main.'tag' (id INTEGER PRIMARY KEY AUTOINCREMENT)", "table tag"),
            ("CREATE UNIQUE INDEX/**/[by year] ON book (year)", "index by year"),
            ("CREATE VIEW titles AS SELECT title FROM book", "view titles"),
            ("CREATE TRIGGER mark AFTER INSERT ON book BEGIN INSERT INTO tag VALUES (NULL); END", "trigger mark"),
            ("CREATE VIRTUAL TABLE search USING fts5(title)", "table search"),
            (
                """
                CREATE TEMP TABLE kept AS SELECT * FROM book; CREATE TABLE new (title TEXT NOT NULL, year INTEGER);
                INSERT INTO new SELECT * FROM kept; DROP TABLE kept; DROP VIEW titles; DROP TABLE book;
                ALTER TABLE new RENAME TO book
                """, "column book.title"
            ),
            ("DROP TABLE tag", "table tag"),
            ("ALTER TABLE book DROP COLUMN year", "column book.year"),
        ]
        try await Self.withClient { client in
            try await client.execute(DqliteQuery(unsafeSQL: Self.imported))
            var migrations = DqliteMigrations([Migrations.all.migrations[0]])
            for (sql, missing) in steps {
                migrations.migrations.append(DqliteMigration(sql, sql: sql))
                let assumed: DqliteMigrations = migrations.assumingApplied(through: sql)
                let error = await #expect(throws: DqliteError.self) { try await client.migrate(assumed) }
                #expect(error?.code == .invalidMigration && error?.message?.contains(missing + " is ") == true)
                try await client.write { _ = try await $0.execute(DqliteQuery(unsafeSQL: sql)) }
            }
            // The database may have more than the migrations create.
            try await client.execute("CREATE TABLE flyway_schema_history (version)")
            try await client.migrate(migrations.assumingApplied(through: steps[steps.count - 1].sql))
            #expect(try await client.value("SELECT count(*) FROM dqlite_migration", as: Int.self) == steps.count + 1)
            #expect(try await client.values("SELECT title FROM book", as: String.self).collect() == ["imported"])
        }
    }

    @Test func assumedMigrationMayNeedATableOfTheProgram() async throws {
        try await Self.withClient { client in
            try await client.execute(DqliteQuery(unsafeSQL: Self.imported + "; ALTER TABLE book ADD year INTEGER"))
            let migrations = DqliteMigrations([Migrations.all.migrations[1]])
            try await client.migrate(migrations.assumingApplied(through: "0002_add_year"))
            try await client.migrate(migrations)
        }
    }

    @Test(arguments: [("SELECT 1", "seed"), ("CREATE TABLE session (id)", "seed"), (imported, "imported")])
    func onlyImportedDatabaseSkipsMigrations(before: String, title: String) async throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        func run(_ database: DqliteDatabase, _ body: () async throws -> Void) async throws {
            let group = ServiceGroup(services: [database], logger: logger)
            async let running: Void = group.run()
            try await database.waitUntilReady()
            try await body()
            await group.triggerGracefulShutdown()
            try await running
        }
        try await withTemporaryDirectoryAsync { path in
            let configuration = DqliteConfiguration(dataDirectory: path + "/data")
            let earlier = DqliteDatabase("library", configuration: configuration, logger: logger)
            try await run(earlier) { try await earlier.execute(DqliteQuery(unsafeSQL: before)) }
            for _ in 0..<2 {
                let migrations = Migrations.all.assumingApplied(through: "0001_create_book")
                let database = DqliteDatabase("library", configuration: configuration, migrations: migrations)
                try await run(database) {
                    let found = try await database.value("SELECT title FROM book WHERE year IS NULL", as: String.self)
                    #expect(found == title)
                }
            }
        }
    }

    @Test func importedMigrationsAreRecordedOnce() async throws {
        try await Self.withClient { client in
            try await client.execute(DqliteQuery(unsafeSQL: Self.imported))
            let error = await #expect(throws: DqliteError.self) {
                try await client.migrate(Migrations.all.assumingApplied(through: "0001"))
            }
            #expect(error?.code == .invalidMigration && error?.message?.hasSuffix("0001_create_book?") == true)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<3 {
                    group.addTask {
                        try await client.migrate(Migrations.all.assumingApplied(through: "0001_create_book"))
                    }
                }
                try await group.waitForAll()
            }
            try await client.migrate(Migrations.all)
            try await client.verifySchema(Migrations.all.schema)
            #expect(try await client.value("SELECT title FROM book", as: String.self) == "imported")
        }
    }
}
