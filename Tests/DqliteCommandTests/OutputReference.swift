import Foundation

@testable import DqliteCommand

/// The formats of `dqlite sql`, written one character at a time and without regard to speed.
struct OutputReference {
    enum Value {
        case null
        case integer(Int64)
        case real(Double)
        case text([UInt8])
        case blob([UInt8])
    }

    let settings: CellFormatter
    private(set) var marked = 0
    private(set) var escaped = 0

    init(_ settings: CellFormatter) { self.settings = settings }

    static func hex(_ bytes: [UInt8]) -> String { bytes.map { String(format: "%02x", $0) }.joined() }

    static func width(_ text: String) -> Int {
        let wide: [ClosedRange<UInt32>] = [
            0x1100...0x115f, 0x2e80...0xa4cf, 0xac00...0xd7a3, 0xf900...0xfaff, 0xfe30...0xfe6f, 0xff01...0xff60,
            0xffe0...0xffe6, 0x20000...0x3fffd,
        ]
        return text.compactMap(\.unicodeScalars.first).reduce(0) { width, first in
            let isWide = wide.contains { $0.contains(first.value) } || first.properties.isEmojiPresentation
            return width + (isWide ? 2 : first.properties.isDefaultIgnorableCodePoint ? 0 : 1)
        }
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.generalCategory == .control || "\u{2028}"..."\u{202e}" ~= scalar
            || "\u{2066}"..."\u{2069}" ~= scalar
    }

    private static func replacing(_ replacements: [Unicode.Scalar: String], in bytes: [UInt8]) -> [UInt8] {
        bytes.flatMap { byte in replacements[Unicode.Scalar(byte)].map { Array($0.utf8) } ?? [byte] }
    }

