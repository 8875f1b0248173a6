/// Finds values that do not fit the columns in which a statement stores them, or with which it compares them.
struct ValueChecks {

    let statement: TracedStatement
    /// A database for evaluating expressions.
    let scratch: Database
    private var flow: DataFlow { self.statement.flow }

    /// - Parameter checksForms: Whether to compare the stored forms of values.
    func report(checksForms: Bool, _ diagnostics: inout Diagnostics) {
        let kinds: [(StatementFinding, [Mistake])] = [
            (.form, checksForms ? TimeChecks(self.statement, self.scratch).findings + self.copiedForms : []),
            (.fraction, self.storedFractions + self.comparedFractions + self.returnedFractions + self.amountsInJSON),
            (.null, self.nulls + NullExpressions(sql: self.statement.query.sql, scratch: self.scratch).findings),
            (.digits, self.unroundedDecimals), (.enum, self.unknownCases), (.order, self.constantOrders),
        ]
        var seen: Set<String> = []
        for (kind, findings) in kinds {
            for finding in findings where seen.insert(finding.message).inserted {
                diagnostics.finding(kind, in: self.statement.query, finding.offset, finding.message)
            }
        }
    }

    private var nulls: [Mistake] {
        self.flow.calculations.compactMap { check in
            guard let instruction = self.flow.instruction(check), instruction.opcode == .haltIfNull,
                self.flow.operands(of: check)[0].classes.isOnlyNull
            else { return nil }
            let schema: Schema = self.statement.schema
            let key: String? = schema.columns.first { "\($0.table).\($0.name)" == instruction.p4 }
                .flatMap { WriteChecks.advice(forKey: $0, schema) }
            return Mistake(
                self.statement.query.sql.offset(0),
                "\(instruction.p4) is NOT NULL, but gets no value, so this statement can never store its row; "
                    + (key ?? "give the column a value or a default"))
        }
    }

    /// Finds a calculation that is stored in a column such as DECIMAL(12, 2). Other databases round it to that scale.
    private var unroundedDecimals: [Mistake] {
        func isInexact(_ source: Source) -> Bool {
            let (name, operands): (String, [Value]) = (self.flow.operation(source), self.flow.operands(of: source))
            // SQLite compiles `-a` as `0 - a`.
            if name == "-", operands[0].sortedSources.map(self.flow.literal) == ["0"] { return false }
            return name == "avg"
                || ["+", "-", "*", "/", "sum", "total"].contains(name)
                    && operands.contains { $0.classes.intersects(.real | .text) }
        }
        return self.statement.stores.compactMap { index, value -> Mistake? in
            let column: Schema.Column = self.statement.schema.columns[index]
            let keys: [String] = TypeMap.keys(column.declaredType)
            guard ["DECIMAL", "NUMERIC"].contains(keys[1]), !column.type.isCents,
                let scale = Int(keys[0].drop { $0 != "," }.dropFirst().dropLast()), scale > 0,
                self.flow.leaves(
                    of: value.sortedSources, through: { ["min", "max", "abs"].contains(self.flow.operation($0)) }
                )
                .contains(where: isInexact)
            else { return nil }
            return Mistake(
                self.statement.offset(of: .column(index)),
                "\(column.fullName) has the type \(column.declaredType), but SQLite does not round to it, so 0.1 + 0.2 "
                    + "is not stored as 0.3; write round(…, \(scale)) around the value")
        }
    }

    /// Copies between columns that store UUIDs or amounts in different forms.
    private var copiedForms: [Mistake] {
        func describe(_ source: Source) -> (kind: String, form: StoredForm)? {
            guard source.column != nil, let type = self.statement.type(of: source) else { return nil }
            if type.isCents { return ("Decimal", .cents) }
            return ["Decimal", "UUID"].contains(type.name) ? (type.name, type.form ?? .standard) : nil
        }
        return self.statement.stores.flatMap { column, value in
            value.sortedSources.compactMap { source -> Mistake? in
                guard let new = describe(source), let own = describe(.column(column)), new.kind == own.kind,
                    new.form != own.form
                else { return nil }
                return Mistake(
                    self.statement.offset(of: .column(column)),
                    "\(self.statement.name(of: .column(column))) has the stored form \(own.form.rawValue), "
                        + "but receives \(new.form.rawValue) (\(self.statement.name(of: source))); convert the value")
            }
        }
    }

