/// Columns by which SQLite finds at most one row: the primary key, or a unique index on all rows.
struct TableKey {
    let columns: [Schema.Column]
    /// For each column, the collation of the index if it is not the column's own.
    private let collations: [String?]

    /// Returns the primary key, and then the other keys. Returns none if the record lacks a part of the primary key.
    static func all(of table: Schema.Table, in catalog: Catalog) -> [TableKey] {
        let visible = catalog.schema.visibleColumns(of: table)
        var indexes: [(name: String, isPrimary: Bool)] = []
        let list = "pragma_index_list(\(Schema.quoted(table.name)))"
        try? catalog.database.rows(#"SELECT name, origin FROM \#(list) WHERE "unique" AND NOT partial ORDER BY name"#) {
            indexes.append(($0.text(0), $0.text(1) == "pk"))
        }
        func key(_ index: String) -> TableKey? {
            var parts: [(column: Schema.Column?, collation: String)] = []
            try? catalog.database.rows("SELECT name, coll FROM pragma_index_xinfo(\(Schema.quoted(index))) WHERE key") {
                row in parts.append((row.isNull(0) ? nil : visible.first { $0.name == row.text(0) }, row.text(1)))
            }
            let columns = parts.compactMap(\.column)
            guard columns.count == parts.count, Set(columns.map(\.name)).count == parts.count else { return nil }
            let collations = parts.map {
                $0.collation.lowercased() == $0.column?.collation.lowercased() ? nil : $0.collation
            }
            return TableKey(columns: columns, collations: collations)
        }
        let rowID = table.rowIDColumn.map { catalog.schema.columns[$0] }.flatMap { $0.isIgnored ? nil : $0 }
        let primary =
            rowID.map { TableKey(columns: [$0], collations: [nil]) }
            ?? indexes.first(where: \.isPrimary).flatMap { key($0.name) }
        guard let primary else { return [] }
        return indexes.compactMap { key($0.name) }.reduce(into: [primary]) { keys, key in
            if !keys.contains(where: { $0.names == key.names }) { keys.append(key) }
        }
    }

    private var names: Set<String> { Set(self.columns.map(\.name)) }

    func contains(_ column: Schema.Column) -> Bool { self.names.contains(column.name) }

    /// Returns the condition that finds a row, with a parameter for each column.
    func condition(_ parameter: (Schema.Column) -> String = { _ in "?" }) -> String {
        zip(self.columns, self.collations).map { column, collation in
            "\(ColumnExpansion.quoted(column.name)) = \(parameter(column))"
                + (collation.map { " COLLATE " + ColumnExpansion.quoted($0) } ?? "")
        }.joined(separator: " AND ")
    }
}
