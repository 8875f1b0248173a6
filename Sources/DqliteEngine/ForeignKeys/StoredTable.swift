internal import DqliteProtocol

/// A table, as the schema describes it.
struct StoredTable {
    /// Identifies a table through ALTER TABLE. After a DROP TABLE, a new table can get the same ID.
    struct ID: Hashable {
        var schema: String
        /// The rowid in `sqlite_master`. A root page would not do, because a virtual table has none.
        var row: Int64
    }

    let id: ID
    let name: String
    let isVirtual: Bool

    /// The name for SQL.
    var path: String { "\(self.id.schema).\(self.name.quoted())" }

    static func with(_ id: ID, in source: some RowSource) throws(EngineError) -> StoredTable? {
        try self.first(where: "rowid = \(id.row)", of: id.schema, in: source)
    }

    static func named(_ name: String, of schema: String, in source: some RowSource) throws(EngineError) -> StoredTable?
    {
        try self.first(where: "name = \(name.quoted(with: "'")) COLLATE NOCASE", of: schema, in: source)
    }

    /// Returns the table to which a tree belongs, and whether that tree is one of its indexes.
    static func owner(
        of tree: Bytecode.Tree, in source: some RowSource
    ) throws(EngineError) -> (table: StoredTable, isIndex: Bool)? {
        let query = "SELECT tbl_name, type FROM \(tree.schema).sqlite_master WHERE rootpage = \(tree.root)"
        guard let row = try source.texts(of: query).first else { return nil }
        return try self.named(row[0], of: tree.schema, in: source).map { ($0, row[1] == "index") }
    }

    private static func first(
        where condition: String, of schema: String, in source: some RowSource
    ) throws(EngineError) -> StoredTable? {
        let query = "SELECT rowid, name, rootpage FROM \(schema).sqlite_master WHERE type = 'table' AND \(condition)"
        return try source.texts(of: query).first.map { row in
            StoredTable(id: ID(schema: schema, row: Int64(row[0]) ?? 0), name: row[1], isVirtual: row[2] == "0")
        }
    }

    /// Returns the number of rows, but stops counting at a limit.
    func count(upTo limit: Int64, in source: some RowSource) throws(EngineError) -> Int64 {
        Int64(try source.texts(of: "SELECT count(*) FROM (SELECT 1 FROM \(self.path) LIMIT \(limit))")[0][0]) ?? 0
    }

    /// Returns the columns that are neither generated nor hidden, with their names in lowercase.
    func columns(in source: some RowSource) throws(EngineError) -> [(name: String, isPrimary: Bool)] {
        try self.list("table_info", in: source).map { (Self.folded($0[1].utf8), $0[5] != "0") }
    }

    /// Returns the columns that the action of a foreign key can change if one of these parents loses or changes a row.
    func columns(referringTo parents: Set<String>, in source: some RowSource) throws(EngineError) -> [String] {
        try self.list("foreign_key_list", in: source).compactMap { row in
            let hasAction = !Set(row[5...6]).isSubset(of: ["NO ACTION", "RESTRICT"])
            return hasAction && parents.contains(Self.folded(row[2].utf8)) ? Self.folded(row[3].utf8) : nil
        }
    }

    /// Returns `true` if a program that reads these fields of the table's records can depend on one of the columns.
    func exposes(_ columns: [String], through fields: Set<Int>, in source: some RowSource) throws(EngineError) -> Bool {
        // In the last value, SQLite marks a virtual column with 2, and a stored one with 3. The program computes the
        // former from other fields, but the latter can have been computed from any column.
        let stored = try self.list("table_xinfo", in: source).filter { $0[6] != "2" }
        let exposed = Set(columns + stored.filter { $0[6] == "3" }.map { Self.folded($0[1].utf8) })
        // A record without a rowid begins with the primary key, for which a program can search without reading it.
        let parts = try self.list("index_xinfo", in: source)
        let record = parts.isEmpty ? stored.map { $0[1] } : parts.map { $0[2] }
        return record.indices.contains { field in
            exposed.contains(Self.folded(record[field].utf8))
                && (fields.contains(field) || !parts.isEmpty && parts[field][5] == "1")
        }
    }

    private func list(_ pragma: String, in source: some RowSource) throws(EngineError) -> [[String]] {
        try source.texts(of: "PRAGMA \(self.id.schema).\(pragma)(\(self.name.quoted()))")
    }

    /// Returns a name with its ASCII letters in lowercase. SQLite ignores the case of these only.
    static func folded(_ name: some Sequence<UInt8>) -> String {
        String(decoding: name.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self)
    }
}
