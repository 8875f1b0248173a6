import DqliteClient

/// Combines consecutive statements that insert constants, as in a dump, into statements with many rows. This saves
/// the round trips, and most of the node's work for compiling and scheduling them.
struct InsertBatch {
    private static let maximumSize = 64 << 10
    private static let maximumCount = 500
    /// The words that can occur in constants. `sqlite3` writes blobs with X, and line breaks with the functions.
    private static let constantWords: Set = ["NULL", "X", "REPLACE", "CHAR", "UNISTR"]

    private(set) var statements: [ScriptStatement] = []
    /// The combined SQL of all statements but the last.
    private var combined: [UInt8] = []
    /// The text of the last statement up to the end of VALUES.
    private var head: [UInt8] = []
    /// Whether the last statement has the same head as the one before it.
    private var continuesHead = false

    var isFull: Bool { self.statements.count >= Self.maximumCount || self.combined.count >= Self.maximumSize }

    /// SQL with the effect of all statements. The last one stays separate, so that `changes()` counts only its rows.
    var sql: String { String(decoding: self.combined, as: UTF8.self) + ";" + (self.statements.last?.text ?? "") }

    /// Adds the statement and returns `true`, unless it is long or does more than insert constants.
    mutating func add(_ statement: ScriptStatement) -> Bool {
        guard statement.keyword == "INSERT" || statement.keyword == "REPLACE",
            statement.text.utf8.count < Self.maximumSize
        else { return false }
        let text = Array(statement.text.utf8)
        let continuesHead = !self.head.isEmpty && text.starts(with: self.head)
        guard let length = continuesHead ? self.head.count : Self.headLength(of: text),
            Self.areConstantRows(text[length...])
        else { return false }
        if let last = self.statements.last {
            self.combined.append(UInt8(ascii: self.continuesHead ? "," : ";"))
            self.combined += Array(last.text.utf8).dropFirst(self.continuesHead ? self.head.count : 0)
        }
        self.statements.append(statement)
        self.continuesHead = continuesHead
        if !continuesHead { self.head = Array(text[..<length]) }
        return true
    }

    /// Returns the length of `INSERT INTO table (columns) VALUES`, or `nil` if the statement has another form.
    private static func headLength(of text: [UInt8]) -> Int? {
        var scanner = SQLScanner()
        for index in text.indices {
            scanner.scan(text[index])
            guard !scanner.isInText, text[index] | 0x20 == UInt8(ascii: "s"), index >= 5,
                ScriptStatement.keyword(of: text[(index - 5)...index]) == "VALUES",
                text[(index + 1)...].first(where: { !$0.isSpace }) == UInt8(ascii: "(")
            else { continue }
            let head = String(decoding: text[...index], as: UTF8.self)
            let words = SQLScanner.tokens(of: head)
            // The name of a table can end with "values".
            guard words.last == "values" else { continue }
            // The node accepts a row for `sqlite_schema` only in the form that `sqlite3` writes.
            let isSpecial = words.contains { $0 == "select" || $0 == "with" || $0.hasPrefix("sqlite_") }
            return isSpecial ? nil : index + 1
        }
        return nil
    }

    /// Returns `true` if the text is a list of rows that cannot depend on the database, with nothing after it.
    private static func areConstantRows(_ text: ArraySlice<UInt8>) -> Bool {
        var (index, depth, last) = (text.startIndex, 0, UInt8(ascii: ","))
        while index < text.endIndex {
            let byte = text[index]
            var end = index + 1
            switch byte {
            case _ where byte.isSpace: break
            case UInt8(ascii: "(") where depth > 0 || last == UInt8(ascii: ","): depth += 1
            case UInt8(ascii: ",") where last != byte: break
            case _ where depth == 0: return false
            case UInt8(ascii: ")"): depth -= 1
            case UInt8(ascii: "'"):
                guard let quote = text[end...].firstIndex(of: byte) else { return false }
                end = quote + 1
            case UInt8(ascii: "+"), UInt8(ascii: "."): break
            case UInt8(ascii: "-") where last != byte: break
            case _ where byte.isDigit:
                while end < text.endIndex, text[end].isDigit || text[end].isLetter { end += 1 }
            case _ where byte.isLetter:
                let word = ScriptStatement.keyword(of: text[index...])
                guard Self.constantWords.contains(word) else { return false }
                end = index + word.utf8.count
            default: return false
            }
            if !byte.isSpace { last = byte }
            index = end
        }
        return depth == 0 && last == UInt8(ascii: ")")
    }
}
