/// Finds the ORDER BY clauses with terms of the form `CASE WHEN condition THEN expression END`, and what a function can
/// send in their place.
///
/// If its condition does not hold, such a term is NULL for all rows, and sorts nothing. Otherwise, it has the value of
/// its expression. But ORDER BY reads a bare expression differently: a column brings its collation, a name is first an
/// alias, and an integer is the number of a column. SQLite must therefore confirm each replacement.
struct OrderTerms {
    struct Term {
        /// The tokens that the term replaces, which begin with the ORDER BY or the comma before it.
        var range: Range<Int>
        /// The term is sent if all of them hold.
        var conditions: [ArgumentCondition] = []
        /// The tokens to send.
        var kept: Range<Int>
        /// The SQL before and after them.
        var ends = ("", "")
    }

    /// A SELECT that is not compound.
    private struct Select {
        /// The tokens from SELECT to the end of ORDER BY.
        var range: Range<Int>
        var isDistinct: Bool
        var items: [Range<Int>]
        /// The tokens of the FROM clause, with its keyword.
        var from: Range<Int>
        var isGrouped: Bool
        /// The tokens after ORDER BY.
        var order: Range<Int>
    }

    /// The collation that marks the sorter of the clause in question.
    private static let mark = "dqlite_sorter"

    /// The statement, with numbers that do not change if a part of it is missing.
    private let sql: SQLText
    private let database: Database
    private let sent: BoundSQL
    private let parameters: [QueryFunction.Parameter]

    /// Returns all terms of these clauses, in order.
    ///
    /// - Parameter taken: The tokens of the optional filters. A clause that overlaps them stays as it is.
    static func all(
        in sent: BoundSQL, _ parameters: [QueryFunction.Parameter], taken: [Range<Int>], _ database: Database
    ) -> [Term] {
        guard sent.sql.tokens.indices.contains(where: { sent.sql.isWord($0, "CASE") }) else { return [] }
        let search = OrderTerms(sql: SQLText(sent.numbered()), database: database, sent: sent, parameters: parameters)
        var found: [Term] = []
        for order in sent.sql.tokens.indices where sent.sql.isWord(order, "ORDER") {
            guard let select = search.select(sortedAt: order),
                !(taken + found.map(\.range)).contains(where: select.order.overlaps)
            else { continue }
            found += search.terms(of: select)
        }
        return found
    }

    /// Returns `nil` for the order of a window, of an aggregate, of a compound SELECT, or of a write.
    private func select(sortedAt order: Int) -> Select? {
        let (sql, depth) = (self.sql, self.sql.depths[order])
        let opening = (0..<order).last { sql.depths[$0] < depth } ?? -1
        let own = (opening + 1..<order).filter { sql.depths[$0] == depth }
        guard let start = own.first(where: { sql.isWord($0, "SELECT") }),
            !own.contains(where: { sql.isWord($0, in: ["UNION", "INTERSECT", "EXCEPT"]) })
        else { return nil }
        let clauses = own.filter { token in
            token > start && sql.isWord(token, in: ColumnExpansion.endsOfItems) && !sql.isWord(token - 1, "DISTINCT")
                && (!sql.isWord(token, "WINDOW") || sql.isWord(token + 2, "AS"))
        }
        guard let from = clauses.first, sql.isWord(from, "FROM") else { return nil }
        let end = sql.endOfOrder(at: order)
        let first = start + (sql.isWord(start + 1, in: ["DISTINCT", "ALL"]) ? 2 : 1)
        return Select(
            range: start..<end, isDistinct: sql.isWord(start + 1, "DISTINCT"), items: sql.items(first..<from),
            from: from..<(clauses.dropFirst().first ?? order), isGrouped: clauses.contains { sql.isWord($0, "GROUP") },
            order: order + 2..<end)
    }

