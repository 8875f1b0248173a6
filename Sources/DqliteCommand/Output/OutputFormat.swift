import ArgumentParser
import DqliteClient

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
        return Escapes.lines.applied(to: bytes.replacing([13, 10], with: [10]))
    }

    func append(_ cell: DqliteCell, to output: inout [UInt8], changes: inout CSVChanges) {
        let isJSON = self.format == .json
        switch cell.content {
        case .text(let range): cell.withBytes(in: range) { self.append(text: $0, to: &output, changes: &changes) }
        case .blob(let range):
            output.append(ascii: isJSON ? #"{"blob":""# : "x'")
            cell.withBytes(in: range) { output.append(hex: $0) }
            output.append(ascii: isJSON ? #""}"# : "'")
        case .integer(let number): output.append(decimal: number)
        // JSON has no infinity. Parsers round this number to it.
        case .real(let number) where isJSON && number.isInfinite: output.append(ascii: number < 0 ? "-9e999" : "9e999")
        case .real(let number): output.append(text: number.description)
        case .null: if self.format != .csv, self.format != .list { output.append(ascii: isJSON ? "null" : "NULL") }
        }
    }

    func append(text: Bytes, to output: inout [UInt8], changes: inout CSVChanges) {
        switch self.format {
        case .list: (self.isTerminal ? Escapes.safe : .readable).append(text, to: &output)
        case .table, .line: Escapes.safe.append(text, to: &output)
        case .tsv: (self.isTerminal ? Escapes.safeTSV : .tsv).append(text, to: &output)
        case .csv: self.append(csv: text, to: &output, changes: &changes)
        case .json:
            let start = output.count
            output.append(ascii: "\"")
            if Escapes.json.append(text, to: &output) { return output.append(ascii: "\"") }
            output.removeSubrange(start...)
            output.append(ascii: #"{"text":""#)
            output.append(hex: text)
            output.append(ascii: #""}"#)
        }
    }

    private func append(csv text: Bytes, to output: inout [UInt8], changes: inout CSVChanges) {
        let start = output.count
        let escapes = self.isTerminal ? Escapes.safeCSV : self.isRaw ? .rawCSV : .csv
        if !escapes.append(text, to: &output), !self.isTerminal { changes.escaped += 1 }
        // A reader sees the text with its escapes, so that decides about the mark and the quotes.
        if !self.isRaw, output.withBytes(from: start, FormulaMark.isNeeded) {
            output.insert(FormulaMark.byte, at: start)
            changes.marked += 1
        }
        guard self.quotesText || output.withBytes(from: start, self.needsQuotes) else { return }
        output.insert(UInt8(ascii: "\""), at: start)
        output.append(ascii: "\"")
    }

    /// Returns `true` if a reader of CSV could take the text without quotes for something else.
    private func needsQuotes(_ text: Bytes) -> Bool {
        // Empty text would be NULL. Readers skip blank lines, spaces after a separator, and a byte order mark.
        guard let first = text.first, first > UInt8(ascii: " "), Unicode.Scalar(at: 0, in: text) != "\u{feff}" else {
            return true
        }
        let separator = self.cellSeparator
        return text.contains { byte in
            switch Unicode.Scalar(byte) {
            // Readers that look for the separator also split cells at the other usual ones.
            case "\"", ",", ";", "|", "\t", "\r", "\n", "\0": true
            default: byte == separator
            }
        }
    }
}

extension Escapes {
    fileprivate static let lines = Escapes { $0 == "\n" || $0 == "\t" ? nil : Terminal.escape($0) }
    fileprivate static let tsv = Escapes(Escapes.inTSV)
    fileprivate static let safeTSV = Escapes { Escapes.inTSV($0) ?? Terminal.escape($0) }
    fileprivate static let csv = Escapes(Escapes.inCSV)
    fileprivate static let safeCSV = Escapes { Escapes.inCSV($0) ?? Terminal.escape($0) }
    fileprivate static let rawCSV = Escapes(checksUTF8: false, Escapes.inCSV)
    fileprivate static let json = Escapes { scalar in
        switch scalar {
        case "\"", "\\": "\\\(scalar)"
        case "\n": #"\n"#
        default: Terminal.escapeInJSON(scalar)
        }
    }

    private static func inTSV(_ scalar: Unicode.Scalar) -> String? {
        switch scalar {
        case "\t", "\n", "\r": Terminal.escape(scalar)
        default: scalar == "\\" ? #"\\"# : nil
        }
    }

    private static func inCSV(_ scalar: Unicode.Scalar) -> String? { scalar == "\"" ? "\"\"" : nil }
}
