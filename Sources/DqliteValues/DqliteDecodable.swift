import DqliteWire
public import NIOCore

/// A type that can decode the value of a cell.
///
/// Types with a raw value, such as enumerations, only need to declare the conformance:
/// ```swift
/// enum Color: String, DqliteCodable { case red, green }
/// ```
public protocol DqliteDecodable: Sendable {
    /// Decodes the value of a cell.
    ///
    /// - Throws: ``DqliteDecodingError`` if the type cannot represent the value. Use ``DqliteCell/mismatch(_:as:)`` to
    ///   create the error.
    static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Self
}

extension DqliteValue: DqliteDecodable {
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteValue {
        switch cell.content {
        case .null: .null
        case .integer(let value): .integer(value)
        case .real(let value): .real(value)
        case .text: .text(try String.decode(from: cell))
        case .blob(let range): .blob(cell.memory.slice(range))
        }
    }
}

extension FixedWidthInteger where Self: DqliteDecodable {
    /// Decodes an INTEGER that the type can represent.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Self {
        guard case .integer(let value) = cell.content else { throw cell.mismatch(as: Self.self) }
        guard let exact = Self(exactly: value) else { throw cell.mismatch(.outOfRange, as: Self.self) }
        return exact
    }
}

extension Int: DqliteDecodable {}
extension Int8: DqliteDecodable {}
extension Int16: DqliteDecodable {}
extension Int32: DqliteDecodable {}
extension Int64: DqliteDecodable {}
extension UInt: DqliteDecodable {}
extension UInt8: DqliteDecodable {}
extension UInt16: DqliteDecodable {}
extension UInt32: DqliteDecodable {}
extension UInt64: DqliteDecodable {}

extension Bool: DqliteDecodable {
    /// Decodes the INTEGER 0 or 1. Any other value is an error.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Bool {
        guard case .integer(let value) = cell.content else { throw cell.mismatch(as: Bool.self) }
        switch value {
        case 0: return false
        case 1: return true
        default: throw cell.mismatch(.outOfRange, as: Bool.self)
        }
    }
}

extension BinaryFloatingPoint where Self: DqliteDecodable {
    /// Decodes a REAL, which is rounded if the type is less precise, or an INTEGER that the type can represent exactly.
    /// SQLite's arithmetic can return either type. A finite value that would become infinite is an error.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Self {
        switch cell.content {
        case .real(let value):
            let rounded = Self(value)
            guard rounded.isFinite || !value.isFinite else { throw cell.mismatch(.outOfRange, as: Self.self) }
            return rounded
        case .integer(let value):
            guard let exact = Self(exactly: value) else { throw cell.mismatch(.outOfRange, as: Self.self) }
            return exact
        default: throw cell.mismatch(as: Self.self)
        }
    }
}

extension Double: DqliteDecodable {}
extension Float: DqliteDecodable {}

extension String: DqliteDecodable {
    /// Decodes TEXT. Throws an error if it is not valid UTF-8, which SQLite does not check. To read such a value, use
    /// ``DqliteCell/bytes``.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> String {
        guard case .text(let range) = cell.content else { throw cell.mismatch(as: String.self) }
        guard let string = cell.memory.withBytes(in: range, { String(validatedUTF8: $0) }) else {
            throw cell.mismatch(.invalidUTF8, as: String.self)
        }
        return string
    }
}

extension ByteBuffer: DqliteDecodable {
    /// Decodes a BLOB. The buffer shares the memory of the received part of the result, and keeps that whole part in
    /// memory.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> ByteBuffer {
        guard case .blob(let range) = cell.content else { throw cell.mismatch(as: ByteBuffer.self) }
        return cell.memory.slice(range)
    }
}

extension [UInt8]: DqliteDecodable {
    /// Decodes a BLOB.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> [UInt8] {
        guard case .blob(let range) = cell.content else { throw cell.mismatch(as: [UInt8].self) }
        return cell.memory.withBytes(in: range) { Array($0) }
    }
}

extension Optional: DqliteDecodable where Wrapped: DqliteDecodable {
    /// Decodes NULL as `nil`.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Wrapped? {
        if case .null = cell.content { return nil }
        return try Wrapped.decode(from: cell)
    }
}

extension RawRepresentable where Self: DqliteDecodable, RawValue: DqliteDecodable {
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Self {
        let rawValue = try RawValue.decode(from: cell)
        guard let value = Self(rawValue: rawValue) else { throw cell.mismatch(.outOfRange, as: Self.self) }
        return value
    }
}
