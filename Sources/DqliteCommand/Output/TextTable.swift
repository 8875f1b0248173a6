/// Collects cells, and prints them in aligned columns.
struct TextTable {
    /// The text of the cells, one after another. Append a cell here, and then call ``endCell()``.
    var text: [UInt8] = []
    /// The end of each cell in the text, and its width on a terminal.
    private var cells: [(end: Int, width: Int)] = []
    /// The indexes of the cells of each row.
    private var rows: [Range<Int>] = []

    init(_ rows: [[String]] = []) {
        for row in rows {
            for cell in row {
                self.text.append(text: cell)
                self.endCell()
            }
            self.endRow()
        }
    }

    var rowCount: Int { self.rows.count }

    /// The width of the widest cell in each column.
    var widths: [Int] {
        var widths = [Int](repeating: 0, count: self.rows.map(\.count).max() ?? 0)
        for row in self.rows {
            for (column, index) in row.enumerated() { widths[column] = max(widths[column], self.cells[index].width) }
        }
        return widths
    }

    mutating func endCell() {
        let width = self.text.withBytes(from: self.cells.last?.end ?? 0, Terminal.width(ofUTF8:))
        self.cells.append((self.text.count, width))
    }

    mutating func endRow() { self.rows.append((self.rows.last?.upperBound ?? 0)..<self.cells.count) }

    mutating func removeAll() {
        self.text.removeAll(keepingCapacity: true)
        self.cells.removeAll(keepingCapacity: true)
        self.rows.removeAll(keepingCapacity: true)
    }

    /// Appends the line of a row. A cell that is wider than its column moves the following cells.
    func append(row: Int, widths: [Int], to output: inout [UInt8]) {
        var padding = 0
        for (index, width) in zip(self.rows[row], widths) {
            let range = (index == 0 ? 0 : self.cells[index - 1].end)..<self.cells[index].end
            if !range.isEmpty {
                output.append(UInt8(ascii: " "), count: padding)
                self.text.withUnsafeBufferPointer { output.append(bytes: Bytes(rebasing: $0[range])) }
                padding = 0
            }
            padding += max(0, width - self.cells[index].width) + 2
        }
        output.append(ascii: "\n")
    }

    /// Returns the lines of all rows.
    func lines(widths: [Int]) -> String {
        var output: [UInt8] = []
        for row in self.rows.indices { self.append(row: row, widths: widths, to: &output) }
        return String(decoding: output, as: UTF8.self)
    }
}
