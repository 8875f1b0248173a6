import DqliteClient
import DqliteSQL

/// Combines consecutive statements that insert constants, as in a dump, into statements with many rows. This saves
/// the round trips, and most of the node's work for compiling and scheduling them.
struct InsertBatch {
    private static let maximumSize = 64 << 10
    private static let maximumCount = 500
    /// The words that can occur in constants. `sqlite3` writes line breaks with the functions.
    private static let constantWords: [StaticString] = ["NULL", "REPLACE", "CHAR", "UNISTR"]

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
        guard let length = continuesHead ? self.head.count : text.withUnsafeBytes(Self.headLength),
            text[length...].withUnsafeBytes(Self.areConstantRows)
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
    private static func headLength(of sql: UnsafeRawBufferPointer) -> Int? {
        for token in SQLTokens(sql) where token.kind == .word {
            let word = token.text(in: sql).lowercased()
            // The node accepts a row for `sqlite_schema` only in the form that `sqlite3` writes.
            if word == "select" || word == "with" || word.hasPrefix("sqlite_") { return nil }
            if word == "values" { return token.range.upperBound }
        }
        return nil
    }

    /// Returns `true` if the text is a list of rows that cannot depend on the database, with nothing after it.
    private static func areConstantRows(_ sql: UnsafeRawBufferPointer) -> Bool {
        var depth = 0
        var last: Unicode.Scalar = ","
        for token in SQLTokens(sql, includingComments: true) {
            let symbol =
                token.kind == .symbol && token.range.count == 1 ? Unicode.Scalar(sql[token.range.lowerBound]) : " "
            switch (token.kind, symbol) {
            case (_, "(") where depth > 0 || last == ",": depth += 1
            case (_, ",") where last != ",": break
            case _ where depth == 0: return false
            case (_, ")"): depth -= 1
            case (_, "+"), (_, "-"), (.string, _), (.blob, _), (.number, _): break
            case _ where Self.constantWords.contains { token.isWord($0, in: sql) }: break
            default: return false
            }
            last = symbol
        }
        return depth == 0 && last == ")"
    }
}
