/// The result of one pass over the tokens of SQL. This is much faster than parsing, which most statements do not need.
package struct SQLOutline {
    private var compares = false
    /// Whether an operator or a function certainly returns a number.
    private var computes = false
    private var hasJSON = false

    private static let comparingWords = ["between", "case", "in", "is", "max", "min", "nullif"].map { packed($0.utf8) }
    private static let numericWords = (ComparisonParser.numericFunctions + ["cast"]).map { packed($0.utf8) }
    private static let (json, select) = (packed("json".utf8), packed("select".utf8))

    /// Returns the last eight letters of a word.
    private static func packed(_ word: some Sequence<UInt8>) -> UInt64 {
        word.reduce(0) { $0 << 8 | UInt64($1 | 0x20) }
    }

    package init(_ sql: String) { SQLText.withBytes(of: sql) { self.read($0) } }

    private mutating func read(_ sql: UnsafeRawBufferPointer) {
        var previous: UInt64 = 0
        for token in SQLTokens(sql) where token.kind == .word || token.kind == .symbol {
            let bytes = sql[token.range]
            let packed = Self.packed(bytes)
            defer { previous = packed }
            switch Unicode.Scalar(bytes[bytes.startIndex]) {
            case _ where token.kind == .word:
                self.compares = self.compares || Self.comparingWords.contains(packed)
                self.hasJSON = self.hasJSON || Self.packed(bytes.prefix(4)) == Self.json
            case "-" where bytes.count > 1: self.hasJSON = true
            case "<", "=", ">", "!": self.compares = true
            case "+", "-", "/", "%", "&", "|", "~": self.computes = true
            case "*" where previous != Self.select && previous != UInt64(UInt8(ascii: ".")): self.computes = true
            case "(" where !self.computes: self.computes = Self.numericWords.contains(previous)
            default: break
            }
        }
    }

    /// Returns `false` if it is certain that no comparison in the SQL needs a change for a parameter.
    package func mayMatter(_ parameter: SQLParameter) -> Bool {
        guard self.compares else { return false }
        return switch parameter.meaning {
        case _ where parameter.shape == .array: true
        case .decimal: true
        case .date: self.computes || self.hasJSON
        case .day, .numberAsText: self.computes
        case .uuid: self.hasJSON
        }
    }
}
