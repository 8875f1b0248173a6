/// Rewrites a statement without its values and comments, so that statements that differ only in those are equal.
///
/// Each literal and each parameter becomes `?`. A list of them after IN becomes `(…)`, and equal rows of VALUES become
/// one. The statement must be valid, because any word of an invalid one can be a part of a value.
package struct NormalizedSQL {
    /// The rules for the rest of the statement.
    private enum Part {
        /// The words before the one that says what the statement does.
        case start
        case ordinary
        /// The table and the columns of an INSERT.
        case target
        /// A statement that changes the schema. SQLite takes even bare words for values in its body.
        case definition
        /// The same is true for the argument of a PRAGMA.
        case pragma
        /// The file of VACUUM INTO is an expression.
        case vacuum
        /// Some libraries make up a name for each savepoint.
        case savepoint
    }

    /// An open pair of parentheses.
    private struct Group {
        /// The offset of its parenthesis in the output.
        var start: Int
        var followsIn: Bool
        /// Whether it has the columns of a join.
        var followsUsing: Bool
        /// Whether it is a row of VALUES or of a list.
        var isRow: Bool
        /// The row before it in the output, or `nil` if it is the first one.
        var previousRow: Range<Int>?
        var hasOnlyValues = true
    }

    private static let verbs: [StaticString] = [
        "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "VALUES", "CREATE", "ALTER", "DROP", "PRAGMA",
        "EXPLAIN", "BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE", "VACUUM", "ANALYZE", "REINDEX",
    ]

    private let sql: UnsafeRawBufferPointer
    private var output: [UInt8] = []
    private var part = Part.start
    private var previous: SQLToken?
    /// The token before ``previous``.
    private var earlier: SQLToken?
    /// Only a statement with unknown text in double quotes needs them.
    private var declared: DeclaredNames?
    private var groups: [Group] = []
    /// The row that was closed last, as long as only a comma has followed it.
    private var lastRow: Range<Int>?

    /// Returns the first statement of a text without its values.
    ///
    /// - Parameter isName: Returns whether the statement uses a table or a column with this name. SQLite takes other
    ///   text in double quotes for a string, unless the statement declares it, or it is no operand.
    package static func bytes(of sql: UnsafeRawBufferPointer, isName: ([UInt8]) -> Bool) -> [UInt8] {
        var normalized = Self(sql: sql)
        normalized.output.reserveCapacity(min(sql.count, 1024))
        var tokens = SQLTokens(sql, from: SQLText.firstToken(in: sql))
        var next = tokens.next()
        while let token = next, token.kind != .semicolon {
            next = tokens.next()
            guard normalized.add(token, before: next, isName) else { break }
        }
        return normalized.output
    }

    /// Returns the keyword with which any text begins, or `nil` if no statement begins like it.
    package static func verb(of sql: UnsafeRawBufferPointer) -> String? {
        self.verbs.first { SQLText.begins(sql, with: $0) }?.description
    }

    private init(sql: UnsafeRawBufferPointer) { self.sql = sql }

    /// Returns `false` if the rest of the statement is left out.
    private mutating func add(_ token: SQLToken, before next: SQLToken?, _ isName: ([UInt8]) -> Bool) -> Bool {
        if let previous, previous.range.upperBound < token.range.lowerBound, self.output.last != UInt8(ascii: " ") {
            self.output.append(UInt8(ascii: " "))
        }
        defer { (self.previous, self.earlier) = (token, self.previous) }
        guard !self.beginsBody(token) else {
            self.output += (self.output.last == UInt8(ascii: " ") ? "…" : " …").utf8
            return false
        }
        if token.isSymbol(",", in: self.sql) {
            self.output.append(UInt8(ascii: ","))
            return true
        }
        let lastRow = self.lastRow.take()
        if token.isSymbol("(", in: self.sql) {
            self.open(after: lastRow)
        } else if token.isSymbol(")", in: self.sql) {
            self.close()
        } else if self.isValue(token, before: next, isName) {
            self.output.append(UInt8(ascii: "?"))
        } else if !self.isSign(token, before: next) {
            self.output += self.sql[token.range]
            if !self.groups.isEmpty { self.groups[self.groups.count - 1].hasOnlyValues = false }
            if token.kind == .word { self.changePart(at: token) }
        }
        return true
    }

    private func follows(_ word: StaticString) -> Bool { self.previous?.isWord(word, in: self.sql) == true }
    private func follows(symbol: Unicode.Scalar) -> Bool { self.previous?.isSymbol(symbol, in: self.sql) == true }

    private mutating func changePart(at word: SQLToken) {
        func isAny(_ first: StaticString, _ second: StaticString, _ third: StaticString) -> Bool {
            word.isWord(first, in: self.sql) || word.isWord(second, in: self.sql) || word.isWord(third, in: self.sql)
        }
        if self.part == .start {
            if !isAny("EXPLAIN", "QUERY", "PLAN") { self.part = .ordinary }
            if isAny("CREATE", "ALTER", "DROP") { self.part = .definition }
            if isAny("SAVEPOINT", "RELEASE", "ROLLBACK") { self.part = .savepoint }
            if word.isWord("PRAGMA", in: self.sql) { self.part = .pragma }
            if word.isWord("VACUUM", in: self.sql) { self.part = .vacuum }
        } else if self.part == .ordinary, word.isWord("INTO", in: self.sql) {
            self.part = .target
        } else if self.part == .target, isAny("VALUES", "SELECT", "WITH") || word.isWord("DEFAULT", in: self.sql) {
            self.part = .ordinary
        }
    }

    private func beginsBody(_ token: SQLToken) -> Bool {
        switch self.part {
        case .vacuum: token.isWord("INTO", in: self.sql)
        case .pragma: token.kind == .symbol && !token.isSymbol(".", in: self.sql)
        case .definition:
            token.isSymbol("(", in: self.sql)
                || ["AS", "DEFAULT", "WHEN", "BEGIN"].contains { token.isWord($0, in: self.sql) }
        case .start, .ordinary, .target, .savepoint: false
        }
    }

    private mutating func isValue(_ token: SQLToken, before next: SQLToken?, _ isName: ([UInt8]) -> Bool) -> Bool {
        switch token.kind {
        case .string, .blob, .number, .parameter: return true
        case _ where self.part == .savepoint:
            return !["TRANSACTION", "TO", "SAVEPOINT"].contains { token.isWord($0, in: self.sql) }
        case .word where self.part == .ordinary:
            let isLiteral =
                token.isWord("NULL", in: self.sql) || token.isWord("TRUE", in: self.sql)
                || token.isWord("FALSE", in: self.sql)
            return isLiteral && !self.follows("IS") && !self.follows("NOT")
        case .quotedName:
            guard self.part == .ordinary, self.sql[token.range.lowerBound] == UInt8(ascii: "\"") else { return false }
            guard let previous, DeclaredNames.mayBeOperand(after: previous, self.earlier, in: self.sql),
                next?.isSymbol(".", in: self.sql) != true, self.groups.last?.followsUsing != true,
                !isName(token.unquoted(in: self.sql))
            else { return false }
            if self.declared == nil { self.declared = DeclaredNames(in: self.sql) }
            return self.declared?.contains(token) != true
        default: return false
        }
    }

    /// Returns `true` for the sign of a number, but not for a subtraction.
    private func isSign(_ token: SQLToken, before next: SQLToken?) -> Bool {
        guard next?.kind == .number, token.isSymbol("-", in: self.sql) || token.isSymbol("+", in: self.sql) else {
            return false
        }
        if self.previous?.kind == .symbol { return !self.follows(symbol: ")") }
        return DeclaredNames.operandPrefixes.contains { self.follows($0) }
    }

    private mutating func open(after lastRow: Range<Int>?) {
        let beginsList = self.follows(symbol: "(") && self.groups.last?.followsIn == true
        self.groups.append(
            Group(
                start: self.output.count, followsIn: self.follows("IN"), followsUsing: self.follows("USING"),
                isRow: lastRow != nil || beginsList || self.follows("VALUES"), previousRow: lastRow))
        self.output.append(UInt8(ascii: "("))
    }

    private mutating func close() {
        self.output.append(UInt8(ascii: ")"))
        guard let group = self.groups.popLast() else { return }
        if !group.hasOnlyValues, !self.groups.isEmpty { self.groups[self.groups.count - 1].hasOnlyValues = false }
        if group.followsIn, group.hasOnlyValues {
            self.output.replaceSubrange(group.start..., with: "(…)".utf8)
        } else if let row = group.previousRow, self.output[row] == self.output[group.start...] {
            self.output.removeSubrange(row.upperBound...)
            self.lastRow = row
        } else if group.isRow {
            self.lastRow = group.start..<self.output.count
        }
    }
}
