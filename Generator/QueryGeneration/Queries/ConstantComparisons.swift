/// Finds a comparison whose result does not depend on its values, or only on how they are written.
///
/// SQLite sorts every number before every text, and every text before every BLOB. It converts a value only for a
/// column, and a date never looks like a number.
struct ConstantComparisons {
    private let sql: SQLText
    private let parameters: [QueryFunction.Parameter]
    /// The tokens of each parameter.
    private let tokens: [[Int]]
    private let schema: Schema
    /// The parameters whose comparisons the generator has adapted.
    private let adapted: Set<Int>

    /// The storage classes of the types that the library itself stores.
    static let classes: [String: StorageClasses] = {
        var classes: [String: StorageClasses] = ["Data": .blob, "[UInt8]": .blob]
        for name in ["Date", "Decimal", "DqliteDay", "String", "URL", "UUID"] { classes[name] = .text }
        for name in ["Bool", "Double", "DqliteMoney", "Float"] { classes[name] = .number }
        for size in ["", "8", "16", "32", "64"] { (classes["Int" + size], classes["UInt" + size]) = (.number, .number) }
        return classes
    }()

    init(_ function: QueryFunction, of query: Query, adapted: Set<Int>, _ schema: Schema) throws(Mistake) {
        self.sql = query.sql
        self.parameters = function.parameters
        self.adapted = adapted
        self.schema = schema
        self.tokens = try ParameterNumbers(query).tokens
    }

    func first(in database: Database) -> Mistake? {
        let values = self.tokens.indices.flatMap { index in self.tokens[index].map { (token: $0, value: index) } }
        let text = BoundSQL(self.sql.file.text(self.sql.range), values: values.sorted { $0 < $1 }.map(\.value))
        let fields = self.parameters.map { Self.field($0.type) }
        for operands in database.comparisons(in: text.numbered(), fields, self.schema)?.comparedOperands ?? [] {
            let places = operands.map(self.place(of:))
            let names = places.map { $0.map { " (\($0.name))" } ?? "" }
            let message =
                self.typeMismatch(operands, names) ?? self.formMismatch(operands, names)
                ?? self.decimalAsText(operands, names)
            if let message { return Mistake(self.sql.offset(places.compactMap { $0?.token }.max() ?? 0), message) }
        }
        return nil
    }

    /// Returns the values that a parameter can have.
    static func field(_ type: ValueType) -> Relation.Field {
        Relation.Field(
            classes: (type.form?.classes ?? self.classes[type.name] ?? .any) | .null,
            isNeverNumber: self.isNeverNumber(type))
    }

    private func typeMismatch(_ operands: [Interpreter.Operand], _ names: [String]) -> String? {
        let classes = operands.map { self.classes(of: $0.value) }
        guard !classes[0].intersects(classes[1]), !operands.contains(where: self.isAdapted) else { return nil }
        let sides = zip(classes, names).map { ($0 == .number ? "a number" : $0 == .blob ? "a BLOB" : "text") + $1 }
        return "SQLite compares \(sides[0]) with \(sides[1]) by their types alone, whatever their values are; convert "
            + "one side, as with CAST or unixepoch(), or give it the type and stored form of the other"
    }

    private func formMismatch(_ operands: [Interpreter.Operand], _ names: [String]) -> String? {
        let types = operands.map { $0.value.origin.typeColumn.map { self.schema.columns[$0].type } }
        for (side, other) in [(0, 1), (1, 0)] where operands[other].isFormattedNumber {
            let isDate = types[side].map { Self.isNeverNumber(ValueType($0, isOptional: false)) }
            guard isDate ?? operands[side].value.isNeverNumber else { continue }
            return "SQLite compares a date that is text\(names[side]) with a number\(names[other]); use datetime() "
                + "instead of strftime(), or write unixepoch() around the date"
        }
        guard let first = types[0], let second = types[1], first.name == second.name else { return nil }
        let forms = [first, second].map { $0.form ?? .standard }
        guard !forms[0].compares(with: forms[1]) else { return nil }
        return "SQLite compares the stored form \(forms[0].rawValue)\(names[0]) with \(forms[1].rawValue)\(names[1]) "
            + "without converting them; convert one side, or give both columns the same form"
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
        guard let column = operand.value.origin.column.map({ self.schema.columns[$0] }) else {
            return operand.writer.map { ($0.resultName, nil) }
        }
        return ("\(column.table).\(column.name)", self.sql.firstName(column.name))
    }