    private func terms(of select: Select) -> [Term] {
        var terms: [Term] = []
        for item in self.sql.items(select.order) {
            let range = item.lowerBound - (terms.isEmpty ? 2 : 1)..<item.upperBound
            var term = Term(range: range, kept: item)
            var key = item.lowerBound..<self.endOfExpression(in: item)
            if let (conditions, expression) = self.choice(key), self.canOmit(expression, of: select),
                let collation = self.collation(of: self.sql.text(key), select),
                self.program(sortedBy: self.text(key, enclosing: expression), select)
                    == self.program(sortedBy: self.sql.text(key), select)
            {
                term.conditions = conditions
                let suffix = self.sql.file.text(self.sql.tokens[key.upperBound - 1].range.upperBound..<self.end(item))
                let hasCollation = self.sql.isWord(key.upperBound, "COLLATE")
                if let (open, close) = self.ends(of: expression, collation, beforeCollation: hasCollation, select) {
                    term.kept = expression
                    term.ends = (open, close + suffix)
                }
                key = expression
            }
            // DISTINCT sorts by any one of the rows that it merges, and another plan could choose another one.
            if select.isDistinct, !self.isSelected(key, by: select) { return [] }
            terms.append(term)
        }
        return terms.contains { !$0.conditions.isEmpty } ? terms : []
    }

    // MARK: Tokens

    private func end(_ tokens: Range<Int>) -> Int { self.sql.tokens[tokens.upperBound - 1].range.upperBound }

    private func text(_ tokens: Range<Int>, enclosing inner: Range<Int>) -> String {
        "\(self.sql.text(tokens.lowerBound..<inner.lowerBound)) (\(self.sql.text(inner))) "
            + self.sql.text(inner.upperBound..<tokens.upperBound)
    }

    /// Returns the token at which the collation, the direction, and the place of NULL begin.
    private func endOfExpression(in term: Range<Int>) -> Int {
        var end = term.upperBound
        if term.count > 2, self.sql.isWord(end - 2, "NULLS") { end -= 2 }
        if end - 1 > term.lowerBound, self.sql.isWord(end - 1, in: ["ASC", "DESC"]) { end -= 1 }
        while end - 2 > term.lowerBound, self.sql.isWord(end - 2, "COLLATE") { end -= 2 }
        return end
    }

    /// Returns the conditions and the tokens between THEN and the last END, which may be more than one expression.
    private func choice(_ key: Range<Int>) -> ([ArgumentCondition], Range<Int>)? {
        let (sql, key) = (self.sql, self.sql.withoutParentheses(key))
        guard sql.isWord(key.lowerBound, "CASE"), sql.isWord(key.lowerBound + 1, "WHEN"),
            sql.isWord(key.upperBound - 1, "END"), let then = key.first(where: { sql.isWord($0, "THEN") }),
            let conditions = self.conditions(key.lowerBound + 2..<then)
        else { return nil }
        return (conditions, sql.withoutParentheses(then + 1..<key.upperBound - 1))
    }

    /// Returns the operands of AND, or `nil` unless each is a condition on an argument.
    private func conditions(_ tokens: Range<Int>) -> [ArgumentCondition]? {
        let operands = self.sql.split(self.sql.withoutParentheses(tokens), at: "AND")
        let conditions = operands.compactMap { ArgumentCondition.parse($0, in: self.sent, self.parameters) }
            .filter { self.parameters[$0.parameter].kind == .value }
        return conditions.count == operands.count ? conditions : nil
    }

    private func isSelected(_ expression: Range<Int>, by select: Select) -> Bool {
        let words = expression.map { self.sql.text($0) }
        return select.items.contains { item in
            let expression = item.dropLast(self.sql.isWord(item.upperBound - 2, "AS") ? 2 : 0)
            return expression.map { self.sql.text($0) } == words
        }
    }

    // MARK: Questions for SQLite

    /// Returns `true` if nothing but the order depends on the presence of an expression.
    private func canOmit(_ expression: Range<Int>, of select: Select) -> Bool {
        let sql = self.sql
        // `min` and `max` choose the row from which a group takes its other columns, and a window sorts the rows that
        // other windows number.
        let choosesRows = expression.contains { token in
            guard ["min", "max"].contains(sql.name(token)?.lowercased()), sql.isSymbol(token + 1, "(") else {
                return sql.isWord(token, "OVER")
            }
            let arguments = sql.items(token + 2..<sql.end(from: token + 2, depth: sql.depths[token] + 1))
            return arguments.count == 1 && (select.isGrouped || !sql.isWord(expression.lowerBound + 1, "SELECT"))
        }
        guard !choosesRows else { return false }
        // Without its last reference to the outer query, a subquery would run once instead of for each row.
        return sql.depths[select.range.lowerBound] == 0
            || [sql.text(select.range), "SELECT \(sql.text(expression)) \(sql.text(select.from))"].contains {
                self.database.compiles("\(sql.withClause) \($0)").strictly
            }
    }

