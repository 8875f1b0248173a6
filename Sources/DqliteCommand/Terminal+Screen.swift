/// Fits tables and sentences into the width of a screen.
extension Terminal {
    private static let screenWidth = 80
    /// Leaves room for another column, such as an ID of 20 digits.
    private static let maximumCellWidth = 54

    /// Like ``table(_:_:)``, but continues with another table if the columns do not fit. A long cell continues in the
    /// next line.
    ///
    /// - Parameter key: The column that names the rows, with which each further table begins.
    static func narrowTables(_ header: [String], _ rows: [[String]], key: Int) -> String {
        let cells = ([header] + rows).map { $0.map { self.pieces(of: self.safe($0), width: self.maximumCellWidth) } }
        let widths = header.indices.map { column in cells.flatMap { $0[column] }.map(self.width(of:)).max() ?? 0 }
        var tables: [[Int]] = [[]]
        for column in header.indices {
            let used = tables[tables.count - 1].reduce(0) { $0 + widths[$1] + 2 }
            if used + widths[column] > self.screenWidth {
                tables.append(widths[key] + 2 + widths[column] > self.screenWidth || column == key ? [] : [key])
            }
            tables[tables.count - 1].append(column)
        }
        return tables.map { columns -> String in
            var text = ""
            for row in cells {
                for index in 0..<(columns.map { row[$0].count }.max() ?? 0) {
                    let parts = columns.map { index < row[$0].count ? row[$0][index] : "" }
                    text += TextTable([parts]).lines(widths: columns.map { widths[$0] })
                }
            }
            return text
        }.joined(separator: "\n")
    }

    /// Breaks a safe text into lines at its spaces, and indents all lines but the first.
    static func wrapped(_ text: String) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ").flatMap({ self.pieces(of: String($0), width: self.screenWidth - 2) }) {
            if let last = lines.last, self.width(of: last) + 1 + self.width(of: word) <= self.screenWidth {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(lines.isEmpty ? word : "  " + word)
            }
        }
        return lines
    }

    private static func pieces(of text: String, width limit: Int) -> [String] {
        var (pieces, used) = ([""], 0)
        for character in text {
            let width = self.width(of: String(character))
            if used + width > limit { (pieces, used) = (pieces + [""], 0) }
            pieces[pieces.count - 1].append(character)
            used += width
        }
        return pieces
    }
}
