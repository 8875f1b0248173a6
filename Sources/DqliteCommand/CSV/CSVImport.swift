import DqliteClient
import DqliteNode

/// The command `.import`, which inserts the rows of a CSV file into a table.
struct CSVImport {
    private static let usage = "write .import [OPTION…] FILE TABLE; .help lists the options"

    private(set) var path: String = ""
    private(set) var table: String = ""
    private var separator: UInt8?
    private var encoding: String?
    private var rowsToSkip = 0
    /// Whether the file has a header, if the user has said so. All rows below it are then data.
    private var hasHeader: Bool?
    /// The text that stands for NULL, unless it is in quotes.
    private var null: String?
    private var notation: CSVNotation?
    /// Whether text keeps the mark of the export, and the spaces after a separator.
    private var isRaw: Bool

    /// - Parameter formatter: The settings of the shell, which the options override.
    init(arguments: [String], formatter: CellFormatter) throws(ScriptFailure) {
        self.separator = formatter.separator
        self.isRaw = formatter.isRaw
        var (rest, names) = (arguments[...], [String]())
        while let word = rest.popFirst() {
            // sqlite3 accepts options with one dash too.
            switch word.hasPrefix("-") ? String(word.drop { $0 == "-" }) : nil {
            case nil: names.append(word)
            case "csv", "v": break
            case "header": self.hasHeader = true
            case "no-header": self.hasHeader = false
            case "decimal-point": self.notation = .point
            case "decimal-comma": self.notation = .comma
            case "raw": self.isRaw = true
            case "separator": self.separator = try ShellCommand.separator(rest.popFirst())
            case "null" where !rest.isEmpty: self.null = rest.popFirst()
            case "skip":
                guard let count = rest.popFirst().flatMap({ Int($0) }), count >= 0 else {
                    throw ScriptFailure("--skip needs a number of rows")
                }
                self.rowsToSkip = count
            case "encoding" where !rest.isEmpty: self.encoding = rest.popFirst()
            default: throw ScriptFailure("cannot use the option \(word); \(Self.usage)")
            }
        }
        guard names.count == 2 else { throw ScriptFailure(Self.usage) }
        self.path = names[0]
        self.table = names[1]
    }

    /// Imports all rows or none, and reports how it has read the file.
    func run(in session: ShellSession, work: WorkProgress) async throws(ScriptFailure) {
        do throws(ScriptFailure) {
            // A pipe can take long for its first rows, and other writers need not wait for that.
            var file = try await CSVFile(
                path: self.path, separator: self.separator, encoding: self.encoding, skipping: self.rowsToSkip,
                isRaw: self.isRaw, work: work)
            var first: [CSVRow] = []
            // The layout depends on the title, the header, and the row after it.
            while first.count < (CSVLayout.endOfTitles(in: first) ?? CSVLayout.maximumTitles) + 2,
                case let rows = try await file.next(), !rows.isEmpty
            {
                first += rows
            }
            guard !first.isEmpty else { throw ScriptFailure("the file has no rows") }
            let report: [String] = try await session.atomically(writes: true) {
                () async throws(ScriptFailure) -> [String] in
                defer { work.report("Committing the rows") }
                return try await self.store(first, andRestOf: &file, in: session)
            }
            for line in report { StandardStreams.report(Terminal.safe(line)) }
        } catch var failure {
            failure.file = self.path
            if failure.isUndone || failure.cause == nil { failure.notes.append("no row was imported") }
            throw failure
        }
    }

