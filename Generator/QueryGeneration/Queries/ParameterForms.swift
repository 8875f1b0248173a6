internal import DqliteSQL

/// Chooses the form in which a function compares each decimal, date, and UUID.
///
/// The bytecode shows with what SQLite compares each place of a parameter. ``AdaptedSQL`` changes only the comparisons
/// for which the stored form is not enough.
struct ParameterForms {
    private static let marks = ("/*<*/", "/*>*/")

    let function: QueryFunction
    let query: Query
    let schema: Schema
    /// The parameter of the function for each placeholder. Each has a number of its own in `text`.
    private(set) var sources: [Int] = []
    private var text = ""
    private(set) var interpreter: Interpreter?
    private var sql: AdaptedSQL?

    /// The parameters whose comparisons have changed.
    private(set) var adapted: Set<Int> = []
    /// Why the statement is wrong, or `nil` if nothing shows that.
    private(set) var mistake: Mistake?
    /// A row value that compares a decimal as text, or `nil` if there is none.
    private(set) var textOrder: Mistake?
    var findings: [(kind: StatementFinding, finding: Mistake)] = []

    var hasChanged: Bool { self.sql?.pieces != nil }

    init(_ function: QueryFunction, of query: Query, in catalog: Catalog) {
        self.function = function
        self.query = query
        self.schema = catalog.schema
        guard let sent = RewriteCheck.sent(function.pieces, marks: Self.marks) else { return }
        let tokens = sent.sql.parameters
        self.sources = tokens.compactMap { sent.values[$0] }
        let numbers = Dictionary(uniqueKeysWithValues: zip(tokens, 1...))
        self.text = sent.sql.text { numbers[$0].map { "?\($0)" } }

        let types = self.sources.map { function.parameters[$0].type }
        let known = types.indices.filter { Self.parameter(types[$0]) != nil }
        guard !known.isEmpty || self.schema.columns.contains(where: Self.isDecimalText) else { return }
        self.interpreter = catalog.database.comparisons(
            in: self.text, types.map(ConstantComparisons.field), self.schema)
        self.checkArithmetic()
        guard !query.keepsComparisons else { return }

        let sql = self.adapt(known.map { ($0, Self.parameter(types[$0])!) })
        self.sql = sql
        self.adapted = Set(sql.adapted.map { self.sources[$0] })
        self.mistake = sql.problem.map { Mistake(self.offset(of: known[0]), $0) } ?? self.pagingMistake(sql)
        self.mistake = self.mistake ?? self.decimalWithNumber() ?? self.unadaptedParameter(known, types, sql)
        self.textOrder = sql.orderedAsText.min().map {
            Mistake(
                self.offset(of: $0),
                "a row value compares this Decimal as text, so 10 is less than 9; "
                    + "use DqliteMoney or a collation for decimals"
            )
        }
        self.checkArrays(
            known.filter { Self.parameter(types[$0])?.shape == .array && !self.adapted.contains(self.sources[$0]) })
    }

    // MARK: Types

    static func parameter(_ type: ValueType) -> SQLParameter? {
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

    static func isDecimalText(_ column: Schema.Column) -> Bool {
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

    /// Each comparison, from both of its sides.
    var sides: [(own: Interpreter.Operand, other: Interpreter.Operand)] {
        (self.interpreter?.comparedOperands ?? []).flatMap { [($0[0], $0[1]), ($0[1], $0[0])] }
    }

    func comparisons(of index: Int) -> [(own: Interpreter.Operand, other: Interpreter.Operand)] {
        self.sides.filter { $0.own.parameters.contains(index + 1) }
    }

    /// Returns what is certain about the other side of a comparison, or `nil` if nothing is.
    func kind(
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

    // MARK: SQL

    /// Returns the SQL that the function sends for some pieces, with one repeated row.
    func sentText(of pieces: [QueryFunction.Piece]) -> String {
        let function = self.function
        return pieces.map { piece in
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
            ". The function adapts the comparisons with \(names); if the stored form is enough, write "
            + "\"-- comparisons: unchanged\""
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
