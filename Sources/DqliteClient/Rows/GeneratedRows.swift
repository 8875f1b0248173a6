/// A record that is `Hashable`.
///
/// Generated rows conform through this protocol, so that an application can still declare `Equatable` or `Hashable` for
/// them, with its own implementation.
public protocol DqliteHashableRecord: DqliteRecord, Hashable {}

/// A record that is `Codable` and `Hashable`.
///
/// Generated rows conform through this protocol, so that an application can still declare these conformances for them,
/// with its own implementation.
public protocol DqliteCodableRecord: DqliteHashableRecord, Codable {}

extension DqliteDecodedRowSequence {
    /// Returns the same rows with each value converted. Unlike `map`, this keeps the type of the sequence.
    @inlinable
    public func converted<Value>(
        _ convert: @escaping @Sendable (Element) -> Value
    ) -> DqliteDecodedRowSequence<Value> {
        DqliteDecodedRowSequence<Value>(rows: self.rows) { [decode = self.decode] row throws(DqliteDecodingError) in
            convert(try decode(row))
        }
    }
}
