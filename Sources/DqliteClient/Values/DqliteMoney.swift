#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// An amount of money with two decimal places, and without a currency.
///
/// ```swift
/// let price = DqliteMoney(cents: 19_99)
/// try await database.execute("UPDATE account SET balance = balance - \(price * 3)")
/// ```
/// Columns, parameters, and stored JSON contain the cents as an INTEGER, which SQLite compares, sorts, and adds
/// exactly. Other encoders see a string such as `"19.99"`. No literal converts to this type, because `50` does not say
/// its unit. Arithmetic traps if it overflows, as with `Int64`.
public struct DqliteMoney: Hashable, Comparable, AdditiveArithmetic, Sendable, LosslessStringConvertible {
    /// The amount in hundredths, such as 1999 for 19.99.
    public var cents: Int64

    /// Creates an amount from hundredths.
    public init(cents: Int64) { self.cents = cents }

    /// Creates an amount from whole units such as dollars, or returns `nil` if it has fractions of a cent or is too
    /// large.
    public init?(decimal: Decimal) { self.init(decimal.description) }

    /// Parses text such as `19.99` or `-5`, or returns `nil` if it is no number, has fractions of a cent, or is too
    /// large.
    public init?(_ text: String) {
        guard let cents = DqliteForm.Cents.units(in: text) else { return nil }
        self.cents = cents
    }

    /// The amount in whole units, such as 19.99.
    public var decimal: Decimal { Decimal(self.cents) / 100 }

    /// The amount with two decimal places, such as `-0.50`.
    public var description: String {
        let (whole, rest): (UInt64, UInt64) = self.cents.magnitude.quotientAndRemainder(dividingBy: 100)
        return "\(self.cents < 0 ? "-" : "")\(whole).\(rest < 10 ? "0" : "")\(rest)"
    }

    public static var zero: Self { Self(cents: 0) }

    public static func < (left: Self, right: Self) -> Bool { left.cents < right.cents }
    public static func + (left: Self, right: Self) -> Self { Self(cents: left.cents + right.cents) }
    public static func - (left: Self, right: Self) -> Self { Self(cents: left.cents - right.cents) }

    /// Returns the amount with the opposite sign.
    public static prefix func - (amount: Self) -> Self { Self(cents: -amount.cents) }

    /// Multiplies an amount by a quantity.
    public static func * (amount: Self, quantity: Int) -> Self { Self(cents: amount.cents * Int64(quantity)) }

    /// Multiplies a quantity by an amount.
    public static func * (quantity: Int, amount: Self) -> Self { amount * quantity }
}

extension DqliteMoney: DqliteDecodable, DqliteEncodable {
    /// Encodes the cents as an INTEGER.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.integer(self.cents)) }

    /// Decodes an INTEGER as cents.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteMoney {
        guard case .integer(let cents) = cell.content else { throw cell.mismatch(as: DqliteMoney.self) }
        return DqliteMoney(cents: cents)
    }
}

extension DqliteMoney: Codable {
    /// Decodes a string such as `"59.97"`, and rejects a number. Only stored JSON has the number of cents.
    public init(from decoder: any Decoder) throws {
        let container: any SingleValueDecodingContainer = try decoder.singleValueContainer()
        if decoder.userInfo[.isStoredJSON] != nil {
            self.init(cents: try container.decode(Int64.self))
        } else if let amount = DqliteMoney(try container.decode(String.self)) {
            self = amount
        } else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "expected an amount with at most two decimal places")
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
        guard encoder.userInfo[.isStoredJSON] != nil else { return try container.encode(self.description) }
        try container.encode(self.cents)
    }
}
