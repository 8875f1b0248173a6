#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A decimal number is stored as TEXT without an exponent or trailing zeros, for example `19.9`. Equal numbers
/// therefore have equal text.
///
/// > Important: For money, prefer ``DqliteMoney``. A comparison with a parameter is numeric, but `ORDER BY`,
/// `min`, and `max` of a `TEXT` column compare text, so 10 comes before 9. SQLite rounds the number to a REAL in a
/// column with a type such as `DECIMAL`, `NUMERIC`, or `MONEY`, and in arithmetic.
extension Decimal: DqliteDecodable, DqliteEncodable {
    /// Encodes the number as TEXT. The statement fails if the value is NaN.
    public func encode(into bindings: inout DqliteBindings) {
        guard let number = DecimalText(self.description) else {
            return bindings.appendInvalid("a Decimal that is not a number (NaN) cannot be stored")
        }
        bindings.append(.text(number.text))
        bindings.noteLast(as: .decimal(number))
    }

    /// Decodes an INTEGER, a REAL, or TEXT such as `-19.90` or `1.5e3`. Throws an error instead of rounding.
    ///
    /// A REAL becomes the shortest number that converts to the same REAL, such as 0.1.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
        let text: String
        switch cell.content {
        case .integer(let value): text = "\(value)"
        case .real(let value): text = "\(value)"
        case .text: text = try String.decode(from: cell)
        case .null, .blob: throw cell.mismatch(as: Decimal.self)
        }
        guard let decimal = DecimalText(text)?.decimal else { throw cell.mismatch(.outOfRange, as: Decimal.self) }
        return decimal
    }
}
