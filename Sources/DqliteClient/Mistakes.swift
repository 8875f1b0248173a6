// These declarations match common mistakes, so that the compiler names the remedy. It chooses them only if nothing else
// fits.

extension DqliteQueryable {
    @available(*, unavailable, message: "Interpolate values into the SQL, as in 'WHERE id = \\(id)'.")
    public func query(_ query: DqliteQuery, _ value: Any?, _ others: Any?...) async throws -> DqliteRowSequence {
        fatalError()
    }

    @available(*, unavailable, message: "Interpolate values into the SQL, as in 'WHERE id = \\(id)'.")
    @discardableResult
    public func execute(_ query: DqliteQuery, _ value: Any?, _ others: Any?...) async throws -> DqliteExecuteResult {
        fatalError()
    }

    @available(
        *, unavailable,
        message: "Declare the SQL as a 'DqliteQuery'. For trusted text, use 'DqliteQuery(unsafeSQL:bindings:)'."
    )
    @_disfavoredOverload
    public func query(_ sql: String, options: DqliteCallOptions = .defaults) async throws -> DqliteRowSequence {
        fatalError()
    }

    @available(
        *, unavailable,
        message: "Declare the SQL as a 'DqliteQuery'. For trusted text, use 'DqliteQuery(unsafeSQL:bindings:)'."
    )
    @_disfavoredOverload @discardableResult
    public func execute(_ sql: String, options: DqliteCallOptions = .defaults) async throws -> DqliteExecuteResult {
        fatalError()
    }
}

extension DqliteQuery.StringInterpolation {
    @available(
        *, unavailable,
        message: "Conform the type to 'DqliteCodable', or wrap the value in 'DqliteJSON'. After IN, use '\\(list:)'."
    )
    public mutating func appendInterpolation<Value>(_ value: Value) {}
}

extension DqliteRecord {
    // This is generic so that an initializer from a protocol of the program is the better match.
    @available(
        *, unavailable,
        message: "Conform to 'Decodable', or add 'init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError)'."
    )
    public init<Row>(from row: inout Row) throws(DqliteDecodingError) { fatalError() }
}
