/// Turns a statement into a function, or finds the mistake in it.
struct QueryAnalyzer {
    /// The database of the migrations. It decides the plan, and the types that earlier defaults have promised.
    let indexed: Catalog
    /// The same without any index, and with only the unique ones.
    let plain: [Catalog]
    private let defaults: Defaults
    private let warnings: ColumnWarnings

    var schema: Schema { self.indexed.schema }

    init(database: Database, schema: Schema, _ defaults: Defaults, _ settings: Configuration? = nil) throws(SQLError) {
        let indexed = Catalog(database: database, schema: schema)
        let hasUnique = schema.tables.flatMap(\.indexes).contains { $0.isExplicit && $0.isUnique }
        let plain = try (hasUnique ? [false, true] : [false]).map { keeps throws(SQLError) in
            try indexed.withoutIndexes(keepsUnique: keeps, settings)
        }
        self.init(indexed, plain: plain, defaults)
    }

    init(_ indexed: Catalog, plain: [Catalog], _ defaults: Defaults) {
        self.indexed = indexed
        self.plain = plain
        self.defaults = defaults
        self.warnings = ColumnWarnings(indexed.schema, indexed.database)
    }

    /// Analyzes a statement.
    ///
    /// - Throws: The first mistake.
    func function(for query: Query, _ diagnostics: inout Diagnostics) throws(Mistake) -> QueryFunction {
        try self.analyze(query, &diagnostics).function
    }

    /// Does the same, and also returns where the statement's values come from.
    func analyze(_ query: Query, _ diagnostics: inout Diagnostics) throws(Mistake) -> (
        function: QueryFunction, flow: DataFlow
    ) {
        let (inference, plain) = self.inference(for: query)
        let query: Query = self.findingAmounts(in: query, inference, plain)
        var function = try inference.function(for: query, &diagnostics)
        let released = function
        if self.defaults < .third { self.addTypes(to: &function, of: query, in: plain) }

        let forms = ParameterForms(function, of: query, in: plain)
        let constant = try ConstantComparisons(function, of: query, adapted: forms.adapted, plain.schema).first(
            in: plain.database)
        if let mistake = constant ?? forms.mistake {
            // An older program can be right, because its columns need not hold what their types suggest.
            guard try self.wasAccepted(released, of: query, adapted: forms.adapted) else { throw mistake }
            diagnostics.warning(query.sql.file, mistake.offset, mistake.message)
        }
        for warning in forms.warnings { diagnostics.warning(query.sql.file, warning.offset, warning.message) }
        let traced = try TracedStatement(function, of: query, in: plain)
        try self.checkValues(of: traced, &function, checksForms: constant == nil, &diagnostics)
        function.splitting = RowSplitting(query, in: self.indexed.database)
        for index in function.overloads.indices { function.overloads[index].splitting = function.splitting }
        // Only the client can keep the results of such a function, because it sees how the program's types are stored.
        func decide(_ function: inout QueryFunction, _ forms: ParameterForms) throws(Mistake) {
            function.isFinal =
                self.defaults >= .third || query.keepsComparisons || constant == nil && !forms.isUndecided
            if function.isFinal { forms.apply(to: &function) }
            function.parts = try OptionalFilters.parts(of: function, query, in: self.indexed.database)
        }
        try decide(&function, forms)
        for (index, overload) in function.overloads.enumerated() {
            try decide(&function.overloads[index], ParameterForms(overload, of: query, in: plain))
        }
        if !query.allowsScan { try self.checkPlans(of: function, forms, inference, &diagnostics) }
        return (function, traced.flow)
    }

    /// Warns if the statement is slow. One with optional filters is judged with each of them alone.
    private func checkPlans(
        of function: QueryFunction, _ forms: ParameterForms, _ inference: FunctionInference,
        _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        let query: Query = forms.query
        var sent: QueryFunction = function
        if !sent.isFinal, forms.hasChanged {
            // The client will adapt the comparisons.
            forms.apply(to: &sent)
            sent.parts = try OptionalFilters.parts(of: sent, query, in: self.indexed.database)
        }
        let filters: [Int] = sent.parts.indices.filter { !sent.parts[$0].switches.isEmpty }
        var warnings: [(offset: Int, message: String, filters: [String])] = []
        let choices: [Int?] = filters.isEmpty ? [nil] : filters
        for filter in choices {
            let pieces: [QueryFunction.Piece] =
                filter == nil ? sent.pieces : OptionalFilters.pieces(of: sent.parts) { $0 == filter }
            let plan = try inference.located(query) { () throws(SQLError) in
                try QueryPlan(forms.sentText(of: pieces), sql: query.sql, in: self.indexed.database, self.schema)
            }
            guard let (offset, message) = plan.warning else { continue }
            let names: [String] = filter.map { [sent.parameters[sent.parts[$0].switches[0]].name] } ?? []
            if let same = warnings.firstIndex(where: { $0.message == message }) {
                if !warnings[same].filters.contains(names[0]) { warnings[same].filters += names }
            } else {
                warnings.append((offset, message, names))
            }
        }
        for (offset, message, names) in warnings {
            let condition: String = names.isEmpty ? "" : "with only the filter \(names.joined(separator: " or ")), "
            diagnostics.warning(query.sql.file, offset, condition + message + forms.adviceForPlan)
        }
    }

