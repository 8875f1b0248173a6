/// A token, as SQLite's tokenizer delimits it. No other Swift code recognizes quotes or comments in SQL.
package struct SQLToken: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// White space, or a byte order mark.
        case space
        /// It ends before its line feed.
        case lineComment
        case blockComment
        /// A keyword, or a name without quotes.
        case word
        case quotedName
        case string
        case blob
        case number
        case parameter
        case semicolon
        /// An operator, punctuation, or a byte that SQLite rejects.
        case symbol
    }

    package let kind: Kind
    package let range: Range<Int>
    /// This is `false` for a quote or a comment that continues to the end of the text.
    package let isClosed: Bool

    package var isComment: Bool { self.kind == .lineComment || self.kind == .blockComment }

    /// Reads the token that begins at an offset before the end of the text.
    ///
    /// - Parameter searched: The offset up to which the token is known not to be closed.
    package init(at start: Int, in sql: UnsafeRawBufferPointer, searched: Int = 0) {
        var reader = Reader(sql: sql, position: start + 1, searched: searched)
        self.kind = reader.rest(after: sql[start])
        self.range = start..<reader.position
        self.isClosed = reader.isClosed
    }

    /// Returns `true` if the token is this keyword, which must be in uppercase.
    package func isWord(_ word: StaticString, in sql: UnsafeRawBufferPointer) -> Bool {
        guard self.kind == .word, self.range.count == word.utf8CodeUnitCount else { return false }
        var index = 0
        // This clears the bit that distinguishes lowercase from uppercase letters.
        while index < self.range.count, sql[self.range.lowerBound + index] & 0xdf == word.utf8Start[index] {
            index += 1
        }
        return index == self.range.count
    }

    package func isSymbol(_ symbol: Unicode.Scalar, in sql: UnsafeRawBufferPointer) -> Bool {
        self.kind == .symbol && self.range.count == 1 && sql[self.range.lowerBound] == UInt8(ascii: symbol)
    }

    package func text(in sql: UnsafeRawBufferPointer) -> String { String(decoding: sql[self.range], as: UTF8.self) }

    /// Returns the bytes between the quotes of a string or a quoted name, with one quote for each doubled one.
    package func unquoted(in sql: UnsafeRawBufferPointer) -> [UInt8] {
        let quote = sql[self.range.lowerBound]
        var (bytes, rest) = ([UInt8](), sql[self.range].dropFirst().dropLast(self.isClosed ? 1 : 0))
        while let byte = rest.popFirst() {
            bytes.append(byte)
            if byte == quote, quote != UInt8(ascii: "[") { _ = rest.popFirst() }
        }
        return bytes
    }

    /// Returns `true` if a byte can be part of a keyword or of a name without quotes.
    package static func isInWord(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte == 0x5f || byte == 0x24 || byte >= 0x80
    }
}

private struct Reader {
    let sql: UnsafeRawBufferPointer
    var position: Int
    let searched: Int
    var isClosed = true

    /// Returns a byte that has not been read, or NUL after the end.
    private func peek(_ offset: Int = 0) -> Unicode.Scalar {
        Unicode.Scalar(self.position + offset < self.sql.count ? self.sql[self.position + offset] : 0)
    }

    private mutating func take(_ byte: Unicode.Scalar) -> Bool {
        guard self.peek() == byte else { return false }
        self.position += 1
        return true
    }

