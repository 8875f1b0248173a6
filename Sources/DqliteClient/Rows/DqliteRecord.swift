/// A type that is decoded from a whole row.
///
/// It decodes the columns in order, without looking up their names:
/// ```swift
/// struct Book: DqliteRecord {
///     var title: String
///     var year: Int?
///
///     init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
///         self.title = try row.decode()
///         self.year = try row.decode()
///     }
/// }
/// let books = try await client.records("SELECT title, year FROM book", as: Book.self)
/// ```
/// A type that conforms to `Decodable` needs no initializer. Its properties are decoded by the names of the columns:
/// ```swift
/// struct Book: Codable, DqliteRecord {
///     var title: String
///     var year: Int?
/// }
/// ```
public protocol DqliteRecord: Sendable {
    /// Decodes a row, starting with its first column. Further columns are ignored.
    ///
    /// - Throws: ``DqliteDecodingError`` if a type cannot represent its value, or if there are too few columns.
    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError)

    /// The names that SQLite reports for the columns of a generated row, in order. For other records, this is empty.
    ///
    /// A row with these names is decoded by them, ignoring ASCII case. A result must have each name as often as here.
    static var dqliteColumnNames: [String] { get }

}

extension DqliteRecord {
    public static var dqliteColumnNames: [String] { [] }
}

/// Decodes the columns of a row in order, in a single pass over the received bytes.
public struct DqliteRowDecoder {
    @usableFromInline var cells: RowWalker
    /// The source location of the code that decodes the row, for errors.
    @usableFromInline let file: String
    @usableFromInline let line: Int
    /// The remaining cells in reverse, if the record needs another order. `cells` is then at its end.
    @usableFromInline var reordered: [DqliteCell]?

    @usableFromInline
    init(_ row: DqliteRow, file: String, line: Int) {
        self.cells = RowWalker(row)
        self.file = file
        self.line = line
    }

    /// Returns the value of the next column.
    ///
    /// - Throws: ``DqliteDecodingError`` if the type cannot represent the value, or if there are no more columns.
    @inlinable
    public mutating func decode<Value: DqliteDecodable>(
        _ type: Value.Type = Value.self
    ) throws(DqliteDecodingError) -> Value {
        guard self.cells.column < self.cells.columnCount else {
            if let cell = self.reordered?.popLast() { return try Value.decode(from: cell) }
            throw self.cells.row.columnIsMissing(for: type, file: self.file, line: self.line)
        }
        return try self.cells.decode(type, file: self.file, line: self.line)
    }

    /// Skips the next `count` columns and returns `true` if all are NULL, as for the missing row of an outer join.
    public mutating func skipNulls(_ count: Int) -> Bool {
        // Most rows have a value in the first column, and need no cell to show that.
        if count > 0, self.cells.column < self.cells.columnCount, !self.cells.nextIsNull() { return false }
        var rest: DqliteRowDecoder = self
        for _ in 0..<count where rest.nextCell()?.dataType != .null { return false }
        self = rest
        return true
    }

    private mutating func nextCell() -> DqliteCell? {
        self.cells.column < self.cells.columnCount ? self.cells.next() : self.reordered?.popLast()
    }

    /// Returns the cells of all columns that have not been decoded yet.
    mutating func remainingCells() -> [DqliteCell] {
        (self.cells.column..<self.cells.columnCount).map { _ in self.cells.next(file: self.file, line: self.line) }
    }

    /// Returns the error of a type that cannot be created from the row.
    func rejection(
        of type: Any.Type, _ reason: String? = nil, code: DqliteDecodingError.Code = .invalidRecord
    ) -> DqliteDecodingError {
        let index: Int = code == .columnCountMismatch ? self.cells.columnCount : -1
        var error = DqliteDecodingError(code, columnName: "", columnIndex: index, targetType: "\(type)", valueType: nil)
        error.file = self.file
        error.line = self.line
        error.reason = reason
        return error
    }
}

extension DqliteRow {
    /// Returns the row as a record.
    ///
    /// - Throws: ``DqliteDecodingError`` if a type cannot represent its value, or if there are too few columns.
    @inlinable
    public func decode<Record: DqliteRecord>(
        _: Record.Type = Record.self, file: String = #fileID, line: Int = #line
    ) throws(DqliteDecodingError) -> Record {
        var decoder = DqliteRowDecoder(self, file: file, line: line)
        try decoder.arrangeColumns(for: Record.self, in: nil)
        return try Record(from: &decoder)
    }
}

extension DqliteRowSequence {
    /// Decodes each row as a record.
    @inlinable
    public func decode<Record: DqliteRecord>(
        _ type: Record.Type, file: String = #fileID, line: Int = #line
    ) -> DqliteDecodedRowSequence<Record> {
        DqliteDecodedRowSequence(rows: self) { row throws(DqliteDecodingError) in
            try row.decode(type, file: file, line: line)
        }
    }
}
