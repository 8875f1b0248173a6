/// Turns a statement into a function, or finds the mistake in it.
struct QueryAnalyzer {
    let database: Database
    let schema: Schema
    private let warnings: ColumnWarnings

    init(database: Database, schema: Schema) {
        self.database = database
        self.schema = schema
        self.warnings = ColumnWarnings(schema, database)
    }

    /// Analyzes a statement.
    ///
    /// - Throws: The first mistake.
    func function(for query: Query, _ diagnostics: inout Diagnostics) throws(Mistake) -> QueryFunction {
        try self.checkKind(query)
        try SQLCMacros.check(query.sql)
        let original = try self.prepare(query)
        try QuotedNames(sql: query.sql, schema: self.schema, database: self.database).check(&diagnostics)
        try self.checkCommand(query, original, &diagnostics)
        let numbers = try ParameterNumbers(query)
        let expansion = ColumnExpansion(sql: query.sql, schema: self.schema, database: self.database)
        let edits = try self.located(query) { () throws(SQLError) in try expansion.edits() }
        let expanded = SQLRewriter(query, numbers, edits: edits)
        let text = expanded.plainText
        guard let statement = try? self.database.prepare(text), statement.columnCount == original.columnCount else {
            throw Mistake(query.sql.offset(0), "the columns of * cannot be determined here; list them by name")
        }
        let analysis = try self.located(query) { () throws(SQLError) in
            try StatementAnalysis(text, in: self.database, self.schema)
        }
        var parameters = try ParameterTypes(query, numbers, analysis, self.schema)
        var types = analysis.columns(parameters: parameters.fields, of: statement)
        let hasReleasedSyntax = query.hasReleasedHeader && query.macros.isEmpty
        // A parameter that accepts NULL can make a result optional. No overload could keep the released type of the
        // row, so the parameter stays as it was.
        if parameters.hasNewOptionals, hasReleasedSyntax, analysis.released == nil, query.command.returnsRows {
            let required = try ParameterTypes(query, numbers, analysis, self.schema, allowsNewOptionals: false)
            let before = analysis.columns(parameters: required.fields, of: statement)
            if before != types { (parameters, types) = (required, before) }
        }
        let lists = EmptyLists(sql: SQLText(text), parameters: parameters)
        for index in lists.nullableColumns(self.database, self.schema) where index < types.count {
            types[index].canBeNull = true
        }
        let items = ResultItems(lists.sql)
        for (index, isCondition) in items.areConditions.enumerated() where isCondition && index < types.count {
            if types[index].type.classes == .integer { types[index].type = .bool }
        }
        let groups = expansion.groups(edits, query.macros)
        let columns = try ColumnTypes(
            query, statement, query.command.returnsRows ? types : [], groups: groups, &diagnostics)
        for use in parameters.uses + columns.uses { self.warnings.check(use, in: query.sql.file, &diagnostics) }
        var id: InsertedID?
        if query.command == .lastid, let table = expansion.target()?.table {
            id = try InsertedID(query, table, self.schema, self.database, &diagnostics)
        }
        if !query.allowsScan { try self.checkPlan(query, text, &diagnostics) }
        let isStruct = columns.list.count > 1 || columns.list.first?.group != nil
        let isReleased =
            hasReleasedSyntax && !columns.hasDuplicates && columns.list.count == types.count
        var function = QueryFunction(
            name: query.name, command: query.command, documentation: query.documentation, parameters: parameters.list,
            releasedParameters: isReleased ? parameters.released : nil, columns: columns.list,
            rowType: query.rowType?.text ?? (isStruct ? SwiftName.type(query.name) + "Row" : nil),
            pieces: expanded.pieces(parameters, suffix: id?.returning ?? ""), isReadOnly: statement.isReadOnly)
        if let id, id.returning != nil {
            let type = id.type ?? SwiftType(name: "Int", classes: .integer)
            function.columns = [QueryFunction.Column(name: "id", type: ValueType(type, isOptional: false))]
            if id.type != nil { function.command = .one }
        }
        return function
    }

    // MARK: Mistakes

    /// Rejects statements that do not belong in a query file.
    private func checkKind(_ query: Query) throws(Mistake) {
        let sql = query.sql
        if sql.isWord(0, in: ["SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE"]) { return }
        let word = sql.text(0).uppercased()
        let reason =
            switch word {
            case "CREATE", "ALTER", "DROP", "REINDEX", "ANALYZE": "changes the schema; put it in a migration"
            case "BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE":
                "controls a transaction; use withTransaction in Swift"
            case "ATTACH", "DETACH": "is not supported, because a session has only one database"
            case "PRAGMA", "VACUUM", "EXPLAIN":
                "is not a query; pass it to execute or query in Swift"
            default: ""
            }
        guard reason.isEmpty else { throw Mistake(sql.offset(0), "\(word) \(reason)") }
    }

    private func prepare(_ query: Query) throws(Mistake) -> Statement {
        try self.located(query) { () throws(SQLError) in
            try self.database.prepare(query.sql.file.text(query.sql.range))
        }
    }

    /// Converts a SQLite error to a mistake with a location in the file.
    private func located<Result>(_ query: Query, _ body: () throws(SQLError) -> Result) throws(Mistake) -> Result {
        do throws(SQLError) { return try body() } catch {
            throw SQLMistake(
                error: error, start: query.sql.range.lowerBound, sql: query.sql, schema: self.schema,
                database: self.database
            ).located
        }
    }

    private func checkCommand(_ query: Query, _ statement: Statement, _ diagnostics: inout Diagnostics) throws(Mistake)
    {
        let hasColumns = statement.columnCount > 0
        let command = query.commandName
        if query.command.returnsRows, !hasColumns {
            throw Mistake(
                query.commandOffset,
                "\(command) needs columns, but this statement returns none; use :exec, or add RETURNING")
        }
        if !query.command.returnsRows, let rowType = query.rowType {
            throw Mistake(rowType.offset, "\(command) returns no rows")
        }
        if !query.command.returnsRows, hasColumns {
            let message = "\(command) ignores the columns that this statement returns; use :one, :optional, or :many"
            // A statement that only reads has no number of changed rows.
            guard query.command == .exec || (query.command != .lastid && !statement.isReadOnly) else {
                throw Mistake(query.commandOffset, message)
            }
            diagnostics.warning(query.sql.file, query.commandOffset, message)
        }
        if query.command == .lastid, self.statementWord(query.sql) != "INSERT" {
            throw Mistake(query.commandOffset, "\(command) needs an INSERT; use :exec or :execrows")
        }
    }

    /// Returns the first keyword of the statement after any WITH clause, such as SELECT. REPLACE counts as INSERT.
    private func statementWord(_ sql: SQLText) -> String {
        let words: [StaticString] = ["SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"]
        guard let index = sql.first(from: 0, depth: 0, where: { sql.isWord($0, in: words) }) else { return "" }
        let word = sql.text(index).uppercased()
        return word == "REPLACE" ? "INSERT" : word
    }

    private func checkPlan(_ query: Query, _ text: String, _ diagnostics: inout Diagnostics) throws(Mistake) {
        let plan = try self.located(query) { () throws(SQLError) in
            try QueryPlan(text, sql: query.sql, in: self.database, self.schema)
        }
        guard let warning = plan.warning else { return }
        diagnostics.warning(query.sql.file, warning.offset, warning.message)
    }
}
