internal import CDqliteSQLite

extension Connection {
    /// Returns `false` only if a statement certainly does not call `changes()`.
    ///
    /// The authorizer reports no calls in defaults and CHECK constraints, and knows no trigger that is newer than the
    /// statement. So this looks for the word in the statement and in the whole schema.
    func mayCallChanges(in statement: Statement) -> Bool {
        func hasWord(_ sql: String) -> Bool {
            sqlite3_strglob("*[^0-9A-Za-z_][Cc][Hh][Aa][Nn][Gg][Ee][Ss][^0-9A-Za-z_]*", sql) == 0
        }
        var isFound = hasWord(statement.sql)
        // The second result is negative if the connection has never opened its TEMP database.
        for schema in ["main", "temp"] where !isFound && sqlite3_db_readonly(self.handle, schema) >= 0 {
            do {
                try self.forEachRow(of: "SELECT sql FROM \(schema).sqlite_master") { row in
                    if let sql = sqlite3_column_text(row, 0), hasWord(String(cString: sql)) { isFound = true }
                }
            } catch { return true }
        }
        return isFound
    }
}
