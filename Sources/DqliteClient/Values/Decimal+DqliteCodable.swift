#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A decimal number is stored as TEXT without an exponent or trailing zeros, for example `19.9`. Equal numbers
/// therefore have equal text.
///
/// A plain `Decimal` cannot be a parameter of SQL. Pass a ``DqliteMoney``, or a ``DqliteStored`` with a
/// ``DqliteFixedPointForm`` or with ``DqliteForm/DecimalAsText``. The conformance serves raw values, JSON, and the
/// results of functions.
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

extension DqliteForm {
    /// A `Decimal` as TEXT with all its digits, such as `19.9`. For money, prefer ``DqliteMoney``.
    ///
    /// `ORDER BY`, `min`, and `max` of a TEXT column compare text, so 10 comes before 9. A statement therefore fails if
    /// it has `<`, `>`, or BETWEEN with a bare column and such a parameter. Write `CAST(amount AS NUMERIC)` in both
    /// places. A comparison with a computed value is numeric.
    ///
    /// SQLite rounds the number to a REAL in arithmetic, and in a column with a type such as DECIMAL or NUMERIC.
    public enum DecimalAsText: DqliteStoredForm {
        public static func encode(_ value: Decimal, into bindings: inout DqliteBindings) {
            value.encode(into: &bindings)
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
            try Decimal.decode(from: cell)
        }
    }
}
