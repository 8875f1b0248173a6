import DqliteSQL
import Logging

/// Compares an imported database with the schema of the migrations that it is assumed to have.
///
/// A client has no SQLite, so the leader builds that schema without rows, among the TEMP objects of the session.
enum AssumedMigrations {
    /// Returns what the database lacks, has in another form, or should have dropped. Only logs a warning if a migration
    /// cannot run on an empty database, for example because it changes a table that the program creates itself.
    ///
    /// The TEMP objects hide the real ones afterward, so the session must only record the migrations, and end.
    static func differences(
        of migrations: [DqliteMigration], in transaction: DqliteTransaction, logger: Logger,
        options: () -> DqliteCallOptions
    ) async throws(DqliteError) -> [String] {
        let real: DqliteSchema = try await transaction.schema(of: "main", options())
        var dropped: Set<String> = try await self.names(in: "main", transaction, options())
        var (created, kept): (Set<String>, Set<String>) = ([], [])
        for migration in migrations {
            do throws(DqliteError) {
                for sql in self.temporaryStatements(of: migration.sql) {
                    try await transaction.execute(DqliteQuery(unsafeSQL: sql), options: options())
                }
            } catch {
                guard error.server?.resultCode == 1 else { throw error }  // SQLITE_ERROR
                logger.warning(
                    "Cannot check that the imported database has its migrations, because one fails in an empty schema",
                    metadata: ["name": "\(migration.name)"])
                return []
            }
            kept = try await self.names(in: "temp", transaction, options())
            created.formUnion(kept)
        }
        dropped.formIntersection(created.subtracting(kept))
        var expected: DqliteSchema = try await transaction.schema(of: "temp", options())
        // SQLite keeps sqlite_sequence after the last table with AUTOINCREMENT is gone.
        expected.tables.removeAll { $0.name.hasPrefix("sqlite_") }
        let others: DqliteQuery = """
            SELECT type || ' ' || name || ' is missing' FROM temp.sqlite_schema
            WHERE rootpage = 0 AND (type, lower(name)) NOT IN (SELECT type, lower(name) FROM main.sqlite_schema)
            """
        let missing: [String] = try await transaction.values(others, as: String.self, options: options()).collect()
        return missing + expected.differences(in: real) + dropped.sorted().map { "\($0) is not dropped" }
    }

    /// Returns the objects and columns of `main` or `temp`, such as "index by_year" and "column book.year".
    private static func names(
        in schema: String, _ transaction: DqliteTransaction, _ options: DqliteCallOptions
    ) async throws(DqliteError) -> Set<String> {
        let sql = """
            SELECT type || ' ' || lower(name) FROM \(schema).sqlite_schema WHERE name NOT GLOB 'sqlite_*'
            UNION ALL
            SELECT 'column ' || lower(t.name || '.' || c.name)
            FROM \(schema).sqlite_schema t JOIN pragma_table_xinfo(t.name, '\(schema)') c
            WHERE t.type = 'table' AND t.rootpage > 0
            """
        let query = DqliteQuery(unsafeSQL: sql, isReadOnly: true)
        return Set(try await transaction.values(query, as: String.self, options: options).collect())
    }

    /// Returns the statements that change the schema, with `temp.` before the name of their object.
    private static func temporaryStatements(of text: String) -> [String] {
        SQLText.withBytes(of: text) { sql in
            SQLStatements(sql).compactMap { statement -> String? in
                let start: Int = statement.first.range.lowerBound
                let tokens: [SQLToken] = SQLTokens(sql, from: start).prefix(9).filter {
                    $0.range.lowerBound < statement.end
                }
                var words: ArraySlice<String> = tokens.map { $0.text(in: sql).lowercased() }[...]
                func take(_ phrases: String...) -> Bool {
                    let parts: [[String]] = phrases.map { $0.split(separator: " ").map(String.init) }
                    guard let phrase = parts.first(where: { words.starts(with: $0) }) else { return false }
                    words.removeFirst(phrase.count)
                    return true
                }
                func rest(from offset: Int) -> String {
                    String(decoding: sql[offset..<statement.end], as: UTF8.self)
                }
                // This setting decides what the renaming of a table does.
                if take("pragma legacy_alter_table =") { return rest(from: start) }
                guard take("create unique", "create virtual", "create", "alter", "drop"),
                    take("table", "index", "view", "trigger")
                else { return nil }
                // DROP may mean one of the migration's own TEMP objects, which are left out.
                let head: String = tokens[0].isWord("DROP", in: sql) ? "IF EXISTS " : ""
                let kindEnd: Int = tokens[words.startIndex - 1].range.upperBound
                let condition: String = take("if not exists") ? "IF NOT EXISTS " : head
                _ = take("if exists")
                if take("temp .") { return nil }
                if words.dropFirst().first == "." { words.removeFirst(2) }
                guard !words.isEmpty else { return nil }
                return String(decoding: sql[start..<kindEnd], as: UTF8.self) + " \(condition)temp."
                    + rest(from: tokens[words.startIndex].range.lowerBound)
            }
        }
    }
}