    private static func printable(_ bytes: [UInt8], isSafe: Bool) -> [UInt8] {
        var (text, rest) = ("", bytes[...])
        while let byte = rest.first {
            let valid = (1...4).lazy.compactMap { String(validating: rest.prefix($0), as: UTF8.self) }.first
            rest.removeFirst(valid?.utf8.count ?? 1)
            switch valid?.unicodeScalars.first {
            case let scalar? where !isSafe || !self.isControl(scalar): text.unicodeScalars.append(scalar)
            case let scalar? where !scalar.isASCII: text += String(format: "\\u{%x}", scalar.value)
            default: text += [9: #"\t"#, 10: #"\n"#, 13: #"\r"#][byte] ?? #"\x"# + self.hex([byte])
            }
        }
        return Array(text.utf8)
    }

    mutating func text(_ bytes: [UInt8]) -> [UInt8] {
        let isTerminal = self.settings.isTerminal
        switch self.settings.format {
        case .list: return Self.printable(bytes, isSafe: isTerminal)
        case .table, .line: return Self.printable(bytes, isSafe: true)
        case .tsv:
            let escapes: [Unicode.Scalar: String] = ["\t": #"\t"#, "\n": #"\n"#, "\r": #"\r"#, "\\": #"\\"#]
            return Self.printable(Self.replacing(escapes, in: bytes), isSafe: isTerminal)
        case .json:
            let quoted = Self.replacing(["\"": #"\""#, "\\": #"\\"#, "\n": #"\n"#], in: bytes)
            guard let text = String(validating: quoted, as: UTF8.self) else {
                return Array(#"{"text":"\#(Self.hex(bytes))"}"#.utf8)
            }
            let parts = text.unicodeScalars.map { Self.isControl($0) ? String(format: "\\u%04x", $0.value) : "\($0)" }
            return Array("\"\(parts.joined())\"".utf8)
        case .csv:
            var text = self.settings.isRaw && !isTerminal ? bytes : Self.printable(bytes, isSafe: isTerminal)
            if !isTerminal, text != bytes { self.escaped += 1 }
            let scalars = String(decoding: text, as: UTF8.self).unicodeScalars
            let sign = scalars.drop { $0 == "'" }.first { !$0.properties.isWhitespace }
            if !self.settings.isRaw, "=+-@＝＋－＠".unicodeScalars.contains(sign ?? "a") {
                text = "'".utf8 + text
                self.marked += 1
            }
            let special = Set("\",;|\t\r\n\0".utf8 + [self.settings.cellSeparator])
            let isPlain = text.first ?? 0 > 32 && !text.starts(with: "\u{feff}".utf8) && special.isDisjoint(with: text)
            return isPlain && !self.settings.quotesText ? text : [34] + Self.replacing(["\"": "\"\""], in: text) + [34]
        }
    }

    private mutating func cell(_ value: Value) -> String {
        let format = self.settings.format
        switch value {
        case .null: return [.csv: "", .list: "", .json: "null"][format] ?? "NULL"
        case .integer(let number): return "\(number)"
        case .real(let number): return format == .json ? "\(number)".replacing("inf", with: "9e999") : "\(number)"
        case .text(let bytes): return String(decoding: self.text(bytes), as: UTF8.self)
        case .blob(let bytes): return format == .json ? #"{"blob":"\#(Self.hex(bytes))"}"# : "x'\(Self.hex(bytes))'"
        }
    }

    /// Returns the output for a result with a header, whose names are different.
    mutating func result(_ columns: [String], _ values: [[Value]]) -> String {
        let names = columns.map { self.cell(.text(Array($0.utf8))) }
        var rows = values.map { row in row.map { self.cell($0) } }
        func padding(_ text: String, to width: Int) -> String {
            String(repeating: " ", count: max(0, width - Self.width(text)))
        }
        switch self.settings.format {
        case .tsv, .csv, .list:
            for index in rows.indices where self.settings.format == .csv && rows[index] == names {
                rows[index][0] = "\"\(names[0])\""
            }
            let separator = String(Unicode.Scalar(self.settings.cellSeparator))
            return ([names] + rows).map { $0.joined(separator: separator) + "\n" }.joined()
        case .json:
            let objects = rows.map { "{" + zip(names, $0).map { "\($0):\($1)" }.joined(separator: ",") + "}" }
            return "[\(objects.joined(separator: ",\n"))]\n"
        case .line:
            let labels = names.map { padding($0, to: names.map(Self.width).max() ?? 0) + $0 }
            return rows.map { zip(labels, $0).map { "\($0) = \($1)\n" }.joined() }.joined(separator: "\n")
        case .table:
            let sample = [names] + rows.prefix(1000)
            let widths = names.indices.map { column in min(80, sample.map { Self.width($0[column]) }.max() ?? 0) }
            return ([names, widths.map { String(repeating: "-", count: $0) }] + rows).map { row in
                guard let last = row.lastIndex(where: { !$0.isEmpty }) else { return "\n" }
                return zip(row[..<last], widths).map { $0 + padding($0, to: $1) + "  " }.joined() + row[last] + "\n"
            }.joined()
        }
    }

    /// Returns a value as `.dump` writes it.
    static func literal(_ value: Value) throws -> String {
        switch value {
        case .null: return "NULL"
        case .integer(let number): return "\(number)"
        case .real(let number) where number.isInfinite: return "\(number)".replacing("inf", with: "1e999")
        case .real(let number):
            return try Int64(exactly: number).map { "\($0).0" } ?? plainSQLite("SELECT printf('%!.20g', \(number))")
        case .blob(let bytes): return "X'\(self.hex(bytes))'"
        case .text(let bytes):
            let cast = "CAST(X'\(self.hex(bytes))' AS TEXT)"
            guard !bytes.contains(0), String(validating: bytes, as: UTF8.self) != nil else { return cast }
            var sql = [39] + self.replacing(["'": "''"], in: bytes) + [39]
            for (byte, marks) in [(13 as UInt8, [#"\r"#, #"\015"#]), (10, [#"\n"#, #"\012"#])]
            where bytes.contains(byte) {
                guard let mark = marks.first(where: { !bytes.contains(Array($0.utf8)) }) else { return cast }
                sql = self.replacing([Unicode.Scalar(byte): mark], in: sql)
                sql = Array("replace(".utf8) + sql + ",'\(mark)',char(\(byte)))".utf8
            }
            return String(decoding: sql, as: UTF8.self)
        }
    }
}
