/// The parameters of a statement, in the order in which SQLite numbers them.
struct ParameterTypes {
    private(set) var list: [QueryFunction.Parameter] = []
    /// The possible values of the parameters, for the analysis of the result.
    private(set) var fields: [Relation.Field] = []
    /// The same as functions receive them, which no affinity converts.
    private(set) var arguments: [Relation.Field] = []
    /// The columns that the parameters are compared with or stored in.
    private(set) var uses: [ColumnChecks.Use] = []
    let numbers: ParameterNumbers
    /// The tokens of the group of values that is repeated for each row, including the parentheses.
    private(set) var valuesGroup: Range<Int>?
    /// The number of values in ``valuesGroup``.
    private(set) var valuesCount = 0

    /// The annotations that give a value the type `Decimal`, but no stored form.
    private(set) var decimalsWithoutForm: [Query.TypeAnnotation] = []

    private let query: Query
    private var sql: SQLText { self.query.sql }

    /// - Parameter inferred: How the statement uses each parameter.
    init(_ query: Query, _ numbers: ParameterNumbers, _ inferred: [StatementAnalysis.Parameter], _ schema: Schema)
        throws(Mistake)
    {
        self.query = query
        self.numbers = numbers
        try self.findValuesGroup()
        let names = try ParameterNames(query.sql, numbers, columns: inferred.map(\.column), schema).list
        let positions = numbers.positions
        var unused = query.parameterTypes
        for (index, tokens) in numbers.tokens.enumerated() {
            let name = names[index]
            let labels = [numbers.names[index], name]
            let annotation = query.parameterTypes.first { labels.contains($0.name) }
            unused.removeAll { $0.offset == annotation?.offset }
            let kind = try self.kind(tokens, name)
            var use = inferred[index]
            // SQLite allows NULL in most primary keys, but nothing could find that row by its key.
            if let column = use.column, schema.columns[column].keyPosition > 0 { use.isNullable = false }
            if annotation == nil, !use.conflict.isEmpty {
                let uses = use.conflict.joined(separator: " and as ")
                throw Mistake(
                    self.sql.offset(tokens[0]),
                    "the parameter \(name) is used as \(uses); choose one with \"-- param: \(name) TYPE\"")
            }
            let (type, isOptional) = self.type(use, annotation, kind, tokens)
            if let annotation, type.name == "Decimal", type.form == nil { self.decimalsWithoutForm.append(annotation) }
            // A tuple converts to one with other labels, so the values of a row follow the order of the text.
            let position = kind == .row ? index : positions[index]
            self.list.append(.init(name: name, type, isOptional: isOptional, kind: kind, position: position))
            self.list[index].isAnnotated = annotation != nil
            self.list[index].hasColumn = use.column != nil
            let isOptionalList: Bool = kind == .list && tokens.contains(where: self.isBeforeIsNull)
            self.list[index].isOptionalList = isOptionalList
            self.fields.append(
                Relation.Field(
                    classes: isOptional || isOptionalList || type.includesNull ? type.classes | .null : type.classes,
                    origin: use.column.map(Origin.column) ?? .unknown))
            self.arguments.append(Relation.Field(classes: type.boundClasses | .null))
            if let column = use.column {
                self.uses.append(
                    .init(
                        column: column, type: type, isAnnotated: annotation != nil, offset: self.sql.offset(tokens[0])))
            }
        }
        for annotation in unused where !(names + numbers.names).contains(annotation.name) {
            if RecordArgument.structName(in: annotation).map(query.tableStructs.contains) == true { continue }
            let hint = Suggestion.hint(for: annotation.name, in: names)
            throw Mistake(annotation.offset, "the statement has no parameter \(annotation.name)\(hint)")
        }
    }

    private func type(
        _ use: StatementAnalysis.Parameter, _ annotation: Query.TypeAnnotation?, _ kind: QueryFunction.Parameter.Kind,
        _ tokens: [Int]
    ) -> (type: SwiftType, isOptional: Bool) {
        let type = use.type ?? .value
        let acceptsNull = use.isNullable || tokens.contains { self.macro($0) == .narg || self.isTestedForNull($0) }
        let isOptional = kind != .list && acceptsNull
        guard let spelling = annotation?.type else { return (type, isOptional) }
        return (spelling.applied(to: type), spelling.isOptional ?? isOptional)
    }

    private func macro(_ token: Int) -> SQLCMacros.Kind? { self.query.macros[self.sql.offset(token)] }