    /// Marks the parameters that are a `DqliteMoney`. Each can show that another one is too.
    private func findingAmounts(in query: Query, _ inference: FunctionInference, _ plain: Catalog) -> Query {
        guard self.schema.hasCents || query.parameterTypes.contains(where: { $0.type.name == SwiftType.money.name }),
            !query.sql.parameters.isEmpty
        else { return query }
        var (query, trial, ignored): (Query, FunctionInference, Diagnostics) = (query, inference, Diagnostics())
        trial.warnings = ColumnWarnings(plain.schema, plain.database)
        // The caller reports a mistake, when it infers the function again.
        while let function = try? trial.function(for: query, &ignored),
            let found = try? Amounts(TracedStatement(function, of: query, in: plain))?.moneyParameters,
            !found.isSubset(of: query.amounts)
        {
            query.amounts.formUnion(found)
        }
        return query
    }

    /// Completes the types of amounts, and reports values that do not fit. A program that has built before still does.
    private func checkValues(
        of statement: TracedStatement, _ function: inout QueryFunction, checksForms: Bool,
        _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        let checks = ValueChecks(statement: statement, scratch: self.warnings.scratch)
        var findings: [(mistake: Mistake, isError: Bool)] = []
        for kind in ValueChecks.Kind.allCases
        where !statement.query.accepted.contains(kind) && (checksForms || kind != .form) {
            findings += checks.findings(of: kind).map { ($0, kind == .null && self.defaults >= .fourth) }
        }
        for (mistake, isMoney) in Amounts(statement)?.complete(&function) ?? [] {
            findings.append((mistake, isMoney || self.defaults >= .fourth))
        }
        for index in function.overloads.indices { function.overloads[index].columns = function.columns }
        for (mistake, isError) in findings {
            if isError { throw mistake }
            diagnostics.warning(statement.query.sql.file, mistake.offset, mistake.message)
        }
    }

    /// Returns what infers the types of a statement, and the catalog in which its comparisons are checked.
    func inference(for query: Query) -> (types: FunctionInference, plain: Catalog) {
        let text = query.sql.file.text(query.sql.range)
        // Only a statement with INDEXED BY needs all indexes.
        let plain = self.plain.first { (try? $0.database.prepare(text)) != nil } ?? self.indexed
        return (self.inference(in: self.defaults >= .third ? plain : self.indexed, self.defaults, self.warnings), plain)
    }

    private func inference(in catalog: Catalog, _ defaults: Defaults, _ warnings: ColumnWarnings) -> FunctionInference {
        FunctionInference(database: catalog.database, schema: catalog.schema, defaults: defaults, warnings: warnings)
    }

    /// Gives each `DqliteValue` the type that it has with the newest defaults, and keeps the released form too.
    private func addTypes(to function: inout QueryFunction, of query: Query, in plain: Catalog) {
        let untyped = function.parameters.indices.filter { function.parameters[$0].type.name == SwiftType.value.name }
        guard !untyped.isEmpty else { return }
        var (ignored, parameters) = (Diagnostics(), function.parameters)
        let inference = self.inference(in: plain, .third, ColumnWarnings(plain.schema, plain.database))
        guard let better = try? inference.function(for: query, &ignored) else { return }
        for index in untyped { parameters[index].type = better.parameters[index].type }
        guard parameters.map(\.type) != function.parameters.map(\.type) else { return }
        var released = function
        released.overloads = []
        function.overloads = [released] + function.overloads
        function.parameters = parameters
    }

    /// Returns `true` if the releases that introduced these defaults have built a function despite its comparisons.
    private func wasAccepted(_ function: QueryFunction, of query: Query, adapted: Set<Int>) throws(Mistake) -> Bool {
        switch self.defaults {
        case .first: true
        case .second:
            try ConstantComparisons(function, of: query, adapted: adapted, self.schema).first(in: self.indexed.database)
                == nil
        case .third, .fourth, .fifth: false
        }
    }
}
