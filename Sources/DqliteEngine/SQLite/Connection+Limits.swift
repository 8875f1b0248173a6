internal import CDqliteSQLite

extension Connection {
    /// Returns the current value of the limit that a message of SQLite is about, or `nil` if it is about none, or
    /// names the value itself.
    func limit(meantBy message: String) -> String? {
        func value(_ limit: Int32) -> String { String(sqlite3_limit(self.handle, limit, -1)) }
        return switch message {
        case "statement too long": value(SQLITE_LIMIT_SQL_LENGTH) + " bytes"
        case "string or blob too big": value(SQLITE_LIMIT_LENGTH) + " bytes"
        case "LIKE or GLOB pattern too complex": value(SQLITE_LIMIT_LIKE_PATTERN_LENGTH) + " bytes"
        case "too many SQL variables": value(SQLITE_LIMIT_VARIABLE_NUMBER)
        case "too many terms in compound SELECT": value(SQLITE_LIMIT_COMPOUND_SELECT)
        case "too many terms in ORDER BY clause", "too many terms in GROUP BY clause": value(SQLITE_LIMIT_COLUMN)
        default: message.hasPrefix("too many columns ") ? value(SQLITE_LIMIT_COLUMN) : nil
        }
    }
}
