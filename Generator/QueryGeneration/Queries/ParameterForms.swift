internal import DqliteSQL

/// Chooses the form in which a function compares each decimal, date, and UUID (rule 60).
///
/// The bytecode shows with what SQLite compares each place of a parameter. ``AdaptedSQL`` changes only the comparisons
/// for which the stored form is not enough.
struct ParameterForms {
    private static let marks = ("/*<*/", "/*>*/")

    private let function: QueryFunction
    private let query: Query
    private let schema: Schema
    /// The parameter of the function for each placeholder. Each has a number of its own in `text`.
    private var sources: [Int] = []
    private var text = ""
    private var interpreter: Interpreter?
    private var sql: AdaptedSQL?

    /// The parameters whose comparisons have changed.
    private(set) var adapted: Set<Int> = []
    /// Why the statement is wrong, or `nil` if nothing shows that.
    private(set) var mistake: Mistake?
    private(set) var warnings: [Mistake] = []
    /// Whether no SQL is right, or the right one depends on how a type of the program is stored.
    private(set) var isUndecided = false

    var hasChanged: Bool { self.sql?.pieces != nil }

    init(_ function: QueryFunction, of query: Query, in catalog: Catalog) {
        (self.function, self.query, self.schema) = (function, query, catalog.schema)
        guard let sent = RewriteCheck.sent(function.pieces, marks: Self.marks) else { return }
        let tokens = sent.sql.parameters
        self.sources = tokens.compactMap { sent.values[$0] }
        let numbers = Dictionary(uniqueKeysWithValues: zip(tokens, 1...))
        self.text = sent.sql.text { numbers[$0].map { "?\($0)" } }

        let types = self.sources.map { function.parameters[$0].type }
        let known = types.indices.filter { Self.parameter(types[$0]) != nil }
        let own = types.indices.filter { Self.isOwn(types[$0]) }
        let storesDecimals = !function.isReadOnly && self.schema.columns.contains(where: Self.isDecimalText)
        guard !known.isEmpty || !own.isEmpty || storesDecimals else { return }
        self.interpreter = catalog.database.comparisons(
            in: self.text, types.map(ConstantComparisons.field), self.schema)
        self.checkArithmetic()
        guard !query.keepsComparisons else { return }

        let sql = self.adapt(known.map { ($0, Self.parameter(types[$0])!) })
        (self.sql, self.adapted) = (sql, Set(sql.adapted.map { self.sources[$0] }))
        self.mistake = sql.problem.map { Mistake(self.offset(of: known[0]), $0) } ?? self.pagingMistake(sql)
        self.checkArrays(
            known.filter { Self.parameter(types[$0])?.shape == .array && !self.adapted.contains(self.sources[$0]) })
        self.isUndecided =
            sql.problem != nil
            || !own.isEmpty
                && [SQLParameter.Meaning.decimal, .date, .uuid].contains { meaning in
                    let other = self.adapt(own.map { ($0, SQLParameter(meaning)) })
                    return other.pieces != nil || other.problem != nil
                }
    }

    // MARK: Types

    private static func parameter(_ type: ValueType) -> SQLParameter? {
        let meanings: [String: SQLParameter.Meaning] = [
            "Decimal": .decimal, "Date": .date, "DqliteDay": .day, "UUID": .uuid,
        ]
        var parameter: SQLParameter?
        if type.form == .json {
            parameter = meanings.first { ["[\($0.key)]", "Set<\($0.key)>"].contains(type.name) }.map {
                SQLParameter($0.value, shape: .array)
            }
        } else if type.form == nil || type.form == .blob || type.name == "Date" && type.form?.classes == .text {
            parameter = meanings[type.name].map { SQLParameter($0) }
        }
        parameter?.canBeNull = type.isOptional
        return parameter
    }

    private static func isOwn(_ type: ValueType) -> Bool {
        type.form == nil && type.name != SwiftType.value.name && ConstantComparisons.classes[type.name] == nil
    }

    private static func isDecimalText(_ column: Schema.Column) -> Bool {
        column.type.name == "Decimal" && column.type.form ?? .standard == .standard && column.type.classes == .text
    }

    // MARK: Comparisons

