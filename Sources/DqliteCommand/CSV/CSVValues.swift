import DqliteClient

/// Turns the cells of a CSV file into the values of their columns.
///
/// A file has one notation for its numbers. `1.200` and `1,200` fit both, so an option or another number settles it.
/// In the second case, ``CSVGuesses`` checks the result.
struct CSVValues {
    private let layout: CSVLayout
    /// The text that stands for NULL, unless it is in quotes.
    private let null: String?
    private let separator: UInt8
    private let removesPadding: Bool
    private(set) var notation: CSVNotation?
    /// Says what has settled the notation.
    private var reason: String
    /// The error for the first number that cannot be stored without the notation.
    private var doubt: ScriptFailure?
    /// The error for the first number that only the separator explains, in case the file has decimal commas after all.
    private var assumption: ScriptFailure?
    private var hasUsedAssumption: Bool = false
    /// The check of the notation, if a number has settled it.
    private var guesses: CSVGuesses?

    init(layout: CSVLayout, separator: UInt8, notation: CSVNotation?, null: String?, isRaw: Bool) {
        self.layout = layout
        self.null = null
        self.separator = separator
        self.removesPadding = layout.isPadded && !isRaw
        self.notation = notation
        self.reason = notation.map { "the option is --decimal-\($0)" } ?? ""
    }

    private var isCommaSeparated: Bool { self.separator == UInt8(ascii: ",") && self.layout.width > 1 }

    /// Whether the rows that ``learn(from:)`` has seen cannot be stored unless a later one settles the notation.
    var isInDoubt: Bool { self.notation == nil && self.doubt != nil }

    /// Looks for the first number that fits only one notation.
    mutating func learn(from rows: [CSVRow]) throws(ScriptFailure) {
        guard self.notation == nil else { return }
        let columns: [CSVLayout.Column] = self.layout.columns.filter { $0.kind != .text || $0.hasNumericAffinity }
        for row in rows {
            for column in columns where column.cell < row.cells.count {
                // A final point can also make an ordinal number.
                guard let text = self.text(of: row.cells[column.cell]), text.utf8.last != UInt8(ascii: "."),
                    text.utf8.contains(where: { $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: ",") })
                else { continue }
                // Other text says nothing about the notation: `01.02` can be a date, and `1,2` a point.
                if column.kind == .text, !Self.isAmbiguousWithPoint(text) { continue }
                switch (CSVNotation.point.number(text), CSVNotation.comma.number(text)) {
                case (nil, nil): break
                case (_?, nil): return try self.settle(.point, by: text, in: row)
                case (nil, _?): return try self.settle(.comma, by: text, in: row)
                case (_?, _?):
                    // Programs that separate cells with commas write decimal points, but no fractions for integers.
                    let isAssumed: Bool =
                        self.isCommaSeparated && column.kind != .integer && !text.utf8.contains(UInt8(ascii: ","))
                    guard (isAssumed ? self.assumption : self.doubt) == nil else { continue }
                    let failure = ScriptFailure(ambiguous: text, in: column, line: row.line)
                    if isAssumed { self.assumption = failure } else { self.doubt = failure }
                }
            }
        }
    }

    /// Returns the values of all rows, one after another. Call ``learn(from:)`` with them first.
    mutating func values(of rows: [CSVRow]) throws(ScriptFailure) -> [DqliteValue] {
        if self.notation == nil {
            if let doubt = self.doubt { throw doubt }
            self.hasUsedAssumption = self.assumption != nil
        }
        var values: [DqliteValue] = []
        values.reserveCapacity(rows.count * self.layout.columns.count)
        for row in rows {
            for column in self.layout.columns { values.append(try self.value(in: row, for: column)) }
        }
        return values
    }

    /// Throws an error if the whole file leaves a doubt about a value. Call this after the last row.
    func finish() throws(ScriptFailure) { try self.guesses?.check() }

    private mutating func settle(_ notation: CSVNotation, by text: String, in row: CSVRow) throws(ScriptFailure) {
        self.reason = "line \(row.line) has \(Self.shown(text))"
        if notation == .comma, self.hasUsedAssumption, var assumption = self.assumption {
            assumption.notes.append(CSVGuesses.note(on: self.reason))
            throw assumption
        }
        self.notation = notation
        self.guesses = CSVGuesses(
            notation: notation, reason: self.reason, layout: self.layout, separator: self.separator)
    }

    /// Returns `nil` if the cell stands for NULL.
    private func text(of cell: CSVRow.Cell) -> String? {
        if cell.isQuoted { return cell.text }
        let text: String =
            self.removesPadding && cell.isIndented
            ? String(cell.text.unicodeScalars.drop { $0 == " " }) : cell.text
        return text == self.null ? nil : text
    }

    private mutating func value(in row: CSVRow, for column: CSVLayout.Column) throws(ScriptFailure) -> DqliteValue {
        let cell: CSVRow.Cell = row.cells[column.cell]
        guard let text = self.text(of: cell) else { return .null }
        if column.kind == .text {
            guard self.notation == .comma, column.hasNumericAffinity, Self.isAmbiguousWithPoint(text) else {
                return .text(text)
            }
        }
        if cell.isBlank { return .null }
        let notation: CSVNotation = self.notation ?? .point
        if let number = notation.number(text) {
            self.guesses?.note(text, in: column, line: row.line)
            return .text(number)
        }
        let problem: String =
            notation.other.number(text) == nil
            ? "is not a number; correct it, or add --null with this text if it stands for a missing value"
            : "is not a number with a decimal \(notation), although \(self.reason); use one notation in the whole file"
        var failure = ScriptFailure(
            "\(Self.shown(text)) in the column \(column.name) \(problem)", at: "line \(row.line)")
        if !CSVNotation.isNumber(text) {
            failure.notes.append("to store such text, import into a new table, and copy its rows with INSERT … SELECT")
        }
        throw failure
    }

    /// Returns `true` for text such as `1.200`, which SQLite's affinity reads with a decimal point in any file.
    private static func isAmbiguousWithPoint(_ text: String) -> Bool {
        text.utf8.contains(UInt8(ascii: ".")) && CSVNotation.point.number(text) != nil
            && CSVNotation.comma.number(text) != nil
    }

    private static func shown(_ text: String) -> String { "\"\(text.prefix(40))\"" }
}
