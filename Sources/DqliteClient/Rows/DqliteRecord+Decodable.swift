extension DqliteRecord where Self: Decodable {
    /// Decodes a row by the names of its columns, using the type's conformance to `Decodable`.
    ///
    /// A property matches a column whose name differs only in case and underscores, such as `createdAt` and
    /// `created_at`. Every property needs a column, even if the property is optional. Further columns are ignored.
    ///
    /// Arrays, dictionaries, and nested structures are decoded from JSON, like ``DqliteJSON``.
    public init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        let cells = row.remainingCells()
        do {
            self = try Self(from: RowDecoder(cells: cells, columnNames: cells.map { normalized($0.columnName) }))
        } catch let error as DqliteDecodingError {
            throw error
        } catch {
            throw row.rejection(of: Self.self)
        }
    }
}

/// Returns the name without underscores and in lowercase.
private func normalized(_ name: String) -> String { name.lowercased().filter { $0 != "_" } }

/// The decoder of a whole row.
private struct RowDecoder: Decoder {
    let cells: [DqliteCell]
    /// The normalized names of the columns.
    let columnNames: [String]

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RowContainer(row: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw self.unsupported("an array") }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw self.unsupported("a single value") }

    func unsupported(_ kind: String) -> DecodingError {
        DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "a row cannot be decoded as \(kind)"))
    }
}

private struct RowContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let row: RowDecoder

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { self.row.cells.compactMap { Key(stringValue: $0.columnName) } }

    /// Always returns `true`, so that a missing column is an error even if the property is optional.
    func contains(_: Key) -> Bool { true }

    private func cell(_ key: Key) throws(DqliteDecodingError) -> DqliteCell {
        let name = key.stringValue
        let exact = self.row.cells.firstIndex { $0.columnName == name }
        guard let index = exact ?? self.row.columnNames.firstIndex(of: normalized(name)) else {
            throw DqliteDecodingError(
                .noSuchColumn, columnName: name, columnIndex: -1, targetType: "", valueType: nil,
                file: self.row.cells.first?.file ?? #fileID, line: self.row.cells.first?.line ?? #line)
        }
        return self.row.cells[index]
    }

    func decodeNil(forKey key: Key) throws -> Bool { try self.cell(key).dataType == .null }
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try CellDecoder(cell: self.cell(key)).decode(type)
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy _: Nested.Type, forKey _: Key
    ) throws -> KeyedDecodingContainer<Nested> { throw self.row.unsupported("nested values") }
    func nestedUnkeyedContainer(forKey _: Key) throws -> any UnkeyedDecodingContainer {
        throw self.row.unsupported("nested values")
    }
    func superDecoder() -> any Decoder { self.row }
    func superDecoder(forKey key: Key) throws -> any Decoder { CellDecoder(cell: try self.cell(key)) }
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

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        // Prefer `DqliteDecodable`. With its `Decodable` conformance, a `Date` would have to be a number.
        if let type = type as? any DqliteDecodable.Type, let value = try type.decode(from: self.cell) as? Value {
            return value
        }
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
