internal import DqliteProtocol

/// The columns, indexes, and foreign keys of a table, as SQLite reports them.
struct TableLayout {
    struct Column {
        var name: String
        var isNotNull: Bool
        var isGenerated: Bool
        /// The position in the primary key from 1 on, or zero.
        var keyPosition: Int
    }

    struct Index {
        var name: String
        var isUnique: Bool
        var isPrimaryKey: Bool
        /// The column of each part of its key, which is empty for an expression, and its collation.
        var parts: [(column: String, collation: String)]
        /// The statement that has created it, or `nil` if it belongs to a constraint.
        var sql: String?

        /// Expressions for the parts of its key, and the condition for its rows.
        var terms: (terms: [String], condition: String) {
            let (expressions, condition) = self.sql.flatMap { SchemaText($0).index } ?? ([], nil)
            // With a plus, SQLite uses no index, whose order may still be the old one.
            let terms = self.parts.enumerated().map { position, part in
                "+(\(expressions.dropFirst(position).first ?? part.column.quoted())) COLLATE \(part.collation.quoted())"
            }
            return (terms, "(\(condition ?? "1")\n)")
        }
    }

    struct ForeignKey {
        var id: String
        var parent: String
        var columns: [String]
        /// The columns of the parent, or none for its primary key.
        var parentColumns: [String]
    }

    let name: String
    let sql: String
    let columns: [Column]
    /// The indexes, beginning with the primary key.
    let indexes: [Index]
    let foreignKeys: [ForeignKey]

    /// Returns all tables of a database, except for virtual ones.
    static func all(in source: any RowSource) throws(EngineError) -> [TableLayout] {
        let objects = try source.texts(of: "SELECT name, sql, type FROM main.sqlite_schema WHERE rootpage > 0")
        let statements = Dictionary(objects.filter { !$0[1].isEmpty }.map { ($0[0], $0[1]) }) { $1 }
        return try objects.filter { $0[2] == "table" }.map { row throws(EngineError) in
            try TableLayout(row[0], sql: row[1], statements, in: source)
        }
    }

    private init(_ name: String, sql: String, _ statements: [String: String], in source: any RowSource)
        throws(EngineError)
    {
        func list(_ pragma: String, of name: String) throws(EngineError) -> [[String]] {
            try source.texts(of: "PRAGMA main.\(pragma)(\(name.quoted()))")
        }
        self.name = name
        self.sql = sql
        self.columns = try list("table_xinfo", of: name).map {
            Column(name: $0[1], isNotNull: $0[3] == "1", isGenerated: $0[6] != "0", keyPosition: Int($0[5]) ?? 0)
        }
        let indexes = try list("index_list", of: name).map { row throws(EngineError) in
            Index(
                name: row[1], isUnique: row[2] == "1", isPrimaryKey: row[3] == "pk",
                parts: try list("index_xinfo", of: row[1]).filter { $0[5] == "1" }.map { ($0[2], $0[4]) },
                sql: statements[row[1]])
        }
        self.indexes = indexes.filter(\.isPrimaryKey) + indexes.filter { !$0.isPrimaryKey }
        let keys = Dictionary(grouping: try list("foreign_key_list", of: name)) { $0[0] }.sorted { $0.key < $1.key }
        self.foreignKeys = keys.map { id, rows in
            ForeignKey(
                id: id, parent: rows[0][2], columns: rows.map { $0[3] },
                parentColumns: rows.map { $0[4] }.filter { !$0.isEmpty })
        }
    }

    var primaryKey: [String] {
        self.columns.filter { $0.keyPosition > 0 }.sorted { $0.keyPosition < $1.keyPosition }.map(\.name)
    }

    /// The table in a query that reads all its rows.
    var scan: String { "main.\(self.name.quoted()) NOT INDEXED" }

    /// The primary key, or a name of the rowid that no column has.
    private var identity: [String] {
        let aliases = ["rowid", "_rowid_", "oid"].filter { name in
            !self.columns.contains { $0.name.lowercased() == name }
        }
        return self.primaryKey.isEmpty ? Array(aliases.prefix(1)) : self.primaryKey
    }

    /// An order in which SQLite reads the rows without sorting them.
    var order: String { self.identity.map { $0.quoted() }.joined(separator: ", ") }

    /// An expression whose text is a condition that finds the row, such as `id = 7`.
    var rowName: String {
        let parts = self.identity.map { "\(($0 + " = ").quoted(with: "'")) || quote(\($0.quoted()))" }
        return parts.isEmpty ? "'a row'" : parts.joined(separator: " || ' AND ' || ")
    }
}
