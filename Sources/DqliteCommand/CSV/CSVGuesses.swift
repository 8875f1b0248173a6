/// Holds the numbers whose meaning rests on the guessed notation of a file, until their own column confirms it.
///
/// One stray cell such as `1,8` suggests decimal commas, by which the price `1.799` would be 1799. A column confirms
/// that its points separate thousands with a number that allows no other reading, such as `1.250,5`. So does a type
/// for integers, unless the column has fractions all the same.
struct CSVGuesses {
    /// The facts that the cells of one column have shown.
    private struct Evidence {
        /// The first number that fits both notations, and that was read with thousands.
        var grouped: Guess?
        /// The first such number that was read as a fraction with a decimal comma, in a column for integers.
        var fraction: Guess?
        /// Whether a number has thousands in any case.
        var hasThousands: Bool = false
        /// Whether a number in a column for integers has a fraction in any case.
        var hasFractions: Bool = false
    }

    private typealias Guess = (text: String, line: Int)

    private let notation: CSVNotation
    /// Says what has suggested the notation.
    private let reason: String
    /// Whether thousands need to be confirmed. After points, they always do, because SQLite reads `1.799` as it is
    /// written. After commas, they do between semicolons, which spreadsheets write where the comma is the decimal mark.
    private let isDoubtful: Bool
    private let columns: [CSVLayout.Column]
    /// The evidence of each column, by the index of its cell.
    private var evidence: [Evidence]

    init(notation: CSVNotation, reason: String, layout: CSVLayout, separator: UInt8) {
        self.notation = notation
        self.reason = reason
        self.isDoubtful = notation == .comma || separator == UInt8(ascii: ";")
        self.columns = layout.columns
        self.evidence = Array(repeating: Evidence(), count: layout.width)
    }

    /// Notes a cell that is a number in the notation.
    mutating func note(_ text: String, in column: CSVLayout.Column, line: Int) {
        guard self.isDoubtful else { return }
        let isGrouped: Bool = text.utf8.contains(self.notation.other.mark)
        let isFraction: Bool = column.kind == .integer && self.hasFraction(text)
        guard isGrouped || isFraction else { return }
        var evidence: Evidence = self.evidence[column.cell]
        if self.notation.other.number(text) == nil {
            if isGrouped { evidence.hasThousands = true }
            if isFraction { evidence.hasFractions = true }
        } else if isGrouped {
            evidence.grouped = evidence.grouped ?? (text, line)
        } else if self.notation == .comma {
            evidence.fraction = evidence.fraction ?? (text, line)
        }
        self.evidence[column.cell] = evidence
    }

    /// Throws an error for a number that its column has not confirmed. Call this after the last row.
    func check() throws(ScriptFailure) {
        for column in self.columns {
            let evidence: Evidence = self.evidence[column.cell]
            let allowsThousands: Bool = evidence.hasThousands || (column.kind == .integer && !evidence.hasFractions)
            let allowsFractions: Bool = evidence.hasThousands || evidence.hasFractions
            guard let guess = (allowsThousands ? nil : evidence.grouped) ?? (allowsFractions ? nil : evidence.fraction)
            else { continue }
            var failure = ScriptFailure(ambiguous: guess.text, in: column, line: guess.line)
            failure.notes.append(Self.note(on: self.reason))
            throw failure
        }
    }

    /// Returns the note that names the cell which has suggested the notation.
    static func note(on reason: String) -> String { "\(reason), which may be a mistake or an exception" }

    private func hasFraction(_ text: String) -> Bool {
        text.utf8.drop { $0 != self.notation.mark }.contains { $0.isDigit && $0 != UInt8(ascii: "0") }
    }
}

extension ScriptFailure {
    /// Creates the error for a number that fits both notations.
    init(ambiguous text: String, in column: CSVLayout.Column, line: Int) {
        self.init(
            "\"\(text.prefix(40))\" in the column \(column.name) is ambiguous; add --decimal-point for "
                + "\(CSVNotation.point.number(text) ?? text), or --decimal-comma for "
                + "\(CSVNotation.comma.number(text) ?? text)", at: "line \(line)")
    }
}
