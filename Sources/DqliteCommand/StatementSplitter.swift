import DqliteSQL

/// A statement of a script, or a command such as `.tables`.
struct ScriptStatement {
    /// The text from the first token on, without the semicolon.
    let text: String
    /// The line of the first token, counted from 1.
    let line: Int
    /// The first word in uppercase.
    let keyword: String

    init(_ text: String, line: Int) {
        self.text = text
        self.line = line
        self.keyword = Self.keyword(of: text.utf8)
    }

    /// Whether this is a ``ShellCommand``.
    var isCommand: Bool { self.text.utf8.first?.beginsCommand == true }

    static func keyword(of text: some Collection<UInt8>) -> String {
        String(decoding: text.prefix(while: \.isLetter).map { $0 & ~0x20 }, as: UTF8.self)
    }

    /// The start of the last line that is not empty.
    var lastLine: String.Index {
        self.text.utf8.reversed().drop(while: \.isSpace).firstIndex { $0 == 10 || $0 == 13 }?.base
            ?? self.text.startIndex
    }

    /// The line and the start of the statement, for errors.
    var location: String {
        let start = String(self.text.unicodeScalars.prefix(100))
        let words = start.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        return "line \(self.line): " + words + (start.utf8.count < self.text.utf8.count ? "…" : "")
    }
}

/// Splits SQL into statements. It returns each statement as soon as its semicolon has arrived, so that a long script
/// does not have to fit into memory. It rejects text that would not reach the database unchanged.
struct StatementSplitter {
    /// No request can be larger.
    private static let maximumSize = 64 << 20

    private var text: [UInt8] = []
    /// The position and the line of the next statement's first token, or `nil` if it has not arrived.
    private var start: (position: Int, line: Int)?
    private var cursor = SQLCursor()
    /// The line at the cursor.
    private var line = 1
    private var ends = SQLStatementEnds()

    /// Whether a statement or a comment has begun but not ended.
    var isIncomplete: Bool { self.start != nil || self.cursor.tail?.kind ?? .space != .space }

    mutating func append(_ bytes: [UInt8]) { self.text += bytes }

    /// Returns the next statement, or `nil` if more text is needed.
    mutating func next() throws(ScriptFailure) -> ScriptStatement? {
        if let end = try self.findEnd(isComplete: false) { return try self.take(upTo: end) }
        let consumed = self.start?.position ?? self.cursor.position
        self.text.removeFirst(consumed)
        self.cursor.dropFirst(consumed)
        self.start?.position = 0
        guard self.text.count > Self.maximumSize else { return nil }
        throw ScriptFailure(
            "the statement is longer than 64 MiB; a quote may be missing", at: "line \(self.start?.line ?? self.line)")
    }

    /// Returns the statement after the last semicolon, if there is one. Call this at the end of the input.
    mutating func finish() throws(ScriptFailure) -> ScriptStatement? {
        let isInComment = self.cursor.isInComment && !self.cursor.isInLineComment
        let end = try self.findEnd(isComplete: true)
        if isInComment { throw ScriptFailure("the input ends inside a comment; add */", at: "line \(self.line)") }
        return try self.take(upTo: end ?? self.text.count)
    }

    /// Returns the position of the next semicolon that ends a statement, or of the line feed that ends a command.
    private mutating func findEnd(isComplete: Bool) throws(ScriptFailure) -> Int? {
        while case let position = self.cursor.position, position < self.text.count {
            if self.start?.position ?? position == position, self.text[position].beginsCommand {
                self.start = (position, self.line)
                guard let end = self.text[position...].firstIndex(of: 10) ?? (isComplete ? self.text.count : nil) else {
                    return nil
                }
                try self.pass(position..<end)
                self.cursor = SQLCursor(at: end)
                return end
            }
            guard let token = self.text.withUnsafeBytes({ self.cursor.next(in: $0, isComplete: isComplete) }) else {
                return nil
            }
            let isBlank = token.kind == .space || token.isComment
            if self.start == nil, !isBlank, token.kind != .semicolon { self.start = (position, self.line) }
            try self.pass(token.range)
            // SQLite would take all later lines for a part of the comment.
            if token.kind == .lineComment, !self.text[token.range].drop(while: { $0 != 13 }).allSatisfy(\.isSpace) {
                throw ScriptFailure(
                    "a comment ends with a carriage return but no line feed; convert the input with \"tr '\\r' '\\n'\"",
                    at: "line \(self.line)")
            }
            if !isBlank, self.text.withUnsafeBytes({ self.ends.take(token, in: $0) }), self.start != nil {
                return position
            }
        }
        return nil
    }

    /// Counts the lines of some bytes, and checks them.
    private mutating func pass(_ range: Range<Int>) throws(ScriptFailure) {
        let (lines, hasNUL) = self.text.withUnsafeBufferPointer { text in
            let bytes = Bytes(rebasing: text[range])
            let end = bytes.offset(of: 0)
            return (bytes[..<(end ?? bytes.count)].reduce(0) { $0 &+ ($1 == 10 ? 1 : 0) }, end != nil)
        }
        self.line += lines
        guard hasNUL else { return }
        throw ScriptFailure(
            "the input contains a NUL byte; if it is UTF-16, convert it with \"iconv -f UTF-16 -t UTF-8\"",
            at: "line \(self.line)")
    }

    private mutating func take(upTo end: Int) throws(ScriptFailure) -> ScriptStatement? {
        guard let start = self.start else { return nil }
        self.start = nil
        if let text = self.text.withUnsafeBufferPointer({ Bytes(rebasing: $0[start.position..<end]).string }) {
            return ScriptStatement(text, line: start.line)
        }
        var bytes = Array(self.text[start.position..<end])
        // The encoding of comments does not matter, unless they become a part of the schema.
        if !["CREATE", "ALTER"].contains(ScriptStatement.keyword(of: bytes)) {
            let comments = bytes.withUnsafeBytes { SQLTokens($0, includingComments: true).filter(\.isComment) }
            for index in comments.flatMap(\.range) where bytes[index] >= 0x80 { bytes[index] = UInt8(ascii: "?") }
        }
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if let index = lines.firstIndex(where: { String(validating: $0, as: UTF8.self) == nil }) {
            throw ScriptFailure(
                "the input is not UTF-8; convert it, for example with \"iconv -f WINDOWS-1252 -t UTF-8\"",
                at: "line \(start.line + index)")
        }
        return ScriptStatement(String(decoding: bytes, as: UTF8.self), line: start.line)
    }
}

/// The classes of ASCII characters.
extension UInt8 {
    var isLetter: Bool { self | 0x20 >= UInt8(ascii: "a") && self | 0x20 <= UInt8(ascii: "z") }
    var isDigit: Bool { self >= UInt8(ascii: "0") && self <= UInt8(ascii: "9") }
    var beginsCommand: Bool { self == UInt8(ascii: ".") || self == UInt8(ascii: "\\") }
    var isSpace: Bool { self == UInt8(ascii: " ") || (self >= 9 && self <= 13) }
}
