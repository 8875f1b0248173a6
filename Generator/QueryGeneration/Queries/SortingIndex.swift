/// An index with which SQLite would not have to sort the rows of a statement.
///
/// SQLite decides that: this creates each likely index in a copy of the database, and asks for the plan again. No index
/// helps to sort groups by their sums, or the rows of a range by another column.
struct SortingIndex {
    /// The table and the terms, such as `book (author, title DESC)`.
    let definition: String

    /// Returns `nil` if no index saves a sort.
    ///
    /// - Parameters:
    ///   - steps: The plan of the statement.
    ///   - needsLimit: Whether to consider only the ORDER BY clauses that have a LIMIT.
    init?(
        _ text: String, steps: [String], needsLimit: Bool, in catalog: Catalog, _ settings: Configuration?
    ) {
        let (sql, sorts): (SQLText, Int) = (SQLText(text), Self.sorts(in: steps))
        let orders: [[String]] = sql.tokens.indices.filter { sql.isWord($0, "ORDER") && sql.isWord($0 + 1, "BY") }
            .filter { !needsLimit || sql.isWord(sql.endOfOrder(at: $0), "LIMIT") }
            .map { sql.items($0 + 2..<sql.endOfOrder(at: $0)).map { Self.term($0, sql) } }
        guard sorts > 0, !orders.isEmpty else { return nil }
        var (copy, ignored) = (Database(), Diagnostics())
        if let settings { copy.define(settings, &ignored) }
        FunctionCall.declareVariadic(in: copy)
        try? copy.copy(catalog.database)
        for step in steps {
            let words: [Substring] = step.split(separator: " ")
            guard words.count > 1, words[0] == "SCAN" || words[0] == "SEARCH",
                let (table, _) = QueryPlan.table(String(words[1]), sql, catalog.schema)
            else { continue }
            // A search ends with its conditions, as in `(author=? AND year>?)`.
            let equal: [String] = words.compactMap { word in
                let condition: Substring = word.trimmingPrefix("(").prefix { $0 != ")" }
                return condition.hasSuffix("=?") ? Self.name(String(condition.dropLast(2)), copy) : nil
            }
            for order in orders {
                let terms: String = (equal + order.filter { !equal.contains($0) }).joined(separator: ", ")
                let definition = "\(Self.name(table, copy)) (\(terms))"
                guard (try? copy.run("CREATE INDEX `dqlite sorting` ON " + definition)) != nil else { continue }
                let plan: [String]? = try? QueryPlan.steps(of: text, in: copy)
                try? copy.run("DROP INDEX `dqlite sorting`")
                guard let plan, Self.sorts(in: plan) < sorts else { continue }
                self.definition = definition
                return
            }
        }
        return nil
    }

    private static func sorts(in steps: [String]) -> Int {
        steps.count { $0.hasPrefix("USE TEMP B-TREE FOR ") && $0.hasSuffix(" BY") }
    }

    /// Returns a term of ORDER BY as CREATE INDEX takes it: without the names of tables, and without NULLS.
    private static func term(_ tokens: Range<Int>, _ sql: SQLText) -> String {
        let end: Int = tokens.upperBound - (sql.isWord(tokens.upperBound - 2, "NULLS") ? 2 : 0)
        let term = SQLText(sql.text(tokens.lowerBound..<max(tokens.lowerBound, end)))
        return term.text { term.isSymbol($0, ".") || term.isSymbol($0 + 1, ".") ? "" : nil }
    }

    /// Returns a name in quotes if it needs them.
    private static func name(_ name: String, _ database: Database) -> String {
        SQLText(name).count == 1 && (try? database.prepare("SELECT 1 AS " + name)) != nil
            ? name : name.enclosed(in: "\"")
    }
}
