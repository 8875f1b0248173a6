import CDqliteSQLite

/// An error of plain SQLite.
package struct SQLiteFailure: Error, CustomStringConvertible {
    package let description: String

    package init(description: String) { self.description = description }
}

/// Runs statements in an existing file with plain SQLite, and returns the first column of their rows.
///
/// - Parameter version: That of the ``TenantDefinitions``.
@discardableResult package func runSQLite(_ sql: String, in path: String, version: Int = 1) throws -> [String] {
    var database: OpaquePointer?
    defer { sqlite3_close(database) }
    var rows: [String] = []
    var result = sqlite3_open_v2(path, &database, SQLITE_OPEN_READWRITE, nil)
    if result == SQLITE_OK {
        TenantDefinitions(version: version).register(on: database)
        result = withUnsafeMutablePointer(to: &rows) { rows in
            sqlite3_exec(
                database, sql,
                { rows, _, values, _ in
                    let value = values?[0].map { String(cString: $0) } ?? "NULL"
                    rows?.assumingMemoryBound(to: [String].self).pointee.append(value)
                    return 0
                }, rows, nil)
        }
    }
    guard result == SQLITE_OK else { throw SQLiteFailure(description: String(cString: sqlite3_errmsg(database))) }
    return rows
}

/// Returns `true` if a file passes SQLite's integrity check with any version of the ``TenantDefinitions``.
package func isIntact(_ path: String) -> Bool {
    [1, 2].contains { (try? runSQLite("PRAGMA integrity_check", in: path, version: $0)) == ["ok"] }
}
