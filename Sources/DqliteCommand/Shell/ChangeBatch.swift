import DqliteSQL

/// Collects consecutive statements that change rows and return none, so that one request runs them unchanged.
struct ChangeBatch {
    private static let maximumSize = 1 << 20
    private static let maximumCount = 500
    /// The node's time limit for a statement applies to the whole request, so only quick statements share one.
    private static let quick = Duration.milliseconds(500)
    /// A statement with one of these words has rows to print, or may lack a semicolon.
    private static let excludedWords: [StaticString] = ["RETURNING", "BEGIN"]

    private var statements: [ScriptStatement] = []
    private var size = 0
    /// The number of statements in the next request.
    private var limit = 1

    var isFull: Bool { self.statements.count >= self.limit || self.size >= Self.maximumSize }

    static func accepts(_ statement: ScriptStatement) -> Bool {
        guard ["UPDATE", "DELETE", "INSERT", "REPLACE"].contains(statement.keyword),
            statement.text.utf8.count < Self.maximumSize
        else { return false }
        var text = statement.text
        return text.withUTF8 { bytes in
            let sql = UnsafeRawBufferPointer(bytes)
            return !SQLTokens(sql).contains { token in
                token.kind == .parameter || Self.excludedWords.contains { token.isWord($0, in: sql) }
            }
        }
    }

    mutating func add(_ statement: ScriptStatement) {
        self.statements.append(statement)
        self.size += statement.text.utf8.count
    }

    /// Removes and returns the statements.
    mutating func take() -> [ScriptStatement] {
        defer { self.statements = [] }
        self.size = 0
        return self.statements
    }

    /// Adapts the size of later requests to the time that one has taken.
    mutating func note(_ duration: Duration, for count: Int) {
        self.limit = duration < Self.quick ? min(max(self.limit, 2 * count), Self.maximumCount) : max(1, count / 2)
    }
}
