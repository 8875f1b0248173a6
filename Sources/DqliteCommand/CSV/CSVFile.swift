/// Reads the rows of a CSV file that are not empty. It holds only a part of the file in memory.
struct CSVFile {
    /// The separator follows from this many bytes at the start.
    private static let sampleSize = 64 << 10
    private static let separators = Array(",;\t|".utf8)

    let separator: UInt8
    private let file: InputFile
    private let converter: TextConverter?
    private var parser: CSVParser
    /// Text that the parser has not seen yet.
    private var text: [UInt8]
    private var isAtEnd: Bool
    private var rowsToSkip: Int

    /// - Parameter separator: The separator, or `nil` to find it.
    init(path: String, separator: UInt8?, encoding: String?, skipping rowsToSkip: Int) async throws(ScriptFailure) {
        let converter: TextConverter? = try encoding.map(TextConverter.init)
        let file = try await InputFile(path: path)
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
        text.trimPrefix("\u{feff}".utf8)
        let declared = Self.takeSeparatorLine(from: &text)
        if let known = separator ?? declared {
            self.separator = known
        } else {
            self.separator = try Self.separator(in: text, isComplete: isAtEnd, skipping: rowsToSkip)
        }
        self.parser = CSVParser(separator: self.separator, firstLine: declared == nil ? 1 : 2, encoding: encoding)
        self.file = file
        self.converter = converter
        self.text = text
        self.isAtEnd = isAtEnd
        self.rowsToSkip = rowsToSkip
    }

    /// Returns the next rows, or none at the end of the file.
    mutating func next() async throws(ScriptFailure) -> [CSVRow] {
        while true {
            try self.parser.append(self.text)
            self.text = []
            if self.isAtEnd { try self.parser.finish() }
            let rows = self.parser.rows.dropFirst(self.rowsToSkip).filter { !$0.isEmpty }
            self.rowsToSkip = max(0, self.rowsToSkip - self.parser.rows.count)
            self.parser.rows = []
            if self.isAtEnd || !rows.isEmpty { return rows }
            let bytes = try await self.file.read()
            self.text = self.converter?.convert(bytes, isLast: bytes.isEmpty) ?? bytes
            self.isAtEnd = bytes.isEmpty
        }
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

    /// Returns the separator that gives the first rows the same number of cells.
    private static func separator(in text: [UInt8], isComplete: Bool, skipping: Int) throws(ScriptFailure) -> UInt8 {
        let sample = Array(text.prefix(Self.sampleSize))
        let trials = Self.separators.map { separator -> (separator: UInt8, counts: [Int], isValid: Bool) in
            var parser = CSVParser(separator: separator, firstLine: 1)
            var isValid = (try? parser.append(sample)) != nil
            // An incomplete sample counts its last row only if that is the only one.
            if isValid, (isComplete && sample.count == text.count) || parser.rows.isEmpty {
                isValid = (try? parser.finish()) != nil
            }
            let rows = parser.rows.dropFirst(skipping < parser.rows.count ? skipping : 0).filter { !$0.isEmpty }
            return (separator, rows.map(\.cells.count), isValid)
        }
        let candidates = trials.filter { ($0.counts.first ?? 0) > 1 }
        let regular = candidates.filter { $0.isValid && Set($0.counts).count == 1 }
        guard regular.count <= 1 else {
            let names = regular.map { Self.name(of: $0.separator) }.joined(separator: " or ")
            throw ScriptFailure("the separator can be \(names); choose one with --separator")
        }
        // In the other cases, the import reports the line that does not fit. A title can hide the separator.
        let likely =
            regular.first ?? candidates.max { $0.counts[0] < $1.counts[0] }
            ?? trials.first { trial in trial.counts.count(where: { $0 > 1 }) * 2 > trial.counts.count }
        return likely?.separator ?? UInt8(ascii: ",")
    }

    /// Returns a separator as the user would write it.
    static func name(of separator: UInt8) -> String { separator == 9 ? #"'\t'"# : "'\(Unicode.Scalar(separator))'" }
}
