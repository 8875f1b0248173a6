import BenchmarkSupport

/// A table that prints each row as soon as it is added.
struct Table {
    struct Column {
        var title: String
        var width: Int
        var isLeft = false
    }

    let columns: [Column]
    private(set) var notes: [String] = []

    init(_ columns: [Column]) {
        self.columns = columns
    }

    func showTitles() { self.show(self.columns.map(\.title)) }

    mutating func add(_ row: [String]) {
        self.show(row)
    }

    mutating func add(note: String) {
        self.notes.append(note)
        printLine(note)
    }

    private func show(_ row: [String]) {
        let cells = zip(self.columns, row).map { column, text in
            column.isLeft ? text.padded(column.width) : text.leftPadded(column.width)
        }
        printLine(cells.joined(separator: "  "))
    }
}

/// Formats a number with up to three digits, or as an integer if it has more digits before the decimal point. Returns
/// `-` if there is no number.
func text(_ value: Double?) -> String {
    guard let value, value.isFinite else { return "-" }
    return format(value, value >= 99.95 || value == 0 ? 0 : value >= 9.995 ? 1 : 2)
}
