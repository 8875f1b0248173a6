import TestSupport

extension FilterComparison {
    /// Returns a statement whose caller chooses the order.
    mutating func sortedStatement() -> (sql: String, isOrdered: Bool) {
        let (first, second) = (self.pick(self.definition.tables), self.pick(self.definition.tables))
        var scope: [Column] = first.columns.map { ("a.\($0.name)", $0.kind) }
        var from = self.pick(["\(first.name) a", "\(first.name) a", "(SELECT * FROM \(first.name) LIMIT 99) a"])
        // These names need no table, so an alias can have them too.
        var names = first.columns.map(\.name)
        if self.random.once(in: 3) {
            from += " \(self.pick(["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])) \(second.name) b USING (c0)"
            // In a RIGHT JOIN, SQLite 3.40 can return NULL for a VIRTUAL column that has an index.
            scope += second.columns.filter { !$0.isGenerated }.map { ("b.\($0.name)", $0.kind) }
            names = names.filter { name in name == "c0" || !second.columns.contains { $0.name == name } }
        }
        if self.random.once(in: 2) { from += " WHERE " + self.clause(scope) }
        let (x, y, alias) = (self.pick(scope).name, self.pick(scope).name, self.pick(names + ["k"]))
        let item = self.pick([x, x, "-\(x)", "\(x) COLLATE NOCASE"]) + self.pick([" AS ", " "]) + alias
        let keys = scope.map(\.name) + names + [alias, alias, alias]
        // Only ties may differ, so rows that are still tied after these terms must be equal.
        let last = "1 COLLATE BINARY, 2 COLLATE BINARY"
        let limit = self.pick(["", "", " LIMIT 3", " LIMIT 2 OFFSET 1"])
        switch self.random.below(8) {
        case 0: return ("SELECT \(item), \(y) FROM \(from) ORDER BY \(self.order(keys))", false)
        case 1:
            let inner = "SELECT \(item), \(y) AS z FROM \(from) ORDER BY \(self.order(keys)), \(last) LIMIT 3"
            return ("SELECT * FROM (\(inner)) ORDER BY \(self.order([alias, "z"])), \(last)", true)
        case 2:
            let order = self.order(["k", "count(*)", "max(\(y))"])
            return ("SELECT quote(\(x)) AS k, count(*) FROM \(from) GROUP BY 1 ORDER BY \(order), \(last)", true)
        case 3:
            let items = ["quote(\(x))", "quote(\(y))"]
            return (
                "SELECT DISTINCT \(items[0]), \(items[1]) FROM \(from) ORDER BY \(self.order(items)), \(last)", true
            )
        default: return ("SELECT \(item), \(y) FROM \(from) ORDER BY \(self.order(keys)), \(last)\(limit)", true)
        }
    }

    private mutating func order(_ keys: [String]) -> String {
        (0...self.random.below(4)).map { _ in
            let suffix =
                self.pick(["", "", "", " COLLATE NOCASE", " COLLATE BINARY"]) + self.pick(["", " ASC", " DESC"])
                + self.pick(["", "", " NULLS FIRST", " NULLS LAST"])
            return self.term(keys) + suffix
        }.joined(separator: ", ")
    }

    private mutating func term(_ keys: [String]) -> String {
        let (key, other) = (self.pick(keys), self.pick(keys))
        if self.random.once(in: 6) { return key }
        var expression = key
        if self.random.once(in: 2) {
            let value = self.parameter(.integer, isList: false)
            expression = self.pick([
                "(\(key))", "+\(key)", "-\(key)", "\(key) COLLATE NOCASE", "(\(key) COLLATE RTRIM)", "lower(\(key))",
                "CAST(\(key) AS TEXT)", "\(key) = \(other)", "\(key) || \(other) COLLATE NOCASE", "likely(\(key))",
                "\(key) IS NULL", "coalesce(\(key), \(value))", "\(key) + \(value) * \(value)", "\(key) AND 0",
                "\(key) IN ()", "1", "2", "(2)", "-1", "+2", "2 COLLATE NOCASE", "1 IS NOT NULL", "NULL", "TRUE", "'k'",
                value, "CASE WHEN \(key) THEN \(other) END", "(SELECT max(c0) COLLATE NOCASE FROM t0)",
            ])
        }
        let conditions = (0..<self.pick([1, 1, 1, 2])).map { _ in self.condition() }.joined(separator: " AND ")
        let choice = "CASE WHEN \(conditions) THEN \(expression)"
        guard self.random.once(in: 8) else { return self.pick(["\(choice) END", "\(choice) END", "(\(choice) END)"]) }
        // The order would change if these were taken for choices.
        return self.pick([
            "\(choice) ELSE \(other) END", "\(choice) WHEN \(self.condition()) THEN \(other) END",
            "\(choice) END IS CASE WHEN \(self.condition()) THEN \(other) END", "\(choice) END IS NULL",
            "CASE WHEN \(conditions) \(self.pick(["AND", "OR"])) \(other) THEN \(expression) END",
            "CASE WHEN NOT (\(conditions) AND \(self.condition())) THEN \(expression) END",
        ])
    }

    /// Returns a condition that one argument decides.
    mutating func condition() -> String {
        let literal = self.pick(["'a'", "'b'", "'3'"])
        let text = self.parameter(.text, isList: false, type: "String?")
        let value = self.parameter(self.pick([.text, .integer]), isList: false)
        let flag =
            self.random.once(in: 3)
            ? self.parameter(.integer, isList: false, type: "Int?")
            : self.parameter(.condition, isList: false, type: "Bool?")
        let condition = self.pick([
            "\(text) = \(literal)", "\(text) = \(literal)", "\(value) == \(literal)", "\(literal) = (\(text))",
            "\(text) <> \(literal)", "\(value) != \(literal)", "CAST(\(text) AS TEXT) = \(literal)", flag, flag,
            "CAST(\(flag) AS BOOLEAN)", "\(value) IS NOT NULL", "CAST(\(value) AS INTEGER) IS NULL",
        ])
        return self.pick([condition, condition, "(\(condition))", "NOT \(condition)", "NOT (\(condition))"])
    }
}
