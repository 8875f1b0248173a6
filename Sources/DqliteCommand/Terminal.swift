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
        String(decoding: Escapes.safe.applied(to: Array(text.utf8)), as: UTF8.self)
    }

    /// Returns the escape of a character, or `nil` if it does not control a terminal.
    static func escape(_ scalar: Unicode.Scalar) -> String? {
        let digits = String(scalar.value, radix: 16)
        switch scalar {
        case "\t": return #"\t"#
        case "\n": return #"\n"#
        case "\r": return #"\r"#
        case _ where !self.isControl(scalar): return nil
        case _ where scalar.isASCII: return (digits.count == 1 ? #"\x0"# : #"\x"#) + digits
        default: return #"\u{\#(digits)}"#
        }
    }

    /// Does the same for a string of JSON.
    static func escapeInJSON(_ scalar: Unicode.Scalar) -> String? {
        self.isControl(scalar) ? #"\u"# + String(scalar.value + 0x10000, radix: 16).dropFirst() : nil
    }

    /// Returns the header and the rows in aligned columns, with a line break after each. It makes all cells safe.
    static func table(_ header: [String], _ rows: [[String]]) -> String {
        let table = TextTable(([header] + rows).map { $0.map(self.safe) })
        return table.lines(widths: table.widths)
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
        var text = text
        return text.withUTF8(self.width(ofUTF8:))
    }

    static func width(ofUTF8 text: Bytes) -> Int {
        if text.isASCII { return text.count }
        var (width, index) = (0, 0)
        while index < text.count {
            guard let scalar = Unicode.Scalar(at: index, in: text), self.standsAlone(scalar) else {
                // Finding the ends of characters, and their properties, takes far longer.
                return String(decoding: text, as: UTF8.self).reduce(0) { $0 + self.width(ofCharacter: $1) }
            }
            width += self.isWide(scalar) ? 2 : 1
            index += UTF8.width(scalar)
        }
        return width
    }

    /// Returns `true` for common letters and signs that are visible, are no emoji, and do not combine with each other.
    private static func standsAlone(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x20...0x7e, 0xa0...0xac, 0xae...0x2ff, 0x370...0x482, 0x2010...0x2027, 0x20a0...0x20bf, 0x3000...0x3029,
            0x3041...0x3096, 0x30a0...0x30ff, 0x4e00...0x9fff, 0xac00...0xd7a3:
            true
        default: false
        }
    }

    /// Returns `true` for the scripts of East Asia, and for full-width forms.
    private static func isWide(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x1100...0x115f, 0x2e80...0xa4cf, 0xac00...0xd7a3, 0xf900...0xfaff, 0xfe30...0xfe6f, 0xff01...0xff60,
            0xffe0...0xffe6, 0x20000...0x3fffd:
            true
        default: false
        }
    }

    private static func width(ofCharacter character: Character) -> Int {
        guard let first = character.unicodeScalars.first else { return 0 }
        if self.isWide(first) || first.properties.isEmojiPresentation { return 2 }
        return first.properties.isDefaultIgnorableCodePoint ? 0 : 1
    }
}
