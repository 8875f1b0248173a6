import CDqliteSQLite
import DqliteClient
import NIOCore

/// Writes names and values as SQL, in the forms that `sqlite3` uses in a dump.
enum SQLLiteral {
    /// Returns a name, with quotes if it needs them.
    static func name(_ name: String) -> String {
        let isPlain =
            name.utf8.first?.isDigit == false && name.utf8.allSatisfy { $0.isLetter || $0.isDigit || $0 == 0x5f }
        if isPlain, sqlite3_keyword_check(name, CInt(name.utf8.count)) == 0 { return name }
        return String(decoding: self.quoted(Array(name.utf8), with: UInt8(ascii: "\"")), as: UTF8.self)
    }

    static func string(_ text: String) -> String {
        String(decoding: self.quoted(Array(text.utf8), with: UInt8(ascii: "'")), as: UTF8.self)
    }

    static func value(_ cell: DqliteCell) -> [UInt8] {
        if let bytes = cell.bytes?.readableBytesView {
            return cell.dataType == .text ? self.text(Array(bytes)) : Array("X'\(CellFormatter.hex(bytes))'".utf8)
        }
        switch try? cell.decode(DqliteValue.self) {
        case .integer(let number)?: return Array("\(number)".utf8)
        case .real(let number)?: return Array(self.real(number).utf8)
        default: return Array("NULL".utf8)
        }
    }

    private static func real(_ number: Double) -> String {
        if number.isInfinite { return number < 0 ? "-1e999" : "1e999" }
        if let whole = Int64(exactly: number) { return "\(whole).0" }
        // SQLite does not always read the shortest form back as the same number.
        guard let text = withVaList([number], { sqlite3_vmprintf("%!.20g", $0) }) else { return "\(number)" }
        defer { sqlite3_free(text) }
        return String(cString: text)
    }

    /// Line breaks become calls of `replace`, so that each row has one line, which no change of line ends affects.
    private static func text(_ bytes: [UInt8]) -> [UInt8] {
        func cast() -> [UInt8] { Array("CAST(X'\(CellFormatter.hex(bytes))' AS TEXT)".utf8) }
        guard !bytes.contains(0), String(validating: bytes, as: UTF8.self) != nil else { return cast() }
        var text = self.quoted(bytes, with: UInt8(ascii: "'"))
        let breaks: [(UInt8, [String])] = [(13, [#"\r"#, #"\015"#]), (10, [#"\n"#, #"\012"#])]
        var calls: [String] = []
        for (byte, marks) in breaks where bytes.contains(byte) {
            guard let mark = marks.first(where: { bytes.firstRange(of: Array($0.utf8)) == nil }) else { return cast() }
            text.replace([byte], with: Array(mark.utf8))
            calls.append(",'\(mark)',char(\(byte)))")
        }
        if calls.isEmpty { return text }
        return Array(String(repeating: "replace(", count: calls.count).utf8) + text + Array(calls.joined().utf8)
    }

    private static func quoted(_ bytes: [UInt8], with quote: UInt8) -> [UInt8] {
        [quote] + (bytes.contains(quote) ? bytes.replacing([quote], with: [quote, quote]) : bytes) + [quote]
    }
}
