internal import DqliteProtocol

/// The INTEGER and REAL columns among the fields of a table or an index, with names such as `job.due`.
struct TreeColumns {
    /// The name of each field in the order of the records, or `nil` if the field has another type.
    private(set) var fields: [String?] = []
    private(set) var rowID: String?

    init() {}

    /// - Parameter schema: `main` or `temp`.
    init(root: Int, schema: String, in source: some RowSource) throws(EngineError) {
        let objects = try source.texts(
            of: "SELECT name, tbl_name FROM \(schema).sqlite_master WHERE rootpage = \(root)")
        guard let object = objects.first else { return }
        let table = object[1]
        // Each row has the position, name, type, NOT NULL, default, position in the key, and kind of a column.
        let columns = try source.texts(of: "PRAGMA \(schema).table_xinfo(\(table.quoted()))")
        func name(_ column: [String]) -> String? { Self.isNumber(column[2]) ? "\(table).\(column[1])" : nil }
        let key = columns.filter { $0[5] != "0" }
        self.rowID = "\(table).\(key.count == 1 && key[0][2].uppercased() == "INTEGER" ? key[0][1] : "rowid")"
        // This also describes a table WITHOUT ROWID, whose records begin with its key.
        let parts = try source.texts(of: "PRAGMA \(schema).index_xinfo(\(object[0].quoted()))")
        guard !parts.isEmpty else {
            // A record lacks the virtual columns.
            self.fields = columns.filter { $0[6] != "2" }.map(name)
            return
        }
        let rowID = self.rowID
        self.fields = parts.map { part in part[1] == "-1" ? rowID : columns.first { $0[0] == part[1] }.flatMap(name) }
    }

    /// Returns `true` if SQLite gives a declared type the affinity INTEGER or REAL. That of DATETIME is NUMERIC.
    private static func isNumber(_ type: String) -> Bool {
        let type = type.uppercased()
        func contains(_ words: String...) -> Bool { words.contains { type.utf8.firstRange(of: $0.utf8) != nil } }
        return contains("INT") || contains("REAL", "FLOA", "DOUB") && !contains("CHAR", "CLOB", "TEXT", "BLOB")
    }
}
