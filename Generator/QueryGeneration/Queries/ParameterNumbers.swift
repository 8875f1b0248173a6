/// Assigns the parameter tokens of a statement to the values that the function binds.
struct ParameterNumbers {
    /// The index of the bound value, by token. It is one less than the number that SQLite gives the parameter.
    private(set) var indexes: [Int: Int] = [:]
    /// The tokens of each value.
    private(set) var tokens: [[Int]] = []
    /// The name of each value without its prefix, or `nil` for `?` and `?1`.
    private(set) var names: [String?] = []
    /// Whether SQLite would number the text in another way, so that each token must be replaced with its number.
    private(set) var isRenumbered = false

    init(_ query: Query) throws(Mistake) {
        let sql = query.sql
        let parameters = sql.parameters
        let texts = parameters.map { sql.text($0) }
        let explicit = Set(texts.compactMap { $0.hasPrefix("?") ? Int($0.dropFirst()) : nil })
        let plain = Self.numbers(texts)
        var numbers = plain
        // In sqlc, `@id` and `sqlc.arg(id)` are the same parameter, and a macro never takes the number of a `?1`.
        if !query.macros.isEmpty || explicit.isEmpty {
            let merged = texts.map { $0.hasPrefix("?") || Int($0.dropFirst()) != nil ? $0 : ":" + $0.dropFirst() }
            numbers = Self.numbers(merged, avoiding: explicit)
        }
        self.isRenumbered = numbers != plain
        self.tokens = Array(repeating: [], count: numbers.max() ?? 0)
        self.names = Array(repeating: nil, count: self.tokens.count)
        for (token, (text, number)) in zip(parameters, zip(texts, numbers)) {
            self.indexes[token] = number - 1
            self.tokens[number - 1].append(token)
            if !text.hasPrefix("?") { self.names[number - 1] = String(text.unicodeScalars.dropFirst()) }
        }
        if let index = self.tokens.firstIndex(where: \.isEmpty) {
            throw Mistake(sql.offset(0), "the parameter ?\(index + 1) is missing; number parameters from 1")
        }
    }

    /// The index of the bound value for each parameter in the text, in order.
    var values: [Int] { self.indexes.sorted { $0.key < $1.key }.map(\.value) }

    /// Returns the number that SQLite gives each parameter in a text, in order.
    static func ofSQLite(_ sql: SQLText) -> [Int] { self.numbers(sql.parameters.map { sql.text($0) }) }

    /// Numbers parameters as SQLite does, unless there are reserved numbers. Then, each new parameter gets the lowest
    /// number that is free.
    private static func numbers(_ texts: [String], avoiding reserved: Set<Int> = []) -> [Int] {
        // SQLite compares names byte by byte, but Swift treats different encodings of an accent as equal.
        var known: [[UInt8]: Int] = [:]
        var highest = 0
        return texts.map { text in
            if text.hasPrefix("?"), let number = Int(text.dropFirst()) {
                if reserved.isEmpty { highest = max(highest, number) }
                return number
            }
            if text != "?", let number = known[Array(text.utf8)] { return number }
            repeat { highest += 1 } while reserved.contains(highest)
            known[Array(text.utf8)] = highest
            return highest
        }
    }

    /// The place of each value among the function's parameters. SQLite treats `$2` as a name and numbers it where it
    /// first appears, but its author means the second argument.
    var positions: [Int] {
        let numbered = self.names.indices.compactMap { index in
            self.names[index].flatMap { Int($0) }.map { ($0, index) }
        }
        var positions = Array(self.names.indices)
        for (place, value) in zip(numbered, numbered.sorted { $0 < $1 }) { positions[value.1] = place.1 }
        return positions
    }
}
