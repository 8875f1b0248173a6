/// Finds a comparison whose result does not depend on its values.
///
/// SQLite sorts every number before every text, and every text before every BLOB. It converts a value only for a column,
/// and a date never looks like a number.
struct ConstantComparisons {
    let sql: SQLText
    let parameters: ParameterTypes
    let schema: Schema

    private static let classes: [String: StorageClasses] = {
        var classes: [String: StorageClasses] = ["Data": .blob, "[UInt8]": .blob]
        for name in ["Date", "Decimal", "DqliteDay", "String", "URL", "UUID"] { classes[name] = .text }
        for name in ["Bool", "Double", "Float"] { classes[name] = .number }
        for size in ["", "8", "16", "32", "64"] { (classes["Int" + size], classes["UInt" + size]) = (.number, .number) }
        return classes
    }()

    /// - Parameter text: The statement with its columns expanded.
    func first(in text: String, _ database: Database) -> Mistake? {
        // The comparisons in CHECK constraints are not those of the statement.
        try? database.run("PRAGMA ignore_check_constraints = ON")
        let analysis = try? StatementAnalysis(text, in: database, self.schema, .second)
        try? database.run("PRAGMA ignore_check_constraints = OFF")
        let fields = self.parameters.list.map { parameter in
            Relation.Field(classes: (parameter.type.form?.classes ?? Self.classes[parameter.type.name] ?? .any) | .null)
        }
        for comparison in analysis?.comparisons(parameters: fields) ?? [] {
            let classes = comparison.operands.map(self.classes(of:))
            guard !classes[0].intersects(classes[1]), !self.isAdaptedByClient(comparison) else { continue }
            let places = comparison.operands.map(self.place(of:))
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

    /// Returns the storage classes of an operand. INTEGER and REAL count as one.
    private func classes(of operand: Interpreter.Comparison.Operand) -> StorageClasses {
        let value = operand.value
        var types = operand.parameters.map { self.parameters.list[$0 - 1].type }
        if let column = value.origin.typeColumn.map({ self.schema.columns[$0] }) {
            // The type of such a column is only a guess.
            if column.declaredType.isEmpty, !column.isConfigured { return .any }
            types.append(ValueType(column.type, isOptional: false))
        }
        let isNeverNumber = types.allSatisfy {
            ["Date", "DqliteDay", "UUID"].contains($0.name) && $0.form?.classes ?? .text == .text
        }
        if value.isDateText || (isNeverNumber && !types.isEmpty) { return .text }
        return value.classes.intersects(.number) ? value.classes.notNull | .number : value.classes.notNull
    }

    private func place(of operand: Interpreter.Comparison.Operand) -> (name: String, token: Int?)? {
        if let number = operand.parameters.first {
            return (
                "the parameter " + self.parameters.list[number - 1].name, self.parameters.numbers.tokens[number - 1][0]
            )
        }
        guard let column = operand.value.origin.column.map({ self.schema.columns[$0] }) else { return nil }
        return ("\(column.table).\(column.name)", self.sql.firstName(column.name))
    }

    /// Returns `true` if the client makes the comparison numeric. It does so for a `Decimal` that the text shows as an
    /// operand, except that it takes a computed column of a view for one that converts an equal value itself.
    private func isAdaptedByClient(_ comparison: Interpreter.Comparison) -> Bool {
        let sql = self.sql
        if comparison.isEquality, self.schema.tables.contains(where: { $0.isView && sql.firstName($0.name) != nil }) {
            return false
        }
        func isOperator(_ index: Int) -> Bool {
            sql.isWord(index, in: ["IS", "NOT", "BETWEEN", "AND", "IN", "WHEN"])
                || (sql.tokens.indices.contains(index) && "<>=!".utf8.contains(sql.file.bytes[sql.offset(index)]))
        }
        // An operand can be one of several parameters, which the analysis does not list.
        let numbers = comparison.operands.flatMap {
            $0.value.parameter == -1 ? self.parameters.list.indices.map { $0 + 1 } : $0.parameters
        }
        return numbers.filter {
            self.parameters.list[$0 - 1].type.name == "Decimal" && self.parameters.list[$0 - 1].type.form == nil
        }
        .flatMap { self.parameters.numbers.tokens[$0 - 1] }
        .contains { token in
            let open = (0..<token).last { sql.depths[$0] < sql.depths[token] } ?? 0
            return isOperator(token - 1) || isOperator(token + 1)
                || sql.isWord(open - 1, in: ["IN", "COALESCE", "IFNULL"])
        }
    }
}
