/// A row of a CSV file.
struct CSVRow {
    struct Cell {
        var text: String
        var isQuoted: Bool
    }

    var cells: [Cell] = []
    /// The line in which the row begins, counted from 1.
    var line: Int
    /// The number of bytes in its cells.
    var size = 0

    /// Whether the line is blank, or has only separators. A cell in quotes is a value.
    var isEmpty: Bool {
        guard self.cells.count == 1 else { return self.cells.allSatisfy { $0.text.isEmpty && !$0.isQuoted } }
        // Programs for DOS end a file with Ctrl-Z.
        return !self.cells[0].isQuoted && self.cells[0].text.utf8.allSatisfy { $0.isSpace || $0 == 0x1a }
    }

    /// The number of cells up to the last one that is not empty.
    var filledCount: Int { self.cells.lastIndex { !$0.text.isEmpty }.map { $0 + 1 } ?? 0 }
}

/// Splits UTF-8 into rows while it arrives, as RFC 4180 describes, but with any separator and any line ends.
struct CSVParser {
    private static let maximumRowSize = 16 << 20
    /// The most columns that a spreadsheet has.
    private static let maximumCells = 16384

    private enum Place { case start, plain, quoted, afterQuote, afterQuoteAndSpace }

    private let separator: UInt8
    private let encoding: String
    private var place = Place.start
    private var line: Int
    private var isAfterReturn = false
    private var cell: [UInt8] = []
    /// The line in which the current cell begins.
    private var cellLine: Int
    private var row: CSVRow
    /// The complete rows, which the caller removes.
    var rows: [CSVRow] = []

    /// - Parameter encoding: The encoding that the user has named, for the message about invalid text.
    init(separator: UInt8, firstLine: Int, encoding: String? = nil) {
        self.encoding = encoding ?? "UTF-8"
        self.separator = separator
        self.line = firstLine
        self.cellLine = firstLine
        self.row = CSVRow(line: firstLine)
    }

    mutating func append(_ bytes: [UInt8]) throws(ScriptFailure) {
        var index = 0
        while index < bytes.count {
            try self.process(bytes[index])
            index += 1
        }
        guard self.row.size + self.cell.count > Self.maximumRowSize else { return }
        throw ScriptFailure("the row is longer than 16 MiB; a quote may be missing", at: "line \(self.row.line)")
    }

    /// Completes the last row. Call this at the end of the file.
    mutating func finish() throws(ScriptFailure) {
        guard self.place != .quoted else {
            throw ScriptFailure("the file ends before the closing quote of a cell", at: "line \(self.cellLine)")
        }
        if self.place != .start || !self.row.cells.isEmpty { try self.endCell(endsRow: true) }
    }

    private mutating func process(_ byte: UInt8) throws(ScriptFailure) {
        let (quote, isBreak) = (UInt8(ascii: "\""), byte == 10 || byte == 13)
        let continuesBreak = byte == 10 && self.isAfterReturn
        self.isAfterReturn = byte == 13
        if isBreak, !continuesBreak { self.line += 1 }
        if byte == 0 { throw self.invalidText(in: self.line) }
        if self.place == .quoted {
            if byte == quote { self.place = .afterQuote } else { self.cell.append(byte) }
        } else if isBreak || byte == self.separator {
            if !continuesBreak { try self.endCell(endsRow: isBreak) }
        } else if self.place == .plain || (self.place == .start && byte != quote) {
            self.place = .plain
            self.cell.append(byte)
        } else if byte == quote, self.place != .afterQuoteAndSpace {
            if self.place == .afterQuote { self.cell.append(quote) }
            self.place = .quoted
        } else if byte == UInt8(ascii: " ") {
            self.place = .afterQuoteAndSpace
        } else {
            let start = self.cellLine == self.line ? "" : " that begins in line \(self.cellLine)"
            throw ScriptFailure(
                "text follows the closing quote of a cell\(start); write a quote inside a cell as \"\"",
                at: "line \(self.line)")
        }
    }

    private func invalidText(in line: Int) -> ScriptFailure {
        ScriptFailure(
            "the file is not \(self.encoding); name its encoding, such as --encoding utf-16 or windows-1252",
            at: "line \(line)")
    }

    private mutating func endCell(endsRow: Bool) throws(ScriptFailure) {
        guard let text = String(validating: self.cell, as: UTF8.self) else { throw self.invalidText(in: self.cellLine) }
        guard self.row.cells.count < Self.maximumCells else {
            throw ScriptFailure("the row has more than \(Self.maximumCells) cells", at: "line \(self.row.line)")
        }
        self.row.cells.append(CSVRow.Cell(text: text, isQuoted: self.place != .start && self.place != .plain))
        self.row.size += self.cell.count
        self.cell.removeAll(keepingCapacity: true)
        self.place = .start
        self.cellLine = self.line
        guard endsRow else { return }
        self.rows.append(self.row)
        self.row = CSVRow(line: self.line)
    }
}
