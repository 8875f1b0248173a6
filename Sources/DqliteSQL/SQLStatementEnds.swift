/// Tells the semicolons that end a statement from those in the body of a trigger.
package struct SQLStatementEnds: Sendable {
    private enum State { case start, explain, create, other, trigger, afterSemicolon, afterEnd }

    private var state = State.start

    package init() {}

    /// Takes the next token that is neither white space nor a comment. Returns `true` if it ends a statement.
    package mutating func take(_ token: SQLToken, in sql: UnsafeRawBufferPointer) -> Bool {
        func isWord(_ word: StaticString) -> Bool { token.isWord(word, in: sql) }
        switch (self.state, token.kind) {
        case (.trigger, .semicolon), (.afterSemicolon, .semicolon): self.state = .afterSemicolon
        case (_, .semicolon): self.state = .start
        case (.other, _), (.trigger, _): break
        case (.start, _): self.state = isWord("CREATE") ? .create : isWord("EXPLAIN") ? .explain : .other
        case (.explain, _):
            self.state = isWord("CREATE") ? .create : isWord("QUERY") || isWord("PLAN") ? .explain : .other
        case (.create, _):
            self.state = isWord("TRIGGER") ? .trigger : isWord("TEMP") || isWord("TEMPORARY") ? .create : .other
        case (.afterSemicolon, _): self.state = isWord("END") ? .afterEnd : .trigger
        case (.afterEnd, _): self.state = .trigger
        }
        return self.state == .start
    }
}

/// The statements of a text, except for empty ones.
package struct SQLStatements: Sequence, IteratorProtocol {
    package struct Statement {
        package let first: SQLToken
        /// The offset after its semicolon, or the size of the text if it has none.
        package let end: Int
    }

    private let sql: UnsafeRawBufferPointer
    private var tokens: SQLTokens

    package init(_ sql: UnsafeRawBufferPointer, from start: Int = 0) {
        self.sql = sql
        self.tokens = SQLTokens(sql, from: start)
    }

    package mutating func next() -> Statement? {
        var (first, ends): (SQLToken?, SQLStatementEnds) = (nil, SQLStatementEnds())
        while let token = self.tokens.next() {
            guard ends.take(token, in: self.sql) else {
                if first == nil { first = token }
                continue
            }
            if let first { return Statement(first: first, end: token.range.upperBound) }
        }
        return first.map { Statement(first: $0, end: self.sql.count) }
    }
}
