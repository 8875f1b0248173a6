internal import CDqliteSQLite

/// A prepared statement of a ``PlainDatabase``.
final class PlainStatement {
    private let database: PlainDatabase
    let handle: OpaquePointer?

    init(_ database: PlainDatabase, _ sql: String) throws(EngineError) {
        var handle: OpaquePointer?
        guard sqlite3_prepare_v2(database.handle, sql, -1, &handle, nil) == SQLITE_OK else { throw database.error }
        self.database = database
        self.handle = handle
    }

    deinit { sqlite3_finalize(self.handle) }

    func text(_ column: CInt) -> String { sqlite3_column_text(self.handle, column).map { String(cString: $0) } ?? "" }

    /// Runs this statement with the values of another one's row. Returns `false` if they violate a constraint.
    func insert(_ row: PlainStatement) throws(EngineError) -> Bool {
        defer { sqlite3_reset(self.handle) }
        for column in 0..<sqlite3_column_count(row.handle) {
            guard sqlite3_bind_value(self.handle, column + 1, sqlite3_column_value(row.handle, column)) == SQLITE_OK
            else { throw self.database.error }
        }
        let result = sqlite3_step(self.handle)
        guard [SQLITE_DONE, SQLITE_CONSTRAINT, SQLITE_MISMATCH].contains(result) else { throw self.database.error }
        return result == SQLITE_DONE
    }
}
