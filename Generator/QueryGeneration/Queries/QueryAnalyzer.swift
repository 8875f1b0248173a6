/// Turns a statement into a function, or finds the mistake in it.
struct QueryAnalyzer {
    /// The database of the migrations. It decides the plan.
    let indexed: Catalog
    /// The same without any index, and with only the unique ones.
    let plain: [Catalog]
    private let columnChecks: ColumnChecks
    /// This is `nil` if no column stores a `Decimal` as text.
    private var decimals: DecimalOrder?
    private var settings: Configuration?

    var schema: Schema { self.indexed.schema }

    init(database: Database, schema: Schema, _ settings: Configuration? = nil) throws(SQLError) {
        let indexed = Catalog(database: database, schema: schema)
        let hasUnique = schema.tables.flatMap(\.indexes).contains { $0.isExplicit && $0.isUnique }
        let plain = try (hasUnique ? [false, true] : [false]).map { keeps throws(SQLError) in
            try indexed.withoutIndexes(keepsUnique: keeps, settings)
        }
        self.init(indexed, plain: plain)
        self.settings = settings
        if schema.columns.contains(where: DecimalOrder.isDecimalText) {
            self.decimals = try DecimalOrder(indexed, settings)
        }
    }

    init(_ indexed: Catalog, plain: [Catalog]) {
        self.indexed = indexed
        self.plain = plain
        self.columnChecks = ColumnChecks(indexed.schema, indexed.database)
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

        let forms = ParameterForms(function, of: query, in: plain)
        let constant = try ConstantComparisons(function, of: query, adapted: forms.adapted, plain.schema).first(
            in: plain.database)
        let comparison: Mistake? = constant ?? forms.mistake
        if let comparison { diagnostics.finding(.comparison, in: query, comparison.offset, comparison.message) }
        for (kind, finding) in forms.findings { diagnostics.finding(kind, in: query, finding.offset, finding.message) }
        // The checks of orders and forms would describe a reported comparison again.
        let isReported: Bool = comparison != nil && !query.accepted.contains(.comparison)
        if !isReported, let order = self.textOrder(in: function, of: query) ?? forms.textOrder {
            diagnostics.finding(.decimal, in: query, order.offset, order.message)
        }
        let traced = try TracedStatement(function, of: query, in: plain)
        ValueChecks(statement: traced, scratch: self.columnChecks.scratch).report(
            checksForms: !isReported, &diagnostics)
        WriteChecks(traced, in: plain.database, scratch: self.columnChecks.scratch)?.report(&diagnostics)
        if let request = Amounts(traced)?.complete(&function).first { throw request }
        function.splitting = RowSplitting(query, in: self.indexed.database, &diagnostics)
        forms.apply(to: &function)
        function.parts = try OptionalFilters.parts(of: function, query, in: self.indexed.database)
        if !query.allowsScan { try self.checkPlans(of: function, forms, inference, &diagnostics) }
        return (function, traced.flow)
    }

    /// Finds decimals that are sorted as text. An annotation can show them in a schema whose types do not.
    private func textOrder(in function: QueryFunction, of query: Query) -> Mistake? {
        var decimals: DecimalOrder? = self.decimals
        if decimals == nil, function.columns.contains(where: DecimalOrder.isAnnotated) {
            decimals = try? DecimalOrder(self.indexed, self.settings)
        }
        return decimals?.finding(in: function, of: query)
    }

    /// Warns if the statement is slow. One with optional parts is judged for each of its ``PlanChoices``.
    private func checkPlans(
        of function: QueryFunction, _ forms: ParameterForms, _ inference: FunctionInference,
        _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        let query: Query = forms.query
        let choices = PlanChoices(function)
        var warnings: [(offset: Int, message: String, filters: [String], order: String?)] = []
        for choice in choices.list {
            let pieces: [QueryFunction.Piece] =
                function.parts.isEmpty
                ? function.pieces : OptionalFilters.pieces(of: function.parts, isSet: choice.parts.contains)
            let plan = try inference.located(query) { () throws(SQLError) in
                try QueryPlan(forms.sentText(of: pieces), sql: query.sql, in: self.indexed, self.settings)
            }
            guard let (offset, message) = plan.warning, plan.sorts || !choice.isUnfiltered else { continue }
            let names: [String] = choice.filter.map { [$0] } ?? []
            if let same = warnings.firstIndex(where: { $0.message == message && $0.order == choice.order }) {
                // A problem that the order has without any filter needs no list of filters.
                let known = warnings[same].filters
                if !known.isEmpty { warnings[same].filters += names.filter { !known.contains($0) } }
            } else {
                warnings.append((offset, message, names, choice.order))
            }
        }
        while let (offset, message, names, _) = warnings.first {
            let orders: [String] = warnings.filter { $0.message == message && $0.filters == names }.compactMap(\.order)
            warnings.removeAll { $0.message == message && $0.filters == names }
            let filters: String = names.isEmpty ? "" : "only the filter \(names.joined(separator: " or "))"
            let arguments: String = [orders.joined(separator: " or "), filters].filter { !$0.isEmpty }
                .joined(separator: " and ")
            let condition: String = arguments.isEmpty ? "" : "with \(arguments), "
            diagnostics.warning(query.sql.file, offset, condition + message + forms.adviceForPlan)
        }
        guard choices.isIncomplete else { return }
        diagnostics.warning(
            query.sql.file, query.sql.offset(0),
            "the build checks the plans of only \(PlanChoices.maximumOrders) orders, and this statement has more; "
                + "choose the order with fewer parameters, or write \"-- scan: ok\"")
    }

    /// Marks the parameters that are a `DqliteMoney`. Each can show that another one is too.
    private func findingAmounts(in query: Query, _ inference: FunctionInference, _ plain: Catalog) -> Query {
        guard self.schema.hasCents || query.parameterTypes.contains(where: { $0.type.name == SwiftType.money.name }),
            !query.sql.parameters.isEmpty
        else { return query }
        var (query, trial, ignored): (Query, FunctionInference, Diagnostics) = (query, inference, Diagnostics())
        trial.columnChecks = ColumnChecks(plain.schema, plain.database)
        // The caller reports a mistake, when it infers the function again.
        while let function = try? trial.function(for: query, &ignored),
            let found = try? Amounts(TracedStatement(function, of: query, in: plain))?.moneyParameters,
            !found.isSubset(of: query.amounts)
        {
            query.amounts.formUnion(found)
        }
        return query
    }

    /// Returns what infers the types of a statement, and the catalog in which its comparisons are checked.
    func inference(for query: Query) -> (types: FunctionInference, plain: Catalog) {
        let text = query.sql.file.text(query.sql.range)
        // Only a statement with INDEXED BY needs all indexes.
        let plain = self.plain.first { (try? $0.database.prepare(text)) != nil } ?? self.indexed
        return (
            FunctionInference(database: plain.database, schema: plain.schema, columnChecks: self.columnChecks), plain
        )
    }
}
