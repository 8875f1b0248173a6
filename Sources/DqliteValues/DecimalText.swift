#if canImport(FoundationEssentials)
    package import FoundationEssentials
#else
    package import Foundation
#endif

/// A decimal number in its shortest form. `Decimal(string:)` alone would ignore text after the number, and drop digits.
package struct DecimalText: Equatable, Sendable {
    private var isNegative = false
    /// The digits without leading and trailing zeros. Zero has no digits.
    private var digits = ""
    /// The power of ten of the last digit.
    private var exponent = 0

    /// Parses a number, or returns `nil` if it is invalid.
    package init?(_ text: String) {
        var text = text
        guard text.withUTF8({ self.parse($0[...]) }) else { return nil }
    }

    private mutating func parse(_ text: Slice<UnsafeBufferPointer<UInt8>>) -> Bool {
        let (zero, point) = (UInt8(ascii: "0"), UInt8(ascii: "."))
        let isNegative = text.first == UInt8(ascii: "-")
        let number = text.dropFirst(isNegative || text.first == UInt8(ascii: "+") ? 1 : 0)
            .prefix { $0 | 0x20 != UInt8(ascii: "e") }
        let endOfWhole = number.firstIndex(of: point) ?? number.endIndex
        let rest = text[number.endIndex...]
        guard number.contains(where: { $0 != point }),
            number.indices.allSatisfy({ $0 == endOfWhole || number[$0] &- zero < 10 }),
            let power = rest.isEmpty ? 0 : Int16(String(decoding: rest.dropFirst(), as: UTF8.self))
        else { return false }
        guard let first = number.firstIndex(where: { $0 > zero }), let last = number.lastIndex(where: { $0 > zero })
        else { return true }
        self.isNegative = isNegative
        self.digits = String(unsafeUninitializedCapacity: last - first + 1) {
            $0.initialize(from: number[first...last].lazy.filter { $0 != point }).index
        }
        self.exponent = Int(power) + endOfWhole - last - (last < endOfWhole ? 1 : 0)
        return true
    }

    /// The number without an exponent.
    package var text: String {
        guard !self.digits.isEmpty else { return "0" }
        // Each position is a power of ten.
        let first = self.exponent + self.digits.utf8.count - 1
        let (highest, lowest) = (max(0, first), min(0, self.exponent))
        return String(unsafeUninitializedCapacity: highest - lowest + 3) { text in
            var (digits, count) = (self.digits.utf8.makeIterator(), 0)
            func append(_ byte: UInt8) {
                text[count] = byte
                count += 1
            }
            if self.isNegative { append(UInt8(ascii: "-")) }
            for position in (lowest...highest).reversed() {
                if position == -1 { append(UInt8(ascii: ".")) }
                append((position <= first ? digits.next() : nil) ?? UInt8(ascii: "0"))
            }
            return count
        }
    }

    /// Whether SQLite's numbers can tell this one from all others with as many digits.
    package var fitsIntoNumber: Bool { self.digits.utf8.count <= 15 || Int64(self.text) != nil }

    /// The number, or `nil` if a `Decimal` cannot represent it exactly.
    package var decimal: Decimal? {
        guard !self.digits.isEmpty else { return 0 }
        // The exponent of a `Decimal` is at most 127, so the significand must contain further zeros.
        let zeros = max(0, self.exponent - 127)
        guard self.exponent >= -128, self.digits.count + zeros <= 39,
            let decimal = Decimal(
                string: "\(self.isNegative ? "-" : "")\(self.digits)\(String(repeating: "0", count: zeros))"
                    + "e\(self.exponent - zeros)")
        else { return nil }
        return DecimalText(decimal.description) == self ? decimal : nil
    }
}
