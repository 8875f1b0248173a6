internal import DqliteSQL

/// A token of SQL, with its range in the text.
struct Token {
    enum Kind {
        /// A keyword or a name without quotes.
        case word
        /// A name in double quotes, backticks, or brackets.
        case quotedName
        case string
        case number
        /// `?`, `?1`, `:name`, `@name`, or `$name`.
        case parameter
        case symbol
        case comment
    }

    var kind: Kind
    var range: Range<Int>
    /// This is `false` for an unclosed quote or comment.
    var isClosed = true

    /// The mistake to report for an unclosed quote or comment.
    var unclosed: Mistake {
        Mistake(self.range.lowerBound, "this \(self.kind == .comment ? "comment" : "quote") is not closed")
    }

    /// Returns `true` if a byte can be part of a name. SQLite accepts all characters beyond ASCII, and `$`.
    static func isName(_ byte: UInt8) -> Bool { SQLToken.isInWord(byte) }

    /// Splits SQL into tokens. This never fails. Each character of an operator becomes a symbol, as does an unexpected
    /// one, and ``isClosed`` is `false` for an unclosed quote or comment.
    static func all(in bytes: [UInt8], _ range: Range<Int>) -> [Token] {
        bytes[..<range.upperBound].withUnsafeBytes { sql in
            var tokens: [Token] = []
            for token in SQLTokens(sql, from: range.lowerBound, includingComments: true) {
                let kind: Kind
                switch token.kind {
                case .word: kind = .word
                case .quotedName: kind = .quotedName
                case .string, .blob: kind = .string
                case .number: kind = .number
                case .parameter: kind = .parameter
                case .lineComment, .blockComment: kind = .comment
                case .symbol, .semicolon, .space:
                    for offset in token.range { tokens.append(Token(kind: .symbol, range: offset..<offset + 1)) }
                    continue
                }
                tokens.append(
                    Token(kind: kind, range: token.range, isClosed: token.isClosed || token.kind == .lineComment))
            }
            return tokens
        }
    }
}
