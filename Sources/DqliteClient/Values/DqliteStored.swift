/// A way to store the values of a type. ``DqliteForm`` has the forms that other libraries use for dates and UUIDs.
///
/// You cannot replace the default form of a type such as `Decimal`, `URL`, `Date`, `UUID`, or `Data`. The compiler
/// rejects the attempt as a `redundant conformance`. Write a form instead, and use ``DqliteStored`` for its columns:
/// ```swift
/// enum FilePath: DqliteStoredForm {
///     static func encode(_ value: URL, into bindings: inout DqliteBindings) { bindings.append(value.path) }
///
///     static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> URL {
///         URL(filePath: try cell.decode(String.self))
///     }
/// }
/// ```
public protocol DqliteStoredForm: Sendable {
    /// The type of the values.
    associatedtype Value: Sendable

    /// Appends exactly one value.
    static func encode(_ value: Value, into bindings: inout DqliteBindings)

    /// Decodes the value of a cell.
    ///
    /// - Throws: ``DqliteDecodingError`` if the cell does not contain such a value.
    static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Value
}

/// A value that is stored in another form than the default of its type.
///
/// SQLite compares the stored forms, so a parameter matches a row only if both have the same form:
/// ```swift
/// let id = DqliteStored<DqliteForm.UUIDBlob>(uuid)
/// try await client.execute("DELETE FROM player WHERE id = \(id)")
/// ```
public struct DqliteStored<Form: DqliteStoredForm>: DqliteDecodable, DqliteEncodable {
    /// The value.
    public var value: Form.Value

    /// Wraps a value.
    public init(_ value: Form.Value) { self.value = value }

    public func encode(into bindings: inout DqliteBindings) { Form.encode(self.value, into: &bindings) }

    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteStored {
        DqliteStored(try Form.decode(from: cell))
    }
}

extension DqliteStored: Equatable where Form.Value: Equatable {}
extension DqliteStored: Hashable where Form.Value: Hashable {}

extension DqliteStored: Comparable where Form.Value: Comparable {
    public static func < (left: DqliteStored, right: DqliteStored) -> Bool { left.value < right.value }
}

/// Other decoders see only the value.
extension DqliteStored: Decodable where Form.Value: Decodable {
    public init(from decoder: any Decoder) throws {
        self.init(try decoder.singleValueContainer().decode(Form.Value.self))
    }
}

/// Other encoders see only the value.
extension DqliteStored: Encodable where Form.Value: Encodable {
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(self.value)
    }
}