    // MARK: Lists and rows

    /// Finds the values that an INSERT with `-- values: many` repeats.
    private mutating func findValuesGroup() throws(Mistake) {
        guard let annotation = self.query.manyValuesOffset else { return }
        let values = self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "VALUES") }
        guard let values, self.sql.isSymbol(values + 1, "(") else {
            throw Mistake(annotation, "\"values: many\" needs an INSERT with VALUES (…)")
        }
        let end = self.sql.end(from: values + 2, depth: 1)
        if self.sql.isSymbol(end + 1, ",") {
            throw Mistake(self.sql.offset(end + 1), "\"values: many\" repeats one group of values; remove the others")
        }
        guard (values + 2..<end).contains(where: self.sql.isParameter) else {
            throw Mistake(annotation, "\"values: many\" needs a parameter in VALUES (…)")
        }
        self.valuesGroup = values + 1..<end + 1
        self.valuesCount = 1 + (values + 2..<end).count { self.sql.depths[$0] == 1 && self.sql.isSymbol($0, ",") }
    }

    /// Returns `true` if a parameter is a list, as in `IN (:ids)`.
    private func isList(_ token: Int) -> Bool {
        self.sql.isWord(token - 2, "IN") && self.sql.isSymbol(token - 1, "(") && self.sql.isSymbol(token + 1, ")")
            && !self.sql.text(token).hasPrefix("?") && self.macro(token) ?? .slice == .slice
    }

    private func isBeforeIsNull(_ token: Int) -> Bool { FilterTerms.lengthOfNullTest(at: token, in: self.sql) != nil }

    private func kind(_ tokens: [Int], _ name: String) throws(Mistake) -> QueryFunction.Parameter.Kind {
        let group = self.valuesGroup ?? 0..<0
        // ``OptionalFilters`` checks later that each `IS NULL` of a list belongs to a filter.
        let isList: Bool = tokens.contains(where: self.isList) && !tokens.contains(where: group.contains)
        let tokens: [Int] = tokens.filter { !isList || !self.isBeforeIsNull($0) }
        if let slice = tokens.first(where: { self.macro($0) == .slice && (!self.isList($0) || group.contains($0)) }) {
            throw Mistake(
                self.sql.offset(slice), "the list \(name) must stand alone in IN (…), outside of repeated values")
        }
        if tokens.contains(where: group.contains) {
            guard let other = tokens.first(where: { !group.contains($0) }) else { return .row }
            throw Mistake(
                self.sql.offset(other), "the parameter \(name) differs for each row; use another parameter here")
        }
        guard tokens.contains(where: self.isList) else { return .value }
        if let other = tokens.first(where: { !self.isList($0) }) {
            throw Mistake(self.sql.offset(other), "the parameter \(name) is a list; use another parameter here")
        }
        return .list
    }

    // MARK: NULL

    /// Returns `true` if the statement handles a NULL parameter, as in `:id IS NULL` or `coalesce(:id, 0)`. The
    /// parameter can be inside parentheses, a CAST, or a function that passes NULL on.
    private func isTestedForNull(_ token: Int) -> Bool {
        let sql = self.sql
        var (before, after) = (token - 1, token + 1)
        while true {
            if sql.isWord(after, in: ["IS", "ISNULL", "NOTNULL"]) { return true }
            if sql.isWord(after, "NOT"), sql.isWord(after + 1, "NULL") { return true }
            if sql.isWord(before, "IS") { return true }
            if sql.isWord(before, "NOT"), sql.isWord(before - 1, "IS") { return true }
            if sql.isSymbol(before, "("), sql.isWord(before - 1, in: ["COALESCE", "IFNULL"]) { return true }
            if sql.isWord(before, "FROM"), sql.isWord(before - 1, "DISTINCT") { return true }
            let depth = sql.depths[before + 1]
            guard let open = (0..<before + 1).last(where: { sql.depths[$0] < depth }) else { return false }
            if sql.isWord(open - 1, "COALESCE"), sql.isSymbol(before, ","), sql.isSymbol(after, ",") { return true }
            let function = sql.name(open - 1)?.lowercased() ?? ""
            let isCall =
                function == "cast" || function == "nullif" || FunctionCall.rules[function]?.null ?? .never != .never
            guard before == open, isCall || sql.isSymbol(after, ")") else { return false }
            (before, after) = (open - (isCall ? 2 : 1), sql.end(from: after, depth: depth) + 1)
        }
    }
}
