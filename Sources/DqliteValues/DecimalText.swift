#if canImport(FoundationEssentials)
    package import FoundationEssentials
#else
    package import Foundation
#endif

/// A decimal number in its shortest form. `Decimal(string:)` alone would ignore text after the number, and drop digits.
package struct DecimalText: Equatable, Sendable {
    private var isNegative = false
    /// The digits without leading and trailing zeros. Zero has no digits.
    private var digits: Substring = ""
    /// The power of ten of the last digit.
    private var exponent = 0

    /// Parses a number, or returns `nil` if it is invalid.
    package init?(_ text: String) {
        let isNegative = text.hasPrefix("-")
        let parts = text.dropFirst(isNegative || text.hasPrefix("+") ? 1 : 0)
            .split(maxSplits: 1, omittingEmptySubsequences: false) { $0 == "e" || $0 == "E" }
        let halves = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        let digits = halves.joined()
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }),
            let power = parts.count == 2 ? Int16(parts[1]) : 0
        else { return nil }
        guard let last = digits.lastIndex(where: { $0 != "0" }) else { return }
        self.isNegative = isNegative
        self.digits = digits[...last].drop { $0 == "0" }
        self.exponent = Int(power) - (halves.count == 2 ? halves[1].count : 0) + digits[last...].count - 1
    }

    /// The number without an exponent.
    package var text: String {
        guard !self.digits.isEmpty else { return "0" }
        let sign = self.isNegative ? "-" : ""
        if self.exponent >= 0 { return "\(sign)\(self.digits)\(String(repeating: "0", count: self.exponent))" }
        let padded = String(repeating: "0", count: max(0, 1 - self.exponent - self.digits.count)) + self.digits
        return "\(sign)\(padded.dropLast(-self.exponent)).\(padded.suffix(-self.exponent))"
    }

    /// Whether SQLite's numbers can tell this one from all others with as many digits.
    package var fitsIntoNumber: Bool { self.digits.count <= 15 || Int64(self.text) != nil }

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
