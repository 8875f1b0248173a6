/// A statement with its types and its data flow, from which the checks of its values start.
struct TracedStatement {
    let query: Query
    let function: QueryFunction
    let schema: Schema
    /// This is empty if the analysis has failed, which is a finding of its own.
    let flow: DataFlow
    /// The generated SQL, which names the columns of each `*` and each INSERT.
    private let expanded: SQLText
    /// The tokens of each parameter.
    private let tokens: [[Int]]

    init(_ function: QueryFunction, of query: Query, in catalog: Catalog) throws(Mistake) {
        let (sql, numbers): (SQLText, ParameterNumbers) = (query.sql, try ParameterNumbers(query))
        // The results must be those of the function, which lacks the ignored columns.
        let traced: SQLText =
            try ColumnExpansion(sql: sql, schema: catalog.schema, database: catalog.database)
            .editsWithoutIgnored().map { SQLText(SQLRewriter(query, numbers, edits: $0).plainText) } ?? sql
        // OR IGNORE would hide the check of a NOT NULL column.
        let text: String = traced.text {
            traced.isWord($0, "IGNORE") && traced.isWord($0 - 1, "OR")
                && traced.isWord($0 - 2, in: ["INSERT", "UPDATE"])
                ? "ABORT" : nil
        }
        let fields: [Relation.Field] = function.parameters.map(\.type).map { type in
            let classes: StorageClasses = ConstantComparisons.field(type).classes
            return Relation.Field(
                classes: SwiftType(name: type.name, classes: classes, form: type.form).boundClasses | .null)
        }
        let flow: DataFlow? = catalog.database
            .analysisWithoutChecks(of: BoundSQL(text, values: numbers.values).numbered(), catalog.schema)?
            .flow(parameters: fields)
        self.query = query
        self.function = function
        self.schema = catalog.schema
        self.tokens = numbers.tokens
        self.flow = flow ?? DataFlow([])
        if flow == nil {
            catalog.schema.failures.add(.init(sql: text, reason: "SQLite does not compile it without its checks"))
        }
        self.expanded = RewriteCheck.sent(function.pieces)?.sql ?? sql
        self.traceReturnedColumns(catalog.database)
    }

    /// Records which results of RETURNING are columns. The bytecode takes them from the values that it has written.
    private func traceReturnedColumns(_ database: Database) {
        let sql: SQLText = self.expanded
        guard let table = ColumnExpansion(sql: sql, schema: self.schema, database: database).target()?.table,
            !table.isView, !table.isVirtual
        else { return }
        for item in ReturnedColumns(sql).items where item.position < self.flow.results.count {
            guard let index = self.schema.index(of: item.name, in: table), self.schema.columns[index].isStored else {
                continue
            }
            self.flow.results[item.position] = Value(
                classes: self.schema.field(index).classes, sources: Sources([.column(index)]))
        }
    }

    /// The values that the statement gives to columns. ``ColumnChecks`` checks the defaults of the other ones.
    var stores: [(column: Int, value: Value)] {
        let sql: SQLText = self.expanded
        let end: Int = sql.first(from: 0, depth: 0) { sql.isWord($0, "RETURNING") } ?? sql.count
        let names: Set<String> = Set((0..<end).compactMap { sql.name($0)?.lowercased() })
        return self.flow.stores.sorted { $0.key < $1.key }.map { (column: $0.key, value: $0.value) }.filter {
            let column: Schema.Column = self.schema.columns[$0.column]
            return !column.isGenerated && names.contains(column.name.lowercased())
        }
    }

    /// Returns the type of a column or a parameter.
    func type(of source: Source) -> ValueType? {
        source.column.map { ValueType(self.schema.columns[$0].type, isOptional: false) }
            ?? source.parameter.map { self.function.parameters[$0].type }
    }

    /// Returns `true` for the types that the generator gives to computed numbers.
    func isNumber(_ type: ValueType) -> Bool {
        !type.isCents && [.integer, .real, .any].contains { self.schema.types.type(of: $0).name == type.name }
    }

    func name(of source: Source) -> String {
        switch source {
        case .column(let index): "\(self.schema.columns[index].table).\(self.schema.columns[index].name)"
        case .parameter(let index): "the parameter " + self.function.parameters[index].name
        case .instruction(let position):
            self.flow.literal(source) ?? self.flow.castType(source).map { _ in "a CAST" }
                ?? self.flow.program[position].resultName
        }
    }

    /// Returns the first place of a source in the file, or the start of the statement.
    func offset(of source: Source) -> Int {
        let name: String = source.column.map { self.schema.columns[$0].name } ?? self.flow.operation(source)
        return self.query.sql.offset(source.parameter.map { self.tokens[$0][0] } ?? self.query.sql.firstName(name) ?? 0)
    }
}
