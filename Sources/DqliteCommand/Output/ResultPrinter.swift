import DqliteClient

/// Prints the rows of one statement while they arrive.
struct ResultPrinter {
    /// A table takes the widths of its columns from this many rows or bytes, and prints later rows without waiting.
    private static let sample = (rows: 1000, bytes: 1 << 20)
    /// A longer cell does not widen the column in other rows.
    private static let maximumWidth = 80

    private let formatter: CellFormatter
    /// The text before the value of each column, in `json` and `line`.
    private var labels: [[UInt8]] = []
    /// The line with the names in CSV, and the size of its first cell, unless that has quotes.
    private var header: (line: [UInt8], firstSize: Int)?
    private let breaksJSON: Bool
    private var output: [UInt8] = []
    private var hasRows = false
    /// The rows of a table that are not in the output yet.
    private var table = TextTable()
    private var widths: [Int]?
    private(set) var changes: CSVChanges

    /// - Parameters:
    ///   - breaksJSON: Whether each row of JSON has its own line.
    ///   - earlier: The changes in earlier results, to which this one adds its own.
    init(columns: [String], formatter: CellFormatter, breaksJSON: Bool = true, after earlier: CSVChanges = CSVChanges())
    {
        var changes = earlier
        let names = (formatter.format == .json ? Self.unique(columns) : columns).map { name in
            var (name, cell) = (name, [UInt8]())
            name.withUTF8 { formatter.append(text: $0, to: &cell, changes: &changes) }
            return cell
        }
        self.breaksJSON = breaksJSON
        self.formatter = formatter
        self.changes = formatter.showsHeader ? changes : earlier
        switch formatter.format {
        case .json:
            self.labels = names.enumerated().map { [UInt8(ascii: $0 == 0 ? "{" : ",")] + $1 + ":".utf8 }
            self.output.append(ascii: "[")
        case .line:
            let widths = names.map { $0.withUnsafeBufferPointer(Terminal.width(ofUTF8:)) }
            let widest = widths.max() ?? 0
            self.labels = zip(names, widths).map {
                repeatElement(UInt8(ascii: " "), count: widest - $1) + $0 + " = ".utf8
            }
        case _ where !formatter.showsHeader: break
        case .table:
            self.table = TextTable([names.map { String(decoding: $0, as: UTF8.self) }])
            self.releaseTableIfDue()
        case .tsv, .csv, .list:
            self.output += names.joined(separator: CollectionOfOne(formatter.cellSeparator))
            if formatter.format == .csv, let first = names.first, first.first != UInt8(ascii: "\"") {
                self.header = (self.output, first.count)
            }
            self.output.append(ascii: "\n")
        }
    }

    mutating func print(_ row: DqliteRow) throws(ScriptFailure) {
        switch self.formatter.format {
        case .tsv, .csv, .list: self.appendSeparated(row)
        case .json, .line: self.appendLabeled(row)
        case .table:
            for cell in row {
                self.formatter.append(cell, to: &self.table.text, changes: &self.changes)
                self.table.endCell()
            }
            self.table.endRow()
            self.releaseTableIfDue()
        }
        self.hasRows = true
        if self.formatter.isTerminal || self.output.count >= 64 << 10 { try self.flush() }
    }

    /// Prints the remaining rows.
    ///
    /// - Parameter isComplete: `false` after an error. JSON then lacks its end, so that no parser accepts it.
    mutating func finish(isComplete: Bool) throws(ScriptFailure) {
        switch self.formatter.format {
        case .json: self.output.append(ascii: isComplete ? "]\n" : "\n")
        case .table: self.releaseTable()
        case .tsv, .csv, .list, .line: break
        }
        try self.flush()
    }

    private mutating func appendSeparated(_ row: DqliteRow) {
        let (start, separator) = (self.output.count, self.formatter.cellSeparator)
        for cell in row {
            if cell.columnIndex > 0 { self.output.append(separator) }
            self.formatter.append(cell, to: &self.output, changes: &self.changes)
        }
        // Without quotes, the import would take this row for the header of a second file.
        if let header, self.output.count - start == header.line.count, self.output[start...].elementsEqual(header.line)
        {
            for index in [start + header.firstSize, start] { self.output.insert(UInt8(ascii: "\""), at: index) }
        }
        self.output.append(ascii: "\n")
    }

    private mutating func appendLabeled(_ row: DqliteRow) {
        let isJSON = self.formatter.format == .json
        if self.hasRows { self.output.append(ascii: !isJSON ? "\n" : self.breaksJSON ? ",\n" : ",") }
        for cell in row {
            self.labels[cell.columnIndex].withUnsafeBufferPointer { self.output.append(bytes: $0) }
            self.formatter.append(cell, to: &self.output, changes: &self.changes)
            if !isJSON { self.output.append(ascii: "\n") }
        }
        if isJSON { self.output.append(ascii: "}") }
    }

    private mutating func releaseTableIfDue() {
        let hasSample = self.table.rowCount > Self.sample.rows || self.table.text.count > Self.sample.bytes
        if hasSample || self.widths != nil { self.releaseTable() }
    }

    private mutating func releaseTable() {
        let widths = self.widths ?? self.table.widths.map { min($0, Self.maximumWidth) }
        for row in 0..<self.table.rowCount {
            self.table.append(row: row, widths: widths, to: &self.output)
            guard row == 0, self.widths == nil, self.formatter.showsHeader else { continue }
            TextTable([widths.map { String(repeating: "-", count: $0) }]).append(
                row: 0, widths: widths, to: &self.output)
        }
        self.widths = widths
        self.table.removeAll()
    }

    private mutating func flush() throws(ScriptFailure) {
        defer { self.output.removeAll(keepingCapacity: true) }
        try StandardStreams.output(self.output)
    }

    /// Numbers repeated names, because JSON parsers keep only one value for each key.
    private static func unique(_ names: [String]) -> [String] {
        var (taken, seen) = (Set(names), Set<String>())
        return names.map { name in
            if seen.insert(name).inserted { return name }
            var number = 1
            while !taken.insert("\(name):\(number)").inserted { number += 1 }
            return "\(name):\(number)"
        }
    }
}
