/// A database in which SQLite compiles statements, with its schema.
struct Catalog {
    let database: Database
    let schema: Schema

    /// Returns a copy without the indexes of CREATE INDEX, in which no type and no check can depend on them.
    ///
    /// - Parameter keepsUnique: Whether to keep the unique indexes, which an upsert or a foreign key can need.
    func withoutIndexes(keepsUnique: Bool, _ settings: Configuration?) throws(SQLError) -> Catalog {
        var (copy, schema, ignored) = (Database(), self.schema, Diagnostics())
        if let settings { copy.define(settings, &ignored) }
        FunctionCall.declareVariadic(in: copy)
        try copy.copy(self.database)
        for index in schema.tables.flatMap(\.indexes) where index.isExplicit && !(keepsUnique && index.isUnique) {
            try copy.run("DROP INDEX " + index.name.enclosed(in: "\""))
        }
        try copy.run("PRAGMA automatic_index = OFF")
        // The statistics of ANALYZE would change the order of joins.
        for table in schema.tables where table.name.hasPrefix("sqlite_stat") {
            try copy.run("DELETE FROM " + table.name)
        }
        if schema.table("sqlite_stat1") != nil { try copy.run("ANALYZE sqlite_schema") }
        schema.trees = [:]
        schema.virtualTables = [:]
        try schema.addContents(copy)
        return Catalog(database: copy, schema: schema)
    }
}
