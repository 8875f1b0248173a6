internal import DqliteSQL

/// The tokens of a statement, without comments.
struct SQLText {
    let file: SourceFile
    let tokens: [Token]
    /// For each token, the number of parentheses around it. A parenthesis has the depth of the tokens around the pair.
    let depths: [Int]

    init(_ file: SourceFile, _ tokens: some Sequence<Token>) {
        self.file = file
        self.tokens = tokens.filter { $0.kind != .comment }
        var depth = 0
        var depths: [Int] = []
        for token in self.tokens {
            let byte = token.kind == .symbol ? file.bytes[token.range.lowerBound] : 0
            if byte == UInt8(ascii: ")") { depth -= 1 }
            depths.append(depth)
            if byte == UInt8(ascii: "(") { depth += 1 }
        }
        self.depths = depths
    }

    init(_ text: String) {
        let file = SourceFile(path: "", text: text)
        self.init(file, Token.all(in: file.bytes, 0..<file.bytes.count))
    }

    var count: Int { self.tokens.count }

    /// The bytes from the first to the last token.
    var range: Range<Int> {
        guard let first = self.tokens.first, let last = self.tokens.last else { return 0..<0 }
        return first.range.lowerBound..<last.range.upperBound
    }

    func offset(_ index: Int) -> Int {
        index < self.count ? self.tokens[index].range.lowerBound : self.range.upperBound
    }

    func text(_ index: Int) -> String { self.file.text(self.tokens[index].range) }

    /// Returns the text from the first to the last of some tokens.
    func text(_ tokens: Range<Int>) -> String {
        guard let last = tokens.last else { return "" }
        return self.file.text(self.offset(tokens.lowerBound)..<self.tokens[last].range.upperBound)
    }

    /// Returns the text with other texts in place of some tokens.
    func text(replacing replacement: (Int) -> String?) -> String {
        var (text, end) = ("", self.range.lowerBound)
        for (index, token) in self.tokens.enumerated() {
            guard let new = replacement(index) else { continue }
            text += self.file.text(end..<token.range.lowerBound) + new
            end = token.range.upperBound
        }
        return text + self.file.text(end..<self.range.upperBound)
    }

    /// Returns `true` if a token is this keyword or name, ignoring case.
    func isWord(_ index: Int, _ word: StaticString) -> Bool {
        guard index >= 0, index < self.count else { return false }
        let range = self.tokens[index].range
        guard self.tokens[index].kind == .word, range.count == word.utf8CodeUnitCount else { return false }
        for position in 0..<range.count
        where self.file.bytes[range.lowerBound + position] & 0xdf != word.utf8Start[position] & 0xdf {
            return false
        }
        return true
    }

    /// Returns `true` if a token is a keyword from a list, ignoring case.
    func isWord(_ index: Int, in words: [StaticString]) -> Bool { words.contains { self.isWord(index, $0) } }

