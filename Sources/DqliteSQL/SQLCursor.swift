/// Reads the tokens of a text that is still growing.
package struct SQLCursor: Hashable, Sendable {
    /// The end of the last token that ``next(in:isComplete:)`` has returned.
    package private(set) var position = 0
    /// The token at the end of the text, which further bytes can continue.
    package private(set) var tail: SQLToken?
    private var searched = 0

    package init(at position: Int = 0) { self.position = position }

    /// Creates a cursor at the end of a text.
    package init(after sql: String) {
        var sql = sql
        self.advance(in: &sql)
    }

    /// Whether the text ends inside a string, a quoted name, or a comment.
    package var isInText: Bool { self.tail?.isClosed == false }
    package var isInComment: Bool { self.isInText && self.tail?.isComment == true }
    package var isInLineComment: Bool { self.tail?.kind == .lineComment }

    /// Returns the next token that no further byte can change, including white space and comments.
    ///
    /// - Parameter isComplete: Whether the text has stopped growing.
    package mutating func next(in sql: UnsafeRawBufferPointer, isComplete: Bool = false) -> SQLToken? {
        guard self.position < sql.count else { return nil }
        let token = SQLToken(at: self.position, in: sql, searched: self.searched)
        guard token.range.upperBound < sql.count || token.kind == .semicolon || isComplete else {
            self.tail = token
            self.searched = token.isClosed ? 0 : sql.count
            return nil
        }
        self.position = token.range.upperBound
        self.tail = nil
        self.searched = 0
        return token
    }

    /// Moves to the end of the text.
    package mutating func advance(in sql: inout String) {
        sql.withUTF8 { while self.next(in: UnsafeRawBufferPointer($0)) != nil {} }
    }

    /// Continues after the text has lost bytes before ``position``.
    package mutating func dropFirst(_ count: Int) {
        self.position -= count
        self.searched -= count
    }
}
