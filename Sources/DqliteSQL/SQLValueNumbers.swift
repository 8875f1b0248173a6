/// Assigns values to placeholders as SQLite does. Each statement takes the values after those of the previous one.
struct SQLValueNumbers {
    private var earlier = 0
    private var highest = 0
    private var names: [[UInt8]: Int] = [:]
    private var followsCreate = false
    /// The arguments of a virtual table are text for its module, such as `path=:memory:`.
    private var isVirtualTable = false

    /// The number of values that the tokens so far take.
    var count: Int { self.earlier + self.highest }

    /// Takes the next token that is neither white space nor a comment. For a placeholder, returns its value's index.
    mutating func take(_ token: SQLToken, in sql: UnsafeRawBufferPointer) -> Int? {
        if self.followsCreate { self.isVirtualTable = token.isWord("VIRTUAL", in: sql) }
        self.followsCreate = token.isWord("CREATE", in: sql)
        if token.kind == .semicolon {
            self.earlier = self.count
            self.highest = 0
            self.names = [:]
            self.isVirtualTable = false
        }
        guard token.kind == .parameter, !self.isVirtualTable else { return nil }
        var number: Int = self.highest + 1
        if sql[token.range.lowerBound] != UInt8(ascii: "?") {
            let name: [UInt8] = Array(sql[token.range])
            number = self.names[name] ?? number
            self.names[name] = number
        } else if token.range.count > 1, let written = UInt16(token.text(in: sql).dropFirst()) {
            number = Int(written)
        }
        self.highest = max(self.highest, number)
        return self.earlier + number - 1
    }
}

extension SQLText {
    /// Returns the number of values that the placeholders of all statements take.
    package static func valueCount(of sql: String) -> Int {
        self.withBytes(of: sql) { sql in
            var numbers = SQLValueNumbers()
            for token in SQLTokens(sql) { _ = numbers.take(token, in: sql) }
            return numbers.count
        }
    }
}