    // MARK: Decimals

    /// Describes a `<` between a `Decimal` that is text and a value that is no parameter.
    private func decimalAsText(_ operands: [Interpreter.Operand], _ names: [String]) -> String? {
        for (side, other) in [(0, 1), (1, 0)] where operands[other].value.parameter == 0 {
            // Text has the sign of its number, so a comparison with zero is right.
            let isZero = operands[other].writer.map { $0.opcode == .integer ? $0.p1 == 0 : $0.p4 == "0" } == true
            guard !isZero, !operands[side].hasOwnCollation, operands[side].value.classes.notNull == .text,
                let column = operands[side].value.origin.column.map({ self.schema.columns[$0] }),
                column.type.name == "Decimal", column.type.form ?? .standard == .standard,
                self.names(of: column).contains(where: self.isOrdered)
            else { continue }
            return "SQLite compares a Decimal\(names[side]) with another value\(names[other]) as text, so 10 is less "
                + "than 9; pass a parameter, write CAST(\(column.name) AS NUMERIC), or use DqliteMoney"
        }
        return nil
    }

    /// Returns the name of a column, and those that it can have in views, which report its declared type.
    private func names(of column: Schema.Column) -> [String] {
        let views: [Schema.Table] = self.schema.tables.filter { $0.isView && self.sql.firstName($0.name) != nil }
        return [column.name]
            + views.flatMap { self.schema.columns[$0.columns] }.filter { $0.declaredType == column.declaredType }.map(
                \.name)
    }

    /// Returns `true` if a name stands beside `<`, `>`, or BETWEEN, and the other side is neither a parameter nor zero.
    /// The bytecode does not show this, because it searches an index for `=` and for `>=` in the same way.
    private func isOrdered(_ name: String) -> Bool {
        let sql = self.sql
        /// Returns the token beyond the operator that begins at an index, or `nil` if that operator does not order.
        func beyond(_ index: Int, by step: Int) -> Int? {
            if sql.isWord(index, "NOT"), step > 0 { return beyond(index + 1, by: step) }
            if sql.isWord(index, "BETWEEN") { return index + step }
            var (end, sign) = (index, "")
            while self.isSign(end) { (sign, end) = (sign + sql.text(end), end + step) }
            return ["<", ">", "<=", ">=", "=<", "=>"].contains(sign) ? end : nil
        }
        return sql.tokens.indices.contains { index in
            guard sql.name(index)?.lowercased() == name.lowercased() else { return false }
            let start = sql.isSymbol(index - 1, ".") ? index - 2 : index
            return [beyond(index + 1, by: 1), beyond(start - 1, by: -1)].contains { other in
                guard let other, sql.tokens.indices.contains(other) else { return false }
                return !sql.isParameter(other) && (sql.text(other) != "0" || sql.isWord(other + 1, "AND"))
            }
        }
    }

    private func isSign(_ index: Int) -> Bool {
        self.sql.tokens.indices.contains(index) && "<>=!".utf8.contains(self.sql.file.bytes[self.sql.offset(index)])
    }

    /// Returns `true` for a `Decimal` that the function compares as a number.
    private func isAdapted(_ operand: Interpreter.Operand) -> Bool {
        // An operand can be one of several parameters, which the analysis does not list.
        let indexes = operand.value.parameter == -1 ? Array(self.parameters.indices) : operand.parameters.map { $0 - 1 }
        return indexes.contains { self.adapted.contains($0) && self.parameters[$0].type.name == "Decimal" }
    }
}

extension Database {
    func comparisons(in sql: String, _ parameters: [Relation.Field], _ schema: Schema) -> Interpreter? {
        self.analysisWithoutChecks(of: sql, schema)?.run(parameters: parameters)
    }

    /// Analyzes a statement without the comparisons in CHECK constraints, which are not its own.
    func analysisWithoutChecks(of sql: String, _ schema: Schema) -> StatementAnalysis? {
        try? self.run("PRAGMA ignore_check_constraints = ON")
        defer { try? self.run("PRAGMA ignore_check_constraints = OFF") }
        return try? StatementAnalysis(sql, in: self, schema)
    }
}
