/// A statement without its ORDER BY clauses, from which the types of the sorted statement are inferred.
///
/// Sorting only chooses among the same rows, but it changes SQLite's plan, and with it what the analysis can prove.
struct UnsortedStatement {
    /// The tokens of the clauses in the sorted statement.
    let omitted: Set<Int>
    let analysis: StatementAnalysis
    /// The values that the clauses use.
    private let sortingValues: Set<Int>

    /// Returns `nil` if the statement does not sort, or is invalid without sorting.
    init?(_ sorted: BoundSQL, _ database: Database, _ schema: Schema) {
        let omitted = Self.sortingTokens(sorted.sql)
        guard !omitted.isEmpty else { return nil }
        let text = sorted.numbered(omitting: omitted.contains)
        // A column without an alias is named after its text, so a reference to it must not turn into a string here.
        let analysis = database.withoutQuotedStrings { try? StatementAnalysis(text, in: database, schema) }
        guard let analysis else { return nil }
        self.omitted = omitted
        self.analysis = analysis
        self.sortingValues = Set(omitted.compactMap { sorted.values[$0] })
    }

    /// Returns the uses of the parameters. Those that the clauses use keep what the sorted statement has shown.
    func parameters(sorted: [StatementAnalysis.Parameter]) -> [StatementAnalysis.Parameter] {
        let unsorted = self.analysis.parameters(count: sorted.count)
        return sorted.indices.map { self.sortingValues.contains($0) ? sorted[$0] : unsorted[$0] }
    }

    /// Returns the tokens of each ORDER BY, except in windows, where the order defines the values.
    static func sortingTokens(_ sql: SQLText) -> Set<Int> {
        var tokens: Set<Int> = []
        for order in sql.tokens.indices where sql.isWord(order, "ORDER") {
            let depth = sql.depths[order]
            if let open = (0..<order).last(where: { sql.depths[$0] < depth }),
                sql.isWord(open - 1, in: ["OVER", "AS"]),
                !sql.isWord(open + 1, in: ["SELECT", "VALUES", "WITH"])
            {
                continue
            }
            tokens.formUnion(order..<sql.endOfOrder(at: order))
        }
        return tokens
    }
}
