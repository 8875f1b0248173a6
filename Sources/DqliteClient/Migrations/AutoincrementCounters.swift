import DqliteSQL

/// Keeps the counters of AUTOINCREMENT through a migration that rebuilds their tables.
///
/// SQLite drops a counter with its table. That of the copy ends at the largest remaining ID, so it would hand out the
/// IDs of deleted rows again.
enum AutoincrementCounters {
    /// Returns `true` if a migration can put a copy in the place of a table, and does not set the counters itself.
    static func areAtRisk(in migration: String) -> Bool {
        SQLText.withBytes(of: migration) { sql in
            var (renames, drops, selects) = (false, false, false)
            for token in SQLTokens(sql) {
                let isQuoted: Bool = token.kind == .quotedName || token.kind == .string
                if token.isWord("SQLITE_SEQUENCE", in: sql)
                    || isQuoted && token.range.count == 17
                        && token.text(in: sql).dropFirst().lowercased().hasPrefix("sqlite_sequence")
                {
                    return false
                }
                renames = renames || token.isWord("RENAME", in: sql)
                drops = drops || token.isWord("DROP", in: sql)
                selects = selects || token.isWord("SELECT", in: sql)
            }
            return renames || drops && selects
        }
    }

    /// Reads the counters before such a migration runs.
    ///
    /// - Returns: The statement that restores them afterward, or `nil` if there are none.
    static func save(
        in transaction: DqliteTransaction, options: () -> DqliteCallOptions
    ) async throws(DqliteError) -> DqliteQuery? {
        let exists: DqliteQuery = "SELECT count(*) FROM main.sqlite_schema WHERE name = 'sqlite_sequence'"
        guard try await transaction.value(exists, as: Int.self, options: options()) > 0 else { return nil }
        let all: DqliteQuery = """
            SELECT json_group_object(name, seq) FROM main.sqlite_sequence
            WHERE typeof(name) = 'text' AND typeof(seq) = 'integer'
            """
        let counters: String = try await transaction.value(all, as: String.self, options: options())
        // Even a copy of no rows gives a table a counter. A table without one was only created, and starts anew.
        return """
            UPDATE main.sqlite_sequence SET seq = saved.value FROM json_each(\(counters)) AS saved
            WHERE name = saved.key COLLATE NOCASE AND seq < saved.value
            """ as DqliteQuery
    }

    /// Returns the requests of a migration, with the statement from ``save(in:options:)`` if there is one.
    ///
    /// That statement also follows each RENAME, because the migration can insert new rows after a rebuild.
    static func requests(of migration: String, restoring counters: DqliteQuery?) -> [DqliteQuery] {
        func batches(_ sql: String) -> [DqliteQuery] { MigrationBatches.split(sql).map { DqliteQuery(unsafeSQL: $0) } }
        guard let counters else { return batches(migration) }
        let parts: [String] = SQLText.withBytes(of: migration) { sql in
            var cuts: [Int] = [0]
            for statement in SQLStatements(sql) where statement.first.isWord("ALTER", in: sql) {
                let start: Int = statement.first.range.lowerBound
                let tokens: [SQLToken] = SQLTokens(sql, from: start).prefix { $0.range.lowerBound < statement.end }
                if tokens.contains(where: { $0.isWord("RENAME", in: sql) }) { cuts.append(statement.end) }
            }
            if cuts.last != sql.count { cuts.append(sql.count) }
            return zip(cuts, cuts.dropFirst()).map { String(decoding: sql[$0..<$1], as: UTF8.self) }
        }
        var requests: [DqliteQuery] = []
        for part in parts {
            requests += batches(part)
            requests.append(counters)
        }
        return requests
    }
}
