extension SQLText {
    /// Returns a SELECT that reads all columns of the rows that a valid UPDATE would change, and then the old and the
    /// new value of each assignment. It has the same parameters. Returns `nil` if the UPDATE has no WHERE clause.
    ///
    /// For example, `UPDATE t SET a = ? WHERE b` gives `SELECT *, a, ? FROM t WHERE b`. If the UPDATE assigns a list of
    /// columns, or has a FROM clause, SQLite does not compile the result.
    package static func rowQuery(ofUpdate update: String) -> (sql: String, assignments: Int)? {
        Array(update.utf8).withUnsafeBytes { sql in
            func text(_ range: Range<Int>) -> String { String(decoding: sql[range], as: UTF8.self) }
            var tokens = SQLTokens(sql, from: 0)
            guard tokens.next()?.isWord("UPDATE", in: sql) == true, var table = tokens.next() else { return nil }
            if table.isWord("OR", in: sql) {
                guard tokens.next() != nil, let name = tokens.next() else { return nil }
                table = name
            }
            var set: Range<Int>?
            var depth = 0
            // The text before and after each assignment's equals sign.
            var columns: [String] = []
            var columnStart = 0
            var isInValue = false
            while let token = tokens.next() {
                if token.isSymbol("(", in: sql) { depth += 1 }
                if token.isSymbol(")", in: sql) { depth -= 1 }
                if set == nil, token.isWord("SET", in: sql) {
                    set = token.range
                    columnStart = token.range.upperBound
                }
                guard depth == 0, let set else { continue }
                let isEnd = token.isWord("WHERE", in: sql)
                let separators = isInValue ? [","] : ["=", "=="]
                guard isEnd || separators.contains(token.text(in: sql)) else { continue }
                columns.append(text(columnStart..<token.range.lowerBound))
                columnStart = token.range.upperBound
                isInValue.toggle()
                guard isEnd else { continue }
                let source = text(table.range.lowerBound..<set.lowerBound)
                let condition = text(token.range.lowerBound..<sql.count)
                return ("SELECT *, \(columns.joined(separator: ",")) FROM \(source) \(condition)", columns.count / 2)
            }
            return nil
        }
    }
}
