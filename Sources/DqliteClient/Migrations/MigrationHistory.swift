/// The migrations that a database has recorded.
///
/// The table `dqlite_migration` lists only migrations with the schedule `inOrder`, because programs with earlier
/// versions of this library compare it with their own list, row by row. `dqlite_migration_unordered` has the others.
struct MigrationHistory {
    struct Entry: DqliteRecord {
        var name: String
        var checksum: String
    }

    /// The names of all tables of the database.
    var tables: [String]
    var ordered: [Entry] = []
    /// The checksums of the unordered migrations, by name.
    var unordered: [String: String] = [:]

    /// Whether the database has no tables.
    var isNew: Bool { self.tables.isEmpty }
}

extension MigrationHistory.Entry {
    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.name = try row.decode()
        self.checksum = try row.decode()
    }
}

extension MigrationHistory {
    init(of database: some DqliteQueryable, options: DqliteCallOptions) async throws(DqliteError) {
        self.init(tables: try await Self.tables(of: database, options: options))
        if self.tables.contains("dqlite_migration") {
            self.ordered = try await database.records(
                "SELECT name, checksum FROM dqlite_migration ORDER BY position", as: Entry.self, options: options
            ).collect()
        }
        if self.tables.contains("dqlite_migration_unordered") {
            let entries = try await database.records(
                "SELECT name, checksum FROM dqlite_migration_unordered", as: Entry.self, options: options
            ).collect()
            for entry in entries { self.unordered[entry.name] = entry.checksum }
        }
    }

    static func tables(of database: some DqliteQueryable, options: DqliteCallOptions) async throws(DqliteError)
        -> [String]
    {
        try await database.values(
            "SELECT name FROM sqlite_schema WHERE type = 'table'", as: String.self, options: options
        )
        .collect()
    }

    /// Creates the table `dqlite_migration` if it does not exist.
    func createTable(in transaction: DqliteTransaction) async throws(DqliteError) {
        guard !self.tables.contains("dqlite_migration") else { return }
        try await transaction.execute(
            """
            CREATE TABLE IF NOT EXISTS dqlite_migration (
                position INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, checksum TEXT NOT NULL,
                applied TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP
            )
            """)
    }

    /// Adds a migration, and returns the statements that record it as applied.
    mutating func record(_ migration: DqliteMigration) -> [DqliteQuery] {
        let (name, checksum) = (migration.name, migration.checksum)
        if migration.schedule == .inOrder {
            self.ordered.append(Entry(name: name, checksum: checksum))
            return [
                """
                INSERT INTO dqlite_migration (position, name, checksum)
                VALUES (\(self.ordered.count), \(name), \(checksum))
                """
            ]
        }
        self.unordered[name] = checksum
        return [
            """
            CREATE TABLE IF NOT EXISTS dqlite_migration_unordered (
                name TEXT NOT NULL PRIMARY KEY, checksum TEXT NOT NULL, applied TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP
            )
            """,
            "INSERT OR REPLACE INTO dqlite_migration_unordered (name, checksum) VALUES (\(name), \(checksum))",
        ]
    }
}
