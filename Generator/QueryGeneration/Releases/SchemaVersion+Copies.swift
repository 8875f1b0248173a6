internal import CDqliteSQLite

/// Finds the columns that a rebuild fails to copy, by running the migration on one sample row in each table.
///
/// Each column of that row has a number of its own, so a value in the result shows from which column it has come.
extension SchemaVersion {
    /// Returns the value of a column in the sample row. Seven digits are unlike the constants of a migration. They are
    /// also a valid Julian day and valid JSON, so that a conversion with such functions has a result.
    private static func sample(ofColumn index: Int) -> Int { 1_234_000 + index }

    /// A second value for any column, which is so far from its sample that a conversion gives another result.
    private static let otherSample = 2_460_000

    /// What ``content(of:in:)`` returns for a table without rows.
    private static let noRows = "''"

    /// Returns the columns whose values a migration loses or mixes up, with the problem.
    func miscopiedColumns(_ migration: String, _ settings: Configuration) throws(SQLError) -> [(Schema.Column, String)]
    {
        // Without these words, all columns stay in place.
        let words: [String] = SQLText(migration).words
        guard words.contains(where: ["drop", "rename"].contains) else { return [] }
        let tables: [Schema.Table] = self.tables.filter { words.contains($0.name.lowercased()) }
        let columns: [Schema.Column] = self.schema.columns
        func migrated(changing changed: Int? = nil, skipping: [StaticString] = []) throws(SQLError) -> Database {
            let database: Database = try self.withSampleRows(in: tables, changing: changed, settings)
            try database.replay(migration, skipping: skipping)
            return database
        }
        // An UPDATE or a DELETE can discard values on purpose, but does not excuse a copy that omits them.
        let copied: Database
        do { copied = try migrated(skipping: ["UPDATE", "DELETE", "WITH"]) } catch { copied = try migrated() }
        let result: Database = (try? migrated()) ?? copied
        return tables.flatMap(\.columns).filter { !columns[$0].isGenerated }.compactMap { index in
            let column: Schema.Column = columns[index]
            let isCopied: Bool =
                Self.content(of: column, in: copied)?.contains("\(Self.sample(ofColumn: index))") == true
            guard !isCopied, let values = Self.content(of: column, in: result) else { return nil }

            // The migration converts the column if its result changes with the sample, and only with the sample. A
            // default with a random number or the time also changes when the same row is migrated again.
            let withOtherSample: String =
                (try? migrated(changing: index)).flatMap { Self.content(of: column, in: $0) } ?? Self.noRows
            let withSameSample: String = (try? migrated()).flatMap { Self.content(of: column, in: $0) } ?? Self.noRows
            if withOtherSample != Self.noRows, withOtherSample != values, withSameSample == values { return nil }

            let source: Int? = columns.indices.first { values.contains("\(Self.sample(ofColumn: $0))") }
            if let source { return (column, "\(column.fullName) gets the values of \(columns[source].fullName)") }
            return (
                column, "the sample \(values == Self.noRows ? "row with" : "value of") \(column.fullName) is not copied"
            )
        }
    }

    /// Returns a copy of the database with a sample row in some tables, which no trigger and no CHECK can reject.
    ///
    /// - Parameter changed: The index of the column that gets ``otherSample``, or `nil` if none does.
    private func withSampleRows(in tables: [Schema.Table], changing changed: Int?, _ settings: Configuration)
        throws(SQLError) -> Database
    {
        let database: Database = try .session(on: self.database, settings)
        _ = dqlite_sqlite3_set(database.connection, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        try database.run("PRAGMA ignore_check_constraints = ON")
        for table in tables {
            let values: [String] = table.columns.filter { !self.schema.columns[$0].isGenerated }.map { index in
                let number: Int = index == changed ? Self.otherSample : Self.sample(ofColumn: index)
                return self.schema.columns[index].type.classes == .blob ? "CAST(\(number) AS BLOB)" : "\(number)"
            }
            try database.run("INSERT INTO \(Schema.quoted(table.name)) VALUES (\(values.joined(separator: ", ")))")
        }
        return database
    }

    /// Returns all values of a column as one SQL string, or `nil` if the column is gone.
    private static func content(of column: Schema.Column, in database: Database) -> String? {
        let list = "group_concat(quote(CAST(\(column.name.enclosed(in: "`")) AS TEXT)))"
        return database.literal(of: "(SELECT ifnull(\(list), '') FROM \(Schema.quoted(column.table)))")
    }
}
