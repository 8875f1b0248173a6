/// Finds a comparison whose result does not depend on its values.
///
/// SQLite sorts every number before every text, and every text before every BLOB. It converts a value only for a
/// column, and a date never looks like a number.
struct ConstantComparisons {
    private let sql: SQLText
    private let parameters: [QueryFunction.Parameter]
    /// The tokens of each parameter.
    private let tokens: [[Int]]
    private let schema: Schema

    private static let classes: [String: StorageClasses] = {
        var classes: [String: StorageClasses] = ["Data": .blob, "[UInt8]": .blob]
        for name in ["Date", "Decimal", "DqliteDay", "String", "URL", "UUID"] { classes[name] = .text }
        for name in ["Bool", "Double", "Float"] { classes[name] = .number }
        for size in ["", "8", "16", "32", "64"] { (classes["Int" + size], classes["UInt" + size]) = (.number, .number) }
        return classes
    }()

    init(_ function: QueryFunction, of query: Query, _ schema: Schema) throws(Mistake) {
        (self.sql, self.parameters, self.schema) = (query.sql, function.parameters, schema)
        self.tokens = try ParameterNumbers(query).tokens
    }

    func first(in database: Database) -> Mistake? {
        let values = self.tokens.indices.flatMap { index in self.tokens[index].map { (token: $0, value: index) } }
        let text = BoundSQL(self.sql.file.text(self.sql.range), values: values.sorted { $0 < $1 }.map(\.value))
        // The comparisons in CHECK constraints are not those of the statement.
        try? database.run("PRAGMA ignore_check_constraints = ON")
        let analysis = try? StatementAnalysis(text.numbered(), in: database, self.schema, .second)
        try? database.run("PRAGMA ignore_check_constraints = OFF")
        let fields = self.parameters.map(\.type).map { type in
            Relation.Field(
                classes: (type.form?.classes ?? Self.classes[type.name] ?? .any) | .null,
                isNeverNumber: Self.isNeverNumber(type))
        }
        for operands in analysis?.comparisons(parameters: fields) ?? [] {
            let classes = operands.map { self.classes(of: $0.value) }
            guard !classes[0].intersects(classes[1]), !operands.contains(where: self.isAdaptedByClient) else {
                continue
            }
            let places = operands.map(self.place(of:))
            let sides = zip(classes, places).map { classes, place in
                (classes == .number ? "a number" : classes == .blob ? "a BLOB" : "text")
                    + (place.map { " (\($0.name))" } ?? "")
            }
            return Mistake(
                self.sql.offset(places.compactMap { $0?.token }.max() ?? 0),
                "SQLite compares \(sides[0]) with \(sides[1]) by their types alone, whatever their values are; convert "
                    + "one side, as with CAST or unixepoch(), or give it the type and stored form of the other")
        }
        return nil
    }

    private static func isNeverNumber(_ type: ValueType) -> Bool {
        ["Date", "DqliteDay", "UUID"].contains(type.name) && type.form?.classes ?? .text == .text
    }

    /// Returns the storage classes of an operand. INTEGER and REAL count as one.
    private func classes(of value: Value) -> StorageClasses {
        if let column = value.origin.typeColumn.map({ self.schema.columns[$0] }) {
            // The type of such a column is only a guess.
            if column.declaredType.isEmpty, !column.isConfigured { return .any }
            if Self.isNeverNumber(ValueType(column.type, isOptional: false)) { return .text }
            // A setting can give a column a type whose values it does not declare, such as String for a BLOB.
            let written = column.type.form?.classes ?? Self.classes[column.type.name] ?? .none
            if !written.intersects(column.type.classes) { return .any }
        }
        if value.isNeverNumber { return .text }
        return value.classes.intersects(.number) ? value.classes.notNull | .number : value.classes.notNull
    }

    private func place(of operand: Interpreter.Operand) -> (name: String, token: Int?)? {
        if let number = operand.parameters.first {
            return ("the parameter " + self.parameters[number - 1].name, self.tokens[number - 1][0])
        }
        guard let column = operand.value.origin.column.map({ self.schema.columns[$0] }) else { return nil }
        return ("\(column.table).\(column.name)", self.sql.firstName(column.name))
    }

    // MARK: Decimals

    /// Returns `true` for a `Decimal` whose comparison the client makes numeric when the function is called.
    private func isAdaptedByClient(_ operand: Interpreter.Operand) -> Bool {
        // An operand can be one of several parameters, which the analysis does not list.
        let indexes = operand.value.parameter == -1 ? Array(self.parameters.indices) : operand.parameters.map { $0 - 1 }
        return indexes.contains { index in
            self.parameters[index].type.name == "Decimal" && self.parameters[index].type.form == nil
                && self.tokens[index].contains { self.isOperand($0..<$0 + 1, isRow: false) }
        }
    }

    /// Returns `true` if the text shows that an expression is compared: alone, or in a list, a row value, or
    /// `coalesce`. The client sees nothing but the text, and does not adapt a row value before IN.
    private func isOperand(_ tokens: Range<Int>, isRow: Bool) -> Bool {
        let (sql, before, after) = (self.sql, tokens.lowerBound - 1, tokens.upperBound)
        func isSign(_ index: Int) -> Bool {
            sql.tokens.indices.contains(index) && "<>=!".utf8.contains(sql.file.bytes[sql.offset(index)])
        }
        if sql.isWord(after, in: ["IN", "NOT"]) { return !isRow }
        if isSign(before) || isSign(after) || sql.isWord(after, in: ["IS", "BETWEEN"])
            || sql.isWord(before, in: ["IS", "NOT", "BETWEEN", "AND", "IN", "CASE", "WHEN"])
            || sql.isWord(before - 1, "DISTINCT")
        {
            return true
        }
        let depth = sql.depths[tokens.lowerBound]
        guard sql.isSymbol(before, "(") || sql.isSymbol(before, ","),
            let open = (0...before).last(where: { sql.depths[$0] < depth }),
            !sql.isWord(open + 1, in: ["SELECT", "VALUES", "WITH"])
        else { return false }
        let end = min(sql.end(from: after, depth: depth) + 1, sql.count)
        if sql.isWord(open - 1, in: ["COALESCE", "IFNULL"]) { return self.isOperand(open - 1..<end, isRow: false) }
        return self.isOperand(open..<end, isRow: before != open || after != end - 1)
    }
}
