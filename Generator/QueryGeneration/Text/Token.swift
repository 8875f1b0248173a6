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
    static func isName(_ byte: UInt8) -> Bool {
        (byte >= 97 && byte <= 122) || (byte >= 65 && byte <= 90) || byte == 95 || byte >= 128
            || (byte >= 48 && byte <= 57) || byte == 36
    }

    /// Splits SQL into tokens. This never fails. Unexpected characters become symbols, and ``isClosed`` is `false` for
    /// an unclosed quote or comment.
    static func all(in bytes: [UInt8], _ range: Range<Int>) -> [Token] {
        var tokens: [Token] = []
        var scanner = TokenScanner(bytes: bytes, position: range.lowerBound, end: range.upperBound)
        while let token = scanner.next() { tokens.append(token) }
        return tokens
    }
}

private struct TokenScanner {
    let bytes: [UInt8]
    var position: Int
    let end: Int
    /// Whether the end of the current token is missing.
    private var isUnclosed = false

    init(bytes: [UInt8], position: Int, end: Int) {
        self.bytes = bytes
        self.position = position
        self.end = end
    }

    private func byte(_ offset: Int) -> UInt8 {
        self.position + offset < self.end ? self.bytes[self.position + offset] : 0
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || (byte >= 9 && byte <= 13) }

    private static func isDigit(_ byte: UInt8) -> Bool { byte >= 48 && byte <= 57 }

    mutating func next() -> Token? {
        while self.position < self.end, Self.isSpace(self.bytes[self.position]) { self.position += 1 }
        guard self.position < self.end else { return nil }
        let start = self.position
        let kind = self.scan()
        return Token(kind: kind, range: start..<self.position, isClosed: !self.isUnclosed)
    }

    private mutating func scan() -> Token.Kind {
        let first = self.byte(0)
        switch first {
        case UInt8(ascii: "-") where self.byte(1) == UInt8(ascii: "-"):
            self.skip { $0 != UInt8(ascii: "\n") }
            return .comment
        case UInt8(ascii: "/") where self.byte(1) == UInt8(ascii: "*"):
            self.position += 2
            while self.position < self.end, !(self.byte(0) == 42 && self.byte(1) == 47) { self.position += 1 }
            self.isUnclosed = self.position >= self.end
            self.position = min(self.position + 2, self.end)
            return .comment
        case UInt8(ascii: "'"):
            self.skipQuoted(end: first)
            return .string
        case UInt8(ascii: "\""), UInt8(ascii: "`"):
            self.skipQuoted(end: first)
            return .quotedName
        case UInt8(ascii: "["):
            self.skip { $0 != UInt8(ascii: "]") }
            self.isUnclosed = self.position >= self.end
            self.position = min(self.position + 1, self.end)
            return .quotedName
        case UInt8(ascii: "x"), UInt8(ascii: "X"):
            guard self.byte(1) == UInt8(ascii: "'") else { break }
            self.position += 1
            self.skipQuoted(end: UInt8(ascii: "'"))
            return .string
        case UInt8(ascii: "?"):
            self.position += 1
            self.skip(Self.isDigit)
            return .parameter
        case UInt8(ascii: ":"), UInt8(ascii: "@"), UInt8(ascii: "$"), UInt8(ascii: "#"):
            guard Token.isName(self.byte(1)) else { break }
            self.position += 1
            self.skipParameterName()
            return .parameter
        default: break
        }
        return self.scanWordOrSymbol(first)
    }

    private mutating func scanWordOrSymbol(_ first: UInt8) -> Token.Kind {
        if Self.isDigit(first) || (first == UInt8(ascii: ".") && Self.isDigit(self.byte(1))) {
            self.skip { Token.isName($0) || $0 == UInt8(ascii: ".") }
            return .number
        }
        if Token.isName(first) {
            self.skip(Token.isName)
            return .word
        }
        // Operators of several characters become several symbols, which makes no difference here.
        self.position += 1
        return .symbol
    }

    /// Skips a name with the syntax of Tcl, which SQLite allows in parameters: `$first::second(index)`.
    private mutating func skipParameterName() {
        self.skip(Token.isName)
        while self.byte(0) == UInt8(ascii: ":"), self.byte(1) == UInt8(ascii: ":") {
            self.position += 2
            self.skip(Token.isName)
        }
        guard self.byte(0) == UInt8(ascii: "(") else { return }
        self.skip { $0 != UInt8(ascii: ")") && !Self.isSpace($0) }
        if self.byte(0) == UInt8(ascii: ")") { self.position += 1 }
    }

    private mutating func skip(_ condition: (UInt8) -> Bool) {
        while self.position < self.end, condition(self.bytes[self.position]) { self.position += 1 }
    }

    private mutating func skipQuoted(end: UInt8) {
        self.position += 1
        while self.position < self.end {
            self.position += 1
            guard self.bytes[self.position - 1] == end else { continue }
            // A doubled quote is part of the text.
            guard self.position < self.end, self.bytes[self.position] == end else { return }
            self.position += 1
        }
        self.isUnclosed = true
    }
}
