/// Translates the macros of sqlc to SQL.
///
/// `sqlc.arg(id)`, `sqlc.narg(id)`, and `sqlc.slice(id)` become `:id`, and `sqlc.embed(book)` becomes `book.*`. Spaces
/// fill the rest of each macro, so that messages point to the right place in the original file.
struct SQLCMacros {
    enum Kind: String, CaseIterable {
        /// A single value.
        case arg
        /// A value that can be NULL.
        case narg
        /// A list of values.
        case slice
        /// The columns of a table, as one property of the row.
        case embed
    }

    /// The file without macros.
    let file: SourceFile
    /// The kind of each macro, by its offset.
    private(set) var kinds: [Int: Kind] = [:]

    init(_ file: SourceFile, _ tokens: [Token]) {
        let sql = SQLText(file, tokens)
        var bytes = file.bytes
        for index in sql.tokens.indices where Self.isMacro(at: index, sql) {
            // The name can have further parentheses around it.
            let count = (index + 3..<sql.count).prefix { sql.isSymbol($0, "(") }.count
            let argument = index + 3 + count
            guard let kind = Kind(rawValue: sql.text(index + 2).lowercased()),
                (1...count).allSatisfy({ sql.isSymbol(argument + $0, ")") }), let name = sql.name(argument),
                !name.isEmpty
            else { continue }
            let range = sql.offset(index)..<sql.tokens[argument + count].range.upperBound
            let text =
                kind == .embed
                ? Array(bytes[sql.tokens[argument].range]) + ".*".utf8
                : ":".utf8 + name.utf8.map { Token.isName($0) ? $0 : UInt8(ascii: "_") }
            let rest = bytes[range].filter { $0 == UInt8(ascii: "\n") }.prefix(range.count - text.count)
            let spaces = repeatElement(UInt8(ascii: " "), count: range.count - text.count - rest.count)
            bytes.replaceSubrange(range, with: text + spaces + rest)
            self.kinds[range.lowerBound] = kind
        }
        self.file = self.kinds.isEmpty ? file : SourceFile(path: file.path, bytes: bytes)
    }

    private static func isMacro(at index: Int, _ sql: SQLText) -> Bool {
        sql.isWord(index, "SQLC") && sql.isSymbol(index + 1, ".") && sql.isSymbol(index + 3, "(")
    }

    /// Rejects the macros that could not be translated.
    static func check(_ sql: SQLText) throws(Mistake) {
        guard let index = sql.tokens.indices.first(where: { self.isMacro(at: $0, sql) }) else { return }
        let name = sql.text(index + 2)
        guard Kind(rawValue: name.lowercased()) == nil else {
            throw Mistake(sql.offset(index + 4), "expected one name, as in sqlc.\(name)(id)")
        }
        let hint = Suggestion.hint(for: name, in: Kind.allCases.map(\.rawValue))
        throw Mistake(sql.offset(index + 2), "unknown macro sqlc.\(name)\(hint)")
    }
}
