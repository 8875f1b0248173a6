/// Answers the questions about SQL that its tokens decide, without compiling it.
package enum SQLText {
    package static func withBytes<Result>(of sql: String, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        var sql = sql
        return sql.withUTF8 { body(UnsafeRawBufferPointer($0)) }
    }

    private static func first(in sql: UnsafeRawBufferPointer, from start: Int = 0) -> SQLToken? {
        SQLTokens(sql, from: start).first { $0.kind != .semicolon }
    }

    /// Returns the offset of the first token of the next statement, or the size of the SQL if there is none.
    package static func firstToken(in sql: UnsafeRawBufferPointer, from start: Int = 0) -> Int {
        self.first(in: sql, from: start)?.range.lowerBound ?? sql.count
    }

    /// Returns `true` if only white space, comments, and semicolons follow `start`.
    package static func isBlank(_ sql: UnsafeRawBufferPointer, from start: Int = 0) -> Bool {
        self.first(in: sql, from: start) == nil
    }

    /// Returns `true` if the statement begins with `keyword`, which must be in uppercase.
    package static func begins(_ sql: UnsafeRawBufferPointer, with keyword: StaticString) -> Bool {
        self.first(in: sql)?.isWord(keyword, in: sql) ?? false
    }

    /// Returns the offset after the first statement if it consists only of `keyword`, and `nil` otherwise.
    package static func end(ofOnly keyword: StaticString, in sql: UnsafeRawBufferPointer, from start: Int) -> Int? {
        guard let first = self.first(in: sql, from: start), first.isWord(keyword, in: sql) else { return nil }
        var rest = SQLTokens(sql, from: first.range.upperBound)
        guard let next = rest.next() else { return sql.count }
        return next.kind == .semicolon ? next.range.upperBound : nil
    }

    /// Returns the tokens in lowercase. A string or a quoted name is represented by its first quote.
    package static func words(of sql: String) -> [String] {
        self.withBytes(of: sql) { sql in
            SQLTokens(sql).map { token in
                let isQuoted = token.kind == .string || token.kind == .quotedName
                return isQuoted ? String(Unicode.Scalar(sql[token.range.lowerBound])) : token.text(in: sql).lowercased()
            }
        }
    }

    /// Returns the placeholders, such as `?` and `:id`, in the order of the text.
    package static func parameters(in sql: String) -> [String] {
        self.withBytes(of: sql) { sql in SQLTokens(sql).filter { $0.kind == .parameter }.map { $0.text(in: sql) } }
    }

    /// Returns `true` if one of the tokens is `keyword`, which must be in uppercase.
    package static func contains(_ keyword: StaticString, in sql: String) -> Bool {
        self.withBytes(of: sql) { sql in SQLTokens(sql).contains { $0.isWord(keyword, in: sql) } }
    }

    /// Returns `true` if the text has a token, and each of its parentheses has its match.
    package static func canBeEnclosed(_ sql: String) -> Bool {
        self.withBytes(of: sql) { sql in
            var depth = 0
            for token in SQLTokens(sql) where depth >= 0 {
                if token.isSymbol("(", in: sql) { depth += 1 }
                if token.isSymbol(")", in: sql) { depth -= 1 }
            }
            return depth == 0 && !self.isBlank(sql)
        }
    }

    package static func hasSeveralStatements(_ sql: String) -> Bool {
        self.withBytes(of: sql, self.hasSeveralStatements)
    }

    private static func hasSeveralStatements(_ sql: UnsafeRawBufferPointer) -> Bool {
        guard sql.contains(UInt8(ascii: ";")) else { return false }
        var statements = SQLStatements(sql)
        return statements.next().map { !self.isBlank(sql, from: $0.end) } ?? false
    }

    /// Returns `true` if the text is a single SELECT or VALUES, with or without common tables.
    package static func onlyReads(_ sql: String) -> Bool {
        self.withBytes(of: sql) { sql in
            guard let verb = self.verb(of: sql) else { return false }
            return (verb.isWord("SELECT", in: sql) || verb.isWord("VALUES", in: sql)) && !self.hasSeveralStatements(sql)
        }
    }

    /// Returns `true` if the first statement is an INSERT, REPLACE, UPDATE, or DELETE.
    package static func changesRows(_ sql: String) -> Bool {
        let verbs: [StaticString] = ["INSERT", "REPLACE", "UPDATE", "DELETE"]
        return self.withBytes(of: sql) { sql in
            self.verb(of: sql).map { verb in verbs.contains { verb.isWord($0, in: sql) } } ?? false
        }
    }

    /// Returns the first token of the first statement after its common tables.
    static func verb(of sql: UnsafeRawBufferPointer) -> SQLToken? {
        guard let first = self.first(in: sql) else { return nil }
        guard first.isWord("WITH", in: sql) else { return first }
        var (depth, isAfterGroup) = (0, false)
        for token in SQLTokens(sql, from: first.range.upperBound) {
            // AS follows the names of a table's columns, and a comma or the statement follows its query.
            if isAfterGroup, token.kind == .word, !token.isWord("AS", in: sql) { return token }
            if token.isSymbol("(", in: sql) { depth += 1 }
            if token.isSymbol(")", in: sql) { depth -= 1 }
            isAfterGroup = depth == 0 && token.isSymbol(")", in: sql)
        }
        return nil
    }

    /// Returns `true` if one of the statements commits a transaction that BEGIN has opened.
    package static func mayCommit(_ sql: String) -> Bool { self.hasStatement("COMMIT", or: "END", in: sql) }

    /// Returns `true` if one of the statements is a ROLLBACK of a whole transaction, and not only to a savepoint.
    package static func hasRollback(_ sql: String) -> Bool { SQLTransactionStep.all(in: sql).contains(.rollback) }

    /// Returns `true` if one of the statements can open a transaction.
    package static func mayBegin(_ sql: String) -> Bool { self.hasStatement("BEGIN", or: "SAVEPOINT", in: sql) }

    /// Returns `true` if one of the statements can leave a setting, a TEMP object, or an attached database behind.
    package static func mayChangeSession(_ sql: String) -> Bool {
        if self.hasStatement("PRAGMA", or: "ATTACH", in: sql) { return true }
        // A PRAGMA takes effect even below EXPLAIN. The name of the schema `temp` can have any kind of quotes.
        return self.hasStatement("CREATE", or: "EXPLAIN", in: sql)
            && (self.contains("PRAGMA", in: sql) || sql.lowercased().contains("temp"))
    }

    /// Returns `true` if the first statement calls a function that describes the earlier statements of its session.
    package static func readsEarlierChanges(_ sql: String) -> Bool {
        let names: [StaticString] = ["LAST_INSERT_ROWID", "CHANGES", "TOTAL_CHANGES"]
        return self.withBytes(of: sql) { sql in
            // A trigger, a view, or a default calls the function later.
            guard let first = self.first(in: sql), !first.isWord("CREATE", in: sql) else { return false }
            for token in SQLTokens(sql, from: first.range.upperBound) {
                if token.kind == .semicolon || token.isWord("RETURNING", in: sql) { break }
                guard names.contains(where: { token.isWord($0, in: sql) }) else { continue }
                var rest = SQLTokens(sql, from: token.range.upperBound)
                if rest.next()?.isSymbol("(", in: sql) == true, rest.next()?.isSymbol(")", in: sql) == true {
                    return true
                }
            }
            return false
        }
    }

    private static func hasStatement(_ keyword: StaticString, or other: StaticString, in sql: String) -> Bool {
        self.withBytes(of: sql) { sql in
            func matches(_ first: SQLToken) -> Bool { first.isWord(keyword, in: sql) || first.isWord(other, in: sql) }
            guard sql.contains(UInt8(ascii: ";")) else { return self.first(in: sql).map(matches) ?? false }
            return SQLStatements(sql).contains { matches($0.first) }
        }
    }
}
