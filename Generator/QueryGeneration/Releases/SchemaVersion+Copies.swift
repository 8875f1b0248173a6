internal import CDqliteSQLite

extension SchemaVersion {
    /// Returns the columns whose values a migration loses or mixes up, with the problem. A column is copied if another
    /// value in a sample row changes its result.
    func miscopiedColumns(_ migration: String, _ settings: Configuration) throws(SQLError) -> [(Schema.Column, String)]
    {
        // Without these words, all columns stay in place.
        let words: [String] = SQLText(migration).words
        guard words.contains(where: ["drop", "rename"].contains) else { return [] }
        let tables: [Schema.Table] = self.tables.filter { words.contains($0.name.lowercased()) }
        let columns: [Schema.Column] = self.schema.columns
        // The sample value of each column is this number plus its index.
        let base = 1_234_000
        func migrated(changing changed: Int? = nil, skipping: [StaticString] = []) throws(SQLError) -> Database {
            let database: Database = try .session(on: self.database, settings)
            _ = dqlite_sqlite3_set(database.connection, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
            try database.run("PRAGMA ignore_check_constraints = ON")
            for table in tables {
                let values: [String] = table.columns.filter { !columns[$0].isGenerated }.map {
                    let number: Int = $0 == changed ? 2_460_000 : base + $0
                    return columns[$0].type.classes == .blob ? "CAST(\(number) AS BLOB)" : "\(number)"
                }
                try database.run("INSERT INTO \(Schema.quoted(table.name)) VALUES (\(values.joined(separator: ", ")))")
            }
            try database.replay(migration, skipping: skipping)
            return database
        }
        // An UPDATE or a DELETE can discard values on purpose, but does not excuse a copy that omits them.
        let copied: Database
        do { copied = try migrated(skipping: ["UPDATE", "DELETE", "WITH"]) } catch { copied = try migrated() }
        let result: Database = (try? migrated()) ?? copied
        return tables.flatMap(\.columns).filter { !columns[$0].isGenerated }.compactMap { index in
            let column: Schema.Column = columns[index]
            // This fails for a column that is gone, and is empty without rows.
            let list = "group_concat(quote(CAST(\(column.name.enclosed(in: "`")) AS TEXT)))"
            let query = "(SELECT ifnull(\(list), '') FROM \(Schema.quoted(column.table)))"
            guard let values = result.literal(of: query), copied.literal(of: query)?.contains("\(base + index)") != true
            else { return nil }
            // The last run rules out a default with a random number or the time.
            let runs: [String] = [index, nil].map { (try? migrated(changing: $0))?.literal(of: query) ?? "''" }
            if runs[0] != "''", runs[0] != values, runs[1] == values { return nil }
            let source: Int? = columns.indices.first { values.contains("\(base + $0)") }
            if let source { return (column, "\(column.fullName) gets the values of \(columns[source].fullName)") }
            return (column, "the sample \(values == "''" ? "row with" : "value of") \(column.fullName) is not copied")
        }
    }
}
