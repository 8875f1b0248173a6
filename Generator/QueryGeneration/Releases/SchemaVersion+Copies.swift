extension SchemaVersion {
    /// Runs a migration on one row for each table, and returns the columns whose values it loses or mixes up. The
    /// problem is `nil` if the migration has filtered the row out.
    func miscopiedColumns(_ migration: String, _ settings: Configuration) throws(SQLError) -> [(
        column: Schema.Column, problem: String?
    )] {
        // Without these words, all columns stay in place.
        let words: [String] = SQLText(migration).words
        guard words.contains(where: ["drop", "rename"].contains) else { return [] }
        let database: Database = try .session(on: self.database, settings)
        database.disableTriggers()
        try database.run("PRAGMA ignore_check_constraints = ON")
        // Each column gets this number plus its index.
        let base: Int = 1_234_000
        let columns: [Schema.Column] = self.schema.columns
        var filled: [Int] = []
        for table in self.tables where words.contains(table.name.lowercased()) {
            let indexes: [Int] = table.columns.filter { !columns[$0].isGenerated }
            let values: [String] = indexes.map {
                columns[$0].type.classes == .blob ? "CAST(\(base + $0) AS BLOB)" : "\(base + $0)"
            }
            try database.run("INSERT INTO \(Schema.quoted(table.name)) VALUES (\(values.joined(separator: ", ")))")
            filled += indexes
        }
        let accesses: [Access] = try database.replay(migration, changingRows: true)
        return filled.compactMap { index -> (column: Schema.Column, problem: String?)? in
            let column: Schema.Column = columns[index]
            let (table, name): (String, String) = (column.table.lowercased(), column.name.lowercased())
            var found: [Int] = []
            let query: String = "SELECT \(ColumnExpansion.quoted(column.name)) FROM \(Schema.quoted(column.table))"
            guard (try? database.rows(query) { found.append($0.integer(0) &- base) }) != nil, !found.contains(index),
                !accesses.contains(where: {
                    $0.table == table && ($0.kind == .update ? $0.column == name : $0.kind == .delete && found.isEmpty)
                })
            else { return nil }
            if let other = found.first(where: { columns.indices.contains($0) && columns[$0].table == column.table }) {
                return (column, "\(column.fullName) gets the values of \(columns[other].name)")
            }
            // A migration that reads the column converts it on purpose. It can have renamed the table before.
            let isRead: Bool = accesses.contains {
                $0.column == name && ($0.table == table || self.schema.table($0.table) == nil)
            }
            if isRead, found.isEmpty { return (column, nil) }
            return isRead ? nil : (column, "the values of \(column.fullName) are not copied")
        }
    }
}