    private mutating func skip(while condition: (UInt8) -> Bool) {
        while self.position < self.sql.count, condition(self.sql[self.position]) { self.position += 1 }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 }
    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte &- 9 < 5 }
    private func isDigit(at offset: Int) -> Bool { self.peek(offset).value &- 0x30 < 10 }

    /// Reads the rest of the token that begins with a byte.
    mutating func rest(after first: UInt8) -> SQLToken.Kind {
        switch Unicode.Scalar(first) {
        // A vertical tab is white space only after other white space.
        case " ", "\t", "\n", "\u{c}", "\r":
            self.skip(while: Self.isSpace)
            return .space
        case "\u{ef}" where self.peek() == "\u{bb}" && self.peek(1) == "\u{bf}":
            self.position += 2
            return .space
        case ";": return .semicolon
        case "'": return self.quoted(.string, until: first, canDouble: true)
        case "\"", "`": return self.quoted(.quotedName, until: first, canDouble: true)
        case "[": return self.quoted(.quotedName, until: UInt8(ascii: "]"), canDouble: false)
        case "x" where self.take("'"), "X" where self.take("'"):
            return self.quoted(.blob, until: UInt8(ascii: "'"), canDouble: false)
        case "-" where self.take("-"):
            self.position = max(self.position, self.searched)
            self.skip { $0 != 0x0a }
            self.isClosed = self.position < self.sql.count
            return .lineComment
        case "/" where self.take("*"): return self.blockComment()
        case "?":
            self.skip(while: Self.isDigit)
            return .parameter
        case ":", "@", "$", "#": return self.parameter()
        case "." where self.isDigit(at: 0): return self.number(hasPoint: true)
        case "-": _ = self.take(">") && self.take(">")
        case "<": _ = self.take("=") || self.take(">") || self.take("<")
        case ">": _ = self.take("=") || self.take(">")
        case "=", "!": _ = self.take("=")
        case "|": _ = self.take("|")
        case _ where Self.isDigit(first): return self.number(hasPoint: false)
        case _ where SQLToken.isInWord(first):
            self.skip(while: SQLToken.isInWord)
            return .word
        default: break
        }
        return .symbol
    }

    private mutating func quoted(_ kind: SQLToken.Kind, until end: UInt8, canDouble: Bool) -> SQLToken.Kind {
        self.position = max(self.position, self.searched)
        repeat {
            self.skip { $0 != end }
            self.isClosed = self.take(Unicode.Scalar(end))
        } while canDouble && self.take(Unicode.Scalar(end))
        return kind
    }

    private mutating func blockComment() -> SQLToken.Kind {
        self.position = max(self.position, self.searched - 1)
        repeat {
            self.skip { $0 != UInt8(ascii: "*") }
            self.isClosed = self.take("*") && self.take("/")
        } while !self.isClosed && self.position < self.sql.count
        return .blockComment
    }

    /// A name can have the syntax of Tcl, as in `$first::second(index)`, where the index can contain quotes.
    private mutating func parameter() -> SQLToken.Kind {
        var hasName = false
        while true {
            let start = self.position
            self.skip(while: SQLToken.isInWord)
            hasName = hasName || self.position > start
            guard self.peek() == ":", self.peek(1) == ":" else { break }
            self.position += 2
        }
        if hasName, self.take("(") {
            self.skip { $0 != UInt8(ascii: ")") && !Self.isSpace($0) }
            _ = self.take(")")
        }
        return hasName ? .parameter : .symbol
    }

    /// Letters after a number belong to it. They are hexadecimal digits, or make it invalid.
    private mutating func number(hasPoint: Bool) -> SQLToken.Kind {
        self.skip { Self.isDigit($0) || $0 == UInt8(ascii: "_") }
        if !hasPoint, self.take(".") { self.skip { Self.isDigit($0) || $0 == UInt8(ascii: "_") } }
        if self.peek() == "e" || self.peek() == "E", self.peek(1) == "+" || self.peek(1) == "-", self.isDigit(at: 2) {
            self.position += 2
        }
        self.skip(while: SQLToken.isInWord)
        return .number
    }
}

/// The tokens of a text, without white space.
package struct SQLTokens: Sequence, IteratorProtocol {
    private let sql: UnsafeRawBufferPointer
    private let includesComments: Bool
    private var position: Int

    package init(_ sql: UnsafeRawBufferPointer, from start: Int = 0, includingComments: Bool = false) {
        self.sql = sql
        self.position = start
        self.includesComments = includingComments
    }

    package mutating func next() -> SQLToken? {
        while self.position < self.sql.count {
            let token = SQLToken(at: self.position, in: self.sql)
            self.position = token.range.upperBound
            // SQLite takes `/*` at the very end for two operators.
            let isBlank = token.kind == .lineComment || token.kind == .blockComment && token.range.count > 2
            if token.kind != .space, self.includesComments || !isBlank { return token }
        }
        return nil
    }
}
