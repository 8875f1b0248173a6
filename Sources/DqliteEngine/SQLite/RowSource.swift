internal import CDqliteSQLite

/// A connection on which the engine runs its own queries.
protocol RowSource {
    /// Runs a statement, and passes the values of each row as texts. NULL is an empty one.
    func forEachTexts(of sql: String, _ body: ([String]) -> Void) throws(EngineError)
}

extension RowSource {
    @discardableResult func texts(of sql: String) throws(EngineError) -> [[String]] {
        var rows: [[String]] = []
        try self.forEachTexts(of: sql) { rows.append($0) }
        return rows
    }

    fileprivate static func texts(of row: OpaquePointer?) -> [String] {
        (0..<sqlite3_column_count(row)).map { sqlite3_column_text(row, $0).map { String(cString: $0) } ?? "" }
    }
}

extension Connection: RowSource {
    func forEachTexts(of sql: String, _ body: ([String]) -> Void) throws(EngineError) {
        do { try self.forEachRow(of: sql) { body(Self.texts(of: $0)) } } catch { throw self.error(error) }
    }
}

extension PlainDatabase: RowSource {
    func forEachTexts(of sql: String, _ body: ([String]) -> Void) throws(EngineError) {
        try self.forEachStep(of: sql) { body(Self.texts(of: $0.handle)) }
    }
}
