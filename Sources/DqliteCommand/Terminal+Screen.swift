#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Fits tables and sentences into the width of a screen.
extension Terminal {
    /// The width of the terminal on standard output, or 80 if it has none.
    static var screenWidth: Int {
        var size = winsize()
        return ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? max(40, Int(size.ws_col)) : 80
    }

    /// Whether standard output shows colors, and its user wants them (https://no-color.org).
    static var hasColors: Bool {
        let environment: [String: String] = NodeCommand.environment
        return self.isOutput && environment["NO_COLOR", default: ""].isEmpty
            && !["", "dumb"].contains(environment["TERM", default: ""])
    }

    /// Like ``table(_:_:)``, but continues with another table if the columns do not fit. A long cell continues in the
    /// next line.
    static func fitted(_ listing: Listing) -> String {
        let (screenWidth, hasColors, key) = (self.screenWidth, self.hasColors, listing.key)
        let rows: [[String]] = ([listing.header] + listing.rows).map { $0.map(self.safe) }
        // Leave room for another column, such as an ID of 20 digits.
        var widths: [Int] = TextTable(rows).widths.map { min($0, max(21, screenWidth - 26)) }
        // The last column can be long, and is easier to read in several lines than in another table.
        let rest: Int = screenWidth - widths.dropLast().reduce(0) { $0 + $1 + 2 }
        if rest >= 30 { widths[widths.count - 1] = min(rest, widths[widths.count - 1]) }
        var tables: [[Int]] = [[]]
        for column in widths.indices {
            let used = tables[tables.count - 1].reduce(0) { $0 + widths[$1] + 2 }
            if used + widths[column] > screenWidth {
                tables.append(widths[key] + 2 + widths[column] > screenWidth || column == key ? [] : [key])
            }
            tables[tables.count - 1].append(column)
        }
        func lines(ofRow row: Int, _ columns: [Int]) -> String {
            let cells: [[String]] = columns.map { self.pieces(of: rows[row][$0], width: widths[$0]) }
            return (0..<(cells.map(\.count).max() ?? 0)).map { index in
                var (line, padding): (String, Int) = ("", 0)
                for (column, cell) in zip(columns, cells) {
                    let text: String = index < cell.count ? cell[index] : ""
                    if !text.isEmpty {
                        let color: Int? = hasColors && row > 0 ? listing.tone(row - 1, column)?.color : nil
                        line += String(repeating: " ", count: exchange(&padding, with: 0))
                        line += color.map { "\u{1b}[\($0)m\(text)\u{1b}[0m" } ?? text
                    }
                    padding += max(0, widths[column] - self.width(of: text)) + 2
                }
                return line + "\n"
            }.joined()
        }
        return tables.map { columns in rows.indices.map { lines(ofRow: $0, columns) }.joined() }.joined(separator: "\n")
    }

    /// Breaks a safe text into lines at its spaces, and indents all lines but the first.
    static func wrapped(_ text: String) -> [String] {
        let screenWidth: Int = self.screenWidth
        var lines: [String] = []
        for word in text.split(separator: " ").flatMap({ self.pieces(of: String($0), width: screenWidth - 2) }) {
            if let last = lines.last, self.width(of: last) + 1 + self.width(of: word) <= screenWidth {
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

extension Listing.Tone {
    /// The number of its color on a terminal: green, yellow, or red.
    fileprivate var color: Int {
        switch self {
        case .good: 32
        case .notice: 33
        case .bad: 31
        }
    }
}
