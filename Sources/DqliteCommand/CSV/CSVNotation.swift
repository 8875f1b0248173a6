/// How a file writes numbers: as `1,234.5`, or as `1.234,5`. Spaces or apostrophes can also separate the thousands.
enum CSVNotation: String {
    case point, comma

    var other: CSVNotation { self == .point ? .comma : .point }

    /// Returns `true` if the text is a number in one of the notations.
    static func isNumber(_ text: String) -> Bool { Self.point.number(text) != nil || Self.comma.number(text) != nil }

    /// Returns the number as SQLite reads it, or `nil` if the text is no number in this notation.
    ///
    /// The result is text, so that a long number keeps all digits that its column can store.
    func number(_ text: String) -> String? {
        var text: String = text
        switch text.withUTF8(self.form) {
        case .plain?: return text
        case .formatted?: return text.withUTF8(self.plain)
        case nil:
            let typed = String(String.UnicodeScalarView(text.unicodeScalars.map { Self.typography[$0] ?? $0 }))
            return typed == text ? Self.infinities[text.lowercased()] : self.number(typed)
        }
    }

    private enum Form { case plain, formatted }

    /// The no-break spaces, the apostrophe, and the minus sign with which some countries format numbers.
    private static let typography: [Unicode.Scalar: Unicode.Scalar] = [
        "\u{a0}": " ", "\u{202f}": " ", "\u{2019}": "'", "\u{2212}": "-",
    ]
    /// SQLite has no word for infinity, but rounds these numbers to it.
    private static let infinities: [String: String] = [
        "inf": "9e999", "-inf": "-9e999", "infinity": "9e999", "-infinity": "-9e999",
    ]

    /// The decimal mark.
    var mark: UInt8 { self == .point ? UInt8(ascii: ".") : UInt8(ascii: ",") }

    private func separatesThousands(_ byte: UInt8) -> Bool {
        byte == self.other.mark || byte == UInt8(ascii: " ") || byte == UInt8(ascii: "'")
    }

    private func form(of bytes: UnsafeBufferPointer<UInt8>) -> Form? {
        var index: Int = 0
        var end: Int = bytes.count
        while index < end, bytes[index].isSpace { index += 1 }
        while index < end, bytes[end - 1].isSpace { end -= 1 }
        func take(_ byte: UInt8) -> Bool {
            guard index < end, bytes[index] == byte else { return false }
            index += 1
            return true
        }
        func takeDigits() -> Int {
            let start: Int = index
            while index < end, bytes[index].isDigit { index += 1 }
            return index - start
        }
        func takeSign() { _ = take(UInt8(ascii: "-")) || take(UInt8(ascii: "+")) }

        takeSign()
        let whole: Int = takeDigits()
        var isGrouped: Bool = false
        if index < end, whole > 0, whole <= 3, bytes[index - whole] != UInt8(ascii: "0"),
            self.separatesThousands(bytes[index])
        {
            let separator: UInt8 = bytes[index]
            while take(separator) { if takeDigits() != 3 { return nil } }
            isGrouped = true
        }
        let hasMark: Bool = take(self.mark)
        let fraction: Int = takeDigits()
        guard fraction > 0 || (whole > 0 && (!hasMark || self == .point)) else { return nil }
        if !isGrouped, take(UInt8(ascii: "e")) || take(UInt8(ascii: "E")) {
            takeSign()
            guard takeDigits() > 0 else { return nil }
        }
        guard index == end else { return nil }
        return isGrouped || (hasMark && self == .comma) ? .formatted : .plain
    }

    private func plain(_ bytes: UnsafeBufferPointer<UInt8>) -> String {
        String(unsafeUninitializedCapacity: bytes.count) { result in
            var count: Int = 0
            for byte in bytes where !self.separatesThousands(byte) {
                result[count] = byte == self.mark ? UInt8(ascii: ".") : byte
                count += 1
            }
            return count
        }
    }
}
