/// A token of SQL, with enough detail to put the SQL together again.
struct SQLToken {
    enum Kind: Equatable {
        /// A keyword, or a name without quotes.
        case word
        case quotedName
        case number
        /// A string or a BLOB.
        case literal
        /// A parameter, with the index of its value. Each statement takes the values after those of the previous one.
        case parameter(Int)
        case symbol
    }

    var kind: Kind
    /// The spaces and comments before the token.
    var space: String
    var text: String
    /// The text in lowercase. A name has no quotes, and a literal has only its first one.
    var key: String

    private static let symbols = ["->>", "->", "<=", ">=", "<>", "<<", ">>", "!=", "==", "||"].map { Array($0.utf8) }

    /// Returns the tokens of one or more statements, and the number of values that they take.
    static func all(in sql: String) -> (tokens: [SQLToken], valueCount: Int) {
        let bytes = Array(sql.utf8)
        var (tokens, position, end) = ([SQLToken](), 0, 0)
        var (earlierValues, values, names) = (0, 0, [String: Int]())
        func byte(_ offset: Int = 0) -> UInt8 { position + offset < bytes.count ? bytes[position + offset] : 0 }
        func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
        func isInWord(_ byte: UInt8) -> Bool {
            isDigit(byte) || (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte >= 0x80 || "_$".utf8.contains(byte)
        }
        func text(_ range: Range<Int>) -> String { String(decoding: bytes[range], as: UTF8.self) }
        func skipText() {
            var scanner = SQLScanner()
            let start = position
            repeat {
                scanner.scan(byte())
                position += 1
            } while position < bytes.count
                && (scanner.isInText || position == start + 1 || byte() == bytes[start] && isQuote(byte()))
        }
        func isQuote(_ byte: UInt8) -> Bool { "'\"`".utf8.contains(byte) }

        while position < bytes.count {
            let (start, first) = (position, byte())
            let kind: Kind
            switch (Unicode.Scalar(first), Unicode.Scalar(byte(1))) {
            case (" ", _), ("\t"..."\r", _):
                position += 1
                continue
            case ("-", "-"), ("/", "*"):
                skipText()
                continue
            case ("'", _), ("x", "'"), ("X", "'"):
                if !isQuote(first) { position += 1 }
                skipText()
                kind = .literal
            case ("\"", _), ("`", _), ("[", _):
                skipText()
                kind = .quotedName
            case ("0"..."9", _), (".", "0"..."9"):
                let isHexadecimal = byte(1) | 0x20 == UInt8(ascii: "x")
                repeat {
                    let hasSign = byte() | 0x20 == UInt8(ascii: "e") && "+-".utf8.contains(byte(1)) && !isHexadecimal
                    position += hasSign ? 2 : 1
                } while isInWord(byte()) || byte() == UInt8(ascii: ".")
                kind = .number
            case ("?", _):
                repeat { position += 1 } while isDigit(byte())
                let number = UInt16(text(start + 1..<position)).map(Int.init) ?? values + 1
                values = max(values, number)
                kind = .parameter(earlierValues + number - 1)
            case (":", _), ("@", _), ("$", _):
                repeat { position += 1 } while isInWord(byte())
                let number = names[text(start..<position)] ?? values + 1
                (names[text(start..<position)], values) = (number, max(values, number))
                kind = .parameter(earlierValues + number - 1)
            case _ where isInWord(first):
                while isInWord(byte()) { position += 1 }
                kind = .word
            default:
                position += self.symbols.first { bytes[start...].starts(with: $0) }?.count ?? 1
                if first == UInt8(ascii: ";") { (earlierValues, values, names) = (earlierValues + values, 0, [:]) }
                kind = .symbol
            }
            let name = kind == .quotedName ? start + 1..<max(start + 1, position - 1) : start..<position
            tokens.append(
                SQLToken(
                    kind: kind, space: text(end..<start), text: text(start..<position),
                    key: kind == .literal ? "'" : text(name).lowercased()))
            end = position
        }
        return (tokens, earlierValues + values)
    }
}
