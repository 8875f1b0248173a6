import DqliteNode

/// Reads the rows of a CSV file that are not empty. It holds only a part of the file in memory.
struct CSVFile {
    /// The separator follows from this many bytes at the start.
    private static let sampleSize = 64 << 10
    private static let separators = Array(",;\t|".utf8)

    let separator: UInt8
    /// The first line with a comma, if the file looks like a single column of numbers with decimal commas.
    private(set) var lineOfDecimalComma: Int?
    private let file: InputFile
    private let converter: TextConverter?
    private var parser: CSVParser
    /// The start of the text, until the parser has seen it.
    private var start: [UInt8]?
    private var spool = CSVSpool()
    /// Whether all bytes have been read. The parser may not have seen them yet.
    private var isAtEnd: Bool
    private var rowsToSkip: Int

    /// - Parameters:
    ///   - separator: The separator, or `nil` to find it.
    ///   - isRaw: Whether cells keep a ``FormulaMark``.
    init(path: String, separator: UInt8?, encoding: String?, skipping rowsToSkip: Int, isRaw: Bool, work: WorkProgress)
        async throws(ScriptFailure)
    {
        let converter: TextConverter? = try encoding.map(TextConverter.init)
        let file = try await InputFile(path: path, work: work)
        var (start, isAtEnd) = ([UInt8](), false)
        while start.count < Self.sampleSize, !isAtEnd {
            let bytes = try await file.read()
            start += bytes
            isAtEnd = bytes.isEmpty
        }
        if start.starts(with: "SQLite format 3\0".utf8) {
            throw ScriptFailure("the file is a SQLite database; use \"dqlite import\"")
        }
        if start.starts(with: [0x50, 0x4b, 3, 4]) || start.starts(with: [0xd0, 0xcf, 0x11, 0xe0]) {
            throw ScriptFailure("the file is a workbook or an archive; save the sheet as CSV")
        }
        var text: [UInt8] = converter?.convert(start, isLast: isAtEnd) ?? start
        if text.starts(with: "\u{fffe}".utf8) {
            throw ScriptFailure("the file has the opposite byte order; write --encoding utf-16, which reads its mark")
        }
        text.trimPrefix("\u{feff}".utf8)
        let declared = Self.takeSeparatorLine(from: &text)
        if let known = separator ?? declared {
            self.separator = known
        } else {
            let trials: [Trial] = Self.trials(of: text, isComplete: isAtEnd, skipping: rowsToSkip)
            let line: Int? = Self.lineOfDecimalComma(commas: trials[0], semicolons: trials[1])
            self.separator = line == nil ? try Self.separator(from: trials) : trials[1].separator
            self.lineOfDecimalComma = line
        }
        self.parser = CSVParser(
            separator: self.separator, firstLine: declared == nil ? 1 : 2, encoding: encoding, removesMarks: !isRaw)
        self.file = file
        self.converter = converter
        self.start = text
        self.isAtEnd = isAtEnd
        self.rowsToSkip = rowsToSkip
    }

    /// Returns the next rows, or none at the end of the file.
    mutating func next() async throws(ScriptFailure) -> [CSVRow] {
        while true {
            let text: [UInt8] = try await self.nextText()
            let rows: [CSVRow] = try self.rows(in: text)
            if self.isExhausted || !rows.isEmpty { return rows }
        }
    }

    /// Shows `isDone` later rows, until it returns `true`, the file ends, or the spool is full. ``next()`` still
    /// returns them. Call this at most once, and after ``next()``.
    mutating func lookAhead(until isDone: ([CSVRow]) throws(ScriptFailure) -> Bool) async throws(ScriptFailure) {
        precondition(self.start == nil && self.spool.isEmpty, "the file has already read ahead")
        var scout: CSVFile = self
        while !scout.isAtEnd, !self.spool.isFull {
            let text: [UInt8] = try await scout.nextText()
            try self.spool.append(text)
            self.isAtEnd = scout.isAtEnd
            if try isDone(try scout.rows(in: text)) { return }
        }
    }

    private var isExhausted: Bool { self.isAtEnd && self.start == nil && self.spool.isEmpty }

    private mutating func nextText() async throws(ScriptFailure) -> [UInt8] {
        if let start = self.start.take() { return start }
        if !self.spool.isEmpty { return try self.spool.next() }
        if self.isAtEnd { return [] }
        let bytes: [UInt8] = try await self.file.read()
        self.isAtEnd = bytes.isEmpty
        return self.converter?.convert(bytes, isLast: bytes.isEmpty) ?? bytes
    }

