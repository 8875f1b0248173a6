/// Examines SQL without compiling it, according to the rules of SQLite's tokenizer.
enum SQLText {
    /// Returns the offset of the first token that is not white space, a comment, or, if `skippingSemicolons`, a
    /// semicolon. Returns the size of the SQL if there is no such token.
    static func firstToken(
        in sql: UnsafeRawBufferPointer, from start: Int = 0, skippingSemicolons: Bool = true
    ) -> Int {
        var index = start
        while index < sql.count {
            switch sql[index] {
            case UInt8(ascii: " "), 0x09, 0x0a, 0x0c, 0x0d:
                index += 1
                // SQLite accepts a vertical tab only after other white space.
                while index < sql.count, sql[index] == 0x0b { index += 1 }
            case UInt8(ascii: ";") where skippingSemicolons:
                index += 1
            case UInt8(ascii: "-") where index + 1 < sql.count && sql[index + 1] == UInt8(ascii: "-"):
                index += 2
                while index < sql.count, sql[index] != 0x0a { index += 1 }
            // SQLite treats "/*" at the end of the text as two operators, not as a comment.
            case UInt8(ascii: "/") where index + 2 < sql.count && sql[index + 1] == UInt8(ascii: "*"):
                index = self.endOfComment(in: sql, from: index + 2)
            // A byte order mark counts as white space.
            case 0xef where index + 2 < sql.count && sql[index + 1] == 0xbb && sql[index + 2] == 0xbf:
                index += 3
            default:
                return index
            }
        }
        return sql.count
    }

    private static func endOfComment(in sql: UnsafeRawBufferPointer, from start: Int) -> Int {
        var index = start
        while index + 1 < sql.count {
            if sql[index] == UInt8(ascii: "*"), sql[index + 1] == UInt8(ascii: "/") { return index + 2 }
            index += 1
        }
        return sql.count
    }

    /// Returns `true` if the text contains no more statements.
    static func isBlank(_ sql: UnsafeRawBufferPointer, from start: Int = 0) -> Bool {
        self.firstToken(in: sql, from: start) == sql.count
    }

    /// Returns the offset after the first statement if it consists only of `keyword`, and `nil` otherwise.
    static func end(ofOnly keyword: StaticString, in sql: UnsafeRawBufferPointer, from start: Int) -> Int? {
        guard self.begins(UnsafeRawBufferPointer(rebasing: sql[start...]), with: keyword) else { return nil }
        let end = self.firstToken(in: sql, from: start) + keyword.utf8CodeUnitCount
        let next = self.firstToken(in: sql, from: end, skippingSemicolons: false)
        return next == sql.count ? next : sql[next] == UInt8(ascii: ";") ? next + 1 : nil
    }

    /// Returns `true` if the statement begins with `keyword`, which must be in uppercase.
    static func begins(_ sql: UnsafeRawBufferPointer, with keyword: StaticString) -> Bool {
        let start = self.firstToken(in: sql)
        let length = keyword.utf8CodeUnitCount
        guard sql.count - start >= length else { return false }
        for index in 0..<length {
            // This clears the bit that distinguishes lowercase from uppercase letters.
            guard sql[start + index] & 0xdf == keyword.utf8Start[index] else { return false }
        }
        return start + length == sql.count || !self.isInWord(sql[start + length])
    }

    /// Returns `true` if a byte can be part of a keyword or of a name without quotes.
    static func isInWord(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"), UInt8(ascii: "$"), 0x80...:
            true
        default: false
        }
    }
}
