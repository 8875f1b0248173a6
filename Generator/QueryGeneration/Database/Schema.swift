/// The tables, columns, and indexes that the migrations create.
struct Schema {
    struct Column {
        var table: String
        var name: String
        var declaredType: String
        var isNotNull: Bool
        /// Whether the column is declared NOT NULL.
        var isDeclaredNotNull: Bool
        /// The position in the primary key, starting at one, or zero if the column is not part of it.
        var keyPosition: Int
        /// Whether the value is stored in the row. The values of VIRTUAL generated columns are not.
        var isStored: Bool
        var isGenerated: Bool
        var isHidden: Bool
        var type: SwiftType
        /// The SQL of the default, or `nil` if there is none.
        var defaultValue: String?
        var collation = ""
        /// Whether a setting for this column, or for an ID that it refers to, has chosen the type.
        var isConfigured = false
        /// Whether the type comes from an `id:` setting.
        var isID = false
        /// The values of the column's enum as a list in SQL, or `nil` if it can have any value.
        var enumValues: String?
        /// Whether a line `ignored:` takes the column out of `*` and of the expected schema.
        var isIgnored = false
    }

    struct Index {
        var name: String
        var isUnique: Bool
        /// The names of the indexed columns, with `nil` for each expression.
        var columns: [String?]
        /// Whether the index was created by CREATE INDEX, not by a constraint.
        var isExplicit: Bool
        /// Whether the index needs an ignored column.
        var isIgnored = false
    }

    struct Table {
        var name: String
        /// The indexes of the columns in ``Schema/columns``.
        var columns: Range<Int>
        /// The index of the column that is an alias of the rowid, or `nil` if there is none.
        var rowIDColumn: Int?
        var indexes: [Index]
        var isVirtual: Bool
        var isView: Bool
        var isWithoutRowID: Bool
        /// Whether SQLite or a virtual table manages the table.
        var isInternal: Bool
    }

    var tables: [Table] = []
    /// The columns of all tables.
    var columns: [Column] = []
    /// The content of each b-tree, by its root page.
    var trees: [Int: Relation] = [:]
    /// The content of each virtual table, by the name that bytecode uses.
    var virtualTables: [String: Relation] = [:]
    /// The root page of the table with the counters of AUTOINCREMENT, or `nil` if it does not exist.
    var sequenceRoot: Int?
    /// The functions that the settings declare.
    var functions: [DeclaredFunction] = []
    /// Whether a setting gives some column cents.
    var hasCents = false
    let types: TypeMap
    let failures = AnalysisFailures()

    /// Reads the schema of a database.
    init(_ database: Database, types: TypeMap) throws(SQLError) {
        self.types = types
        var found: [(name: String, kind: String, isWithoutRowID: Bool)] = []
        try database.rows("SELECT name, type, wr FROM pragma_table_list WHERE schema = 'main' ORDER BY rowid") { row in
            found.append((row.text(0), row.text(1), row.integer(2) != 0))
        }
        found.sort { $0.name < $1.name }
        for table in found {
            try self.addTable(table.name, kind: table.kind, isWithoutRowID: table.isWithoutRowID, database)
        }
        try self.addContents(database)
    }

    func table(_ name: String) -> Table? {
        let name = name.lowercased()
        return self.tables.first { $0.name.lowercased() == name }
    }

    /// Returns a name for the rowid that no column hides, or `nil` if there is none.
    func nameOfRowID(in table: Table) -> String? {
        table.isWithoutRowID ? nil : ["rowid", "_rowid_", "oid"].first { self.column(table.name, $0) == nil }
    }

    func column(_ table: String, _ name: String) -> Column? {
        self.table(table).flatMap { self.index(of: name, in: $0) }.map { self.columns[$0] }
    }

    /// Returns the index of a column in ``columns``.
    func index(of name: String, in table: Table) -> Int? {
        let name = name.lowercased()
        return table.columns.first { self.columns[$0].name.lowercased() == name }
    }

    private mutating func addTable(
        _ name: String, kind: String, isWithoutRowID: Bool, _ database: Database
    ) throws(SQLError) {
        let first = self.columns.count
        let isVirtual = kind == "virtual"
        var columns: [Column] = []
        let list = "pragma_table_xinfo(\(Self.quoted(name)))"
        try database.rows("SELECT name, type, \"notnull\", pk, hidden, dflt_value FROM \(list)") { row in
            let declared = row.text(1)
            var type = self.types.type(declared: declared)
            // The columns of a full-text table have no declared types.
            if isVirtual, declared.isEmpty { type = self.types.type(of: row.text(0) == "rank" ? .real : .text) }
            columns.append(
                Column(
                    table: name, name: row.text(0), declaredType: declared, isNotNull: row.integer(2) != 0,
                    isDeclaredNotNull: row.integer(2) != 0,
                    keyPosition: row.integer(3), isStored: row.integer(4) != 2, isGenerated: row.integer(4) > 1,
                    isHidden: row.integer(4) == 1, type: type, defaultValue: row.isNull(5) ? nil : row.text(5),
                    collation: database.collation(of: row.text(0), in: name)))
        }
        var (indexes, hasKeyIndex) = ([Index](), isWithoutRowID)
        try database.rows("SELECT name, \"unique\", origin FROM pragma_index_list(\(Self.quoted(name)))") { row in
            indexes.append(
                Index(
                    name: row.text(0), isUnique: row.integer(1) != 0, columns: [], isExplicit: row.text(2) == "c"))
            if row.text(2) == "pk" { hasKeyIndex = true }
        }
        for index in indexes.indices {
            try database.rows(
                "SELECT name FROM pragma_index_info(\(Self.quoted(indexes[index].name))) ORDER BY seqno"
            ) { row in indexes[index].columns.append(row.isNull(0) ? nil : row.text(0)) }
        }
        // A primary key without an index is the rowid, which is never NULL.
        let rowIDColumn = hasKeyIndex ? nil : columns.firstIndex { $0.keyPosition == 1 }
        if let rowIDColumn { columns[rowIDColumn].isNotNull = true }
        self.columns += columns
        self.tables.append(
            Table(
                name: name, columns: first..<self.columns.count, rowIDColumn: rowIDColumn.map { first + $0 },
                indexes: indexes.sorted { $0.name < $1.name },
                isVirtual: isVirtual, isView: kind == "view", isWithoutRowID: isWithoutRowID,
                isInternal: kind == "shadow" || name.lowercased().hasPrefix("sqlite_")))
    }

    static func quoted(_ name: String) -> String { name.enclosed(in: "'") }
}
