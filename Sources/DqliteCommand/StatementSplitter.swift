import CSQLite
import DqliteClient

/// A statement of a script, or a command such as `.tables`.
struct ScriptStatement {
    /// The text from the first token on, without the semicolon.
    let text: String
    /// The line of the first token, counted from 1.
    let line: Int
    /// The first word in uppercase.
    let keyword: String

    init(_ text: String, line: Int) {
        (self.text, self.line) = (text, line)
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
    /// The end of the text that the scanner has processed.
    private var position = 0
    private var line = 1
    private var scanner = SQLScanner()
    private var isAfterReturnInComment = false

    /// Whether a statement or a comment has begun but not ended.
    var isIncomplete: Bool { self.start != nil || self.scanner.isInText }

    mutating func append(_ bytes: [UInt8]) { self.text += bytes }

    /// Returns the next statement, or `nil` if more text is needed.
    mutating func next() throws(ScriptFailure) -> ScriptStatement? {
        while self.position < self.text.count {
            let byte = self.text[self.position]
            self.position += 1
            try self.check(byte)
            if byte == UInt8(ascii: "\n") { self.line += 1 }
            if self.ends(with: byte) { return try self.take(upTo: self.position - 1) }
        }
        let consumed = self.start?.position ?? self.position
        self.text.removeFirst(consumed)
        self.position -= consumed
        self.start?.position = 0
        if let start = self.start, self.text.count > Self.maximumSize {
            throw ScriptFailure("the statement is longer than 64 MiB; a quote may be missing", at: "line \(start.line)")
        }
        return nil
    }

    /// Returns the statement after the last semicolon, if there is one. Call this at the end of the input.
    mutating func finish() throws(ScriptFailure) -> ScriptStatement? {
        if self.scanner.isInComment, !self.scanner.isInLineComment {
            throw ScriptFailure("the input ends inside a comment; add */", at: "line \(self.line)")
        }
        return try self.take(upTo: self.text.count)
    }

    private mutating func check(_ byte: UInt8) throws(ScriptFailure) {
        guard byte != 0 else {
            throw ScriptFailure(
                "the input contains a NUL byte; if it is UTF-16, convert it with \"iconv -f UTF-16 -t UTF-8\"",
                at: "line \(self.line)")
        }
        guard self.scanner.isInLineComment else { return }
        // SQLite would take all later lines for a part of the comment.
        if self.isAfterReturnInComment, !byte.isSpace {
            throw ScriptFailure(
                "a comment ends with a carriage return but no line feed; convert the input with \"tr '\\r' '\\n'\"",
                at: "line \(self.line)")
        }
        if byte == UInt8(ascii: "\r") { self.isAfterReturnInComment = true }
        if byte == UInt8(ascii: "\n") { self.isAfterReturnInComment = false }
    }

    /// Processes the byte before `position`. Returns `true` if it ends a statement.
    private mutating func ends(with byte: UInt8) -> Bool {
        guard let start = self.start?.position else {
            if !self.scanner.isInText, !byte.isSpace, byte != UInt8(ascii: ";") {
                self.start = (self.position - 1, self.line)
            }
            self.scanner.scan(byte)
            return false
        }
        if self.text[start].beginsCommand { return byte == UInt8(ascii: "\n") }
        self.scanner.scan(byte)
        // The first token may turn out to be a comment or a byte order mark.
        let length = self.position - start
        if length == 2 && self.scanner.isInComment || length == 3 && self.text[start...].starts(with: "\u{feff}".utf8) {
            self.start = nil
            return false
        }
        guard byte == UInt8(ascii: ";"), !self.scanner.isInText else { return false }
        // The body of a trigger also contains semicolons. Only CREATE and EXPLAIN can begin one.
        guard "ce".utf8.contains(self.text[start] | 0x20) else { return true }
        return sqlite3_complete(String(decoding: self.text[start..<self.position], as: UTF8.self)) != 0
    }

    private mutating func take(upTo end: Int) throws(ScriptFailure) -> ScriptStatement? {
        guard let start = self.start else { return nil }
        self.start = nil
        var bytes = self.text[start.position..<end]
        if let text = String(validating: bytes, as: UTF8.self) { return ScriptStatement(text, line: start.line) }
        // The encoding of comments does not matter, unless they become a part of the schema.
        if !["CREATE", "ALTER"].contains(ScriptStatement.keyword(of: bytes)) {
            var scanner = SQLScanner()
            for index in bytes.indices {
                scanner.scan(bytes[index])
                if scanner.isInComment, bytes[index] >= 0x80 { bytes[index] = UInt8(ascii: "?") }
            }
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
