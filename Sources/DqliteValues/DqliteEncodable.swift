public import NIOCore

/// A type whose values can be parameters of a statement.
///
/// Types with a raw value, such as enumerations, only need to declare the conformance:
/// ```swift
/// enum Color: String, DqliteCodable { case red, green }
/// ```
public protocol DqliteEncodable: Sendable {
    /// Appends exactly one value.
    func encode(into bindings: inout DqliteBindings)

    /// Do not implement or call this. It reveals a misspelled `encode(into:)` of a `Codable` type, which would
    /// otherwise be stored as JSON.
    @_documentation(visibility: internal)
    func encode(to bindings: inout DqliteBindings) throws
}

extension DqliteEncodable {
    @_documentation(visibility: internal)
    public func encode(to bindings: inout DqliteBindings) throws {
        bindings.note("call encode(into:) instead of encode(to:) for DqliteBindings")
    }
}

/// A type whose values can be parameters of a statement and can be decoded from rows.
///
/// A type with a raw value is stored as that value, and any other `Codable` type as JSON. For another format, implement
/// `func encode(into: inout DqliteBindings)` and
/// `static func decode(from: DqliteCell) throws(DqliteDecodingError) -> Self`. The signatures must match exactly,
/// including the type of the error, or a `Codable` type falls back to JSON.
///
/// A `Codable` type that encodes a single string is stored with JSON's quotes. To avoid them, make it
/// `RawRepresentable`.
public typealias DqliteCodable = DqliteDecodable & DqliteEncodable

extension DqliteValue: DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(self) }
}

extension FixedWidthInteger where Self: DqliteEncodable {
    /// Encodes the value as an INTEGER. The statement fails if the value is greater than `Int64.max`.
    public func encode(into bindings: inout DqliteBindings) {
        guard let value = Int64(exactly: self) else {
            let problem = "does not fit into SQLite's INTEGER, a signed 64-bit number"
            bindings.appendInvalid("the number \(problem)", withData: "\(self) \(problem)")
            return
        }
        bindings.append(.integer(value))
    }
}

extension Int: DqliteEncodable {}
extension Int8: DqliteEncodable {}
extension Int16: DqliteEncodable {}
extension Int32: DqliteEncodable {}
extension Int64: DqliteEncodable {}
extension UInt: DqliteEncodable {}
extension UInt8: DqliteEncodable {}
extension UInt16: DqliteEncodable {}
extension UInt32: DqliteEncodable {}
extension UInt64: DqliteEncodable {}

extension Bool: DqliteEncodable {
    /// Encodes the value as the INTEGER 0 or 1.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.integer(self ? 1 : 0)) }
}

extension BinaryFloatingPoint where Self: DqliteEncodable {
    /// Encodes the value as a REAL. SQLite stores NaN as NULL.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.real(Double(self))) }
}

extension Double: DqliteEncodable {}
extension Float: DqliteEncodable {}

extension String: DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.text(self)) }
}

extension Substring: DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.text(String(self))) }
}

extension ByteBuffer: DqliteEncodable {
    /// Encodes the readable bytes as a BLOB.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.blob(self)) }
}

extension [UInt8]: DqliteEncodable {
    /// Encodes the bytes as a BLOB.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.blob(ByteBuffer(bytes: self))) }
}

extension Optional: DqliteEncodable where Wrapped: DqliteEncodable {
    /// Encodes `nil` as NULL.
    public func encode(into bindings: inout DqliteBindings) {
        switch self {
        case .some(let value): value.encode(into: &bindings)
        case .none: bindings.append(.null)
        }
    }
}

extension RawRepresentable where Self: DqliteEncodable, RawValue: DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { self.rawValue.encode(into: &bindings) }
}
