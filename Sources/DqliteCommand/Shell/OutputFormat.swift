import ArgumentParser
import DqliteClient
import NIOCore

/// How `dqlite sql` prints rows.
enum OutputFormat: String, CaseIterable, ExpressibleByArgument {
    case tsv, table, json, csv, list, line

    /// Also accepts the names that `sqlite3` has for similar formats.
    init?(mode: String) {
        let similar: [String: Self] = [
            "tabs": .tsv, "column": .table, "columns": .table, "box": .table, "lines": .line,
        ]
        guard let format = Self(rawValue: mode.lowercased()) ?? similar[mode.lowercased()] else { return nil }
        self = format
    }
}

/// Turns names and values into the cells of a format.
struct CellFormatter {
    var format: OutputFormat
    /// Whether CSV keeps all text as it is, without a ``FormulaMark`` and without escapes for bytes that are not UTF-8.
    let isRaw: Bool
    let isTerminal: Bool
    /// Whether CSV has quotes around all text.
    var quotesText = false
    var showsHeader = true
    /// Whether the duration of a statement follows its result.
    var showsTime = false
    /// The separator of `csv` and `list`, or `nil` for their usual ones.
    var separator: UInt8?

    /// The byte between the cells of a line.
    var cellSeparator: UInt8 {
        switch self.format {
        case .csv: self.separator ?? UInt8(ascii: ",")
        case .list: self.separator ?? UInt8(ascii: "|")
        case .tsv, .table, .json, .line: UInt8(ascii: "\t")
        }
    }

    /// Returns plain text. On a terminal, only its line breaks and tabs take effect.
    func lines(_ bytes: [UInt8]) -> [UInt8] {
        guard self.isTerminal else { return bytes }
        let scalars = Self.readable(bytes).replacing("\r\n", with: "\n").unicodeScalars
        return scalars.flatMap { ($0 == "\n" || $0 == "\t" ? String($0) : Terminal.safe(String($0))).utf8 }
    }

    func cell(_ cell: DqliteCell, changes: inout CSVChanges) -> [UInt8] {
        let isJSON = self.format == .json
        if let bytes = cell.bytes?.readableBytesView {
            if cell.dataType == .text { return self.text(Array(bytes), changes: &changes) }
            return Array((isJSON ? #"{"blob":"\#(Self.hex(bytes))"}"# : "x'\(Self.hex(bytes))'").utf8)
        }
        switch try? cell.decode(DqliteValue.self) {
        case .integer(let number)?: return Array("\(number)".utf8)
        // JSON has no infinity. Parsers round this number to it.
        case .real(let number)? where isJSON && number.isInfinite: return Array((number < 0 ? "-9e999" : "9e999").utf8)
        case .real(let number)?: return Array("\(number)".utf8)
        default: return self.format == .csv || self.format == .list ? [] : Array((isJSON ? "null" : "NULL").utf8)
        }
    }

    func text(_ bytes: [UInt8], changes: inout CSVChanges) -> [UInt8] {
        switch self.format {
        case .list: return self.printable(bytes)
        case .table, .line: return Array(Terminal.safe(Self.readable(bytes)).utf8)
        case .json:
            let text = String(validating: bytes, as: UTF8.self)
            return Array((text.map(Self.json) ?? #"{"text":"\#(Self.hex(bytes))"}"#).utf8)
        case .tsv:
            var escaped: [UInt8] = []
            for byte in bytes {
                switch byte {
                case UInt8(ascii: "\t"): escaped += #"\t"#.utf8
                case UInt8(ascii: "\n"): escaped += #"\n"#.utf8
                case UInt8(ascii: "\r"): escaped += #"\r"#.utf8
                case UInt8(ascii: "\\"): escaped += #"\\"#.utf8
                default: escaped.append(byte)
                }
            }
            return self.printable(escaped)
        case .csv:
            var text = self.isRaw && !self.isTerminal ? bytes : self.printable(bytes)
            if !self.isTerminal, text.count != bytes.count { changes.escaped += 1 }
            if !self.isRaw, FormulaMark.isNeeded(by: text) {
                text.insert(FormulaMark.byte, at: 0)
                changes.marked += 1
            }
            guard self.quotesText || self.needsQuotes(text) else { return text }
            let quote = UInt8(ascii: "\"")
            return [quote] + text.replacing([quote], with: [quote, quote]) + [quote]
        }
    }

    /// Returns `true` if a reader of CSV could take the text without quotes for something else.
    private func needsQuotes(_ text: [UInt8]) -> Bool {
        // Empty text would be NULL. Readers skip blank lines, spaces after a separator, and a byte order mark.
        guard let first = text.first, first > UInt8(ascii: " "), !text.starts(with: "\u{feff}".utf8) else {
            return true
        }
        // Readers that look for the separator also split cells at the other usual ones.
        return text.contains { "\",;|\t\r\n\0".utf8.contains($0) || $0 == self.separator }
    }

    private func printable(_ bytes: [UInt8]) -> [UInt8] {
        let text = Self.readable(bytes)
        return Array((self.isTerminal ? Terminal.safe(text) : text).utf8)
    }

    /// Returns the text with an escape such as `\xe9` for each byte that is not a part of a UTF-8 character.
    static func readable(_ bytes: [UInt8]) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        var (text, rest) = ("", bytes[...])
        while !rest.isEmpty {
            let character = (1...4).lazy.compactMap { String(validating: rest.prefix($0), as: UTF8.self) }.first
            text += character ?? "\\x" + Self.hex(rest.prefix(1))
            rest.removeFirst(character?.utf8.count ?? 1)
        }
        return text
    }

    private static func json(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": result += "\\\(scalar)"
            case "\n": result += "\\n"
            case _ where Terminal.isControl(scalar):
                result += "\\u" + Self.hex([UInt8(scalar.value >> 8), UInt8(scalar.value & 0xff)])
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }

    static func hex(_ bytes: some Sequence<UInt8>) -> String {
        let digits = Array("0123456789abcdef".utf8)
        var text: [UInt8] = []
        for byte in bytes {
            text.append(digits[Int(byte >> 4)])
            text.append(digits[Int(byte & 15)])
        }
        return String(decoding: text, as: UTF8.self)
    }
}
