/// An error that SQLite reported for a statement in a file.
struct SQLMistake {
    let error: SQLError
    /// The offset in the file of the first byte that SQLite parsed.
    let start: Int
    let sql: SQLText
    let schema: Schema?
    let database: Database

    /// The error with its offset in the file, and with a suggestion if a name is misspelled.
    var located: Mistake {
        if self.error.message.hasPrefix("unrecognized token"), let last = self.sql.tokens.last, !last.isClosed {
            return last.unclosed
        }
        let name = self.name
        return Mistake(self.offset(of: name), self.error.message + (self.translation ?? self.hint(for: name)))
    }

    /// Functions of PostgreSQL and MySQL, with what replaces them.
    private static let functions: [String: String] = [
        "now": "CURRENT_TIMESTAMP", "greatest": "max(a, b)", "least": "min(a, b)",
    ]

    /// Says how to write SQL that other databases accept, or is `nil` if the error has another cause.
    private var translation: String? {
        let (sql, message): (SQLText, String) = (self.sql, self.error.message)
        if message.hasPrefix("no such function") {
            return self.name.flatMap { Self.functions[$0.lowercased()] }.map { "; write \($0)" }
        }
        let hasList: Bool = sql.parameters.contains {
            sql.isWord($0 - 2, "IN") && sql.isSymbol($0 - 1, "(") && sql.isSymbol($0 + 1, ")")
        }
        if hasList, message.hasPrefix("IN(...) element has 1 term") {
            return "; a list has single values, so pass composite keys as JSON, as in \"(a, b) IN (SELECT value ->> 0, "
                + "value ->> 1 FROM json_each(:keys))\" with \"-- param: keys [[Int]] json\""
        }
        guard message.hasSuffix("syntax error"), let offset = self.error.offset,
            let token = sql.tokens.firstIndex(where: { $0.range.lowerBound == self.start + offset })
        else { return nil }
        if sql.isWord(token - 1, "NOW"), sql.isWord(token - 2, "DEFAULT") { return "; write DEFAULT CURRENT_TIMESTAMP" }
        // After the name of a table, SQLite takes FOR for its alias.
        let locks: Bool = [token - 1, token].contains {
            sql.isWord($0, "FOR") && sql.isWord($0 + 1, in: ["UPDATE", "SHARE", "NO", "KEY"])
        }
        return locks ? "; remove this clause, and call the function inside write, which locks the whole database" : nil
    }

    /// The name at the end of a message such as `no such column: emial`.
    private var name: String? {
        let words = self.error.message.split(separator: " ")
        if words.dropLast().last == "named" { return words.last.map { String($0) } }
        guard let colon = self.error.message.lastIndex(of: ":") else { return nil }
        let name = self.error.message[self.error.message.index(after: colon)...].drop { $0 == " " }
        return name.isEmpty || name.contains(" ") ? nil : String(name)
    }

    private func offset(of name: String?) -> Int {
        if let offset = self.error.offset { return self.start + offset }
        if self.error.message == "incomplete input" { return self.sql.range.upperBound }
        if self.error.message.contains(" values for "),
            let values = self.sql.first(from: 0, depth: 0, where: { self.sql.isWord($0, in: ["VALUES", "SELECT"]) })
        {
            return self.sql.offset(values)
        }
        // SQLite does not report the offset of some names, such as those of tables.
        guard let last = name?.split(separator: ".").last, let token = self.sql.firstName(String(last)) else {
            return self.sql.range.lowerBound
        }
        return self.sql.offset(token)
    }

    private func hint(for name: String?) -> String {
        guard let schema = self.schema, let name else { return "" }
        let tables = schema.tables.filter { !$0.isInternal }
        if self.error.message.hasPrefix("no such table") {
            return Suggestion.hint(forUnknown: name, in: tables.map(\.name))
        }
        if self.error.message.hasPrefix("no such function") {
            var functions: [String] = []
            try? self.database.rows("SELECT DISTINCT name FROM pragma_function_list") { functions.append($0.text(0)) }
            return Suggestion.hint(forUnknown: name, in: functions)
        }
        guard self.error.message.hasPrefix("no such column") || self.error.message.contains("has no column named")
        else {
            return ""
        }
        let used = tables.filter { self.sql.firstName($0.name) != nil }
        return Suggestion.hint(forUnknown: name, in: used.flatMap(\.columns).map { schema.columns[$0].name })
    }
}
