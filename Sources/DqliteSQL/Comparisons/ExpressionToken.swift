/// A token with enough detail to parse expressions, and to put the SQL together again.
struct ExpressionToken {
    var kind: SQLToken.Kind
    /// The spaces and comments before the token.
    var space: String
    var text: String
    /// The text in lowercase. A name has no quotes, and a literal has only its first one.
    var key: String
    /// The index of a parameter's value. Each statement takes the values after those of the previous one.
    var value: Int?

    /// Returns the tokens of one or more statements, and the number of values that they take.
    static func all(in sql: UnsafeRawBufferPointer) -> (tokens: [ExpressionToken], valueCount: Int) {
        var (tokens, end) = ([ExpressionToken](), 0)
        var numbers = SQLValueNumbers()
        for token in SQLTokens(sql) {
            let text = token.text(in: sql)
            let space = String(decoding: sql[end..<token.range.lowerBound], as: UTF8.self)
            var new = ExpressionToken(kind: token.kind, space: space, text: text, key: text.lowercased())
            switch token.kind {
            case .string, .blob: new.key = "'"
            case .quotedName: new.key = String(decoding: token.unquoted(in: sql), as: UTF8.self).lowercased()
            default: break
            }
            new.value = numbers.take(token, in: sql)
            tokens.append(new)
            end = token.range.upperBound
        }
        return (tokens, numbers.count)
    }
}
