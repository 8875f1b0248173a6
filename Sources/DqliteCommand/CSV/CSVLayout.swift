/// Says which rows of a CSV file are data, and which column of a table receives each of their cells.
struct CSVLayout {
    struct Column {
        enum Kind { case text, number, integer }

        /// The words in a declared type that ask for numbers. The affinity does not tell: `DATE` has that of `DECIMAL`,
        /// and `POINT` that of `INTEGER`.
        private static let kinds: [(kind: Kind, words: Set<Substring>)] = [
            (
                .integer,
                ["INT", "INTEGER", "TINYINT", "SMALLINT", "MEDIUMINT", "BIGINT", "UINT", "SERIAL", "BIGSERIAL"]
            ),
            (.number, ["REAL", "FLOAT", "DOUBLE", "NUM", "NUMBER", "NUMERIC", "DEC", "DECIMAL", "MONEY"]),
        ]

        let name: String
        let kind: Kind
        /// Whether SQLite turns text that looks like a number into one, also for a type such as `LONG` or `DATE`.
        let hasNumericAffinity: Bool
        /// The index of its cell in a row.
        var cell: Int

        init(name: String, type: String, cell: Int) {
            let declared: String = type.uppercased()
            let words: [Substring] = declared.split { !$0.isLetter }
            let keepsText: Bool = ["CHAR", "CLOB", "TEXT", "BLOB"].contains { declared.contains($0) }
            self.name = name
            self.kind = Self.kinds.first { !$0.words.isDisjoint(with: words) }?.kind ?? .text
            self.hasNumericAffinity = declared.contains("INT") || !(keepsText || declared.isEmpty || declared == "ANY")
            self.cell = cell
        }
    }

    /// The most rows that a title can have.
    static let maximumTitles: Int = 20
    /// The words with which spreadsheets label a row of sums.
    private static let totals: Set<String> = ["total", "totals", "grand total", "sum", "summe", "gesamt", "totale"]

    let columns: [Column]
    /// The lines of the rows above the header.
    let titles: [Int]
    let header: CSVRow?
    /// The number of cells that each row needs.
    let width: Int
    /// The indexes of the cells below `width` that have no column.
    private let gaps: [Int]

    /// Whether the header has a space after each separator. Such spaces are then no part of the data either.
    var isPadded: Bool { self.width > 1 && self.header?.cells[1..<self.width].allSatisfy(\.isIndented) == true }

    private init(columns: [Column], rows: [CSVRow], header index: Int?) {
        let cells = Set(columns.map(\.cell))
        self.columns = columns
        self.titles = rows[..<(index ?? 0)].map(\.line)
        self.header = index.map { rows[$0] }
        self.width = (cells.max() ?? 0) + 1
        self.gaps = (0..<self.width).filter { !cells.contains($0) }
    }

    /// Derives the columns from the header. Empty and repeated names get the number of their column.
    ///
    /// - Parameters:
    ///   - rows: The first rows, up to the one after the header.
    ///   - hasHeader: Whether the first row is a header, if the user has said so.
    ///   - followsSkipped: Whether the user has omitted rows.
    init(newTableFor rows: [CSVRow], hasHeader: Bool?, followsSkipped: Bool) throws(ScriptFailure) {
        let index: Int = hasHeader == nil ? Self.endOfTitles(in: rows) ?? 0 : 0
        if hasHeader == nil, index > 0 || !followsSkipped, let doubt = Self.doubt(aboutHeaderAt: index, in: rows) {
            throw ScriptFailure(
                "the row may not name the columns, because \(doubt); add --header if the first row does, --skip if a "
                    + "later one does, or --no-header", at: "line \(rows[index].line)")
        }
        let row: CSVRow = rows[index]
        // Spreadsheets also save empty columns after the last one.
        let names: [String] =
            hasHeader == false ? row.cells.map { _ in "" } : row.cells.prefix(max(1, row.filledWidth)).map(\.name)
        let counts = Dictionary(names.map { ($0.lowercased(), 1) }, uniquingKeysWith: +)
        let columns: [Column] = names.enumerated().map { index, name in
            let unique: String = counts[name.lowercased()] == 1 ? name : "\(name)_\(index + 1)"
            return Column(name: name.isEmpty ? "column\(index + 1)" : unique, type: "TEXT", cell: index)
        }
        self.init(columns: columns, rows: rows, header: hasHeader == false ? nil : index)
    }

