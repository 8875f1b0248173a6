import DqliteClient
import DqliteSQL
import QueryGeneration

/// Follows the transactions of a script. It decides when to commit an open transaction and begin another one, so that a
/// long script does not exceed the limit for the size of a transaction.
struct TransactionSplitter {
    /// The largest size of the statements in a transaction. Statements can change more pages than they have text.
    private static let maximumSize = 512 << 10

    /// The statement that has begun the open transaction, or `nil` if there is none.
    private(set) var begin: ScriptStatement?
    /// The line up to which the open transaction is committed, or `nil` if it was not split.
    private(set) var committedLine: Int?
    /// The size of the statements since the last commit.
    private var size = 0
    /// The number of open savepoints. It is too high if a statement has ended several of them.
    private var savepoints = 0

    /// Whether the transaction is due to be split. A commit would end its savepoints, so it waits for their release.
    var needsSplit: Bool { self.size > Self.maximumSize && self.savepoints == 0 && self.begin?.keyword == "BEGIN" }

    /// Returns `true` if the statement rolls back the whole transaction, and not only to a savepoint.
    static func rollsBack(_ statement: ScriptStatement) -> Bool {
        statement.keyword == "ROLLBACK" && SQLText.hasRollback(statement.text)
    }

    /// Returns whether the author of a statement expects a transaction to be open after it, or `nil` if the statement
    /// does not change this. Other databases begin a transaction with START.
    static func isOpen(after statement: ScriptStatement) -> Bool? {
        if ["BEGIN", "START", "SAVEPOINT"].contains(statement.keyword) { return true }
        return ["COMMIT", "END"].contains(statement.keyword) || self.rollsBack(statement) ? false : nil
    }

    /// Returns `true` if a statement that has failed may have been meant to begin a transaction: its first word is a
    /// misspelled BEGIN, or a semicolon is missing before the BEGIN in its last line.
    static func hidesBegin(_ statement: ScriptStatement) -> Bool {
        let line = String(statement.text[statement.lastLine...].drop(while: \.isWhitespace))
        return self.isOpen(after: ScriptStatement(line, line: statement.line)) == true
            || statement.keyword.hasPrefix("BEGIN") || Suggestion.closest(to: statement.keyword, in: ["BEGIN"]) != nil
    }

    /// Returns the text before the last line of a statement, if that line is only the word BEGIN.
    static func textBeforeBegin(in statement: ScriptStatement) -> String? {
        let start = statement.lastLine
        let line = statement.text[start...].drop(while: \.isWhitespace)
        guard start > statement.text.startIndex, ScriptStatement.keyword(of: line.utf8) == "BEGIN",
            SQLText.words(of: String(line)).count == 1
        else { return nil }
        return String(statement.text[..<start])
    }

    /// Records a statement that has not failed.
    mutating func note(_ statement: ScriptStatement) {
        switch statement.keyword {
        case "BEGIN": self.begin = statement
        case "COMMIT", "END": self = Self()
        case "ROLLBACK" where Self.rollsBack(statement): self = Self()
        case "SAVEPOINT":
            self.begin = self.begin ?? statement
            self.savepoints += 1
        case "RELEASE": self.savepoints -= 1
        default: if self.begin != nil { self.size += statement.text.utf8.count }
        }
    }

    mutating func noteSplit(after statement: ScriptStatement) {
        self.size = 0
        self.committedLine = statement.line
    }
}