    /// Inserts all rows, and returns the lines of the report.
    private func store(_ first: [CSVRow], andRestOf file: inout CSVFile, in session: ShellSession)
        async throws(ScriptFailure) -> [String]
    {
        let (layout, isNew) = try await self.layout(for: first, in: session)
        if let line = file.lineOfDecimalComma, layout.columns[0].kind != .number {
            throw ScriptFailure(
                "the row has a comma, unlike the first one; if the comma is a part of the cell, add --separator ';'",
                at: "line \(line)")
        }
        try await self.allowLaterParents(in: session)
        var converter = CSVValues(
            layout: layout, separator: file.separator, notation: self.notation, null: self.null, isRaw: self.isRaw)
        var rows = Array(first.dropFirst(layout.header == nil ? 0 : layout.titles.count + 1))
        var inserter = CSVInserter(table: self.table, columns: layout.columns.map(\.name), session: session)
        var last: CSVRow?
        var count: Int = 0
        var marks: Int = layout.header?.marks ?? 0
        repeat {
            for row in rows {
                try layout.check(row, separator: file.separator, isEarly: count == 0)
                if self.hasHeader == nil, layout.isHeader(row) { throw Self.notData(row, "repeats the header", layout) }
                marks += row.marks
            }
            try converter.learn(from: rows)
            if converter.isInDoubt {
                try await file.lookAhead { later throws(ScriptFailure) in
                    try converter.learn(from: later)
                    return !converter.isInDoubt
                }
            }
            last = rows.last
            try await inserter.insert(rows, values: try converter.values(of: rows))
            count += rows.count
            rows = try await file.next()
        } while !rows.isEmpty
        try converter.finish()
        try await inserter.flush()
        if self.hasHeader == nil, count > 1, let last, CSVLayout.isTotal(last) {
            throw Self.notData(last, "looks like the sum of the others", layout)
        }

        var facts: [String] = [
            layout.header.map { "header in line \($0.line)" } ?? "no header",
            "separator \(CSVFile.name(of: file.separator))",
        ]
        if converter.notation == .comma { facts.append("decimal comma") }
        var report: [String] = ["\(count) \(count == 1 ? "row" : "rows") imported (\(facts.joined(separator: ", ")))"]
        // The name may be misspelled.
        if isNew { report.append("created the table \(SQLLiteral.name(self.table))") }
        if let top = layout.titles.first, let bottom = layout.titles.last {
            report.append("skipped the title in \(ScriptFailure.lines(top, bottom))")
        }
        if marks > 0 {
            report.append(
                "\(marks) \(marks == 1 ? "cell" : "cells") lost the apostrophe that the export adds for spreadsheets "
                    + "(--raw changes none)")
        }
        return report
    }

    private static func notData(_ row: CSVRow, _ problem: String, _ layout: CSVLayout) -> ScriptFailure {
        ScriptFailure(
            "the row \(problem); remove it, or add \(layout.header == nil ? "--no-header" : "--header") if it is data",
            at: "line \(row.line)")
    }

    /// Creates the table if it does not exist.
    private func layout(for rows: [CSVRow], in session: ShellSession) async throws(ScriptFailure) -> (
        CSVLayout, isNew: Bool
    ) {
        let columns = try await session.texts(
            "SELECT name, type FROM pragma_table_xinfo(\(self.table)) WHERE hidden = 0"
        )
        .enumerated().map { CSVLayout.Column(name: $1[0], type: $1[1], cell: $0) }
        let followsSkipped: Bool = self.rowsToSkip > 0
        guard columns.isEmpty else {
            let layout = try CSVLayout(
                columns: columns, firstRows: rows, hasHeader: self.hasHeader, followsSkipped: followsSkipped)
            return (layout, false)
        }
        let layout = try CSVLayout(newTableFor: rows, hasHeader: self.hasHeader, followsSkipped: followsSkipped)
        let definitions = layout.columns.map { SQLLiteral.name($0.name) + " TEXT" }.joined(separator: ", ")
        try await session.execute(
            DqliteQuery(unsafeSQL: "CREATE TABLE \(SQLLiteral.name(self.table)) (\(definitions))"),
            at: "line \((layout.header ?? rows[0]).line)")
        return (layout, true)
    }

    /// If the rows of the table refer to each other, their order must not matter, so the commit checks the keys.
    private func allowLaterParents(in session: ShellSession) async throws(ScriptFailure) {
        let keys = try await session.texts(
            "SELECT id FROM pragma_foreign_key_list(\(self.table)) WHERE \"table\" = \(self.table) COLLATE NOCASE")
        if !keys.isEmpty { try await session.execute("PRAGMA defer_foreign_keys = ON") }
    }
}
