import CDqliteSQLite
import Testing

/// SQLite without a node, as an independent source of expected results.
enum PlainSQLite {
    /// Runs statements in a file, and returns the first column of their rows.
    ///
    /// - Parameter keepsWAL: Whether to leave the transactions in the WAL, as a crash does.
    @discardableResult
    static func rows(in file: String, _ sql: String, keepsWAL: Bool = false) throws -> [String] {
        var database: OpaquePointer?
        defer { sqlite3_close(database) }
        try #require(sqlite3_open(file, &database) == SQLITE_OK)
        _ = dqlite_sqlite3_set(database, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keepsWAL ? 1 : 0)
        var rows: [String] = []
        let result = withUnsafeMutablePointer(to: &rows) { rows in
            sqlite3_exec(
                database, sql,
                { rows, _, values, _ in
                    rows!.assumingMemoryBound(to: [String].self).pointee.append(String(cString: values![0]!))
                    return 0
                }, rows, nil)
        }
        try #require(result == SQLITE_OK, "\(String(cString: sqlite3_errmsg(database)))")
        return rows
    }
}