    /// Finds the row that names columns of an existing table. Without one, the options must say where the data is.
    init(columns: [Column], firstRows rows: [CSVRow], hasHeader: Bool?, followsSkipped: Bool) throws(ScriptFailure) {
        let similar = Dictionary(grouping: columns) { $0.name.lowercased() }
        func column(for cell: CSVRow.Cell) -> Column? {
            let matches: [Column] = similar[cell.name.lowercased()] ?? []
            return matches.first { $0.name == cell.name } ?? matches.first
        }
        func namedCount(_ row: CSVRow) -> Int { row.cells.count { !$0.isBlank && column(for: $0) != nil } }

        let end: Int? = Self.endOfTitles(in: rows)
        var index: Int? = rows.prefix(end ?? Self.maximumTitles + 1).firstIndex { namedCount($0) > 0 }
        // A title can be the name of a column, too. After --skip, a later row with some names is just data.
        if let end, namedCount(rows[end]) >= (followsSkipped && end > 0 ? rows[end].filledCount : 1) { index = end }
        if hasHeader == true { index = index ?? end ?? 0 }
        guard let index, hasHeader != false else {
            guard hasHeader == false || followsSkipped else {
                throw ScriptFailure(
                    "no row names the columns of the table; if the cells are in the order of the columns, add "
                        + "--no-header, or omit the rows above the data with --skip", at: "line \(rows[end ?? 0].line)")
            }
            self.init(columns: columns, rows: rows, header: nil)
            return
        }

        let header: CSVRow = rows[index]
        func failure(_ problem: String) -> ScriptFailure {
            ScriptFailure(
                "the row looks like a header, but \(problem); correct it or the table, omit it with --skip, or import "
                    + "it with --no-header", at: "line \(header.line)")
        }
        var named: [Column] = []
        for (position, cell) in header.cells.enumerated() where !cell.isBlank {
            guard var column = column(for: cell) else {
                throw failure("the table has no column \(cell.name.debugDescription)")
            }
            column.cell = position
            named.append(column)
        }
        guard !named.isEmpty else { throw failure("it has no names") }
        guard Set(named.map(\.name)).count == named.count else { throw failure("it names a column twice") }
        if hasHeader == nil, followsSkipped, named.count == 1, named[0].kind == .text,
            header.cells.count >= columns.count
        {
            throw ScriptFailure(
                "after --skip, the row can be a header or data; add --header or --no-header", at: "line \(header.line)")
        }
        self.init(columns: named, rows: rows, header: index)
    }

    /// Returns the index of the first row with several filled cells, unless more rows precede it than a title can have.
    static func endOfTitles(in rows: [CSVRow]) -> Int? {
        rows.prefix(Self.maximumTitles + 1).firstIndex { $0.filledCount > 1 }
    }

    /// Returns the reason why a row may not be the header of a new table, whose names nothing else confirms.
    private static func doubt(aboutHeaderAt index: Int, in rows: [CSVRow]) -> String? {
        let header: CSVRow = rows[index]
        if let number = header.cells.first(where: { CSVNotation.isNumber($0.text) }) {
            return "it has the number \(number.name)"
        }
        let next: CSVRow? = rows.dropFirst(index + 1).first
        // The rows can also be a single column, with separators in some of its text.
        let isProse: Bool = header.cells.count > rows[0].cells.count && header.cells[1].isIndented
        if index > 0, next == nil || isProse || rows[..<index].contains(where: { $0.filledWidth >= header.filledWidth })
        {
            return "the row above can be the header too"
        }
        // A row with the names of groups has gaps where the header below it has names.
        guard let next,
            zip(header.cells.prefix(header.filledWidth), next.cells).contains(where: { $0.isBlank && !$1.isBlank }),
            !next.cells.contains(where: { CSVNotation.isNumber($0.text) })
        else { return nil }
        return "it has an empty cell, and the row below can be the header too"
    }

    /// Throws an error unless a row has a cell for each column, and nothing else.
    ///
    /// - Parameter isEarly: Whether the row is near the start of the file, where a title may be the cause.
    func check(_ row: CSVRow, separator: UInt8, isEarly: Bool) throws(ScriptFailure) {
        let count: Int = row.cells.count
        if count >= self.width, count == self.width || row.filledWidth <= self.width {
            guard let gap = self.gaps.first(where: { !row.cells[$0].isBlank }) else { return }
            throw ScriptFailure("cell \(gap + 1) has a value, but no name in the header", at: "line \(row.line)")
        }
        var failure = ScriptFailure(
            "the row has \(count) \(count == 1 ? "cell" : "cells"), but the \(self.header == nil ? "table" : "header") "
                + "has \(self.width)", at: "line \(row.line)")
        if isEarly {
            failure.notes.append(
                "--skip omits the rows of a title, and --separator chooses another separator than "
                    + CSVFile.name(of: separator))
        }
        throw failure
    }

    /// Returns `true` if a row that has passed ``check(_:separator:isEarly:)`` equals the header, as in joined files.
    func isHeader(_ row: CSVRow) -> Bool {
        guard let header = self.header,
            self.columns.allSatisfy({ row.cells[$0.cell].text == header.cells[$0.cell].text })
        else { return false }
        // The export marks such data with quotes.
        return header.cells[0].isQuoted || !row.cells[0].isQuoted
    }

    /// Returns `true` if a row has only a word such as "Total", and numbers after it.
    static func isTotal(_ row: CSVRow) -> Bool {
        let cells: [CSVRow.Cell] = row.cells.filter { !$0.isBlank }
        return cells.count > 1 && Self.totals.contains(cells[0].name.lowercased().filter { $0 != ":" })
            && cells.dropFirst().allSatisfy { CSVNotation.isNumber($0.text) }
    }
}
