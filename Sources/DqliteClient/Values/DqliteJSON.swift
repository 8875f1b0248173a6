#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A value that is stored as JSON in TEXT.
///
/// ```swift
/// try await client.execute("UPDATE book SET tags = \(DqliteJSON(["fantasy", "classic"]))")
/// ```
/// The format is that of GRDB: keys are sorted, dates are milliseconds since 1970, and `Data` is Base64. Equal values
/// therefore have equal text, unless they contain a set, or a dictionary that Swift encodes as an array.
///
/// A type of your own needs no wrapper. It is stored in the same way if it declares `Codable` and ``DqliteCodable``.
///
/// In JSON, UUIDs are uppercase, decimals are numbers, and dates are exact only to a microsecond. The form of a
/// ``DqliteStored`` is ignored. To store a property as in a column, mark it with ``DqliteAsColumn``.
public struct DqliteJSON<Value: Codable & Sendable>: DqliteDecodable, DqliteEncodable {
    /// The value.
    public var value: Value

    /// Wraps a value.
    public init(_ value: Value) { self.value = value }

    /// Encodes the value as TEXT. The statement fails if JSON cannot represent the value, such as an infinite number.
    public func encode(into bindings: inout DqliteBindings) {
        bindings.appendJSON(self.value)
        if let elements = self.value as? any Collection, let array = Self.storedForms(of: elements) {
            bindings.noteLast(as: array)
        }
    }

    /// Returns a JSON array with the stored forms of the elements, or `nil` if these are the same as in JSON.
    private static func storedForms(of collection: some Collection) -> TypedText? {
        var (elements, array) = (DqliteBindings(), DqliteBindings())
        for element in collection {
            guard let element = element as? any DqliteEncodable else { return nil }
            elements.append(element)
            if elements.types.isEmpty, elements.values.last != DqliteValue.null { return nil }
        }
        array.appendArray(of: elements)
        guard let first = elements.types.first, case .text(let text)? = array.values.first else { return nil }
        return .array(text, first: first.type)
    }

    /// Decodes JSON text, which may be stored as TEXT or as a BLOB.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteJSON {
        DqliteJSON(try cell.decodeJSON(Value.self))
    }
}

extension DqliteJSON: Equatable where Value: Equatable {}
extension DqliteJSON: Hashable where Value: Hashable {}

/// Other encoders and decoders see only the value.
extension DqliteJSON: Codable {
    public init(from decoder: any Decoder) throws { self.init(try decoder.singleValueContainer().decode(Value.self)) }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(self.value)
    }
}

// The next two functions are generic only because Swift then prefers every other implementation. Otherwise, they would
// be ambiguous for a `Codable` type with a raw value, or with an implementation from another protocol.

extension DqliteEncodable where Self: Encodable {
    /// Encodes the value as JSON, like ``DqliteJSON``, if the type has no other implementation.
    public func encode(into bindings: inout some _DqliteBindings) {
        var trial = DqliteBindings()
        try? self.encode(to: &trial)
        guard trial.isEmpty else {
            return bindings._bindings.appendInvalid(
                "\(Self.self) would be stored as JSON; rename its encode(to:) for DqliteBindings to encode(into:)")
        }
        bindings._bindings.appendJSON(self)
    }
}

extension DqliteDecodable where Self: Decodable {
    /// Decodes the value from JSON, like ``DqliteJSON``, if the type has no other implementation.
    public static func decode(from cell: some _DqliteCell) throws(DqliteDecodingError) -> Self {
        try cell._cell.decodeJSON(Self.self)
    }
}

// swift-format-ignore: NoLeadingUnderscores
/// Stands for ``DqliteBindings`` in a generic function. Do not use this protocol.
public protocol _DqliteBindings {
    var _bindings: DqliteBindings { get set }
}

// swift-format-ignore: NoLeadingUnderscores
/// Stands for ``DqliteCell`` in a generic function. Do not use this protocol.
public protocol _DqliteCell {
    var _cell: DqliteCell { get }
}

extension DqliteBindings: _DqliteBindings {
    public var _bindings: DqliteBindings {
        get { self }
        _modify { yield &self }
    }

    fileprivate mutating func appendJSON(_ value: some Encodable) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        encoder.userInfo[.isStoredJSON] = true
        encoder.dateEncodingStrategy = .millisecondsSince1970
        do {
            self.append(.text(String(decoding: try encoder.encode(value), as: UTF8.self)))
        } catch {
            let problem = "\(type(of: value)) cannot be encoded as JSON"
            self.appendInvalid(problem, withData: "\(problem): \(error)")
        }
    }
}

extension DqliteCell: _DqliteCell {
    public var _cell: DqliteCell { self }

    func decodeJSON<Value: Decodable>(_ type: Value.Type) throws(DqliteDecodingError) -> Value {
        let json: Data
        switch self.content {
        case .text(let range), .blob(let range): json = self.memory.withBytes(in: range) { Data($0) }
        // A column that is declared as JSON converts text to a number if it can.
        case .integer(let value): json = Data("\(value)".utf8)
        case .real(let value): json = Data("\(value)".utf8)
        case .null: throw self.mismatch(as: type)
        }
        let decoder = JSONDecoder()
        decoder.userInfo[.isStoredJSON] = true
        decoder.dateDecodingStrategy = .millisecondsSince1970
        do {
            return try decoder.decode(type, from: json)
        } catch {
            var mismatch = self.mismatch(.outOfRange, as: type)
            // The decoder's own messages can contain parts of the value, which may be confidential.
            mismatch.reason =
                switch error as? DecodingError {
                case .keyNotFound(let key, _): "the JSON lacks the key \"\(key.stringValue)\""
                case .typeMismatch(let type, _): "the JSON has another type where \(type) is expected"
                case .valueNotFound(let type, _): "the JSON has null where \(type) is expected"
                default: "it is not JSON, or the JSON contains an invalid value"
                }
            throw mismatch
        }
    }
}
