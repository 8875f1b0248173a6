/// The result of one pass over the bytes of SQL. This is much faster than parsing, which most statements do not need.
///
/// A property can be `true` by mistake, for example because of a comment.
struct SQLOutline {
    private(set) var compares = false
    /// Whether an operator or a function certainly returns a number.
    private(set) var computes = false
    private(set) var hasJSON = false

    private static let comparingWords = ["between", "case", "in", "is", "max", "min", "nullif"].map(packed)
    private static let numericFunctions = ComparisonParser.numericFunctions.map(packed)
    private static let (json, select) = (packed("json"), packed("select"))

    /// Returns the last eight bytes of a word.
    private static func packed(_ word: String) -> UInt64 { word.utf8.reduce(0) { $0 << 8 | UInt64($1) } }

    init(_ sql: String) {
        var (word, isInWord, previous): (UInt64, Bool, UInt8) = (0, false, 0)
        for byte in sql.utf8 {
            defer { previous = byte }
            if (byte | 0x20) &- UInt8(ascii: "a") < 26 {
                (word, isInWord) = ((isInWord ? word << 8 : 0) | UInt64(byte | 0x20), true)
                if word & 0xffff_ffff == Self.json { self.hasJSON = true }
                continue
            }
            if isInWord, !self.compares { self.compares = Self.comparingWords.contains(word) }
            isInWord = false
            switch Unicode.Scalar(byte) {
            case ">" where previous == UInt8(ascii: "-"): self.hasJSON = true
            case "<", "=", ">": self.compares = true
            case "+", "-", "/", "%", "&", "|", "~": self.computes = true
            case "*" where word != Self.select && previous != UInt8(ascii: "."): self.computes = true
            case "(" where !self.computes: self.computes = Self.numericFunctions.contains(word)
            default: break
            }
        }
    }
}
