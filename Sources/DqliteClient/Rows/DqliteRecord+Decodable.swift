extension DqliteRecord where Self: Decodable {
    /// Decodes a row by the names of its columns, using the type's conformance to `Decodable`.
    ///
    /// A property matches a column whose name differs only in case and underscores, such as `createdAt` and
    /// `created_at`. Every property needs a column, even if the property is optional. Further columns are ignored.
    /// If two columns match, as after `SELECT *` from a join, the row is invalid.
    ///
    /// Arrays, dictionaries, and nested structures are decoded from JSON, like ``DqliteJSON``.
    public init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        let decoder = KeyedRow(taking: &row)
        defer { decoder.shareMatches() }
        do {
            self = try Self(from: decoder)
        } catch var error as DqliteDecodingError {
            if error.code == .invalidRecord, error.targetType.isEmpty { error.targetType = "\(Self.self)" }
            throw error
        } catch {
            throw row.rejection(of: Self.self)
        }
    }
}

extension KeyedRow: Decoder {
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RowContainer(row: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw self.unsupported("an array") }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw self.unsupported("a single value") }

    fileprivate func unsupported(_ kind: String) -> DecodingError {
        DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "a row cannot be decoded as \(kind)"))
    }
}

private struct RowContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let row: KeyedRow

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { self.row.names.compactMap(Key.init(stringValue:)) }

    /// Always returns `true`, so that a missing column is an error even if the property is optional.
    func contains(_: Key) -> Bool { true }

    @inline(__always)
    private func column(_ key: Key) throws(DqliteDecodingError) -> Int { try self.row.column(for: key.stringValue) }

    @inline(__always)
    private func value<Value: DqliteDecodable>(_ key: Key) throws(DqliteDecodingError) -> Value {
        try self.row.value(in: self.column(key))
    }

    @inline(__always)
    private func valueIfPresent<Value: DqliteDecodable>(_ key: Key) throws(DqliteDecodingError) -> Value? {
        let column = try self.column(key)
        return self.row.isNull(column) ? nil : try self.row.value(in: column) as Value
    }

    // The generic functions would return the same for these types, but take several times as long.
    func decode(_: String.Type, forKey key: Key) throws -> String { try self.value(key) }
    func decode(_: Int.Type, forKey key: Key) throws -> Int { try self.value(key) }
    func decode(_: Int64.Type, forKey key: Key) throws -> Int64 { try self.value(key) }
    func decode(_: Double.Type, forKey key: Key) throws -> Double { try self.value(key) }
    func decode(_: Bool.Type, forKey key: Key) throws -> Bool { try self.value(key) }
    func decodeIfPresent(_: String.Type, forKey key: Key) throws -> String? { try self.valueIfPresent(key) }
    func decodeIfPresent(_: Int.Type, forKey key: Key) throws -> Int? { try self.valueIfPresent(key) }
    func decodeIfPresent(_: Int64.Type, forKey key: Key) throws -> Int64? { try self.valueIfPresent(key) }
    func decodeIfPresent(_: Double.Type, forKey key: Key) throws -> Double? { try self.valueIfPresent(key) }
    func decodeIfPresent(_: Bool.Type, forKey key: Key) throws -> Bool? { try self.valueIfPresent(key) }

    func decodeNil(forKey key: Key) throws -> Bool { self.row.isNull(try self.column(key)) }
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        let decoder = CellDecoder(cell: self.row.cell(in: try self.column(key)))
        return try decoder.decode(type, preferring: self.row.conformanceForLastKey(of: type))
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy _: Nested.Type, forKey _: Key
    ) throws -> KeyedDecodingContainer<Nested> { throw self.row.unsupported("nested values") }
    func nestedUnkeyedContainer(forKey _: Key) throws -> any UnkeyedDecodingContainer {
        throw self.row.unsupported("nested values")
    }
    func superDecoder() -> any Decoder { self.row }
    func superDecoder(forKey key: Key) throws -> any Decoder {
        CellDecoder(cell: self.row.cell(in: try self.column(key)))
    }
}

/// The decoder of a single value.
private struct CellDecoder: Decoder, SingleValueDecodingContainer {
    /// Signals that a type consists of several values, which a cell can contain only as JSON.
    private struct NeedsJSON: Error {}

    let cell: DqliteCell

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        throw NeedsJSON()
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw NeedsJSON() }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { self.cell.dataType == .null }

    // The usual raw values of enumerations need no cast.
    func decode(_: String.Type) throws -> String { try String.decode(from: self.cell) }
    func decode(_: Int.Type) throws -> Int { try Int.decode(from: self.cell) }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try self.decode(type, preferring: type as? any DqliteDecodable.Type)
    }

    /// - Parameter conformance: The same type, or `nil` if it is not `DqliteDecodable`. With its `Decodable`
    ///   conformance, a `Date` would have to be a number.
    func decode<Value: Decodable>(
        _ type: Value.Type, preferring conformance: (any DqliteDecodable.Type)?
    ) throws -> Value {
        func decode<Same: DqliteDecodable>(as same: Same.Type) throws(DqliteDecodingError) -> Value {
            unsafeBitCast(try same.decode(from: self.cell), to: Value.self)
        }
        if let conformance { return try decode(as: conformance) }
        do {
            return try Value(from: self)
        } catch is NeedsJSON {
            return try self.cell.decodeJSON(type)
        } catch is DecodingError {
            // An enumeration throws this error if it has no such raw value.
            throw self.cell.mismatch(.outOfRange, as: type)
        }
    }
}