    private func adapt(_ parameters: [(index: Int, type: SQLParameter)]) -> AdaptedSQL {
        var meanings: [Int: SQLParameter] = [:]
        for (index, type) in parameters {
            let kinds = self.comparisons(of: index).map { self.kind(of: $0.other, comparedWith: $0.own, type.meaning) }
            meanings[index] = type
            if let first = kinds.first, kinds.allSatisfy({ $0 == first }) { meanings[index]?.meets = first }
            if kinds.isEmpty, self.interpreter?.rowIDKeys.contains(index + 1) == true {
                meanings[index]?.meets = .settled
            }
        }
        return AdaptedSQL(self.text, parameters: meanings)
    }

    private func comparisons(of index: Int) -> [(own: Interpreter.Operand, other: Interpreter.Operand)] {
        (self.interpreter?.comparedOperands ?? []).flatMap { [($0[0], $0[1]), ($0[1], $0[0])] }.filter {
            $0.0.parameters.contains(index + 1)
        }
    }

    /// Returns what is certain about the other side of a comparison, or `nil` if nothing is.
    private func kind(
        of other: Interpreter.Operand, comparedWith own: Interpreter.Operand, _ meaning: SQLParameter.Meaning
    ) -> SQLValueKind? {
        let (value, classes) = (other.value, other.value.classes.notNull)
        if value.parameter != 0 { return nil }
        if value.isJSON { return .json }
        guard meaning == .decimal else {
            return value.origin.typeColumn != nil || !classes.intersects(.number)
                ? .settled : classes.isSubset(of: .number) ? .number : nil
        }
        // The key for a seek has the affinity of its column.
        let isConverted =
            own.convertsText
            ?? (own.value.classes.intersects(.number) && value.origin.column != nil && classes.isSubset(of: .number))
        if other.hasOwnCollation && classes == .text || isConverted { return .settled }
        return classes == .text ? .text : classes.isSubset(of: .number) ? .number : nil
    }

    // MARK: Checks

    private func offset(of index: Int) -> Int {
        let tokens = try? ParameterNumbers(self.query).tokens[self.sources[index]]
        return self.query.sql.offset(tokens?.first ?? 0)
    }

    /// Finds text that the statement filters as numbers, but sorts as text.
    private func pagingMistake(_ adapted: AdaptedSQL) -> Mistake? {
        let (keys, sql) = (self.interpreter?.sortKeys ?? [], self.query.sql)
        for index in adapted.orderedWithText.sorted() {
            guard let origin = self.comparisons(of: index).first?.other.value.origin else { continue }
            let column = origin.column.map { self.schema.columns[$0] }
            // With the index of a constraint, SQLite needs no sorter.
            let isNamed = UnsortedStatement.sortingTokens(sql).contains { token in
                sql.name(token)?.lowercased() == column?.name.lowercased() ?? "" && sql.depths[token] == 0
                    && !sql.isSymbol(token + 1, "+") && !sql.isSymbol(token + 1, "*")
            }
            guard isNamed || keys.contains(where: { $0.origin == origin && $0.classes.notNull == .text }) else {
                continue
            }
            return Mistake(
                self.offset(of: index),
                "\(column.map { "\($0.table).\($0.name)" } ?? "this value") is compared as a number, but sorted as text, so "
                    + "pages would miss rows; use the stored form cents or a collation for decimals, or page with a row "
                    + "value such as (price, id) > (:price, :id)")
        }
        return nil
    }

    private mutating func checkArithmetic() {
        for index in self.interpreter?.computedColumns.sorted() ?? []
        where Self.isDecimalText(self.schema.columns[index]) {
            let column = self.schema.columns[index]
            self.warnings.append(
                Mistake(
                    self.query.sql.offset(self.query.sql.firstName(column.name) ?? 0),
                    "SQLite computes \(column.table).\(column.name) with about 15 digits, and stores text such as 0.0, "
                        + "which equals no Decimal; compute it in Swift, or use the stored form cents"))
        }
    }

