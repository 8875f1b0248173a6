#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Formats text for people who read it on a terminal.
enum Terminal {
    /// `true` if standard output is a terminal.
    static var isOutput: Bool { isatty(STDOUT_FILENO) == 1 }

    /// Returns the text with escapes, such as `\n` and `\x1b`, instead of the characters that control a terminal.
    static func safe(_ text: String) -> String {
        guard text.unicodeScalars.contains(where: self.isControl) else { return text }
        var result = ""
        for scalar in text.unicodeScalars {
            let digits = String(scalar.value, radix: 16)
            switch scalar {
            case "\t": result += "\\t"
            case "\n": result += "\\n"
            case "\r": result += "\\r"
            case _ where !self.isControl(scalar): result.unicodeScalars.append(scalar)
            case _ where scalar.isASCII: result += (digits.count == 1 ? "\\x0" : "\\x") + digits
            default: result += "\\u{\(digits)}"
            }
        }
        return result
    }

    /// Returns the header and the rows in aligned columns, with a line break after each. It makes all cells safe.
    static func table(_ header: [String], _ rows: [[String]]) -> String {
        let lines = ([header] + rows).map { $0.map(self.safe) }
        let widths = self.widths(of: lines)
        return lines.map { self.line($0, widths: widths) }.joined()
    }

    /// Returns the width of the widest cell in each column.
    static func widths(of rows: [[String]]) -> [Int] {
        var widths = [Int](repeating: 0, count: rows.map(\.count).max() ?? 0)
        for row in rows {
            for (column, cell) in row.enumerated() { widths[column] = max(widths[column], self.width(of: cell)) }
        }
        return widths
    }

    /// Returns one line of a table. A cell that is wider than its column moves the following cells.
    static func line(_ cells: [String], widths: [Int]) -> String {
        var line = ""
        var padding = 0
        for (cell, width) in zip(cells, widths) {
            if !cell.isEmpty {
                line += String(repeating: " ", count: padding) + cell
                padding = 0
            }
            padding += max(0, width - self.width(of: cell)) + 2
        }
        return line + "\n"
    }

    /// Returns `true` for control characters, and for characters that reorder or break a line.
    static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069: true
        default: false
        }
    }

    /// Returns the number of columns that the text occupies. Unlike `wcwidth`, this does not depend on the locale.
    static func width(of text: String) -> Int {
        if text.utf8.allSatisfy({ $0 < 0x80 }) { return text.utf8.count }
        return text.reduce(0) { width, character in
            guard let first = character.unicodeScalars.first else { return width }
            switch first.value {
            // The scripts of East Asia, and full-width forms.
            case 0x1100...0x115f, 0x2e80...0xa4cf, 0xac00...0xd7a3, 0xf900...0xfaff, 0xfe30...0xfe6f, 0xff01...0xff60,
                0xffe0...0xffe6, 0x20000...0x3fffd:
                return width + 2
            default:
                if first.properties.isEmojiPresentation { return width + 2 }
                return first.properties.isDefaultIgnorableCodePoint ? width : width + 1
            }
        }
    }
}
