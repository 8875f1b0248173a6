/// Finds the terms of the form `(condition OR …)` in the outermost AND of each WHERE clause.
///
/// This looks only at tokens. ``OptionalFilters`` lets SQLite confirm what it finds.
struct FilterTerms {
    struct Term {
        /// The tokens of the term, with its parentheses if it has any.
        var range: Range<Int>
        /// The conditions that make the term true, whatever the row.
        var switches: [ArgumentCondition]
        /// The tokens of the other operands of OR.
        var test: Range<Int>
        /// The token WHERE.
        var clause: Int
    }

    private let sent: BoundSQL
    private let parameters: [QueryFunction.Parameter]
    private var sql: SQLText { self.sent.sql }
    /// The terms in order. None is inside another one.
    private(set) var terms: [Term] = []
    /// The tokens that were taken for whole expressions. If that is right, parentheses around them change nothing.
    private(set) var operands: [Range<Int>] = []

    init(_ sent: BoundSQL, _ parameters: [QueryFunction.Parameter]) {
        self.sent = sent
        self.parameters = parameters
        let sql = sent.sql
        // After a parenthesis, WHERE belongs to the FILTER of an aggregate, for which no index helps.
        for clause in sql.tokens.indices where sql.isWord(clause, "WHERE") && !sql.isSymbol(clause - 1, "(") {
            guard !self.terms.contains(where: { $0.range.contains(clause) }) else { continue }
            let depth: Int = sql.depths[clause]
            let end: Int =
                sql.first(from: clause + 1, depth: depth, where: self.endsClause) ?? sql.end(from: clause, depth: depth)
            self.search(clause + 1..<end, clause: clause)
        }
        self.terms.sort { $0.range.lowerBound < $1.range.lowerBound }
    }

    /// Returns the number of tokens of `:x IS NULL` or `:x ISNULL` that begins at a token, or `nil` for other SQL.
    static func lengthOfNullTest(at token: Int, in sql: SQLText) -> Int? {
        guard sql.isParameter(token) else { return nil }
        if sql.isWord(token + 1, "ISNULL") { return 2 }
        return sql.isWord(token + 1, "IS") && sql.isWord(token + 2, "NULL") ? 3 : nil
    }

    private func endsClause(_ token: Int) -> Bool {
        let words: [StaticString] = [
            "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "INTERSECT", "EXCEPT", "RETURNING", "ON",
        ]
        // The other two keywords can also be names.
        return self.sql.isWord(token, in: words)
            || self.sql.isWord(token, "WINDOW") && self.sql.isWord(token + 2, "AS")
            || self.sql.isWord(token, "DO") && self.sql.isWord(token + 1, in: ["UPDATE", "NOTHING"])
    }

    /// Searches an expression that must be true for a row to pass the clause.
    private mutating func search(_ range: Range<Int>, clause: Int) {
        let inner = self.sql.withoutParentheses(range)
        guard !inner.isEmpty else { return }
        let count: Int = self.terms.count
        var operands: [Range<Int>] = self.sql.split(inner, at: "OR")
        if operands.count == 1 {
            operands = self.sql.split(inner, at: "AND")
            for operand in operands where operands.count > 1 { self.search(operand, clause: clause) }
        } else {
            var conditions = operands.map { ArgumentCondition.parse($0, in: self.sent, self.parameters) }
            // A filter needs a test.
            if !conditions.contains(nil) { conditions = conditions.map { $0?.test == .isNull ? $0 : nil } }
            guard let first = conditions.firstIndex(of: nil), let last = conditions.lastIndex(of: nil),
                case let switches = (conditions[..<first] + conditions[(last + 1)...]).compactMap(\.self),
                !switches.isEmpty
            else { return }
            let test: Range<Int> = operands[first].lowerBound..<operands[last].upperBound
            self.terms.append(Term(range: range, switches: switches, test: test, clause: clause))
        }
        if self.terms.count > count { self.operands += [range] + operands }
    }
}
