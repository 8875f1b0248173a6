import DqliteClient
import DqliteTesting
import Foundation
import Logging
import TestTraits
import Testing

private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

private func withClient<Value: Sendable>(
    of addresses: [DqliteAddress], _ body: (DqliteClient) async throws -> Value
) async throws -> Value {
    var configuration = DqliteClientConfiguration(seeds: addresses, database: "test")
    configuration.callTimeout = .seconds(60)
    return try await DqliteClient.withClient(configuration: configuration, logger: logger, body)
}

/// Returns migrations that each add a number to a table, so that tests notice if one is applied twice.
private func counting(to count: Int) -> DqliteMigrations {
    DqliteMigrations(
        [DqliteMigration("0000", sql: "CREATE TABLE step (number INTEGER NOT NULL)")]
            + (1...count).map { DqliteMigration("\($0)", sql: "INSERT INTO step VALUES (\($0));\n") })
}

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct MigrationTests {
    private static let book = DqliteMigration(
        "0001_create_book",
        sql: """
            CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT);
            CREATE TABLE book (title TEXT, author INTEGER REFERENCES author (id) ON DELETE CASCADE);
            INSERT INTO author VALUES (1, 'Le Guin'), (2, 'Lem');
            INSERT INTO book VALUES ('The Dispossessed', 1), ('Solaris', 2);
            """)

    #if os(Linux)
        /// Runs each test that has a server as its argument.
        @Test(.realTime("a node of C dqlite"), TestServer.needsCDqlite)
        func nodeOfCDqliteBehavesTheSame() async throws {
            try await self.pendingMigrationsAreAppliedInOrder(.cDqlite)
            try await self.changesToAppliedMigrationsAreRejected(.cDqlite)
            try await self.rebuildingParentTableKeepsChildren(.cDqlite)
            try await self.failedMigrationChangesNothing(.cDqlite)
            try await self.programsCanMigrateConcurrently(.cDqlite)
            try await self.schemaIsVerified(.cDqlite)
            try await self.foundationValuesWorkWithSQLite(.cDqlite)
        }
    #endif

    @Test(arguments: TestServer.ours)
    func pendingMigrationsAreAppliedInOrder(_ server: TestServer) async throws {
        try await server.client { client in
            // In the last round, an older version of the program has fewer migrations than the database.
            for (count, expected) in [(2, 2), (2, 2), (5, 5), (3, 5)] {
                try await client.migrate(counting(to: count))
                let numbers = try await client.query("SELECT number FROM step").decode(Int.self).collect()
                #expect(numbers == Array(1...expected))
            }
            let names = try await client.query("SELECT name FROM dqlite_migration ORDER BY position")
                .decode(String.self).collect()
            #expect(names == ["0000", "1", "2", "3", "4", "5"])
        }
    }

    @Test(arguments: TestServer.ours)
    func changesToAppliedMigrationsAreRejected(_ server: TestServer) async throws {
        try await server.client { client in
            let applied = counting(to: 3)
            try await client.migrate(applied)
            var changed = applied
            changed.migrations[2].sql = "INSERT INTO step VALUES (7)"
            var renamed = applied
            renamed.migrations[2].name = "zwei"
            var inserted = applied
            inserted.migrations.insert(DqliteMigration("1a", sql: "DELETE FROM step"), at: 2)
            for (migrations, message) in [
                (changed, "migration 2 has changed since it was applied"),
                (renamed, "the database has applied migration 2 instead of zwei"),
                (inserted, "the database has applied migration 2 instead of 1a"),
            ] {
                let error = await #expect(throws: DqliteError.self) { try await client.migrate(migrations) }
                #expect(error?.code == .invalidMigration)
                #expect(error?.message?.hasPrefix(message) == true, "\(error?.message ?? "")")
                #expect(error?.file.hasSuffix("MigrationTests.swift") == true)
            }
            #expect(try await client.value("SELECT count(*) FROM step", as: Int.self) == 3)
        }
    }

    @Test(arguments: TestServer.ours)
    func migrationThatEndsItsTransactionDoesNotRun(_ server: TestServer) async throws {
        try await server.client { client in
            var migrations = counting(to: 1)
            for end in ["COMMIT;", "/* done */ end transaction", "COMMIT; VACUUM; BEGIN", "ROLLBACK; SELECT 'TO'"] {
                migrations.migrations[1].sql = "INSERT INTO step VALUES (1); " + end
                let error = await #expect(throws: DqliteError.self) {
                    try await client.migrate(migrations, timeout: .seconds(20))
                }
                #expect(error?.code == .invalidMigration && error?.outcome == .notCommitted)
                #expect(try await client.value("SELECT count(*) FROM step", as: Int.self) == 0)
            }
            migrations.migrations[1].sql = """
                CREATE TRIGGER t BEFORE DELETE ON step BEGIN SELECT RAISE(ROLLBACK, '; COMMIT'); END;
                SAVEPOINT a; INSERT INTO step VALUES (1); ROLLBACK TRANSACTION TO a; RELEASE a;
                INSERT OR ROLLBACK INTO step VALUES (2);
                """
            try await client.migrate(migrations)
            #expect(try await client.value("SELECT number FROM step", as: Int.self) == 2)
        }
    }

    @Test(arguments: TestServer.ours)
    func rebuildingParentTableKeepsChildren(_ server: TestServer) async throws {
        let rebuild = DqliteMigration(
            "0002_require_name",
            sql: """
                CREATE TABLE new_author (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
                INSERT INTO new_author SELECT * FROM author;
                DROP TABLE author;
                ALTER TABLE new_author RENAME TO author;
                """)
        try await server.client { client in
            try await client.migrate(DqliteMigrations([Self.book, rebuild]))
            #expect(try await client.value("SELECT count(*) FROM book", as: Int.self) == 2)
            // Foreign keys are enforced again.
            try await client.execute("DELETE FROM author WHERE id = 1")
            #expect(try await client.value("SELECT count(*) FROM book", as: Int.self) == 1)
            await #expect(throws: DqliteError.self) { try await client.execute("INSERT INTO book VALUES ('x', 9)") }
        }
    }

    @Test(arguments: TestServer.ours)
    func failedMigrationChangesNothing(_ server: TestServer) async throws {
        try await server.client { client in
            let violating = DqliteMigration("0002", sql: "CREATE TABLE a (b); DELETE FROM author WHERE id = 2")
            let violation = await #expect(throws: DqliteError.self) {
                try await client.migrate(DqliteMigrations([Self.book, violating]))
            }
            #expect(violation?.code == .invalidMigration)
            #expect(
                violation?.message
                    == "migration 0002 failed: row 2 of book would refer to a missing row of author")
            let wrong = DqliteMigration("0002", sql: "CREATE TABLE a (b); INSERT INTO missing VALUES (1)")
            let error = await #expect(throws: DqliteError.self) {
                try await client.migrate(DqliteMigrations([Self.book, wrong]))
            }
            #expect(error?.code == .sqlite && error?.outcome == .notCommitted)
            #expect(error?.message == "migration 0002 failed: no such table: missing")
            let tables = try await client.query("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name")
                .decode(String.self).collect()
            #expect(tables == ["author", "book", "dqlite_migration"])
            #expect(try await client.value("SELECT count(*) FROM author", as: Int.self) == 2)
            try await client.migrate(
                DqliteMigrations([Self.book, DqliteMigration("0002", sql: "CREATE TABLE a (b)")]))
        }
    }

    @Test(arguments: TestServer.ours)
    func programsCanMigrateConcurrently(_ server: TestServer) async throws {
        try await server.run { address in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<3 {
                    group.addTask {
                        try await server.client(of: address) { try await $0.migrate(counting(to: 20)) }
                    }
                }
                try await group.waitForAll()
            }
            try await server.client(of: address) { client in
                let numbers = try await client.query("SELECT number FROM step").decode(Int.self).collect()
                #expect(numbers == Array(1...20))
            }
        }
    }

    @Test(arguments: TestServer.ours)
    func schemaIsVerified(_ server: TestServer) async throws {
        let schema = DqliteSchema([
            .init(
                "book",
                columns: [
                    .init("id", "INTEGER", primaryKeyPosition: 1), .init("title", "TEXT", isNotNull: true),
                    .init("any"), .init("size", "INT"),
                ],
                indexes: [
                    .init("book_by_size", on: ["size", nil]), .init("book_by_any", on: ["any"], isUnique: true),
                    .init(uniqueConstraintOn: ["title", "size"]),
                ]),
            .init(
                "tag",
                columns: [
                    .init("name", "TEXT", isNotNull: true, primaryKeyPosition: 2),
                    .init("book", "INTEGER", isNotNull: true, primaryKeyPosition: 1),
                ]),
        ])
        try await server.client { client in
            try await client.execute(
                """
                CREATE TABLE book (
                    id INTEGER PRIMARY KEY, title TEXT NOT NULL, "any", size INT AS (length(title)), more REAL,
                    UNIQUE (title, size)
                );
                CREATE INDEX book_by_size ON book (size, lower(title));
                CREATE UNIQUE INDEX book_by_any ON book ("any");
                CREATE TABLE tag (name TEXT, book INTEGER, PRIMARY KEY (book, name)) WITHOUT ROWID;
                CREATE VIEW books AS SELECT * FROM book
                """)
            try await client.verifySchema(schema)
            try await client.execute("ALTER TABLE tag RENAME COLUMN name TO label; DROP INDEX book_by_any")
            let error = await #expect(throws: DqliteError.self) { try await client.verifySchema(schema) }
            #expect(error?.code == .schemaMismatch)
            #expect(
                error?.message == "the database differs from the schema of this program: "
                    + "index book_by_any is missing; column tag.name is missing")
        }
    }

    /// Values are stored in the formats that SQLite's own functions use.
    @Test(arguments: TestServer.ours)
    func foundationValuesWorkWithSQLite(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute(
                "CREATE TABLE t (id UUID, at DATETIME DEFAULT CURRENT_TIMESTAMP, bytes BLOB, n INTEGER)")
            let before = Date(timeIntervalSinceNow: -5)
            let ids = (0..<3).map { _ in UUID() }
            for (n, id) in ids.enumerated() {
                try await client.execute("INSERT INTO t (id, bytes, n) VALUES (\(id), \(Data([UInt8(n)])), \(n))")
            }
            let rows = try await client.query(
                "SELECT id, at, bytes FROM t WHERE at > \(before) AND n IN \(list: [0, 2, 9]) ORDER BY n"
            ).decode((UUID, Date, Data).self).collect()
            #expect(rows.map(\.0) == [ids[0], ids[2]] && rows.map(\.2) == [Data([0]), Data([2])])
            #expect(rows.allSatisfy { $0.1 > before && $0.1 < Date(timeIntervalSinceNow: 5) })
            let found = try await client.query("SELECT n FROM t WHERE id IN \(list: ids.dropFirst()) ORDER BY n")
            #expect(try await found.decode(Int.self).collect() == [1, 2])
            for (list, count) in [([Data([1]), Data([2])], 2), ([], 0)] {
                var query: DqliteQuery = "SELECT count(*) FROM t WHERE bytes IN ("
                query.append(rows: list, "(?)", ifEmpty: "SELECT NULL WHERE 0") { $0.append($1) }
                query.sql += ")"
                #expect(try await client.value(query, as: Int.self) == count)
            }
            let date = Date(timeIntervalSince1970: 1_700_000_000.25)
            let seconds = try await client.value("SELECT unixepoch(\(date))", as: Int.self)
            #expect(seconds == 1_700_000_000)
            let texts = ["", "a\"b\\\n\u{1}é😀", "null"]
            let values = try await client.query("SELECT value FROM \(list: texts)")
            #expect(try await values.decode(String.self).collect() == texts)
            let numbers = [0.1, -123456.789, 2, .infinity]
            try await client.execute("INSERT INTO t (id, n) \(rows: [(ids[0], 10), (ids[1], nil)])")
            try await client.execute("INSERT INTO t (id, n) \(rows: [(UUID, Int)]())")
            #expect(try await client.value("SELECT count(*) FROM t", as: Int.self) == 5)
            let reals = try await client.query("SELECT value FROM \(list: numbers)")
            #expect(try await reals.decode(Double.self).collect() == numbers)
        }
    }
}

