extension DqliteQuery {
    /// Returns the query that the node must run so that a `Decimal`, `Date`, or `UUID` compares as it does in Swift, or
    /// `nil` if this query does so already. Throws an error if no query can.
    func withRightComparisons() throws(DqliteError) -> DqliteQuery? {
        let hasNumberAsText = self.bindings.values.contains(where: \.isNumberAsText)
        guard hasNumberAsText || !self.bindings.types.isEmpty, self.bindings.problem == nil else { return nil }
        let outline = SQLOutline(self.sql)
        guard outline.compares,
            hasNumberAsText && outline.computes
                || self.bindings.types.contains(where: { $0.type.mayMatter(in: outline) })
        else { return nil }
        let (tokens, valueCount) = SQLToken.all(in: self.sql)
        // The node rejects a single statement with too many values.
        guard self.bindings.count <= valueCount || SQLScanner(self.sql).hasSeveralStatements else { return nil }
        var parser = ComparisonParser(tokens, self.bindings)
        let pieces = parser.parse().pieces
        if let problem = parser.rules.problem { throw DqliteError(.invalidQuery, reason: problem) }
        guard parser.rules.hasChanged else { return nil }
        var query = DqliteQuery(unsafeSQL: "", isReadOnly: self.isReadOnly)
        for piece in pieces {
            switch piece {
            case .sql(let sql): query.sql += sql
            case .value(let value):
                query.sql += "?"
                query.bindings.append(value)
            case .number(let text):
                // Without an affinity, the number leaves the other operand as it is, so its index remains usable.
                query.sql += "(+CAST(? AS NUMERIC))"
                query.bindings.append(.text(text))
            }
        }
        return query
    }
}

extension DqliteValue {
    /// Whether the value is short text with only digits, signs, and points, as a number from a form or a URL is.
    var isNumberAsText: Bool {
        guard case .text(let text) = self, text.utf8.count <= 24 else { return false }
        return text.utf8.allSatisfy { $0 &- UInt8(ascii: "0") < 10 || "+-.".utf8.contains($0) } && Double(text) != nil
    }
}

extension TypedText {
    var isArray: Bool {
        switch self {
        case .list, .array: true
        case .decimal, .date, .day, .uuid: false
        }
    }

    /// Returns `false` if it is certain that no comparison in the SQL needs a change for this value.
    fileprivate func mayMatter(in sql: SQLOutline) -> Bool {
        switch self {
        case .decimal, .array: true
        case .list(let elements): elements.first?.mayMatter(in: sql) ?? false
        case .date: sql.computes || sql.hasJSON
        case .day: sql.computes
        case .uuid: sql.hasJSON
        }
    }
}
