/// A row of a CSV file.
struct CSVRow {
    struct Cell {
        var text: String
        /// Whether quotes or the mark of the export say that it is text.
        var isQuoted: Bool
        /// Whether a space follows the separator before it. Only a cell without quotes has that space in its text.
        var isIndented: Bool

        var isBlank: Bool { self.text.utf8.allSatisfy(\.isSpace) }

        /// The text without the white space around it.
        var name: String {
            var name: Substring = self.text.drop(while: \.isWhitespace)
            while name.last?.isWhitespace == true { name.removeLast() }
            return String(name)
        }
    }

    var cells: [Cell] = []
    /// The line in which the row begins, counted from 1.
    var line: Int
    /// The number of bytes in its cells.
    var size = 0
    /// The number of cells that have lost the mark of the export.
    var marks: Int = 0

    /// Whether the line is blank, or has only separators. A cell in quotes is a value.
    var isEmpty: Bool {
        // Programs for DOS end a file with Ctrl-Z.
        self.cells.allSatisfy { !$0.isQuoted && $0.text.utf8.allSatisfy { $0.isSpace || $0 == 0x1a } }
    }

    /// The number of cells that are not blank.
    var filledCount: Int { self.cells.count { !$0.isBlank } }

    /// The number of cells up to the last one that is not blank.
    var filledWidth: Int { self.cells.lastIndex { !$0.isBlank }.map { $0 + 1 } ?? 0 }
}

/// Splits UTF-8 into rows while it arrives, as RFC 4180 describes, but with any separator and any line ends.
struct CSVParser {
    private static let maximumRowSize = 16 << 20
    /// The most columns that a spreadsheet has.
    private static let maximumCells = 16384

    private enum Place { case start, indent, plain, quoted, afterQuote, afterQuoteAndSpace }

    private let separator: UInt8
    private let encoding: String?
    private let removesMarks: Bool
    /// Whether each byte can be more than text in the middle of a cell.
    private let isSpecial: [Bool]
    private var place = Place.start
    private var line: Int
    private var isAfterReturn = false
    private var cell: [UInt8] = []
    private var isIndented: Bool = false
    /// The line in which the current cell begins.
    private var cellLine: Int
    private var row: CSVRow
    /// The complete rows, which the caller removes.
    var rows: [CSVRow] = []

    /// - Parameter encoding: The encoding that the user has named, for the message about invalid text.
    init(separator: UInt8, firstLine: Int, encoding: String? = nil, removesMarks: Bool = false) {
        self.removesMarks = removesMarks
        self.encoding = encoding
        self.separator = separator
        let special = [separator, UInt8(ascii: "\""), 10, 13, 0, TextConverter.invalid, 0xbf]
        self.isSpecial = (0...255).map(special.contains)
        self.line = firstLine
        self.cellLine = firstLine
        self.row = CSVRow(line: firstLine)
    }

    mutating func append(_ bytes: [UInt8]) throws(ScriptFailure) {
        try bytes.withUnsafeBufferPointer { bytes throws(ScriptFailure) in
            var index = 0
            while index < bytes.count {
                try self.process(bytes[index])
                index += 1
                guard self.place == .plain || self.place == .quoted else { continue }
                let start = index
                self.isSpecial.withUnsafeBufferPointer { isSpecial in
                    while index < bytes.count, !isSpecial[Int(bytes[index])] { index += 1 }
                }
                guard index > start else { continue }
                self.cell.append(bytes: Bytes(rebasing: bytes[start..<index]))
                self.isAfterReturn = false
            }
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
        // UTF-16 has NUL beside each separator and line break. In quotes, it is a part of the text.
        if byte == TextConverter.invalid || (byte == 0 && self.place != .quoted) {
            throw self.invalidText(in: self.line)
        }
        if self.place == .quoted {
            if byte == quote { self.place = .afterQuote } else { self.cell.append(byte) }
        } else if isBreak || byte == self.separator {
            if !continuesBreak { try self.endCell(endsRow: isBreak) }
        } else if self.place == .plain {
            self.cell.append(byte)
            // Each of several joined files can begin with a byte order mark.
            if byte == 0xbf, self.row.cells.isEmpty, self.cell.elementsEqual("\u{feff}".utf8) {
                self.cell.removeAll()
                self.place = .start
            }
        } else if self.place == .start || self.place == .indent {
            if byte == quote { self.cell.removeAll(keepingCapacity: true) } else { self.cell.append(byte) }
            self.place = byte == quote ? .quoted : byte == UInt8(ascii: " ") ? .indent : .plain
            if self.place == .indent { self.isIndented = true }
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
            self.encoding.map { "the file is not \($0); name another encoding, or omit --encoding for UTF-8" }
                ?? "the file is not UTF-8; name its encoding, such as --encoding utf-16 or windows-1252",
            at: "line \(line)")
    }

    private mutating func endCell(endsRow: Bool) throws(ScriptFailure) {
        var isQuoted: Bool = self.place == .afterQuote || self.place == .afterQuoteAndSpace
        if self.removesMarks, self.cell.first == FormulaMark.byte, self.cell.withBytes(from: 0, FormulaMark.isNeeded) {
            self.cell.removeFirst()
            self.row.marks += 1
            isQuoted = true
        }
        guard let text = self.cell.withUnsafeBufferPointer(\.string) else { throw self.invalidText(in: self.cellLine) }
        guard self.row.cells.count < Self.maximumCells else {
            throw ScriptFailure("the row has more than \(Self.maximumCells) cells", at: "line \(self.row.line)")
        }
        self.row.cells.append(CSVRow.Cell(text: text, isQuoted: isQuoted, isIndented: self.isIndented))
        self.isIndented = false
        self.row.size += self.cell.count
        self.cell.removeAll(keepingCapacity: true)
        self.place = .start
        self.cellLine = self.line
        guard endsRow else { return }
        self.rows.append(self.row)
        let count = self.row.cells.count
        self.row = CSVRow(line: self.line)
        self.row.cells.reserveCapacity(count)
    }
}