    /// Returns the SQL around an expression with which it sorts as it does inside CASE, or `nil` if there is none.
    private func ends(
        of expression: Range<Int>, _ collation: [String], beforeCollation: Bool, _ select: Select
    ) -> (String, String)? {
        let sql = self.sql
        // SQLite's parser reduces some expressions to an integer, such as `x AND 0`, or `x IN ()` for an empty list.
        // Which ones depends on its version.
        guard let first = expression.first(where: { sql.tokens[$0].kind != .symbol }),
            ![.number, .string].contains(sql.tokens[first].kind),
            !expression.contains(where: { sql.isWord($0, in: ["AND", "IN"]) }),
            let table = self.qualifier(for: expression, select)
        else { return nil }
        let isName = expression.count == 1 || expression.count == 3 && sql.isSymbol(first + 1, ".")
        let enclosed = isName ? (table, "") : ("(" + table, ")")
        // A collation after END overrides all others.
        if beforeCollation { return enclosed }
        // COLLATE would keep an index from serving both GROUP BY and ORDER BY, so only add it where it matters.
        return [(table, ""), (enclosed.0, enclosed.1 + " COLLATE BINARY")].first {
            self.collation(of: $0 + sql.text(expression) + $1, select) == collation
        }
    }

    /// Returns the text that must precede an expression so that ORDER BY does not take it for an alias with another
    /// meaning, or `nil` if no text does that.
    private func qualifier(for expression: Range<Int>, _ select: Select) -> String? {
        let sql = self.sql
        var core = expression
        while core.count > 2, sql.isWord(core.upperBound - 2, "COLLATE") {
            core = sql.withoutParentheses(core.dropLast(2))
        }
        guard core.count == 1, let name = sql.name(core.lowerBound)?.lowercased() else { return "" }
        // The columns of `*` count as aliases.
        let item = select.items.first { item in
            let last = item.upperBound - 1
            return sql.isSymbol(last, "*")
                || item.count > 1 && !sql.isSymbol(last - 1, ".") && sql.name(last)?.lowercased() == name
        }
        guard let item else { return "" }
        func program(_ text: String) -> [[String]]? { self.program(sortedBy: "+(\(text))", select) }
        guard let meant = program(sql.text(core)) else { return nil }
        let aliased = item.dropLast(sql.isWord(item.upperBound - 2, "AS") ? 2 : 1)
        // Names that differ beyond ASCII are not the same alias, and a later item could be the one that counts.
        if name.allSatisfy(\.isASCII), sql.text(item.upperBound - 1).allSatisfy(\.isASCII),
            program(sql.text(aliased)) == meant
        {
            return ""
        }
        guard core.lowerBound == expression.lowerBound else { return nil }
        return select.from.lazy.filter { sql.name($0) != nil }.map { sql.text($0) + "." }
            .first { program($0 + sql.text(core)) == meant }
    }

    /// Returns the program of the statement if a clause has a marked term and one other term. No index can serve it.
    private func program(sortedBy term: String, _ select: Select) -> [[String]]? {
        self.database.declareCollation(Self.mark)
        return self.database.program(
            of: "\(self.sql.text(0..<select.order.lowerBound)) random() COLLATE \(Self.mark), \(term) "
                + self.sql.text(select.order.upperBound..<self.sql.count))
    }

    /// Describes the collation of a term, or returns `nil` if the term is invalid or SQLite has nothing to sort.
    private func collation(of term: String, _ select: Select) -> [String]? {
        // P4 lists the keys of a sorter, as in `k(2,dqlite_sorter,NOCASE)`.
        let keys = self.program(sortedBy: term, select)?.map { $0[4] }.filter { $0.hasPrefix("k(2,\(Self.mark),") }
        return keys?.isEmpty == false ? keys : nil
    }
}
