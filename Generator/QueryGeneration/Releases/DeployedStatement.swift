/// What SQLite makes of a generated function's statement in one schema.
struct DeployedStatement {
    let function: QueryFunction
    let sql: String
    /// These include the accesses of triggers and foreign keys.
    private var accesses: [Access]
    /// The data flow, or `nil` if the analysis has failed.
    let flow: DataFlow?

    /// - Throws: The error with which the function would fail.
    init(_ function: QueryFunction, in version: SchemaVersion) throws(SQLError) {
        self.function = function
        self.sql = RewriteCheck.sent(function.pieces)?.numbered() ?? ""
        self.accesses = try version.database.accesses(of: self.sql)
        let values: [Relation.Field] =
            (function.parameters + function.otherForms.map { function.parameters[$0.parameter] })
            .map { Relation.Field(classes: $0.type.acceptsNull || $0.isOptionalList ? .any : .any.notNull) }
        // Only a statement with INDEXED BY needs all indexes.
        let analysis: StatementAnalysis? =
            version.plain.database.analysisWithoutChecks(of: self.sql, version.schema)
            ?? version.indexedAnalysis(of: self.sql)
        self.flow = analysis?.flow(parameters: values)
        // An UPDATE also computes the generated columns again.
        for column in version.schema.columns where column.isGenerated && self.has(.update, column.table.lowercased()) {
            self.accesses.append(
                Access(kind: .update, table: column.table.lowercased(), name: column.name.lowercased()))
        }
    }

    var name: String { self.function.name }

    /// Whether a result can contain the values of any column, as with `DqliteChildren`.
    var returnsJSON: Bool {
        let builders: [String] = ["json_object", "json_array", "json_group_array", "json_group_object"]
        return !self.function.columns.isEmpty && self.has(.call, "", builders)
    }

    /// Returns `true` if the statement accesses a table in some way: in one of some columns, or anywhere.
    func has(_ kind: Access.Kind, _ table: String, _ columns: [String]? = nil) -> Bool {
        self.accesses.contains { $0.kind == kind && $0.table == table && columns?.contains($0.name) != false }
    }

    func stores(_ columns: [String]?, of table: String) -> Bool {
        self.has(.insert, table) || self.has(.update, table, columns)
    }

    func uses(_ column: Schema.Column) -> Bool {
        let (table, names): (String, [String]) = (column.table.lowercased(), [column.name.lowercased()])
        return self.stores(names, of: table) || self.has(.read, table, names)
    }

    /// SQLite compiles the trigger that ``SchemaVersion`` adds for deletions once for DELETE, and once for REPLACE.
    func replaces(in table: String) -> Bool {
        self.accesses.count { $0.context == "dqlite deletes " + table } > (self.has(.delete, table) ? 1 : 0)
    }
}

extension ValueType {
    var acceptsNull: Bool { self.isOptional || self.name == SwiftType.value.name }
}
