import DqliteClient
import DqliteSQL

extension DqliteQuery {
    /// Creates a query from the input of the shell, where each placeholder is NULL, as in `sqlite3`.
    init(script sql: String) {
        // The node accepts fewer values than this, and says so.
        let count: Int = min(SQLText.valueCount(of: sql), Int(UInt16.max))
        self.init(unsafeSQL: sql, bindings: DqliteBindings(Array(repeating: .null, count: count)))
    }
}
