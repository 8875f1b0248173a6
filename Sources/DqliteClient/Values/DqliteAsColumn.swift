import DqliteProtocol
import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A property that has the same form in stored JSON as in a column, so that SQL can compare the two.
///
/// ```swift
/// struct Loan: Codable, DqliteCodable {
///     @DqliteAsColumn var reader: UUID
///     @DqliteAsColumn var due: Date?
/// }
/// ```
/// The form cannot be a BLOB. Other encoders and decoders see only the value.
///
/// > Important: Adding this to a property changes what is stored. Existing rows still decode, but a number in them
/// counts as one of the new form, such as cents or seconds. Convert such rows in a migration.
@propertyWrapper
public struct DqliteAsColumn<Value: DqliteCodable & Codable>: DqliteDecodable, DqliteEncodable {
    /// The value.
    public var wrappedValue: Value

    /// Wraps a value.
    public init(wrappedValue: Value) { self.wrappedValue = wrappedValue }

    public func encode(into bindings: inout DqliteBindings) { bindings.append(self.wrappedValue) }

    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteAsColumn {
        DqliteAsColumn(wrappedValue: try cell.decode(Value.self))
    }
}

extension DqliteAsColumn: Equatable where Value: Equatable {}
extension DqliteAsColumn: Hashable where Value: Hashable {}

extension DqliteAsColumn: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let cell = decoder.userInfo[.isStoredJSON] == nil ? nil : DqliteCell(json: container)
        if let cell, let value = try? cell.decode(Value.self) {
            self.init(wrappedValue: value)
        } else {
            self.init(wrappedValue: try container.decode(Value.self))
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        guard encoder.userInfo[.isStoredJSON] != nil else { return try container.encode(self.wrappedValue) }
        var bindings = DqliteBindings()
        bindings.append(self.wrappedValue)
        switch bindings.problem == nil ? bindings.values.first : nil {
        case .null?: try container.encodeNil()
        case .integer(let value)?: try container.encode(value)
        case .real(let value)?: try container.encode(value)
        case .text(let value)?: try container.encode(value)
        case .blob?, Optional.none:
            let reason = bindings.problem ?? "JSON cannot contain a BLOB"
            throw EncodingError.invalidValue(
                Value.self, .init(codingPath: encoder.codingPath, debugDescription: reason))
        }
    }
}

extension KeyedDecodingContainer {
    /// Decodes a missing key as `nil`, as Swift does for an optional property without a wrapper.
    public func decode<Wrapped>(_ type: DqliteAsColumn<Wrapped?>.Type, forKey key: Key) throws -> DqliteAsColumn<
        Wrapped?
    > {
        try self.decodeIfPresent(type, forKey: key) ?? DqliteAsColumn(wrappedValue: nil)
    }
}

extension CodingUserInfoKey {
    /// Marks the encoder and the decoder of stored JSON.
    static let isStoredJSON = CodingUserInfoKey(rawValue: "dqlite.isStoredJSON")!
}

extension DqliteCell {
    /// Creates the cell for a string or a number in JSON, or returns `nil` for other values.
    fileprivate init?(json: any SingleValueDecodingContainer) {
        var text = try? json.decode(String.self)
        var content = Content.null
        if text == nil {
            guard let real = try? json.decode(Double.self) else { return nil }
            let exact = try? json.decode(Decimal.self)
            if let integer = exact.flatMap({ Int64($0.description) }) {
                content = .integer(integer)
            } else if let exact, exact != Decimal(string: "\(real)") {
                // A `Double` would round this number.
                text = exact.description
            } else {
                content = .real(real)
            }
        }
        let bytes = ByteBuffer(string: text ?? "")
        let memory = RowMemory(columns: DqliteColumns(names: [""]), part: bytes, encoding: .protobuf)
        self.init(
            memory: memory, columnIndex: 0, content: text == nil ? content : .text(0..<bytes.readableBytes),
            file: #fileID, line: #line)
    }
}