    // MARK: Cents

    private var storedFractions: [Mistake] {
        self.statement.stores.compactMap { column, value -> Mistake? in
            guard self.statement.schema.columns[column].type.isCents else { return nil }
            if let mistake = self.checkConstants(in: value.sortedSources, beside: .column(column)) { return mistake }
            guard self.canHaveFraction(value) else { return nil }
            let hasUnit: Bool = self.flow.inputs(of: value.sortedSources).contains(where: self.isCents)
            return Mistake(
                self.statement.offset(of: .column(column)),
                "\(self.statement.name(of: .column(column))) contains cents, but can receive a fraction, which "
                    + "cannot be read; \(hasUnit ? "" : "convert whole units to cents, and ")"
                    + "write round() around the value")
        }
    }

    private var comparedFractions: [Mistake] {
        self.flow.comparisons.compactMap { comparison -> Mistake? in
            let terms: [Source] = self.flow.terms(of: comparison.sides.flatMap(\.sortedSources))
            return terms.first(where: self.isCents).flatMap { self.checkConstants(in: terms, beside: $0) }
        }
    }

    private func isCents(_ source: Source) -> Bool { self.statement.type(of: source)?.isCents == true }

    /// Finds a constant such as `19.99`, `5.00`, or `'19.99'` that is an amount, and not a factor.
    private func checkConstants(in sources: [Source], beside cents: Source) -> Mistake? {
        let constant: String? = self.flow.terms(of: sources).compactMap(self.flow.literal).first {
            self.scratch.literal(of: "CAST(\($0) AS REAL) <> round(\($0)) OR instr(\($0), '.') AND \($0)") == "1"
        }
        guard let constant else { return nil }
        return Mistake(
            self.statement.offset(of: cents),
            "\(self.statement.name(of: cents)) contains cents, but \(constant) has decimals; "
                + "write the amount in cents, such as 1999 for 19.99")
    }

    /// Finds a bare number beside a JSON property, as in `info ->> 'fee' + :more`. The build cannot see whether the
    /// property is a `DqliteMoney`, so it asks if the program has cents, or its own type for a named column.
    private var amountsInJSON: [Mistake] {
        func isOwnType(_ column: Schema.Column) -> Bool {
            (column.isConfigured || column.type.form == .json) && self.statement.query.sql.firstName(column.name) != nil
        }
        let groups: [[Source]] =
            self.flow.calculations.map { [$0] } + self.flow.comparisons.map { $0.sides.flatMap(\.sortedSources) }
        return groups.map(self.flow.terms).flatMap { terms -> [Mistake] in
            guard terms.map(self.flow.operation).contains(where: ["->>", "json_extract"].contains),
                self.statement.schema.hasCents || self.statement.schema.columns.contains(where: isOwnType)
            else { return [] }
            return terms.compactMap(\.parameter).compactMap { index -> Mistake? in
                let parameter: QueryFunction.Parameter = self.statement.function.parameters[index]
                guard !parameter.isAnnotated, !parameter.hasColumn, self.statement.isNumber(parameter.type),
                    parameter.type.name != SwiftType.value.name
                else { return nil }
                return Mistake(
                    self.statement.offset(of: .parameter(index)),
                    "an amount in JSON counts cents, but \(parameter.name) is "
                        + "a bare number; write \"-- param: \(parameter.name) DqliteMoney\" for an amount")
            }
        }
    }

