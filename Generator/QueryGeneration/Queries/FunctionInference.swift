/// Infers the function for a statement from its bytecode in one database, or finds the mistake in it.
struct FunctionInference {
    let database: Database
    let schema: Schema
    var columnChecks: ColumnChecks

    /// Analyzes a statement.
    ///
    /// - Throws: The first mistake.
    func function(for query: Query, _ diagnostics: inout Diagnostics) throws(Mistake) -> QueryFunction {
        try self.checkKind(query)
        try SQLCMacros.check(query.sql)
        let original = try self.prepare(query)
        let quoted: Set<Int> = try QuotedNames(query: query, schema: self.schema, database: self.database).check(
            &diagnostics)
        try self.checkCommand(query, original, &diagnostics)
        let numbers = try ParameterNumbers(query)
        let expansion = ColumnExpansion(sql: query.sql, schema: self.schema, database: self.database)
        let complete: [ColumnExpansion.Edit] = try expansion.edits()
        let reduced: [ColumnExpansion.Edit]? = try expansion.editsWithoutIgnored()
        let edits = ReturnedColumns.protect(reduced ?? complete, of: expansion)
        if reduced != nil {
            do throws(SQLError) {
                _ = try self.database.prepare(SQLRewriter(query, numbers, edits: edits, names: quoted).plainText)
            } catch {
                throw Mistake(
                    query.sql.offset(0), "without the ignored columns, \(error.message); list the columns by name")
            }
        }
        let text = SQLRewriter(query, numbers, edits: edits).plainText
        let disagreement = Mistake(
            edits.first?.range.lowerBound ?? query.sql.offset(0),
            "cannot show that the generated SQL means the same as this statement; list the columns by name, and name "
                + "each column of a subquery with AS")
        guard let statement = try? self.database.prepare(text),
            reduced != nil || statement.columnCount == original.columnCount
        else {
            throw disagreement
        }
        let (parameters, types) = try self.types(of: query, numbers, BoundSQL(text, values: numbers.values), statement)
        let groups = expansion.groups(edits, query.macros)
        let columns = try ColumnTypes(
            query, statement, query.command.returnsRows ? types : [], groups: groups, &diagnostics)
        try self.checkUnits(of: parameters.decimalsWithoutForm + columns.decimalsWithoutForm, in: text)
        for use in parameters.uses + columns.uses { self.columnChecks.check(use, in: query.sql.file, &diagnostics) }
        var id: InsertedID?
        if query.command == .lastid, let table = expansion.target()?.table {
            id = try InsertedID(query, table, self.schema, self.database, &diagnostics)
        }
        let suffix: String = id?.returning ?? ""
        func rewrite(_ edits: [ColumnExpansion.Edit], _ names: Set<Int>) -> [QueryFunction.Piece] {
            SQLRewriter(query, numbers, edits: edits, names: names).pieces(parameters, suffix: suffix)
        }
        let check = RewriteCheck(query: query, numbers: numbers, expansion: expansion)
        // The quotes must stay if they are part of a column's name, as in `SELECT * FROM (SELECT max("key") FROM t)`.
        guard let names = [quoted, []].first(where: { check.agrees(with: rewrite(complete, $0), suffix: suffix) })
        else {
            throw disagreement
        }
        let pieces: [QueryFunction.Piece] = rewrite(edits, names)
        let isStruct = columns.list.count > 1 || columns.list.first?.group != nil
        var function = QueryFunction(
            name: query.name, command: query.command, documentation: query.documentation, parameters: parameters.list,
            columns: columns.list,
            rowType: query.rowType?.text ?? (isStruct ? SwiftName.type(query.name) + "Row" : nil),
            pieces: pieces, isReadOnly: statement.isReadOnly)
        function.changesView = !statement.isReadOnly && expansion.target()?.table.isView == true
        if function.changesView, query.command == .execrows || query.command == .execresult {
            diagnostics.finding(
                .changes, in: query, query.commandOffset, "SQLite counts no changed rows for a view; use :exec")
        }
        if let id, id.returning != nil {
            let type = id.type ?? SwiftType(name: "Int", classes: .integer)
            function.columns = [QueryFunction.Column(name: "id", type: ValueType(type, isOptional: false))]
            if id.type != nil { function.command = .one }
        }
        return function
    }

    /// Infers the types of the parameters and of the result from the statement with its columns expanded.
    private func types(
        of query: Query, _ numbers: ParameterNumbers, _ expanded: BoundSQL, _ statement: Statement
    ) throws(Mistake) -> (ParameterTypes, [StatementAnalysis.Column]) {
        let text = expanded.sql.file.text(expanded.sql.range)
        let sorted = try self.located(query) { () throws(SQLError) in
            try StatementAnalysis(text, in: self.database, self.schema)
        }
        let unsorted = UnsortedStatement(expanded, self.database, self.schema)
        let analysis = unsorted?.analysis ?? sorted
        var uses = sorted.parameters(count: numbers.tokens.count)
        uses = unsorted?.parameters(sorted: uses) ?? uses
        ViewParameters(expanded, self.database, self.schema).complete(&uses)
        for index in query.amounts {
            uses[index].type = .money
            uses[index].conflict = []
        }
        let inferred = try ParameterTypes(query, numbers, uses, self.schema)
        var types = analysis.columns(parameters: inferred.fields, of: statement)
        if let (name, message) = sorted.wrongCall(parameters: inferred.arguments) {
            throw Mistake(query.sql.offset(query.sql.firstName(name) ?? 0), message)
        }
        let lists = EmptyLists(sql: expanded, omitted: unsorted?.omitted ?? [], parameters: inferred)
        for index in lists.nullableColumns(self.database, self.schema) where index < types.count {
            types[index].canBeNull = true
        }
        let conditions = ResultItems(expanded.sql).areConditions
        for (index, isCondition) in conditions.enumerated() where isCondition && index < types.count {
            if types[index].type.classes == .integer { types[index].type = .bool }
        }
        return (inferred, types)
    }

    // MARK: Mistakes

    /// Rejects a `Decimal` without a form in a statement that uses cents. Only its author knows whether the value is an
    /// amount or a factor, and a wrong guess would be off by a factor of 100.
    private func checkUnits(of decimals: [Query.TypeAnnotation], in text: String) throws(Mistake) {
        guard let annotation = decimals.first, case let sql = SQLText(text),
            let column = self.schema.columns.first(where: { $0.type.isCents && sql.firstName($0.name) != nil })
        else { return }
        let amount: String = column.type.form == nil ? column.type.name : "Decimal cents"
        throw Mistake(
            annotation.offset,
            "\(column.table).\(column.name) contains cents; write \"\(amount)\" if \(annotation.name) is such an "
                + "amount, or \"Decimal standard\" if it is not")
    }

    /// Rejects statements that do not belong in a query file.
    private func checkKind(_ query: Query) throws(Mistake) {
        let sql = query.sql
        if sql.isWord(0, in: ["SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE"]) { return }
        let word = sql.text(0).uppercased()
        let reason =
            switch word {
            case "CREATE", "ALTER", "DROP", "REINDEX", "ANALYZE": "changes the schema; put it in a migration"
            case "BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE":
                "controls a transaction; use write or read in Swift"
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
    func located<Result>(_ query: Query, _ body: () throws(SQLError) -> Result) throws(Mistake) -> Result {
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
}
