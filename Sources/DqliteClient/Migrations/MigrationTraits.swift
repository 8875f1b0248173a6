import DqliteSQL

/// The properties of a migration that decide whether it can share a session. In doubt, it cannot.
struct MigrationTraits {
    /// Whether it only creates empty tables, indexes, views, and triggers, or adds columns without foreign keys. It
    /// then changes no row, and cannot violate a key.
    private(set) var onlyAdds = true
    /// Whether it uses state that ends with a session or a transaction, or whose effect begins with the next one.
    private(set) var needsOwnSession = false
    /// Whether it has something whose result depends on earlier statements of the session or the transaction. A later
    /// migration can use that too, through a trigger, a view, or a default.
    private(set) var observesSession = false

    init(_ text: String) {
        SQLText.withBytes(of: text) { sql in
            var start = 0
            for statement in SQLStatements(sql) {
                self.read(SQLTokens(sql, from: start).prefix { $0.range.lowerBound < statement.end }, in: sql)
                start = statement.end
            }
        }
    }

    private mutating func read(_ tokens: [SQLToken], in sql: UnsafeRawBufferPointer) {
        // SQLite accepts names in any kind of quotes.
        let words: [String] = tokens.drop { $0.kind == .semicolon }.map { token in
            let isQuoted: Bool = token.kind == .quotedName || token.kind == .string
            return (isQuoted ? String(decoding: token.unquoted(in: sql), as: UTF8.self) : token.text(in: sql))
                .lowercased()
        }
        switch words.first {
        case "create":
            let hasQuery: Bool = words.contains("select") || words.contains("values")
            if words.prefix(2).last == "table", hasQuery { self.onlyAdds = false }
        case "alter":
            let verb: String? = words.dropFirst(words.prefix(4).last == "." ? 5 : 3).first
            if verb != "add" || words.contains("references") { self.onlyAdds = false }
        case "insert", "replace", "update", "delete", "with", "select", "drop": self.onlyAdds = false
        // These include PRAGMA, ANALYZE, and the control of transactions and savepoints.
        default: self.needsOwnSession = true
        }
        if ["temp", "temporary"].contains(words.prefix(2).last) { self.needsOwnSession = true }
        for (word, next) in zip(words, words.dropFirst() + [""]) {
            switch word {
            case "temp" where next == ".", "reindex": self.needsOwnSession = true
            case "changes", "total_changes", "last_insert_rowid": if next == "(" { self.observesSession = true }
            // A virtual table can store its rows in another form at each commit.
            case "virtual": if next == "table" { self.observesSession = true }
            case _ where ["pragma_", "dqlite_", "sqlite_stat", "sqlite_temp"].contains(where: word.hasPrefix):
                (self.needsOwnSession, self.observesSession) = (true, true)
            default: break
            }
        }
    }
}
