import CDqliteSQLite
import DqliteClient

/// Writes names and values as SQL, in the forms that `sqlite3` uses in a dump.
enum SQLLiteral {
    /// Returns a name, with quotes if it needs them.
    static func name(_ name: String) -> String {
        let isPlain =
            name.utf8.first?.isDigit == false && name.utf8.allSatisfy { $0.isLetter || $0.isDigit || $0 == 0x5f }
        if isPlain, sqlite3_keyword_check(name, CInt(name.utf8.count)) == 0 { return name }
        return self.quoted(name, with: "\"", self.inName)
    }

    static func string(_ text: String) -> String { self.quoted(text, with: "'", self.inString) }

    static func append(_ cell: DqliteCell, to output: inout [UInt8]) {
        switch cell.content {
        case .text(let range): cell.withBytes(in: range) { self.append(text: $0, to: &output) }
        case .blob(let range): cell.withBytes(in: range) { self.append(blob: $0, to: &output) }
        case .integer(let number): output.append(decimal: number)
        case .real(let number): self.append(real: number, to: &output)
        case .null: output.append(ascii: "NULL")
        }
    }

    private static let inName = Escapes { $0 == "\"" ? "\"\"" : nil }
    private static let inString = Escapes { $0 == "'" ? "''" : nil }
    /// The marks that can stand for a carriage return, and for a line feed. Text gets the first that it lacks.
    private static let returnMarks = [#"\r"#, #"\015"#]
    private static let feedMarks = [#"\n"#, #"\012"#]
    /// The escapes for each mark of a carriage return, and then for each mark of a line feed.
    private static let inLines = Self.returnMarks.map { returnMark in
        Self.feedMarks.map { feedMark in
            Escapes { $0 == "\r" ? returnMark : $0 == "\n" ? feedMark : $0 == "'" ? "''" : nil }
        }
    }

    private static func quoted(_ text: String, with quote: String, _ escapes: Escapes) -> String {
        quote + String(decoding: escapes.applied(to: Array(text.utf8)), as: UTF8.self) + quote
    }

    private static func append(blob: Bytes, to output: inout [UInt8]) {
        output.append(ascii: "X'")
        output.append(hex: blob)
        output.append(ascii: "'")
    }

    private static func append(real number: Double, to output: inout [UInt8]) {
        if number.isInfinite { return output.append(ascii: number < 0 ? "-1e999" : "1e999") }
        if let whole = Int64(exactly: number) {
            output.append(decimal: whole)
            return output.append(ascii: ".0")
        }
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 64) { text in
            // SQLite does not always read the shortest form back as the same number.
            _ = withVaList([number]) { sqlite3_vsnprintf(CInt(text.count), text.baseAddress, "%!.20g", $0) }
            text.withMemoryRebound(to: UInt8.self) { output.append(bytes: Bytes(rebasing: $0.prefix { $0 != 0 })) }
        }
    }

    private static func append(text: Bytes, to output: inout [UInt8]) {
        let start = output.count
        if text.offset(of: 0) == nil, self.append(string: text, to: &output) { return }
        output.removeSubrange(start...)
        output.append(ascii: "CAST(")
        self.append(blob: text, to: &output)
        output.append(ascii: " AS TEXT)")
    }

    /// Line breaks become calls of `replace`, so that each row has one line, which no change of line ends affects.
    ///
    /// - Returns: `false` if no string can stand for the text. The output then ends with an incomplete value.
    private static func append(string text: Bytes, to output: inout [UInt8]) -> Bool {
        let (hasReturn, hasFeed) = (text.offset(of: 13) != nil, text.offset(of: 10) != nil)
        guard let returnMark = hasReturn ? Self.returnMarks.firstIndex(where: { !text.contains(mark: $0) }) : 0,
            let feedMark = hasFeed ? Self.feedMarks.firstIndex(where: { !text.contains(mark: $0) }) : 0
        else { return false }
        if hasReturn { output.append(ascii: "replace(") }
        if hasFeed { output.append(ascii: "replace(") }
        output.append(ascii: "'")
        let escapes = hasReturn || hasFeed ? Self.inLines[returnMark][feedMark] : Self.inString
        guard escapes.append(text, to: &output) else { return false }
        output.append(ascii: "'")
        if hasReturn { self.endReplace(of: Self.returnMarks[returnMark], with: 13, in: &output) }
        if hasFeed { self.endReplace(of: Self.feedMarks[feedMark], with: 10, in: &output) }
        return true
    }

    private static func endReplace(of mark: String, with character: Int64, in output: inout [UInt8]) {
        output.append(ascii: ",'")
        output.append(text: mark)
        output.append(ascii: "',char(")
        output.append(decimal: character)
        output.append(ascii: "))")
    }
}

extension Bytes {
    fileprivate func contains(mark: String) -> Bool {
        var mark = mark
        return mark.withUTF8 { mark in
            var start = 0
            while let index = self.offset(of: mark[0], from: start) {
                if self[index...].starts(with: mark) { return true }
                start = index + 1
            }
            return false
        }
    }
}