    private mutating func rows(in text: [UInt8]) throws(ScriptFailure) -> [CSVRow] {
        try self.parser.append(text)
        if self.isExhausted { try self.parser.finish() }
        let rows: [CSVRow] = self.parser.rows.dropFirst(self.rowsToSkip).filter { !$0.isEmpty }
        self.rowsToSkip = max(0, self.rowsToSkip - self.parser.rows.count)
        self.parser.rows = []
        return rows
    }

    /// Removes a first line such as `sep=;`, with which a file tells Excel its separator, and returns that.
    private static func takeSeparatorLine(from text: inout [UInt8]) -> UInt8? {
        let line = text.prefix { $0 != 10 && $0 != 13 }
        let words = line.filter { $0 != UInt8(ascii: "\"") }
        guard words.count >= 5, String(decoding: words[..<4], as: UTF8.self).lowercased() == "sep=", words[4] < 0x80,
            words[5...].allSatisfy({ $0 == words[4] })
        else { return nil }
        text.removeFirst(min(text.count, line.count + (text[line.count...].starts(with: [13, 10]) ? 2 : 1)))
        return words[4]
    }

    /// The first rows as one separator splits them.
    private struct Trial {
        let separator: UInt8
        let rows: [CSVRow]
        let isValid: Bool

        /// The number of rows at the start that lack the separator, as a title can.
        var titles: Int { self.rows.prefix { $0.cells.count == 1 }.count }

        /// Whether the other rows have the same number of cells. One row alone does not make those above it a title.
        var isRegular: Bool {
            let counts: [Int] = self.rows.dropFirst(self.titles).map(\.cells.count)
            return self.isValid && Set(counts).count == 1 && (self.titles == 0 || counts.count > 1)
                && self.titles <= CSVLayout.maximumTitles
        }
    }

    private static func trials(of text: [UInt8], isComplete: Bool, skipping: Int) -> [Trial] {
        let sample = Array(text.prefix(Self.sampleSize))
        return Self.separators.map { separator in
            var parser = CSVParser(separator: separator, firstLine: 1)
            var isValid = (try? parser.append(sample)) != nil
            // An incomplete sample counts its last row only if that is the only one.
            if isValid, (isComplete && sample.count == text.count) || parser.rows.isEmpty {
                isValid = (try? parser.finish()) != nil
            }
            let rows = parser.rows.dropFirst(skipping < parser.rows.count ? skipping : 0).filter { !$0.isEmpty }
            return Trial(separator: separator, rows: rows, isValid: isValid)
        }
    }

    /// A spreadsheet that would write semicolons saves a single column of decimal commas without quotes.
    private static func lineOfDecimalComma(commas: Trial, semicolons: Trial) -> Int? {
        let rest: ArraySlice<CSVRow> = semicolons.rows.dropFirst(commas.titles)
        guard commas.titles > 0, commas.titles < commas.rows.count, semicolons.titles == semicolons.rows.count,
            rest.allSatisfy({ CSVNotation.comma.number($0.cells[0].text) != nil })
        else { return nil }
        return rest.first?.line
    }

    /// Returns the separator that gives the first rows the same number of cells.
    private static func separator(from trials: [Trial]) throws(ScriptFailure) -> UInt8 {
        let fewestTitles: Int? = trials.filter(\.isRegular).map(\.titles).min()
        let regular: [Trial] = trials.filter { $0.isRegular && $0.titles == fewestTitles }
        guard regular.count <= 1 else {
            let names = regular.map { Self.name(of: $0.separator) }.joined(separator: " or ")
            throw ScriptFailure("the separator can be \(names); choose one with --separator")
        }
        // Without a regular one, the import reports the line that does not fit.
        let widest: Trial? = trials.filter { !$0.rows.isEmpty && $0.titles == 0 }
            .max { $0.rows[0].cells.count < $1.rows[0].cells.count }
        let common: Trial? = trials.first { trial in trial.rows.count { $0.cells.count > 1 } * 2 > trial.rows.count }
        return (regular.first ?? widest ?? common ?? trials[0]).separator
    }

    /// Returns a separator as the user would write it.
    static func name(of separator: UInt8) -> String { separator == 9 ? #"'\t'"# : "'\(Unicode.Scalar(separator))'" }
}
