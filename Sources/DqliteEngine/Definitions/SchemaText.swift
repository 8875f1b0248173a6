internal import DqliteSQL

/// Finds the functions, collations, and modules that the SQL of a table, an index, a view, or a trigger names.
///
/// SQLite does not report them, least of all those that it lacks. This search misses none, but it also takes keywords
/// before a parenthesis, and a few other names, for functions.
struct SchemaText {
    private enum Token: Equatable {
        /// A keyword or a name, with ASCII letters in lowercase.
        case word(String)
        /// The content of any kind of quotes.
        case quoted(String)
        case symbol(Unicode.Scalar)

        var name: String? {
            switch self {
            case .word(let name), .quoted(let name): name
            case .symbol: nil
            }
        }
    }

    /// No expression follows these tokens directly.
    private static let beforeOtherNames: [Token] =
        [.symbol(".")]
        + ["as", "exists", "into", "join", "recursive", "references", "table", "view", "with"].map { .word($0) }

    /// These call the function with their name, without a parenthesis.
    private static let operators: [Token] = ["regexp", "like", "glob", "match", "->", "->>"].map { .word($0) }
    private static let times: [Token] = ["current_date", "current_time", "current_timestamp"].map { .word($0) }

    private let bytes: [UInt8]
    private let tokens: [Token]
    /// The offset of each token in ``bytes``.
    private let starts: [Int]

    init(_ sql: String) {
        self.bytes = Array(sql.utf8)
        (self.tokens, self.starts) = self.bytes.withUnsafeBytes { Self.tokens(of: $0) }
    }

    private subscript(index: Int) -> Token { self.tokens.indices.contains(index) ? self.tokens[index] : .symbol(";") }

    /// The module of a virtual table, and the SQL from USING on.
    var virtualTable: (module: DefinitionKey, clause: String)? {
        guard self[1] == .word("virtual"), let using = self.tokens.firstIndex(of: .word("using")),
            let module = self[using + 1].name
        else { return nil }
        return (DefinitionKey(.module, module), self.text(from: using))
    }

    var definitions: Set<DefinitionKey> {
        if let (module, _) = self.virtualTable {
            var keys: Set = [module]
            // FTS4 passes its content through the functions of these options.
            for (index, token) in self.tokens.enumerated() where self[index + 1] == .symbol("=") {
                guard token == .word("compress") || token == .word("uncompress"), let name = self[index + 2].name else {
                    continue
                }
                keys.insert(DefinitionKey(.function, name))
            }
            return keys
        }
        // The expressions of a table are in parentheses inside the list of its columns.
        let leastDepth = self[0] == .word("create") && self[1] == .word("table") ? 2 : 0
        let isIndex = self[1] == .word("index") || self[1] == .word("unique")
        let indexedTable = isIndex ? self.tokens.firstIndex(of: .word("on")).map { $0 + 1 } : nil
        let closings = self.closings
        var keys: Set<DefinitionKey> = []
        var depth = 0
        for (index, token) in self.tokens.enumerated() {
            depth += token == .symbol("(") ? 1 : token == .symbol(")") ? -1 : 0
            guard let name = token.name else { continue }
            let previous = self[index - 1]
            if previous == .word("collate") {
                keys.insert(DefinitionKey(.collation, name))
            } else if Self.times.contains(token) {
                keys.insert(DefinitionKey(.function, name))
            } else if depth < leastDepth || index == indexedTable {
                continue
            } else if Self.operators.contains(token) {
                let isColumn = [.symbol("("), .symbol(","), .symbol(".")].contains(previous)
                if !isColumn || closings[index + 1] != nil { keys.insert(DefinitionKey(.function, name)) }
            } else if let end = closings[index + 1], !Self.beforeOtherNames.contains(previous),
                // A common table expression begins like a call.
                self[end + 1] != .word("as") || self[end + 2] != .symbol("(")
            {
                keys.insert(DefinitionKey(.function, name))
            }
        }
        return keys
    }

    /// The generated columns of a table, each with its expression in parentheses.
    var generatedColumns: [(name: String, expression: String, isStored: Bool)] {
        let closings = self.closings
        guard self[1] == .word("table"), let first = self.tokens.firstIndex(of: .symbol("(")), let end = closings[first]
        else { return [] }
        var columns: [(name: String, expression: String, isStored: Bool)] = []
        var (name, index) = (self[first + 1].name, first + 1)
        while index < end {
            if self[index] == .symbol(",") { name = self[index + 1].name }
            if let closing = closings[index], self[index - 1] == .word("as"), let name {
                columns.append((name, self.text(from: index, to: closing) + ")", self[closing + 1] == .word("stored")))
            }
            index = (closings[index] ?? index) + 1
        }
        return columns
    }

    /// The conditions of a table's CHECK constraints, each in parentheses.
    var checks: [String] {
        self.closings.sorted { $0.key < $1.key }.filter { self[$0.key - 1] == .word("check") }.map { start, end in
            self.text(from: start, to: end) + ")"
        }
    }

    /// The columns and expressions of an index, without their directions, and the condition of a partial one.
    var index: (terms: [String], condition: String?)? {
        let closings = self.closings
        guard let first = self.tokens.firstIndex(of: .symbol("(")), let end = closings[first] else { return nil }
        var (terms, start, index) = ([String](), first + 1, first + 1)
        while index <= end {
            if self[index] == .symbol(",") || index == end {
                let hasDirection = index - 1 > start && [.word("asc"), .word("desc")].contains(self[index - 1])
                terms.append(self.text(from: start, to: hasDirection ? index - 1 : index))
                start = index + 1
            }
            index = (closings[index] ?? index) + 1
        }
        return (terms, self[end + 1] == .word("where") && end + 2 < self.tokens.count ? self.text(from: end + 2) : nil)
    }

    /// Returns the SQL from one token up to another, or to the end.
    private func text(from first: Int, to end: Int? = nil) -> String {
        String(
            decoding: self.bytes[self.starts[first]..<(end.map { self.starts[$0] } ?? self.bytes.count)], as: UTF8.self)
    }

    /// The position of the closing parenthesis for that of each opening one.
    private var closings: [Int: Int] {
        var (open, closings) = ([Int](), [Int: Int]())
        for (index, token) in self.tokens.enumerated() {
            if token == .symbol("(") { open.append(index) }
            if token == .symbol(")"), let start = open.popLast() { closings[start] = index }
        }
        return closings
    }

    private static func tokens(of sql: UnsafeRawBufferPointer) -> (tokens: [Token], starts: [Int]) {
        let found = Array(SQLTokens(sql))
        let tokens: [Token] = found.map { token in
            switch token.kind {
            case .string, .quotedName: .quoted(String(decoding: token.unquoted(in: sql), as: UTF8.self))
            case .word: .word(DefinitionKey(.function, token.text(in: sql)).name)
            case _ where token.range.count == 1: .symbol(Unicode.Scalar(sql[token.range.lowerBound]))
            default: token.text(in: sql).hasPrefix("->") ? .word(token.text(in: sql)) : .symbol(" ")
            }
        }
        return (tokens, found.map(\.range.lowerBound))
    }
}
