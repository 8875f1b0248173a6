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

extension DqliteTransaction {
    @_documentation(visibility: internal)
    public var insert: _DqliteDecimalRows {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }
}

extension DqlitePreparedStatement {
    @_documentation(visibility: internal)
    public var query: _DqliteDecimalArguments<DqliteRowSequence> {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }

    @_documentation(visibility: internal)
    public var execute: _DqliteDecimalArguments<DqliteExecuteResult> {
        @available(
            *, unavailable,
            message: "Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>' for text."
        )
        get { fatalError() }
    }
}

// No signature can ask for a `Decimal` anywhere in a row, so the types below look at the first eight values. A later
// one makes its statement fail.

extension DqliteBindings {
    /// Appends a value of a tuple, or an argument of a prepared statement.
    mutating func appendUnlessDecimal<Value: DqliteEncodable>(_ value: Value) {
        guard Value.self == Decimal.self || Value.self == Decimal?.self else { return self.append(value) }
        self.appendInvalid("pass DqliteMoney instead of Decimal, or DqliteStored<DqliteForm.DecimalAsText> for text")
    }
}

// swift-format-ignore: NoLeadingUnderscores
/// Matches calls that append a `Decimal`. Do not use this type.
@_documentation(visibility: internal)
public struct _DqliteDecimalValues {
    public func callAsFunction(_: some _DqliteDecimal) {}
    public func callAsFunction(list: some Sequence<some _DqliteDecimal>) {}
    public func callAsFunction(rows: some Sequence<some _DqliteDecimal>) {}
    public func callAsFunction<X: _DqliteDecimal, Y, each Rest>(rows: some Sequence<(X, Y, repeat each Rest)>) {}
    public func callAsFunction<A, X: _DqliteDecimal, each Rest>(rows: some Sequence<(A, X, repeat each Rest)>) {}
    public func callAsFunction<A, B, X: _DqliteDecimal, each Rest>(rows: some Sequence<(A, B, X, repeat each Rest)>) {}
    public func callAsFunction<A, B, C, X: _DqliteDecimal, each Rest>(
        rows: some Sequence<(A, B, C, X, repeat each Rest)>
    ) {}
    public func callAsFunction<A, B, C, D, X: _DqliteDecimal, each Rest>(
        rows: some Sequence<(A, B, C, D, X, repeat each Rest)>
    ) {}
    public func callAsFunction<A, B, C, D, E, X: _DqliteDecimal, each Rest>(
        rows: some Sequence<(A, B, C, D, E, X, repeat each Rest)>
    ) {}
    public func callAsFunction<A, B, C, D, E, F, X: _DqliteDecimal, each Rest>(
        rows: some Sequence<(A, B, C, D, E, F, X, repeat each Rest)>
    ) {}
    public func callAsFunction<A, B, C, D, E, F, G, X: _DqliteDecimal, each Rest>(
        rows: some Sequence<(A, B, C, D, E, F, G, X, repeat each Rest)>
    ) {}
}

// swift-format-ignore: NoLeadingUnderscores
/// Matches calls that insert rows with a `Decimal`. Do not use this type.
@_documentation(visibility: internal)
public struct _DqliteDecimalRows {
    public func callAsFunction(
        into: String, columns: [String], rows: some Collection<some _DqliteDecimal>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<X: _DqliteDecimal, Y, each Rest>(
        into: String, columns: [String], rows: some Collection<(X, Y, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, C, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, C, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, C, D, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, C, D, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, C, D, E, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, C, D, E, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, C, D, E, F, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, C, D, E, F, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
    public func callAsFunction<A, B, C, D, E, F, G, X: _DqliteDecimal, each Rest>(
        into: String, columns: [String], rows: some Collection<(A, B, C, D, E, F, G, X, repeat each Rest)>,
        options: DqliteCallOptions = .defaults
    ) async throws {}
}

// swift-format-ignore: NoLeadingUnderscores
/// Matches calls of a prepared statement with a `Decimal`. Do not use this type.
@_documentation(visibility: internal)
public struct _DqliteDecimalArguments<Result> {
    @discardableResult public func callAsFunction<X: _DqliteDecimal, each Rest>(
        _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, X: _DqliteDecimal, each Rest>(
        _: A, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, C, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: C, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, C, D, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: C, _: D, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, C, D, E, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: C, _: D, _: E, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, C, D, E, F, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: C, _: D, _: E, _: F, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
    @discardableResult public func callAsFunction<A, B, C, D, E, F, G, X: _DqliteDecimal, each Rest>(
        _: A, _: B, _: C, _: D, _: E, _: F, _: G, _: X, _: repeat each Rest, options: DqliteCallOptions = .defaults
    ) async throws -> Result { fatalError() }
}
