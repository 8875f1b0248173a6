extension SQLText {
    /// Returns a SELECT that reads all columns of the rows that a valid UPDATE would change, and computes their new
    /// values. It has the same parameters. Returns `nil` if the UPDATE has no WHERE clause.
    ///
    /// The assignments become comparisons: `UPDATE t SET a = ? WHERE b` gives `SELECT *, a = ? FROM t WHERE b`.
    package static func rowQuery(ofUpdate update: String) -> String? {
        Array(update.utf8).withUnsafeBytes { sql -> String? in
            func text(_ range: Range<Int>) -> String { String(decoding: sql[range], as: UTF8.self) }
            var tokens = SQLTokens(sql, from: 0)
            guard tokens.next()?.isWord("UPDATE", in: sql) == true, var table = tokens.next() else { return nil }
            if table.isWord("OR", in: sql) {
                guard tokens.next() != nil, let name = tokens.next() else { return nil }
                table = name
            }
            var set: Range<Int>?
            var depth = 0
            while let token = tokens.next() {
                if token.isSymbol("(", in: sql) { depth += 1 }
                if token.isSymbol(")", in: sql) { depth -= 1 }
                if set == nil, token.isWord("SET", in: sql) { set = token.range }
                guard depth == 0, let set, token.isWord("WHERE", in: sql) else { continue }
                let condition = token.range.lowerBound
                return "SELECT *, \(text(set.upperBound..<condition)) "
                    + "FROM \(text(table.range.lowerBound..<set.lowerBound)) \(text(condition..<sql.count))"
            }
            return nil
        }
    }
}
