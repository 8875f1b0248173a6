/// The effect of a successful statement on the transaction of its session.
package enum SQLTransactionStep: Hashable, Sendable {
    case begin, commit, rollback, write
    /// The names have no quotes, and their ASCII letters are in lowercase.
    case savepoint([UInt8])
    case release([UInt8])
    case rollbackTo([UInt8])

    /// Returns the steps of all statements. A read has none.
    package static func all(in sql: String) -> [SQLTransactionStep] {
        SQLText.withBytes(of: sql) { sql in
            SQLStatements(sql).compactMap {
                Self(UnsafeRawBufferPointer(rebasing: sql[$0.first.range.lowerBound..<$0.end]))
            }
        }
    }

    private init?(_ sql: UnsafeRawBufferPointer) {
        guard let verb = SQLText.verb(of: sql) else { return nil }
        func tokens() -> [SQLToken] { SQLTokens(sql).filter { $0.kind != .semicolon } }
        func name(_ token: SQLToken) -> [UInt8] {
            let isQuoted: Bool = token.kind == .string || token.kind == .quotedName
            return (isQuoted ? token.unquoted(in: sql) : Array(sql[token.range])).map { $0 &- 65 < 26 ? $0 + 32 : $0 }
        }
        switch verb.text(in: sql).uppercased() {
        case "BEGIN": self = .begin
        case "COMMIT", "END": self = .commit
        case "ROLLBACK" where !tokens().contains(where: { $0.isWord("TO", in: sql) }): self = .rollback
        case "ROLLBACK": self = .rollbackTo(name(tokens().last ?? verb))
        case "SAVEPOINT": self = .savepoint(name(tokens().last ?? verb))
        case "RELEASE": self = .release(name(tokens().last ?? verb))
        case "INSERT", "REPLACE", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "ANALYZE", "REINDEX": self = .write
        case "PRAGMA":
            // Only these two store a value of the program in the database.
            let words: [String] = tokens().map { String(decoding: name($0), as: UTF8.self) }
            guard let value = words.firstIndex(where: ["=", "("].contains),
                ["user_version", "application_id"].contains(words[value - 1])
            else { return nil }
            self = .write
        default: return nil
        }
    }
}