    /// A column converts a REAL without a fraction to an INTEGER, but a result does not.
    private var returnedFractions: [Mistake] {
        let sql: SQLText = self.statement.query.sql
        return zip(self.statement.function.columns, self.flow.results)
            .filter { $0.type.isCents && ($1.classes.notNull == .real || self.canHaveFraction($1)) }
            .map { column, _ in
                Mistake(
                    sql.offset(sql.firstName(column.name) ?? 0),
                    "\(column.name) can be a REAL, which cannot be read as cents; write CAST(round(…) AS INTEGER)")
            }
    }

    private func canHaveFraction(_ value: Value) -> Bool {
        func isReal(_ value: Value) -> Bool { value.classes.notNull == .real }
        func createsFraction(_ source: Source) -> Bool {
            if let type = self.statement.type(of: source) {
                return ["Double", "Float", "Decimal"].contains(type.name) && !type.isCents
            }
            if let number = self.flow.literal(source).flatMap(Double.init) { return number != number.rounded() }
            let name: String = self.flow.operation(source)
            if name == "/" { return self.flow.operands(of: source).contains(where: isReal) }
            return name == "avg" || name != "round" && FunctionCall.rules[name]?.classes == .real
        }
        func isWhole(_ source: Source) -> Bool {
            let name: String = self.flow.operation(source)
            if name == "round" {
                return self.flow.operands(of: source).dropFirst().flatMap(\.sortedSources).allSatisfy {
                    self.flow.literal($0) == "0"
                }
            }
            let declared: DeclaredFunction? = self.statement.schema.functions.first { $0.name == name }
            return ["ceil", "ceiling", "floor", "trunc", "count", "%"].contains(name)
                || self.flow.castType(source) == "INTEGER"
                || (declared?.result.notNull ?? FunctionCall.rules[name]?.classes) == .integer
        }
        return self.flow.leaves(of: value.sortedSources) { !isWhole($0) && !createsFraction($0) }.contains(
            where: createsFraction)
    }

    // MARK: Enums

    private var unknownCases: [Mistake] {
        var pairs: [(column: Int, value: Value)] = self.statement.stores
        for comparison in self.flow.comparisons where comparison.isEquality {
            for (own, other) in zip(comparison.sides, comparison.sides.reversed()) {
                // In `coalesce(state, 'none') = 'none'`, the constant is not meant for the column.
                if own.sortedSources.count == 1, let column = own.sortedSources[0].column {
                    pairs.append((column, other))
                }
            }
        }
        return pairs.flatMap { index, value -> [Mistake] in
            let column: Schema.Column = self.statement.schema.columns[index]
            guard let list = column.enumValues else { return [] }
            let (type, collation): (String, String) = (
                column.type.classes == .integer ? "NUMERIC" : "TEXT", Schema.quoted(column.collation)
            )
            return value.sortedSources.compactMap(self.flow.literal)
                .filter { self.scratch.literal(of: "CAST(\($0) AS \(type)) COLLATE \(collation) IN (\(list))") == "0" }
                .map {
                    Mistake(
                        self.statement.offset(of: .column(index)),
                        "\($0) is not a case of \(column.type.name) (\(column.table).\(column.name)); "
                            + "use one of \(list)"
                    )
                }
        }
    }

    // MARK: Sorting

    private var constantOrders: [Mistake] {
        let sql: SQLText = self.statement.query.sql
        return sql.tokens.indices.filter { sql.isWord($0, "ORDER") }.flatMap { order -> [Mistake] in
            sql.items(order + 2..<sql.endOfOrder(at: order)).compactMap { term in
                let expression: [Int] = term.prefix { !sql.isWord($0, in: ["ASC", "DESC", "COLLATE", "NULLS"]) }
                    .filter { !sql.isSymbol($0, "(") && !sql.isSymbol($0, ")") }
                guard expression.count == 1, sql.isParameter(expression[0]) else { return nil }
                return Mistake(
                    sql.offset(expression[0]),
                    "a parameter is a value, not the name of a column, so it sorts nothing; write a term for each "
                        + "order, as in \"CASE WHEN :sort = 'name' THEN name END\"")
            }
        }
    }
}
