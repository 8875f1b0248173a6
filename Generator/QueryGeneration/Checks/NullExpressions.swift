/// Finds expressions that are NULL whatever the rows and the arguments are. A condition with one matches no row.
struct NullExpressions {
    let sql: SQLText
    /// A database for evaluating expressions.
    let scratch: Database

    var findings: [Mistake] { self.comparisons + self.sql.tokens.indices.compactMap(self.checkDate) }

    private var comparisons: [Mistake] {
        let sql: SQLText = self.sql
        let assignments: [Int] = sql.tokens.indices.filter { sql.isWord($0, "SET") }
            .flatMap { sql.equalSigns(afterSet: $0).map(\.sign) }
        func compares(_ token: Int) -> Bool {
            "=<>!".unicodeScalars.contains { sql.isSymbol(token, $0) } && !assignments.contains(token)
        }
        return sql.tokens.indices.filter { sql.isWord($0, "NULL") }.compactMap { null in
            // In `a IS NULL = :flag`, the comparison has the result of the test.
            let isTest: Bool = sql.isWord(null - 1, in: ["IS", "NOT", "FROM"])
            let isCase: Bool = sql.isWord(null - 1, "WHEN") && sql.isWord(null + 1, "THEN")
            guard compares(null - 1) || compares(null + 1) && !isTest || isCase || self.isInNegatedList(null) else {
                return nil
            }
            return Mistake(sql.offset(null), "a comparison with NULL is never true; write IS NULL or IS NOT NULL")
        }
    }

    /// Returns `true` for an element of the list after NOT IN.
    private func isInNegatedList(_ token: Int) -> Bool {
        let sql: SQLText = self.sql
        guard let open = (0..<token).last(where: { sql.depths[$0] < sql.depths[token] }), sql.isWord(open - 1, "IN"),
            sql.isWord(open - 2, "NOT"), !sql.isWord(open + 1, in: ["SELECT", "WITH", "VALUES"])
        else { return false }
        return sql.items(sql.content(ofParenthesis: open)).contains(token..<token + 1)
    }

    /// Lets SQLite run a date function with its constant arguments, and with valid examples for the others.
    private func checkDate(at call: Int) -> Mistake? {
        let sql: SQLText = self.sql
        guard sql.isSymbol(call + 1, "("), let name = sql.name(call)?.lowercased(),
            let position = TimeSamples.functions[name]
        else { return nil }
        let list: Range<Int> = sql.content(ofParenthesis: call + 1)
        let arguments: [Range<Int>] = sql.items(list)
        let format: [String] = arguments.prefix(position).map { self.constant($0) ?? "'%Y'" }
        let modifiers: [String?] = arguments.dropFirst(position + 1).map(self.modifier)
        var times: [String] = ["'2027-01-15 08:00:00'", "1800000000", "2461420.5"]
        // An unknown first modifier can say how to read the time.
        if let time = arguments.dropFirst(position).first.flatMap(self.constant), modifiers.first != .some(nil) {
            times = [time]
        }
        let isNull: Bool = times.allSatisfy { time in
            let values: [String] = format + [time] + modifiers.compactMap { $0 }
            return self.scratch.literal(of: "\(name)(\(values.joined(separator: ", "))) IS NULL") == "1"
        }
        guard isNull else { return nil }
        var version = ""
        try? self.scratch.rows("SELECT sqlite_version()") { version = $0.text(0) }
        let example: String = modifiers.isEmpty ? "" : " (a modifier looks like '-7 days', and has no weeks)"
        return Mistake(
            sql.offset(call),
            "\(sql.text(call..<list.upperBound + 1)) is always NULL, because SQLite \(version) does not understand an "
                + "argument; correct it\(example), or, if it is newer, update SQLite for the build and on all nodes")
    }

    private func constant(_ tokens: Range<Int>) -> String? {
        guard tokens.count == 1, [.string, .number].contains(self.sql.tokens[tokens.lowerBound].kind) else {
            return nil
        }
        return self.sql.text(tokens)
    }

    /// Returns a constant, or an example for a modifier such as `'-' || :count || ' days'`, whose unit is constant.
    private func modifier(_ tokens: Range<Int>) -> String? {
        let (sql, tokens): (SQLText, Range<Int>) = (self.sql, self.sql.withoutParentheses(tokens))
        let own: [Int] = tokens.filter { sql.depths[$0] == sql.depths[tokens.lowerBound] }
        let parts: [String?] = tokens.split { own.contains($0) && sql.isSymbol($0, "|") }.map(self.constant)
        guard parts.count > 1 else { return parts.first ?? nil }
        guard let unit = parts.last ?? nil, unit.count(where: \.isLetter) > 2, parts.count(where: { $0 == nil }) < 2,
            !own.contains(where: { sql.isWord($0, "CASE") })
        else { return nil }
        return parts.map { $0 ?? "1" }.joined(separator: " || ")
    }
}
