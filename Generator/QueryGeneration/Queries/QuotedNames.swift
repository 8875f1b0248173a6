/// Finds names in double quotes that are not columns. SQLite reads such a name as a string, so that
/// `DELETE … WHERE "misspelled" IS NOT NULL` deletes every row.
struct QuotedNames {
    let query: Query
    let schema: Schema
    let database: Database
    private var sql: SQLText { self.query.sql }

    /// Rejects an unknown name. If it stands where a value is expected and resembles no column, it is probably meant as
    /// a string, which is a finding.
    ///
    /// - Returns: The tokens in double quotes that refer to a name.
    func check(_ diagnostics: inout Diagnostics) throws(Mistake) -> Set<Int> {
        let quoted = self.sql.tokens.indices.filter(self.sql.isInDoubleQuotes)
        var names: Set<Int> = Set(quoted.filter { !self.sql.isWord($0 - 1, "AS") })
        guard !quoted.isEmpty, !self.areNames(quoted) else { return names }
        let tables = self.schema.tables.filter { self.sql.firstName($0.name) != nil }
        let columns = tables.flatMap(\.columns).map { self.schema.columns[$0].name }
        for token in quoted where !self.areNames([token]) {
            let (name, offset) = (self.sql.name(token) ?? "", self.sql.offset(token))
            let hint = name.isEmpty ? "" : Suggestion.hint(forUnknown: name, in: columns)
            guard name.isEmpty || Suggestion.closest(to: name, in: columns) == nil, self.isValue(token, name) else {
                let advice = hint.isEmpty ? "; if this is a string, write it in single quotes" : hint
                throw Mistake(offset, "no such column: \(name)\(advice)")
            }
            diagnostics.finding(
                .quoted, in: self.query, offset,
                "no such column: \(name); SQLite reads it as a string, "
                    + "so correct the name, or write \(Schema.quoted(name))"
            )
            names.remove(token)
        }
        return names
    }

    /// Returns `true` if the statement is still valid with some tokens in backticks, which never enclose a string.
    private func areNames(_ tokens: [Int]) -> Bool {
        let text = self.sql.text { tokens.contains($0) ? (self.sql.name($0) ?? "").enclosed(in: "`") : nil }
        return (try? self.database.prepare(text)) != nil
    }

    private func isValue(_ token: Int, _ name: String) -> Bool {
        let sql = self.sql
        if name.isEmpty || name.utf8.contains(UInt8(ascii: "%")) || name.lowercased() == "now" { return true }
        if !name.unicodeScalars.contains(where: \.properties.isAlphabetic) { return true }
        if sql.isSymbol(token - 1, "=") || (sql.isSymbol(token - 2, "<") && sql.isSymbol(token - 1, ">")) {
            return true
        }
        if sql.isWord(token - 1, in: ["LIKE", "GLOB", "MATCH", "THEN", "ELSE"]) { return true }
        guard let open = (0..<token).last(where: { sql.depths[$0] < sql.depths[token] }),
            !sql.isWord(open + 1, in: ["SELECT", "WITH"])
        else { return false }
        let isLaterArgument = sql.isSymbol(token - 1, ",") && !sql.isWord(open - 1, in: ["OVER", "AS"])
        return sql.isWord(open - 1, in: ["IN", "VALUES"]) || isLaterArgument
    }
}
