/// Says which column of a table receives each cell of a CSV file.
struct CSVLayout {
    struct Column {
        let name: String
        /// Whether its declared type asks for numbers. Dates have the same affinity, but are usually text.
        let isNumeric: Bool

        init(name: String, type: String) {
            let type = type.uppercased()
            self.name = name
            self.isNumeric = ["INT", "REAL", "FLOA", "DOUB", "NUM", "DEC"].contains { type.contains($0) }
        }
    }

    let columns: [Column]
    let hasHeader: Bool

    /// Derives the columns from the first row. Empty and repeated names get the number of their column.
    init(newTableFor row: CSVRow, isHeader: Bool) {
        // Spreadsheets also save empty columns after the last one.
        let names = isHeader ? row.cells.prefix(max(1, row.filledCount)).map(Self.name) : row.cells.map { _ in "" }
        let counts = Dictionary(names.map { ($0.lowercased(), 1) }, uniquingKeysWith: +)
        self.columns = names.enumerated().map { index, name in
            let unique = counts[name.lowercased()] == 1 ? name : "\(name)_\(index + 1)"
            return Column(name: name.isEmpty ? "column\(index + 1)" : unique, type: "TEXT")
        }
        self.hasHeader = isHeader
    }

    /// Takes the first row for a header if it has only names of columns, and for data if it has none.
    ///
    /// - Parameter followsSkipped: Whether the user has omitted rows, which may have included the header.
    init(columns: [Column], firstRows rows: [CSVRow], hasHeader: Bool?, followsSkipped: Bool) throws(ScriptFailure) {
        let names = hasHeader != false ? rows[0].cells.prefix(rows[0].filledCount).map(Self.name) : []
        let matches = names.map { name in
            columns.first { $0.name == name } ?? columns.first { $0.name.lowercased() == name.lowercased() }
        }
        let named = matches.compactMap(\.self)
        self.hasHeader = !named.isEmpty
        self.columns = named.isEmpty ? columns : named
        var doubt: String?
        if !named.isEmpty || hasHeader == true, let index = matches.firstIndex(where: { $0 == nil }) {
            doubt = "the table has no column \(names[index].debugDescription)"
        } else if Set(named.map(\.name)).count < named.count {
            doubt = "it names a column twice"
        } else if !named.isEmpty, hasHeader == nil, followsSkipped, named.count == columns.count,
            !columns.contains(where: \.isNumeric)
        {
            throw ScriptFailure(
                "the first row after --skip can be a header or data; add --header or --no-header",
                at: "line \(rows[0].line)")
        } else if named.isEmpty, rows.count > 1 {
            let numeric = zip(columns, zip(names, rows[1].cells)).filter(\.0.isNumeric).map(\.1)
            if numeric.contains(where: { !$0.0.isEmpty && Self.isNumber($0.1.text) }),
                !numeric.contains(where: { Self.isNumber($0.0) })
            {
                doubt = "its names are not those of the columns"
            }
        }
        guard let doubt else { return }
        throw ScriptFailure(
            "the first row looks like a header, but \(doubt); correct it, omit it with --skip, or import it with "
                + "--no-header", at: "line \(rows[0].line)")
    }

    /// Throws an error unless a row has a cell for each column, and nothing else.
    ///
    /// - Parameter isEarly: Whether the row is near the start of the file, where a title may be the cause.
    func check(_ row: CSVRow, separator: UInt8, isEarly: Bool) throws(ScriptFailure) {
        let expected = self.columns.count
        guard row.cells.count < expected || row.filledCount > expected else { return }
        let count = row.cells.count
        var failure = ScriptFailure(
            "the row has \(count) \(count == 1 ? "cell" : "cells"), but the \(self.hasHeader ? "header" : "table") has "
                + "\(expected)", at: "line \(row.line)")
        if isEarly {
            failure.notes.append(
                "--skip omits the rows of a title, and --separator chooses another separator than "
                    + CSVFile.name(of: separator))
        }
        throw failure
    }

    /// Returns `true` if SQLite would convert the text to a number.
    static func isNumber(_ text: String) -> Bool {
        let bytes = text.utf8.drop(while: \.isSpace).prefix { !$0.isSpace }
        guard text.utf8[bytes.endIndex...].allSatisfy(\.isSpace) else { return false }
        if bytes.allSatisfy(\.isDigit) { return !bytes.isEmpty }
        return bytes.allSatisfy { $0.isDigit || "+-.eE".utf8.contains($0) } && Double(Substring(bytes)) != nil
    }

    private static func name(in cell: CSVRow.Cell) -> String {
        var name = cell.text.drop(while: \.isWhitespace)
        while name.last?.isWhitespace == true { name.removeLast() }
        return String(name)
    }
}

/// Counts the cells that stay text in a column for numbers, such as `1,5`. Their sums would silently be wrong.
struct CSVMisfits {
    private var count = 0
    private var first: String?

    var warning: String? {
        self.first.map { $0 + (self.count > 1 ? "; \(self.count) cells in all are not numbers" : "") }
    }

    mutating func note(_ row: CSVRow, layout: CSVLayout, null: String?) {
        for (column, cell) in zip(layout.columns, row.cells) where column.isNumeric {
            if CSVLayout.isNumber(cell.text) || (!cell.isQuoted && cell.text == null) { continue }
            self.count += 1
            guard self.first == nil else { continue }
            self.first =
                "line \(row.line): \(String(cell.text.prefix(40)).debugDescription) is stored as text in the column "
                + column.name + (cell.text.isEmpty ? " (--null '' stores NULL)" : "")
        }
    }
}
