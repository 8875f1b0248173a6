/// The tables and subqueries of a FROM clause that SQLite has accepted, grouped as SQLite groups them.
struct FromClause {
    struct Source {
        /// The tokens of the table's name, or of the parentheses with their content.
        var tokens: Range<Int>
        /// The alias or the name of the table, or `nil` for parentheses without an alias.
        var name: String?
        /// The sources of a join in parentheses.
        var nested: [Source] = []
        var isNatural = false
        /// Whether a RIGHT or FULL join adds the source.
        var isRight = false
        var using: [String] = []

        /// The tables and subqueries that the source consists of.
        var leaves: [Source] { self.nested.isEmpty ? [self] : self.nested.flatMap(\.leaves) }
    }

    let sources: [Source]
    /// The index of the keyword FROM.
    let start: Int
    /// The index of the token after the clause.
    let end: Int

    private static let ends: [StaticString] = [
        "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "INTERSECT", "EXCEPT", "RETURNING",
    ]
    private static let joinTypes: [StaticString] = ["NATURAL", "LEFT", "RIGHT", "FULL", "OUTER", "INNER", "CROSS"]

    /// - Parameter from: The index of the keyword FROM.
    init(_ sql: SQLText, at from: Int) {
        let depth = sql.depths[from]
        let next = sql.first(from: from, depth: depth) { index in
            // WINDOW and CONFLICT can also be names.
            sql.isWord(index, in: Self.ends) || (sql.isWord(index, "WINDOW") && sql.isWord(index + 2, "AS"))
                || (sql.isWord(index, "ON") && sql.isWord(index + 1, "CONFLICT")
                    && (sql.isWord(index + 2, "DO") || sql.isSymbol(index + 2, "(")))
        }
        self.start = from
        self.end = next ?? sql.end(from: from, depth: depth)
        self.sources = Self.sources(sql, from + 1..<self.end)
    }

    /// Returns the next clause at a depth, or `nil` if there is none before the surrounding parentheses end.
    static func first(in sql: SQLText, from start: Int, depth: Int) -> FromClause? {
        sql.first(from: start, depth: depth) { sql.isWord($0, "FROM") && !sql.isWord($0 - 1, "DISTINCT") }
            .map { FromClause(sql, at: $0) }
    }

    private static func sources(_ sql: SQLText, _ tokens: Range<Int>) -> [Source] {
        var sources: [Source] = []
        var (start, type) = (tokens.lowerBound, 0..<0)
        while start < tokens.upperBound {
            let separator =
                (start + 1..<tokens.upperBound).first {
                    sql.depths[$0] == sql.depths[start] && (sql.isSymbol($0, ",") || sql.isWord($0, "JOIN"))
                } ?? tokens.upperBound
            var end = separator
            while sql.isWord(separator, "JOIN"), end > start + 1, sql.isWord(end - 1, in: self.joinTypes),
                !sql.isSymbol(end - 2, "."), !sql.isWord(end - 2, "AS")
            {
                end -= 1
            }
            for var source in self.term(sql, start..<end, isFirst: sources.isEmpty) {
                if !type.isEmpty {
                    source.isNatural = type.contains { sql.isWord($0, "NATURAL") }
                    source.isRight = type.contains { sql.isWord($0, in: ["RIGHT", "FULL"]) }
                }
                sources.append(source)
            }
            (start, type) = (separator + 1, end..<separator)
        }
        return sources
    }

    /// Returns the source between two joins. SQLite ignores parentheses around the first sources of a list, so the
    /// first term can have several.
    private static func term(_ sql: SQLText, _ tokens: Range<Int>, isFirst: Bool) -> [Source] {
        let (start, depth) = (tokens.lowerBound, sql.depths[tokens.lowerBound])
        func afterParentheses(_ open: Int) -> Int { min(sql.end(from: open + 1, depth: depth + 1) + 1, sql.count) }
        let isGroup = sql.isSymbol(start, "(")
        var next = isGroup ? afterParentheses(start) : min(start + (sql.isSymbol(start + 1, ".") ? 3 : 1), sql.count)
        var source = Source(tokens: start..<next, name: isGroup ? nil : sql.name(next - 1))
        // The arguments of a table-valued function do not change its columns.
        if !isGroup, sql.isSymbol(next, "(") { next = afterParentheses(next) }
        let hasAlias = next < tokens.upperBound && !sql.isWord(next, in: ["ON", "USING", "INDEXED", "NOT"])
        if isGroup, !sql.isWord(start + 1, in: ["SELECT", "VALUES", "WITH"]) {
            let inner = self.sources(sql, start + 1..<max(start + 1, next - 1))
            if isFirst, !hasAlias { return inner }
            if inner.count == 1 {
                // Parentheses hide the alias of a single source.
                let content = inner[0].tokens
                source.nested = inner[0].nested
                if !sql.isSymbol(content.lowerBound, "(") { source.name = sql.name(content.upperBound - 1) }
            } else {
                source.nested = inner
            }
        }
        if hasAlias { source.name = sql.name(sql.isWord(next, "AS") ? next + 1 : next) }
        if let using = tokens.first(where: { sql.depths[$0] == depth && sql.isWord($0, "USING") }) {
            source.using = (using..<tokens.upperBound).dropFirst().compactMap(sql.name)
        }
        return [source]
    }
}
