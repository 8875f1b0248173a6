import DqliteSQL

/// Compares an imported database with the schema of the migrations that it is assumed to have.
///
/// A client has no SQLite, so the leader builds that schema without rows, among the TEMP objects of the session.
enum AssumedMigrations {
    /// Returns what the migrations create, but the database lacks or has in another form. Returns `nil` if they cannot
    /// run on an empty database, for example because they change a table that the program creates itself.
    ///
    /// The TEMP objects hide the real ones afterward, so the session must only record the migrations, and end.
    static func differences(
        of migrations: [DqliteMigration], in transaction: DqliteTransaction, options: () -> DqliteCallOptions
    ) async throws(DqliteError) -> [String]? {
        let real: DqliteSchema = try await transaction.schema(of: "main", options())
        for sql in migrations.flatMap({ self.temporaryStatements(of: $0.sql) }) {
            do throws(DqliteError) {
                try await transaction.execute(DqliteQuery(unsafeSQL: sql), options: options())
            } catch {
                guard error.server?.resultCode == 1 else { throw error }  // SQLITE_ERROR
                return nil
            }
        }
        var expected: DqliteSchema = try await transaction.schema(of: "temp", options())
        // SQLite keeps sqlite_sequence after the last table with AUTOINCREMENT is gone.
        expected.tables.removeAll { $0.name.hasPrefix("sqlite_") }
        let others: DqliteQuery = """
            SELECT type || ' ' || name || ' is missing' FROM temp.sqlite_schema
            WHERE rootpage = 0 AND (type, lower(name)) NOT IN (SELECT type, lower(name) FROM main.sqlite_schema)
            """
        let missing: [String] = try await transaction.values(others, as: String.self, options: options()).collect()
        return missing + expected.differences(in: real)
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
