internal import DqliteProtocol

/// Compares the rows in an index with those in its table, without the keys that SQLite computes (rule 78).
struct IndexRows {
    let table: String
    private let database: any RowSource
    private let name: String
    /// The condition of a partial index.
    private let condition: String?
    /// The clause that reads the table itself. NOT INDEXED has no effect on a table without rowids.
    private let withoutIndex: String
    /// The columns that the index copies from the table, including the rowid or the primary key.
    private let copied: [String]
    private let hasComputedKey: Bool

    init(_ name: String, in database: any RowSource) throws(EngineError) {
        let query = """
            SELECT t.name, i.sql FROM sqlite_schema AS i JOIN sqlite_schema AS t ON t.name = i.tbl_name COLLATE NOCASE
            WHERE t.type = 'table' AND i.type = 'index' AND i.name = \(name.quoted(with: "'"))
            """
        let object: [String] = try database.texts(of: query).first ?? ["", ""]
        try self.init(name, of: object[0], sql: object[1], in: database)
    }

    /// - Parameter sql: The statement that has created the index.
    init(_ name: String, of table: String, sql: String, in database: any RowSource) throws(EngineError) {
        let columns: [[String]] = try database.texts(of: "PRAGMA table_xinfo(\(table.quoted()))")
        let parts: [[String]] = try database.texts(of: "PRAGMA index_xinfo(\(name.quoted()))")
        let indexes: [[String]] = try database.texts(of: "PRAGMA index_list(\(table.quoted()))")
        // The number of an expression is -2, and that of the rowid is -1. Virtual columns are hidden with the kind 2.
        let computed: [String] = ["-2"] + columns.filter { $0[6] == "2" }.map { $0[0] }
        let rowID: String? = ["rowid", "_rowid_", "oid"].first { alias in
            !columns.contains { $0[1].lowercased() == alias }
        }
        let primaryKey: [String]? = parts.contains { $0[1] == "-1" } ? nil : indexes.first { $0[3] == "pk" }
        self.database = database
        self.name = name
        self.table = table
        self.condition = SchemaText(sql).index?.condition
        self.withoutIndex = primaryKey.map { "INDEXED BY " + $0[1].quoted() } ?? "NOT INDEXED"
        self.copied = parts.filter { !computed.contains($0[1]) }.compactMap { $0[1] == "-1" ? rowID : $0[2].quoted() }
        self.hasComputedKey = parts.contains { computed.contains($0[1]) }
    }

    /// Returns `false` if a partial index has too many or too few entries.
    ///
    /// The integrity check of SQLite 3.54 accepts additional entries, and a query can skip them.
    func hasRightCount() throws(EngineError) -> Bool {
        guard self.condition != nil else { return true }
        let name: String = self.name.quoted(with: "'")
        let entries = try self.database.texts(of: "SELECT sum(ncell) FROM dbstat('main') WHERE name = \(name)")
        return try self.database.texts(of: self.query("count(*)", self.withoutIndex)) == entries
    }

    /// Returns `true` if the index has computed keys, and agrees with its table in all other values.
    func differsOnlyInComputedKeys() throws(EngineError) -> Bool {
        guard self.hasComputedKey else { return false }
        return try self.digest("INDEXED BY " + self.name.quoted()) == self.digest(self.withoutIndex)
    }

    /// Returns a number that identifies the copied values of all rows in any order, so that SQLite sorts nothing.
    private func digest(_ access: String) throws(EngineError) -> Int {
        var sum = 0
        let values: String = self.copied.map { "quote(\($0))" }.joined(separator: ", ")
        try self.database.forEachTexts(of: self.query(values, access)) { sum &+= $0.hashValue }
        return sum
    }

    private func query(_ values: String, _ access: String) -> String {
        "SELECT \(values) FROM \(self.table.quoted()) \(access) WHERE \(self.condition ?? "1")"
    }
}
