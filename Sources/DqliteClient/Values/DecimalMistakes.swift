#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

// These declarations keep a plain `Decimal` from being a parameter. SQL would sort its text wrongly, and take 20 for 20
// cents.
//
// Swift skips an unavailable function if a generic one fits, as each does for `Decimal`. However, it prefers a property
// that can be called to a function, and checks only afterward whether the getter is available.

// swift-format-ignore: NoLeadingUnderscores
/// Stands for `Decimal` and its optionals. Do not use this protocol.
@_documentation(visibility: internal)
public protocol _DqliteDecimal: DqliteEncodable {}

extension Decimal: _DqliteDecimal {}
extension Optional: _DqliteDecimal where Wrapped: _DqliteDecimal {}

extension DqliteQuery.StringInterpolation {
    @_documentation(visibility: internal)
    public var appendInterpolation: _DqliteDecimalValues {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }
}

extension DqliteQuery {
    @_documentation(visibility: internal)
    public var append: _DqliteDecimalValues {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }
}

extension DqliteBindings {
    @_documentation(visibility: internal)
    public var append: _DqliteDecimalValues {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }
}

// swift-format-ignore: NoLeadingUnderscores
/// Matches calls that append a `Decimal`. Do not use this type.
@_documentation(visibility: internal)
public struct _DqliteDecimalValues {
    public func callAsFunction(_: some _DqliteDecimal) {}
    public func callAsFunction(list: some Sequence<some _DqliteDecimal>) {}
}

extension DqliteBindings {
    /// Appends a value of a row, or an argument of a prepared statement. A plain `Decimal` makes the statement fail.
    ///
    /// No signature can ask for a `Decimal` anywhere in a tuple. With one for each position, the compiler would give up
    /// on ordinary rows such as `(0..<10).map { ($0 + 1, $0 % 7, $0 * 100) }`.
    mutating func appendUnlessDecimal<Value: DqliteEncodable>(_ value: Value) {
        guard Value.self == Decimal.self || Value.self == Decimal?.self else { return self.append(value) }
        self.appendInvalid("pass DqliteMoney instead of Decimal, or DqliteStored<DqliteForm.DecimalAsText> for text")
    }
}
