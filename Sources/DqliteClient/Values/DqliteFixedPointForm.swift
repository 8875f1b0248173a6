#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A form that stores a `Decimal` as an INTEGER, in its smallest unit. SQLite compares, sorts, and adds it exactly.
///
/// ``DqliteForm/Cents`` has two decimal places. For another unit, declare your own form:
/// ```swift
/// enum Satoshis: DqliteFixedPointForm { static let decimalPlaces = 8 }
/// ```
/// Pass and decode the values as `DqliteStored<Satoshis>`. They are exact for up to 18 digits. A statement fails if its
/// value has more decimal places than the form. For two places, prefer ``DqliteMoney``, whose type shows the unit.
///
/// For any number of decimal places, store ``DqliteForm/DecimalAsText`` in a TEXT column, and add the values in Swift.
/// Text sorts 10 before 9, so declare the column as `TEXT COLLATE decimal`, and give all nodes this collation. Then
/// `=`, `<`, ORDER BY, and indexes agree. The client cannot see the collation, so for `<`, use a generated function or
/// ``DqliteCallOptions/sendsSQLUnchanged``:
/// ```swift
/// configuration.node.collations = [DqliteCollation("decimal", version: 1) { Decimal(string: $0) ?? 0 }]
/// ```
/// Create a `Decimal` from integers or with `Decimal(string:)`, because Swift converts a literal such as `59.97` to a
/// `Double` first.
public protocol DqliteFixedPointForm: DqliteStoredForm where Value == Decimal {
    /// The number of digits after the point, from 0 to 18.
    static var decimalPlaces: Int { get }
}

extension DqliteFixedPointForm {
    /// Encodes the number of units. The statement fails if the value has more decimal places, or is too large.
    public static func encode(_ value: Decimal, into bindings: inout DqliteBindings) {
        guard let units = self.units(in: value.description) else {
            return bindings.appendInvalid(
                "the Decimal has more than \(self.decimalPlaces) decimal places, or does not fit into an INTEGER; "
                    + "Swift rounds a literal with a fraction to a Double, so use Decimal(string:)")
        }
        bindings.append(.integer(units))
    }

    /// Returns a number in the smallest unit, or `nil` if that is not an `Int64`.
    static func units(in text: String) -> Int64? {
        DecimalText("\(text)e\(self.decimalPlaces)").flatMap { Int64($0.text) }
    }

    /// Decodes an INTEGER.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
        guard case .integer(let units) = cell.content else { throw cell.mismatch(as: Decimal.self) }
        guard let value = DecimalText("\(units)e\(-self.decimalPlaces)")?.decimal else {
            throw cell.mismatch(.outOfRange, as: Decimal.self)
        }
        return value
    }
}

extension DqliteForm {
    /// An INTEGER with hundredths, such as 1999 for 19.99.
    public enum Cents: DqliteFixedPointForm {
        public typealias Value = Decimal

        public static let decimalPlaces = 2
    }
}
