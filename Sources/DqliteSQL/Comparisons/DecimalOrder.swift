/// Makes the ORDER BY of one SELECT agree with its comparisons of decimals.
///
/// ``ComparisonRules`` compares a TEXT column with a `Decimal` by number, but SQLite would sort it as text. With
/// `amount > ? ORDER BY amount LIMIT 10`, the next page would then skip rows.
struct DecimalOrder {
    /// The columns that are less or greater than a decimal.
    private var columns: [SQLExpression] = []
    /// The columns that are also compared as they are stored, as in a row value. The pages may rely on that order.
    private var unchanged: [SQLExpression] = []
    /// The names of the result columns, which ORDER BY prefers to the columns of the tables.
    var aliases: Set<String> = []
    /// Whether a name without a table can mean a column of `t.*` that an expression could not name in that way.
    var hasJoin: Bool = false

    /// Records `<`, `<=`, `>`, or `>=`.
    mutating func note(_ left: SQLExpression, _ right: SQLExpression) {
        self.unchanged += left.items + right.items
        for (column, value) in [(left, right), (right, left)] where column.name != nil {
            if let type = value.parameters.first?.type, type.meaning == .decimal, type.shape == .value {
                self.columns.append(column)
            } else if value.pieces.contains(where: { if case .value = $0 { true } else { false } }) {
                self.unchanged.append(column)
            }
        }
    }

    /// Returns the terms that sort a column by number, or `nil` if its term stays as it is. The last term lacks its
    /// direction, so the words that follow the column in the SQL follow this result too.
    ///
    /// - Parameter modifiers: Those words in lowercase, such as `desc nulls last`.
    func terms(for x: SQLExpression, modifiers: [String]) -> SQLExpression? {
        func isSame(_ other: SQLExpression) -> Bool {
            other.name == x.name && (other.table == x.table || other.table == nil || x.table == nil && !self.hasJoin)
        }
        guard let name = x.name, x.table != nil || !self.aliases.contains(name), self.columns.contains(where: isSame),
            !self.unchanged.contains(where: isSame)
        else { return nil }
        let (own, opposite): (String, String) = modifiers.first == "desc" ? ("DESC", "ASC") : ("ASC", "DESC")
        // Decimals with more than 15 digits can become the same number. The position of their point and then their
        // digits decide, as in the comparison.
        return """
             CAST(\(x) AS NUMERIC) \(sql: modifiers.joined(separator: " ")), \
            iif(\(x) LIKE '-%', -1, 1) * instr(\(x) || '.', '.') \(sql: own), \
            iif(\(x) LIKE '-%' AND typeof\(x) = 'text', rtrim(\(x), '0.'), NULL) \(sql: opposite), \
            iif(typeof\(x) = 'text', rtrim(\(x), '0.'), NULL)
            """
    }
}
