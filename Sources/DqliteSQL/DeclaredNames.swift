/// The aliases, common table expressions, and windows that a valid statement declares. SQLite's authorizer does not
/// report them.
struct DeclaredNames {
    /// Further names are hidden like values.
    private static let maximumCount = 4096
    /// The keywords after which an expression can begin, and a sign is no subtraction.
    static let operandPrefixes: [StaticString] = [
        "SELECT", "WHERE", "AND", "OR", "NOT", "IS", "CASE", "WHEN", "THEN", "ELSE", "BETWEEN", "LIKE", "ON", "BY",
        "HAVING", "LIMIT", "OFFSET", "DISTINCT", "ALL", "RETURNING",
    ]
    /// The other keywords after which an expression can begin. They can also be the names of columns.
    private static let possiblePrefixes: [StaticString] = [
        "GLOB", "REGEXP", "MATCH", "ESCAPE", "ROWS", "RANGE", "GROUPS",
    ]

    private let sql: UnsafeRawBufferPointer
    private var names: Set<[UInt8]> = Set(["rowid", "oid", "_rowid_"].map { Array($0.utf8) })

    init(in sql: UnsafeRawBufferPointer) {
        self.sql = sql
        var tokens = SQLTokens(sql, from: SQLText.firstToken(in: sql))
        var (previous, earlier): (SQLToken?, SQLToken?) = (nil, nil)
        while let token = tokens.next(), token.kind != .semicolon {
            defer { (previous, earlier) = (token, previous) }
            guard let previous, token.kind == .word || token.kind == .quotedName else { continue }
            if previous.isWord("AS", in: sql)
                || token.kind == .quotedName && !Self.mayBeOperand(after: previous, earlier, in: sql)
            {
                self.insert(token)
            }
            for name in self.header(token, tokens) { self.insert(name) }
        }
    }

    func contains(_ token: SQLToken) -> Bool { self.names.contains(self.folded(token)) }

    /// Returns `true` if an expression can begin after a token. Only there does SQLite take text in double quotes for a
    /// string.
    ///
    /// - Parameter earlier: The token before `previous`.
    static func mayBeOperand(after previous: SQLToken, _ earlier: SQLToken?, in sql: UnsafeRawBufferPointer) -> Bool {
        if previous.kind == .symbol { return !previous.isSymbol(")", in: sql) && !previous.isSymbol(".", in: sql) }
        if previous.isWord("FROM", in: sql) { return earlier?.isWord("DISTINCT", in: sql) == true }
        if previous.isWord("BY", in: sql) { return earlier?.isWord("INDEXED", in: sql) != true }
        return Self.operandPrefixes.contains { previous.isWord($0, in: sql) }
            || Self.possiblePrefixes.contains { previous.isWord($0, in: sql) }
    }

    /// Returns the names in `name [(column, …)] AS [NOT] [MATERIALIZED] (`, or none if the tokens have another form.
    private func header(_ name: SQLToken, _ rest: SQLTokens) -> [SQLToken] {
        var (names, tokens): ([SQLToken], SQLTokens) = ([name], rest)
        var next: SQLToken? = tokens.next()
        if next?.isSymbol("(", in: self.sql) == true {
            repeat {
                guard let column = tokens.next(), column.kind == .word || column.kind == .quotedName else { return [] }
                if names.count < Self.maximumCount { names.append(column) }
                next = tokens.next()
            } while next?.isSymbol(",", in: self.sql) == true
            guard next?.isSymbol(")", in: self.sql) == true else { return [] }
            next = tokens.next()
        }
        guard next?.isWord("AS", in: self.sql) == true else { return [] }
        next = tokens.next()
        if next?.isWord("NOT", in: self.sql) == true { next = tokens.next() }
        if next?.isWord("MATERIALIZED", in: self.sql) == true { next = tokens.next() }
        return next?.isSymbol("(", in: self.sql) == true ? names : []
    }

    private mutating func insert(_ token: SQLToken) {
        if self.names.count < Self.maximumCount { self.names.insert(self.folded(token)) }
    }

    /// SQLite ignores the case of ASCII letters.
    private func folded(_ token: SQLToken) -> [UInt8] {
        let bytes: [UInt8] = token.kind == .word ? Array(self.sql[token.range]) : token.unquoted(in: self.sql)
        return bytes.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }
    }
}