@Suite(.exclusive, .serialized) struct MigrationClusterTests {
    /// Three clients apply migrations while one leader after another fails. A disconnected leader does not respond to
    /// requests that it has received, and a stopped leader closes its connections.
    @Test(.timeLimit(.minutes(3))) func leaderFailsDuringMigrations() async throws {
        let step = sized(10, full: 50)
        let migrations = counting(to: 6 * step)
        try await DqliteTestCluster.with { cluster in
            let seeds = cluster.addresses
            try await withClient(of: seeds) { client in
                try await client.migrate(DqliteMigrations([migrations.migrations[0]]))
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for _ in 0..<3 {
                        group.addTask { try await withClient(of: seeds) { try await $0.migrate(migrations) } }
                    }
                    for (failure, count) in (1...4).map({ $0 * step }).enumerated() {
                        while try await client.value("SELECT count(*) FROM step", as: Int.self) < count {
                            try await Task.sleep(for: .milliseconds(5))
                        }
                        let leader = try await cluster.leader()
                        if failure % 2 == 0 {
                            cluster.disconnect(leader)
                            _ = try await cluster.leader(except: leader)
                            cluster.reconnect(leader)
                        } else {
                            await cluster.stop(leader)
                            try await cluster.start(leader)
                        }
                    }
                    try await group.waitForAll()
                }
                let numbers = try await client.query("SELECT number FROM step").decode(Int.self).collect()
                #expect(numbers == Array(1...6 * step))
            }
        }
    }
}
