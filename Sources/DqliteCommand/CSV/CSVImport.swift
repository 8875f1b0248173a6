import DqliteClient

/// The command `.import`, which inserts the rows of a CSV file into a table.
struct CSVImport {
    private static let usage = "write .import [OPTION…] FILE TABLE; .help lists the options"
    /// The limits of one statement. SQLite allows 32,766 parameters.
    private static let batch = (rows: 1000, cells: 16384, bytes: 1 << 20)

    let path: String
    let table: String
    private var separator: UInt8?
    private var encoding: String?
    private var rowsToSkip = 0
    /// Whether the first row is a header, if the user has said so.
    private var hasHeader: Bool?
    /// The text that stands for NULL, unless it is in quotes.
    private var null: String?

    /// - Parameter separator: The separator of `.separator`, which an option overrides.
    init(arguments: [String], separator: UInt8?) throws(ScriptFailure) {
        var (rest, names) = (arguments[...], [String]())
        var (separator, encoding, null) = (separator, String?.none, String?.none)
        var (rowsToSkip, hasHeader) = (0, Bool?.none)
        while let word = rest.popFirst() {
            // sqlite3 accepts options with one dash too.
            switch word.hasPrefix("-") ? String(word.drop { $0 == "-" }) : nil {
            case nil: names.append(word)
            case "csv", "v": break
            case "header": hasHeader = true
            case "no-header": hasHeader = false
            case "separator": separator = try ShellCommand.separator(rest.popFirst())
            case "null" where !rest.isEmpty: null = rest.popFirst()
            case "skip":
                guard let count = rest.popFirst().flatMap({ Int($0) }), count >= 0 else {
                    throw ScriptFailure("--skip needs a number of rows")
                }
                rowsToSkip = count
            case "encoding" where !rest.isEmpty: encoding = rest.popFirst()
            default: throw ScriptFailure("cannot use the option \(word); \(Self.usage)")
            }
        }
        guard names.count == 2 else { throw ScriptFailure(Self.usage) }
        self.path = names[0]
        self.table = names[1]
        self.separator = separator
        self.encoding = encoding
        self.rowsToSkip = rowsToSkip
        self.hasHeader = hasHeader
        self.null = null
    }

    /// Imports all rows or none, and reports how it has read the file.
    func run(in session: ShellSession) async throws(ScriptFailure) {
        do throws(ScriptFailure) {
            // A pipe can take long for its first rows, and other writers need not wait for that.
            var file = try await CSVFile(
                path: self.path, separator: self.separator, encoding: self.encoding, skipping: self.rowsToSkip)
            let first = try await file.next()
            guard !first.isEmpty else { throw ScriptFailure("the file has no rows") }
            var (misfits, header) = (CSVMisfits(), "no header")
            let count = try await session.atomically(writes: true) { () async throws(ScriptFailure) -> Int in
                let layout = try await self.layout(for: first, in: session)
                if layout.hasHeader { header = "header in line \(first[0].line)" }
                try await self.allowLaterParents(in: session)
                var (rows, count) = (Array(first.dropFirst(layout.hasHeader ? 1 : 0)), 0)
                repeat {
                    for row in rows {
                        try layout.check(row, separator: file.separator, isEarly: count == 0)
                        misfits.note(row, layout: layout, null: self.null)
                    }
                    try await self.insert(rows[...], layout: layout, in: session)
                    count += rows.count
                    rows = try await file.next()
                } while !rows.isEmpty
                return count
            }
            if let warning = misfits.warning {
                StandardStreams.report(Terminal.safe("Warning: \(self.path), \(warning)"))
            }
            let separator = CSVFile.name(of: file.separator)
            StandardStreams.report(
                Terminal.safe("\(count) \(count == 1 ? "row" : "rows") imported (\(header), separator \(separator))"))
        } catch var failure {
            failure.file = self.path
            if failure.isUndone || failure.cause == nil { failure.notes.append("no row was imported") }
            throw failure
        }
    }

    /// Creates the table if it does not exist.
    private func layout(for rows: [CSVRow], in session: ShellSession) async throws(ScriptFailure) -> CSVLayout {
        let columns = try await session.texts(
            "SELECT name, type FROM pragma_table_xinfo(\(self.table)) WHERE hidden = 0"
        )
        .map { CSVLayout.Column(name: $0[0], type: $0[1]) }
        guard columns.isEmpty else {
            return try CSVLayout(
                columns: columns, firstRows: rows, hasHeader: self.hasHeader, followsSkipped: self.rowsToSkip > 0)
        }
        let layout = CSVLayout(newTableFor: rows[0], isHeader: self.hasHeader ?? true)
        let definitions = layout.columns.map { SQLLiteral.name($0.name) + " TEXT" }.joined(separator: ", ")
        try await session.execute(
            DqliteQuery(unsafeSQL: "CREATE TABLE \(SQLLiteral.name(self.table)) (\(definitions))"),
            at: "line \(rows[0].line)")
        return layout
    }

    /// If the rows of the table refer to each other, their order must not matter, so the commit checks the keys.
    private func allowLaterParents(in session: ShellSession) async throws(ScriptFailure) {
        let keys = try await session.texts(
            "SELECT id FROM pragma_foreign_key_list(\(self.table)) WHERE \"table\" = \(self.table) COLLATE NOCASE")
        if !keys.isEmpty { try await session.execute("PRAGMA defer_foreign_keys = ON") }
    }

    private func insert(_ rows: ArraySlice<CSVRow>, layout: CSVLayout, in session: ShellSession)
        async throws(ScriptFailure)
    {
        var rest = rows
        let limit = max(1, min(Self.batch.rows, Self.batch.cells / layout.columns.count))
        while let first = rest.first {
            var size = 0
            let batch = rest.prefix(limit).prefix { row in
                defer { size += row.size }
                return size < Self.batch.bytes
            }
            rest = rest.dropFirst(batch.count)
            let last = batch.last?.line ?? first.line
            let lines = batch.count == 1 ? "line \(last)" : "lines \(first.line) to \(last)"
            guard try await !session.attempt(self.statement(for: batch, layout: layout), at: lines) else { continue }
            for row in batch {
                try await session.execute(self.statement(for: [row], layout: layout), at: "line \(row.line)")
            }
        }
    }

    private func statement(for rows: ArraySlice<CSVRow>, layout: CSVLayout) -> DqliteQuery {
        let count = layout.columns.count
        var values: [DqliteValue] = []
        for row in rows {
            for cell in row.cells[..<count] {
                values.append(!cell.isQuoted && cell.text == self.null ? .null : .text(cell.text))
            }
        }
        let names = layout.columns.map { SQLLiteral.name($0.name) }.joined(separator: ",")
        let marks = "(" + repeatElement("?", count: count).joined(separator: ",") + ")"
        let list = repeatElement(marks, count: rows.count).joined(separator: ",")
        return DqliteQuery(
            unsafeSQL: "INSERT INTO \(SQLLiteral.name(self.table)) (\(names)) VALUES \(list)",
            bindings: DqliteBindings(values))
    }
}
