internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

extension PlainDatabase {
    /// Runs a query with one value on a database that has no WAL and that nothing changes.
    ///
    /// - Returns: Whether the value is a number other than zero, or `nil` if a table is missing. No row counts as
    ///   false, and so does NULL.
    package static func holds(
        _ sql: String, in path: String, interruption: Interruption, definitions: Definitions
    ) throws(EngineError) -> Bool? {
        func refusal(_ problem: String) -> EngineError {
            EngineError(code: FailureCode.error, message: "\(problem); write SELECT EXISTS (…), or a comparison")
        }
        guard !SQLText.hasSeveralStatements(sql) else { throw refusal("this is more than one statement") }
        let database = try PlainDatabase(
            path, options: "mode=ro&immutable=1", interruption: interruption, definitions: definitions)
        let statement: PlainStatement
        do { statement = try PlainStatement(database, sql) } catch {
            // SQLite has no code for this.
            if error.message.hasPrefix("no such table: ") { return nil }
            throw error
        }
        defer { withExtendedLifetime(statement) {} }
        guard sqlite3_column_count(statement.handle) == 1, sqlite3_stmt_readonly(statement.handle) != 0,
            sqlite3_bind_parameter_count(statement.handle) == 0
        else { throw refusal("it must only read, and have one column and no parameters") }
        var value: Bool?
        while case let result = sqlite3_step(statement.handle), result != SQLITE_DONE {
            guard result == SQLITE_ROW else { throw database.error }
            guard value == nil else { throw refusal("it returns several rows") }
            guard ![SQLITE_TEXT, SQLITE_BLOB].contains(sqlite3_column_type(statement.handle, 0)) else {
                throw refusal("its value is no number")
            }
            value = sqlite3_column_double(statement.handle, 0) != 0
        }
        return value ?? false
    }
}
