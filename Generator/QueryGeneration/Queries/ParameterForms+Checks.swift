internal import DqliteSQL

/// Finds the comparisons that no form of a parameter makes right.
extension ParameterForms {
    func offset(of index: Int) -> Int {
        let tokens = try? ParameterNumbers(self.query).tokens[self.sources[index]]
        return self.query.sql.offset(tokens?.first ?? 0)
    }

    /// Finds text that the statement filters as numbers, but sorts as text, or the reverse.
    func pagingMistake(_ adapted: AdaptedSQL) -> Mistake? {
        let (keys, sql) = (self.interpreter?.sortKeys ?? [], self.query.sql)
        for index in adapted.orderedWithText.union(adapted.orderedAsText).sorted() {
            guard let origin = self.comparisons(of: index).first?.other.value.origin else { continue }
            let column = origin.column.map { self.schema.columns[$0] }
            // With the index of a constraint, SQLite needs no sorter.
            let names = UnsortedStatement.sortingTokens(sql).filter {
                sql.name($0)?.lowercased() == column?.name.lowercased() ?? ""
            }
            let sortsText =
                names.contains { sql.depths[$0] == 0 && !sql.isSymbol($0 + 1, "+") && !sql.isSymbol($0 + 1, "*") }
                || keys.contains { $0.origin == origin && $0.classes.notNull == .text }
            let filtersText = adapted.orderedAsText.contains(index)
            guard filtersText ? !sortsText && !names.isEmpty : sortsText else { continue }
            let name = column.map { "\($0.table).\($0.name)" } ?? "this value"
            let (filtered, sorted) = filtersText ? ("text", "a number") : ("a number", "text")
            return Mistake(
                self.offset(of: index),
                "\(name) is compared as \(filtered), but sorted as \(sorted), so pages would miss rows; use "
                    + "DqliteMoney or a collation for decimals"
            )
        }
        return nil
    }

    /// Finds a number that SQLite turns into text to compare it with a column of decimals.
    func decimalWithNumber() -> Mistake? {
        for (text, other) in self.sides where other.value.parameter == 0 && !text.hasOwnCollation {
            guard let column = text.value.origin.column.map({ self.schema.columns[$0] }), Self.isDecimalText(column),
                text.value.classes.notNull == .text, let writer = other.writer,
                [.add, .subtract, .multiply, .divide].contains(writer.opcode)
                    // Text has the sign of its number, so a comparison with zero is right.
                    || text.isOrdered && (writer.opcode == .real || writer.opcode == .integer && writer.p1 != 0)
            else { continue }
            return Mistake(
                self.query.sql.offset(self.query.sql.firstName(column.name) ?? 0),
                "SQLite compares a Decimal (\(column.table).\(column.name)) with \(writer.resultName) as text, "
                    + "so 10 is less than 9; pass the value as a parameter, write CAST(\(column.name) AS NUMERIC), or "
                    + "use DqliteMoney")
        }
        return nil
    }

    /// Finds a parameter that reaches a comparison on a way that no rule follows, such as through a common table.
    func unadaptedParameter(_ indexes: [Int], _ types: [ValueType], _ sql: AdaptedSQL) -> Mistake? {
        for index in indexes where !sql.adapted.contains(index) && !sql.orderedAsText.contains(index) {
            guard let type = Self.parameter(types[index]), type.shape != .array, type.meaning != .day,
                self.comparisons(of: index).contains(where: { own, other in
                    let kind = self.kind(of: other, comparedWith: own, type.meaning)
                    return kind == .json || kind == .text && own.isOrdered
                })
            else { continue }
            let name = self.function.parameters[self.sources[index]].name
            return Mistake(
                self.offset(of: index),
                "\(name) reaches a comparison that needs another form of it; write :\(name) in that comparison itself, "
                    + "or, if the stored form is enough, write \"-- comparisons: unchanged\"")
        }
        return nil
    }

    mutating func checkArithmetic() {
        for index in self.interpreter?.computedColumns.sorted() ?? []
        where Self.isDecimalText(self.schema.columns[index]) {
            let column = self.schema.columns[index]
            let finding = Mistake(
                self.query.sql.offset(self.query.sql.firstName(column.name) ?? 0),
                "SQLite computes \(column.table).\(column.name) with about 15 digits, and stores text such as 0.0, "
                    + "which equals no Decimal; compute it in Swift, or use DqliteMoney")
            self.findings.append((.digits, finding))
        }
    }

    /// Finds arrays whose elements may reach a comparison on a way that no rule follows.
    mutating func checkArrays(_ indexes: [Int]) {
        let meetsColumn = self.interpreter?.comparedOperands.contains { operands in
            operands.contains { $0.value.isJSON }
                && operands.contains { $0.value.origin.column != nil && !$0.value.isJSON }
        }
        guard let index = indexes.first, meetsColumn == true, self.comparisons(of: index).isEmpty,
            self.function.parameters[self.sources[index]].type.identifiers.last != "DqliteDay"
        else { return }
        let name = self.function.parameters[self.sources[index]].name
        let finding = Mistake(
            self.offset(of: index),
            "the elements of \(name) have another form in JSON than in a column, so they may match no row; "
                + "write IN (:\(name)), and annotate the type of one element")
        self.findings.append((.comparison, finding))
    }
}