    func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        guard index >= 0, index < self.count, self.tokens[index].kind == .symbol else { return false }
        return self.file.bytes[self.tokens[index].range.lowerBound] == UInt8(ascii: symbol)
    }

    func isParameter(_ index: Int) -> Bool {
        index >= 0 && index < self.count && self.tokens[index].kind == .parameter
    }

    /// The indexes of the tokens that are parameters.
    var parameters: [Int] { self.tokens.indices.filter(self.isParameter) }

    /// Returns the name that a token stands for, without quotes, or `nil` if it is not a name.
    func name(_ index: Int) -> String? {
        guard index >= 0, index < self.count else { return nil }
        switch self.tokens[index].kind {
        case .word: return self.text(index)
        case .quotedName, .string:
            return self.file.bytes[self.tokens[index].range].withUnsafeBytes { bytes in
                let token = SQLToken(at: 0, in: bytes)
                return token.kind == .blob ? nil : String(decoding: token.unquoted(in: bytes), as: UTF8.self)
            }
        default: return nil
        }
    }

    /// Returns the index of the first token at or after `start` that has the given depth and fulfills a condition.
    /// Returns `nil` if there is none before the surrounding parentheses end.
    func first(from start: Int, depth: Int, where condition: (Int) -> Bool) -> Int? {
        var index = start
        while index < self.count, self.depths[index] >= depth {
            if self.depths[index] == depth, condition(index) { return index }
            index += 1
        }
        return nil
    }

    /// Returns the index of the first token at or after `start` whose depth is less than `depth`, or ``count`` if there
    /// is none.
    func end(from start: Int, depth: Int) -> Int {
        var index = start
        while index < self.count, self.depths[index] >= depth { index += 1 }
        return index
    }

    /// Returns the index of the token after the ORDER BY clause that begins at a token.
    func endOfOrder(at order: Int) -> Int {
        let depth = self.depths[order]
        return self.first(from: order, depth: depth) { self.isWord($0, in: ["LIMIT", "ON", "RETURNING"]) }
            ?? self.end(from: order, depth: depth)
    }

    /// Splits a list at the commas outside of parentheses.
    func items(_ list: Range<Int>) -> [Range<Int>] {
        list.split { self.depths[$0] == self.depths[list.lowerBound] && self.isSymbol($0, ",") }
    }

    /// Splits an expression at an operator, but not inside parentheses or CASE, nor between BETWEEN and its AND.
    func split(_ range: Range<Int>, at word: StaticString) -> [Range<Int>] {
        var operands: [Range<Int>] = []
        var (start, cases, betweens): (Int, Int, Int) = (range.lowerBound, 0, 0)
        for token in range where self.depths[token] == self.depths[range.lowerBound] {
            if self.isWord(token, "CASE") {
                cases += 1
            } else if cases > 0 {
                if self.isWord(token, "END") { cases -= 1 }
            } else if self.isWord(token, "BETWEEN") {
                betweens += 1
            } else if betweens > 0 {
                if self.isWord(token, "AND") { betweens -= 1 }
            } else if self.isWord(token, word) {
                operands.append(start..<token)
                start = token + 1
            }
        }
        return operands + [start..<range.upperBound]
    }

    /// Returns some tokens without the pairs of parentheses around all of them, except those of a subquery.
    func withoutParentheses(_ tokens: Range<Int>) -> Range<Int> {
        let first = tokens.lowerBound
        guard tokens.count > 2, self.isSymbol(first, "("), !self.isWord(first + 1, in: ["SELECT", "WITH", "VALUES"]),
            self.end(from: first + 1, depth: self.depths[first] + 1) == tokens.upperBound - 1
        else { return tokens }
        return self.withoutParentheses(tokens.dropFirst().dropLast())
    }

    /// The WITH clause at the start of the statement, or an empty string if there is none.
    var withClause: String {
        let verbs: [StaticString] = ["SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"]
        return self.text(0..<(self.first(from: 0, depth: 0) { self.isWord($0, in: verbs) } ?? 0))
    }

    /// Returns the index of the first token with this name, ignoring case, or `nil` if there is none.
    func firstName(_ name: String) -> Int? {
        let lowercased = name.lowercased()
        return self.tokens.indices.first { self.name($0)?.lowercased() == lowercased }
    }
}

extension String {
    /// Returns the text as a SQL string or name: between two quotes, and with each quote inside doubled.
    func enclosed(in quote: Unicode.Scalar) -> String {
        var result = String.UnicodeScalarView([quote])
        for scalar in self.unicodeScalars { result += scalar == quote ? [quote, quote] : [scalar] }
        result.append(quote)
        return String(result)
    }

    /// The text with a space in place of each character that ends a line, controls a terminal, or changes the direction
    /// of the text around it.
    var printable: String { String(String.UnicodeScalarView(self.unicodeScalars.map { $0.isControl ? " " : $0 })) }
}

extension Unicode.Scalar {
    var isControl: Bool {
        switch self.value {
        case 0..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069, 0xfeff: true
        default: false
        }
    }
}