    /// Warns about arrays whose elements may reach a comparison on a way that no rule follows.
    private mutating func checkArrays(_ indexes: [Int]) {
        let meetsColumn = self.interpreter?.comparedOperands.contains { operands in
            operands.contains { $0.value.isJSON }
                && operands.contains { $0.value.origin.column != nil && !$0.value.isJSON }
        }
        guard let index = indexes.first, meetsColumn == true, self.comparisons(of: index).isEmpty,
            self.query.sql.firstName("json_each") != nil,
            self.function.parameters[self.sources[index]].type.identifiers.last != "DqliteDay"
        else { return }
        let name = self.function.parameters[self.sources[index]].name
        self.warnings.append(
            Mistake(
                self.offset(of: index),
                "the elements of \(name) have another form in JSON than in a column, so they may match no row; "
                    + "write IN (:\(name)), and annotate the type of one element"))
    }

    // MARK: SQL

    /// The SQL that the function sends, with one repeated row.
    var sentText: String {
        var function = self.function
        self.apply(to: &function)
        return function.pieces.map { piece in
            switch piece {
            case .text(let text, _): text
            case .rows(let row, _, _): "VALUES " + row
            case .list(let index):
                // JSON has no exact form for these.
                ConstantComparisons.field(function.parameters[index].type).classes.notNull == .blob
                    || ["Double", "Float"].contains(function.parameters[index].type.name)
                    ? "?, ?" : "SELECT +value FROM json_each(?)"
            }
        }.joined()
    }

    var adviceForPlan: String {
        guard self.hasChanged else { return "" }
        let names = self.adapted.sorted().map { self.function.parameters[$0].name }.joined(separator: " and ")
        return
            ". The function adapts the comparisons with \(names); if the stored form is enough, write \"-- comparisons: unchanged\""
    }

    /// Replaces the SQL of the function.
    func apply(to function: inout QueryFunction) {
        guard let pieces = self.sql?.pieces, self.sql?.problem == nil else { return }
        var names = AdaptedSQL.Names(in: pieces) { self.sources[$0] }
        var (text, bound, isInRows) = ("", [Int](), false)
        let ifEmpty = function.pieces.lazy.compactMap { if case .rows(_, _, let sql) = $0 { sql } else { nil } }.first
        function.pieces = []
        func finish() {
            if isInRows {
                function.pieces.append(
                    .rows(String(text.dropFirst("VALUES ".count)), parameters: bound, ifEmpty: ifEmpty ?? ""))
            } else if !text.isEmpty {
                function.pieces.append(.text(text, parameters: bound))
            }
            (text, bound) = ("", [])
        }
        for piece in pieces {
            switch piece {
            case .sql(let sql):
                var rest = sql[...]
                let mark = isInRows ? Self.marks.1 : Self.marks.0
                // A mark is a comment, so only white space precedes it in its piece.
                if case let code = rest.drop(while: \.isWhitespace), code.hasPrefix(mark) {
                    if !isInRows { text += rest[..<code.startIndex] }
                    finish()
                    (rest, isInRows) = (code.dropFirst(mark.count), !isInRows)
                }
                text += text.hasSuffix(" ") || text.hasSuffix("(") ? rest.drop { $0 == " " } : rest
            case .value(let index, let form):
                let source = self.sources[index]
                let parameter = function.parameters[source]
                if parameter.kind == .list, form == .stored {
                    finish()
                    function.pieces.append(.list(parameter: source))
                    continue
                }
                let (placeholder, isNew) = isInRows ? ("?", true) : names.next(source, form)
                text += Self.sql(for: placeholder, as: form, isList: parameter.kind == .list)
                guard isNew else { continue }
                if form != .stored { function.otherForms.append((source, form)) }
                bound.append(form == .stored ? source : function.parameters.count + function.otherForms.count - 1)
            }
        }
        finish()
    }

    /// Returns the SQL for a value. See ``FunctionCode`` for what it binds.
    private static func sql(for placeholder: String, as form: SQLParameter.Form, isList: Bool) -> String {
        // Without an affinity, a number leaves the other operand as it is, so its index remains usable.
        switch form {
        case .stored, .storedElements: placeholder
        case .exactNumber:
            isList
                ? "SELECT +CAST(value AS NUMERIC) FROM json_each(\(placeholder))" : "(+CAST(\(placeholder) AS NUMERIC))"
        case .json, .number: isList ? "SELECT +value FROM json_each(\(placeholder))" : "(\(placeholder) ->> '$')"
        }
    }
}
