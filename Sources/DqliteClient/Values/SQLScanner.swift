/// Finds strings, quoted names, and comments in SQL, where `;` and `?` have no special meaning. The SQL may arrive in
/// pieces.
package struct SQLScanner: Hashable, Sendable {
    private enum Place: Hashable {
        case code
        /// In a string or a quoted name that ends with this byte.
        case quoted(UInt8)
        case lineComment
        case blockComment
    }

    private var place = Place.code
    private var last: UInt8 = 0
    private var isAfterSemicolon = false
    /// Whether another statement follows a `;`. This is also `true` for CREATE TRIGGER, whose body contains `;`.
    private(set) var hasSeveralStatements = false

    package init() {}

    init(_ text: String) { self.scan(text) }

    /// Whether the scanner is inside a string, a quoted name, or a comment.
    package var isInText: Bool { self.place != .code }

    /// Whether the scanner is inside a comment.
    package var isInComment: Bool { self.place == .lineComment || self.place == .blockComment }

    /// Whether the scanner is inside a comment that ends with the line.
    package var isInLineComment: Bool { self.place == .lineComment }

    mutating func scan(_ text: String) {
        var text = text
        text.withUTF8 { bytes in
            for byte in bytes {
                // Letters and spaces in a statement change nothing.
                let isPlain = (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte == UInt8(ascii: " ")
                if isPlain, case .code = self.place, !self.isAfterSemicolon {
                    self.last = byte
                } else {
                    self.scan(byte)
                }
            }
        }
    }

    package mutating func scan(_ byte: UInt8) {
        var byte = byte
        switch (self.place, byte) {
        case (.quoted(let end), _):
            // A doubled quote stands for a quote in the string. The scanner treats it as the end of the string and the
            // start of another one, which has the same effect.
            if byte == end { self.place = .code }
        case (.lineComment, _):
            if byte == UInt8(ascii: "\n") { self.place = .code }
        case (.blockComment, UInt8(ascii: "/")) where self.last == UInt8(ascii: "*"):
            self.place = .code
            byte = 0
        case (.blockComment, _): break
        case (.code, UInt8(ascii: "-")) where self.last == UInt8(ascii: "-"): self.place = .lineComment
        case (.code, UInt8(ascii: "*")) where self.last == UInt8(ascii: "/"):
            self.place = .blockComment
            // `/*/` does not end the comment.
            byte = 0
        case (.code, UInt8(ascii: ";")): self.isAfterSemicolon = true
        case (.code, UInt8(ascii: " ")), (.code, 9...13): break
        case (.code, _):
            // `-` and `/` may start a comment after the last statement. Any other character starts another statement.
            if self.isAfterSemicolon, byte != UInt8(ascii: "-"), byte != UInt8(ascii: "/") {
                self.hasSeveralStatements = true
            }
            switch byte {
            case UInt8(ascii: "'"), UInt8(ascii: "\""), UInt8(ascii: "`"): self.place = .quoted(byte)
            case UInt8(ascii: "["): self.place = .quoted(UInt8(ascii: "]"))
            default: break
            }
        }
        self.last = byte
    }

    /// Returns the words and punctuation marks of the text, in lowercase and without comments. A parameter is one word,
    /// and a string or quoted name is represented by its first quote.
    package static func tokens(of text: String) -> [String] {
        var scanner = SQLScanner()
        var tokens: [[UInt8]] = []
        var isInWord = false
        for byte in text.utf8 {
            let wasInText = scanner.isInText
            scanner.scan(byte)
            if wasInText { continue }
            switch byte {
            case _ where scanner.isInComment:
                // The last token was the first character of the comment.
                tokens.removeLast()
            case UInt8(ascii: " "), 9...13: isInWord = false
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "_"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "$"), 0x80...:
                if isInWord { tokens[tokens.count - 1].append(byte) } else { tokens.append([byte]) }
                isInWord = true
            default:
                tokens.append([byte])
                isInWord = "?:@".utf8.contains(byte)
            }
        }
        return tokens.map { String(decoding: $0, as: UTF8.self).lowercased() }
    }

    /// Returns `true` if the text contains the word, ignoring case. Also finds the word in strings and comments.
    ///
    /// - Parameter word: The word in uppercase.
    static func contains(_ word: StaticString, in text: String) -> Bool {
        let pattern = UnsafeBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount)
        var text = text
        return text.withUTF8 { bytes in
            guard bytes.count >= pattern.count else { return false }
            func isPart(_ index: Int) -> Bool {
                guard bytes.indices.contains(index) else { return false }
                switch bytes[index] {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "_"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), 0x80...:
                    return true
                default: return false
                }
            }
            return (0...(bytes.count - pattern.count)).contains { start in
                pattern.indices.allSatisfy { index in
                    let byte = bytes[start + index]
                    let isSmall = byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z")
                    return (isSmall ? byte - 32 : byte) == pattern[index]
                } && !isPart(start - 1) && !isPart(start + pattern.count)
            }
        }
    }

    /// Returns `true` if it is certain that the text is a single statement that only reads.
    static func onlyReads(_ text: String) -> Bool {
        let first = text.drop { $0.isWhitespace }.prefix { $0.isASCII && $0.isLetter }.uppercased()
        switch first {
        case "SELECT", "VALUES": return !SQLScanner(text).hasSeveralStatements
        case "WITH":
            let writes: [StaticString] = ["INSERT", "UPDATE", "DELETE", "REPLACE"]
            return !writes.contains { self.contains($0, in: text) } && !SQLScanner(text).hasSeveralStatements
        default: return false
        }
    }

    /// Returns `true` if one of the statements in the text may commit a transaction. The result is also `true` for
    /// CREATE TRIGGER, whose body ends with END.
    static func mayCommit(_ text: String) -> Bool {
        // Most statements contain neither word, and need no closer look.
        guard self.contains("COMMIT", in: text) || self.contains("END", in: text) else { return false }
        var scanner = SQLScanner()
        // The first word of the current statement so far, or `nil` after this word.
        var word: String? = ""
        for byte in text.utf8 {
            scanner.scan(byte)
            if scanner.isInText { continue }
            switch byte | 0x20 {
            case UInt8(ascii: "a")...UInt8(ascii: "z"): word?.unicodeScalars.append(Unicode.Scalar(byte | 0x20))
            default:
                if word == "commit" || word == "end" { return true }
                if word != "" { word = nil }
                if byte == UInt8(ascii: ";") { word = "" }
            }
        }
        return word == "commit" || word == "end"
    }
}
