import DqliteClient

/// Prints the rows of one statement while they arrive.
struct ResultPrinter {
    /// A table takes the widths of its columns from this many rows or bytes, and prints later rows without waiting.
    private static let sample = (rows: 1000, bytes: 1 << 20)
    /// A longer cell does not widen the column in other rows.
    private static let maximumWidth = 80

    private let formatter: CellFormatter
    private let names: [[UInt8]]
    private let rowSeparator: String
    private var output: [UInt8] = []
    private var hasRows = false
    /// The header and the first rows of a table, until it has widths.
    private var held: [[String]] = []
    private var heldSize = 0
    private var widths: [Int]?
    private(set) var changes: CSVChanges

    /// - Parameters:
    ///   - breaksJSON: Whether each row of JSON has its own line.
    ///   - earlier: The changes in earlier results, to which this one adds its own.
    init(columns: [String], formatter: CellFormatter, breaksJSON: Bool = true, after earlier: CSVChanges = CSVChanges())
    {
        var changes: CSVChanges = earlier
        self.rowSeparator = breaksJSON ? ",\n" : ","
        self.formatter = formatter
        self.names = (formatter.format == .json ? Self.unique(columns) : columns).map {
            formatter.text(Array($0.utf8), changes: &changes)
        }
        self.changes = formatter.showsHeader ? changes : earlier
        if formatter.format == .json {
            self.output += "[".utf8
        } else if formatter.showsHeader, formatter.format != .line {
            self.add(self.names)
        }
    }

    mutating func print(_ row: DqliteRow) throws(ScriptFailure) {
        let formatter: CellFormatter = self.formatter
        var cells: [[UInt8]] = row.map { formatter.cell($0, changes: &self.changes) }
        // Without quotes, the import would take this row for the header of a second file.
        if formatter.format == .csv, formatter.showsHeader, cells == self.names, cells[0].first != UInt8(ascii: "\"") {
            cells[0] = Array("\"".utf8) + cells[0] + Array("\"".utf8)
        }
        self.add(cells)
        self.hasRows = true
        if self.formatter.isTerminal || self.output.count >= 64 << 10 { try self.flush() }
    }

    /// Prints the remaining rows.
    ///
    /// - Parameter isComplete: `false` after an error. JSON then lacks its end, so that no parser accepts it.
    mutating func finish(isComplete: Bool) throws(ScriptFailure) {
        switch self.formatter.format {
        case .json: self.output += (isComplete ? "]\n" : "\n").utf8
        case .table: self.releaseTable()
        case .tsv, .csv, .list, .line: break
        }
        try self.flush()
    }

    private mutating func add(_ cells: [[UInt8]]) {
        switch self.formatter.format {
        case .tsv, .csv, .list:
            self.output += cells.joined(separator: CollectionOfOne(self.formatter.cellSeparator))
            self.output += "\n".utf8
        case .line:
            if self.hasRows { self.output += "\n".utf8 }
            let widths = self.names.map { Terminal.width(of: String(decoding: $0, as: UTF8.self)) }
            let widest = widths.max() ?? 0
            for (column, cell) in cells.enumerated() {
                self.output += repeatElement(UInt8(ascii: " "), count: widest - widths[column])
                self.output += self.names[column] + Array(" = ".utf8) + cell + [UInt8(ascii: "\n")]
            }
        case .json:
            self.output += (self.hasRows ? self.rowSeparator + "{" : "{").utf8
            self.output += zip(self.names, cells).map { $0 + [UInt8(ascii: ":")] + $1 }.joined(separator: ",".utf8)
            self.output += "}".utf8
        case .table:
            let texts = cells.map { String(decoding: $0, as: UTF8.self) }
            if let widths = self.widths {
                self.output += Terminal.line(texts, widths: widths).utf8
                return
            }
            self.held.append(texts)
            self.heldSize += cells.reduce(0) { $0 + $1.count }
            if self.held.count > Self.sample.rows || self.heldSize > Self.sample.bytes { self.releaseTable() }
        }
    }

    private mutating func releaseTable() {
        guard self.widths == nil else { return }
        let widths = Terminal.widths(of: self.held).map { min($0, Self.maximumWidth) }
        if self.formatter.showsHeader { self.held.insert(widths.map { String(repeating: "-", count: $0) }, at: 1) }
        for row in self.held { self.output += Terminal.line(row, widths: widths).utf8 }
        self.widths = widths
        self.held = []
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
