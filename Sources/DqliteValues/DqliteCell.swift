public import NIOCore
package import Synchronization

/// A value of a row, with its column. TEXT and BLOB values share the memory of the result.
public struct DqliteCell: Sendable {
    @usableFromInline
    package enum Content: Sendable {
        case null
        case integer(Int64)
        case real(Double)
        /// The range of the bytes in the memory of the row.
        case text(Range<Int>)
        case blob(Range<Int>)
    }

    @usableFromInline package let memory: RowMemory
    @usableFromInline package let content: Content
    /// The source location of the code that decodes the value, for errors.
    @usableFromInline package let file: String
    @usableFromInline package let line: Int

    /// The index of the column, starting at zero.
    public let columnIndex: Int

    @inlinable
    package init(memory: RowMemory, columnIndex: Int, content: Content, file: String, line: Int) {
        self.memory = memory
        self.columnIndex = columnIndex
        self.content = content
        self.file = file
        self.line = line
    }

    /// The name of the column.
    public var columnName: String { self.exists ? self.memory.columns.names[self.columnIndex] : "" }

    /// Whether the row has this column.
    private var exists: Bool { (0..<self.memory.columnCount).contains(self.columnIndex) }

    /// The storage class of the value.
    @inlinable
    public var dataType: DqliteDataType {
        switch self.content {
        case .null: .null
        case .integer: .integer
        case .real: .real
        case .text: .text
        case .blob: .blob
        }
    }

    /// The bytes of a TEXT or BLOB value, or `nil` for other values. TEXT may contain invalid UTF-8. Received bytes are
    /// not copied.
    public var bytes: ByteBuffer? {
        switch self.content {
        case .text(let range), .blob(let range): self.memory.slice(range)
        case .null, .integer, .real: nil
        }
    }

    /// Returns the value as the type `Value`.
    ///
    /// - Throws: ``DqliteDecodingError`` if the type cannot represent the value.
    public func decode<Value: DqliteDecodable>(
        _: Value.Type = Value.self, file: String = #fileID, line: Int = #line
    ) throws(DqliteDecodingError) -> Value {
        guard self.exists else { throw self.memory.columnIsMissing(for: Value.self, file: file, line: line) }
        return try Value.decode(
            from: DqliteCell(
                memory: self.memory, columnIndex: self.columnIndex, content: self.content, file: file, line: line))
    }

    /// Returns an error that says that this cell does not contain a value of `type`.
    ///
    /// - Parameters:
    ///   - code: The kind of the error. If the cell contains NULL, `typeMismatch` is replaced with `unexpectedNull`.
    ///   - type: The type that the cell cannot be decoded as.
    public func mismatch<Value>(
        _ code: DqliteDecodingError.Code = .typeMismatch, as type: Value.Type
    ) -> DqliteDecodingError {
        let isNull = code == .typeMismatch && self.dataType == .null
        var error = DqliteDecodingError(
            isNull ? .unexpectedNull : code, columnName: self.columnName, columnIndex: self.columnIndex,
            targetType: "\(type)", valueType: self.dataType, file: self.file, line: self.line)
        if code == .outOfRange, let enumeration = type as? any (CaseIterable & RawRepresentable).Type {
            error.reason = Self.cases(of: enumeration)
        }
        return error
    }

    private static func cases<Value: CaseIterable & RawRepresentable>(of _: Value.Type) -> String {
        let (all, limit) = (Value.allCases, 20)
        let values: [String] = all.prefix(limit).map { String(reflecting: $0.rawValue) }
        return "its cases are " + values.joined(separator: ", ")
            + (all.count > limit ? ", and \(all.count - limit) more" : "")
    }
}

/// The columns of a result.
public final class DqliteColumns: Sendable {
    /// The names of the columns, in order. They need not be unique.
    public let names: [String]

    /// The type of each column as its table declares it, such as `VARCHAR(20)`, or an empty string if it has none, such
    /// as an expression.
    ///
    /// The value is `nil` unless the call has set ``DqliteCallOptions/includesDeclaredTypes``. It is also `nil` with
    /// the dqlite encoding.
    public let declaredTypes: [String]?

    /// The last type of record that was found to read these columns in order.
    package let recordInOrder: Atomic<ObjectIdentifier?> = Atomic(nil)
    /// The last type of record that needs another order, and the index of the column for each of its properties.
    package let reorderedRecord: Mutex<(type: ObjectIdentifier, indexes: [Int])?> = Mutex(nil)
    /// The keys for which `Decodable` records have asked, in the order of their first use.
    package let keyMatches: Mutex<[KeyMatch]> = Mutex([])
    /// For each column with children, the keys of the last child as JSON, and the columns for which they stand.
    package let children: Mutex<[Int: (keys: [UInt8], columns: DqliteColumns)]> = Mutex([:])

    package init(names: [String], declaredTypes: [String]? = nil) {
        self.names = names
        self.declaredTypes = declaredTypes
    }

    /// The number of columns.
    public var count: Int { self.names.count }

    /// Returns the index of the first column with this name, or `nil` if there is none.
    public func index(of name: String) -> Int? { self.names.firstIndex(of: name) }
}

/// The column that a key of a `Decodable` record names.
package struct KeyMatch: Sendable {
    package let key: String
    /// The column at which the record begins. It does not see earlier ones.
    package let firstColumn: Int
    package let column: Int
    /// The last type that was decoded for the key, and the same type if it is `DqliteDecodable`. That cast is slow.
    package var type: ObjectIdentifier?
    package var conformance: (any DqliteDecodable.Type)?

    package init(key: String, firstColumn: Int, column: Int) {
        self.key = key
        self.firstColumn = firstColumn
        self.column = column
    }
}
