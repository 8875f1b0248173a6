/// A row of a result.
///
/// A row shares the memory of the received part of the result, and keeps that whole part in memory. Decoded values are
/// copies, except for values of type `ByteBuffer`.
public struct DqliteRow: Sendable {
    @usableFromInline let memory: RowMemory
    /// The offset of the row in this memory.
    let offset: Int

    /// The columns of the result.
    public var columns: DqliteColumns { self.memory.columns }

    /// Returns the row as a tuple of the given types, starting with the first column.
    ///
    /// ```swift
    /// let (id, name) = try row.decode((Int64, String?).self)
    /// ```
    /// Ignores further columns.
    ///
    /// - Throws: ``DqliteDecodingError`` if a type cannot represent its value, or if there are too few columns.
    @inlinable
    public func decode<each Value: DqliteDecodable>(
        _ type: (repeat each Value).Type = (repeat each Value).self, file: String = #fileID, line: Int = #line
    ) throws(DqliteDecodingError) -> (repeat each Value) {
        var count = 0
        for _ in repeat (each Value).self { count += 1 }
        var walker = RowWalker(self)
        guard count <= walker.columnCount else { throw self.columnIsMissing(for: type, file: file, line: line) }
        return (repeat try walker.decode((each Value).self, file: file, line: line))
    }

    /// Returns the value of the first column.
    ///
    /// - Throws: ``DqliteDecodingError`` if the type cannot represent the value, or if there are no columns.
    @inlinable
    public func decode<Value: DqliteDecodable>(
        _ type: Value.Type = Value.self, file: String = #fileID, line: Int = #line
    ) throws(DqliteDecodingError) -> Value {
        // The compiler does not always treat a tuple of one element as that element, so this function does not use the
        // tuple version.
        var walker = RowWalker(self)
        guard walker.columnCount > 0 else { throw self.columnIsMissing(for: type, file: file, line: line) }
        return try walker.decode(type, file: file, line: line)
    }

    /// Returns the error of a type that needs more columns.
    @usableFromInline
    func columnIsMissing<Value>(for type: Value.Type, file: String, line: Int) -> DqliteDecodingError {
        self.memory.columnIsMissing(for: type, file: file, line: line)
    }

    /// The cell of the first column with this name.
    ///
    /// - Throws: ``DqliteDecodingError`` if there is no such column.
    public subscript(name: String, file file: String = #fileID, line line: Int = #line) -> DqliteCell {
        get throws(DqliteDecodingError) {
            guard let index = self.columns.index(of: name) else {
                throw DqliteDecodingError(
                    .noSuchColumn, columnName: name, columnIndex: -1, targetType: "", valueType: nil, file: file,
                    line: line)
            }
            return self[index]
        }
    }
}

extension DqliteRow: RandomAccessCollection {
    public var startIndex: Int { 0 }
    public var endIndex: Int { self.memory.columnCount }

    /// The cell in the column with the given index. Finding it takes linear time, because cells have different sizes.
    /// To read all cells of a wide row, iterate over the row.
    ///
    /// If there is no such column, the cell contains NULL, and decoding it throws.
    public subscript(position: Int) -> DqliteCell {
        guard self.indices.contains(position) else {
            return DqliteCell(memory: self.memory, columnIndex: position, content: .null, file: #fileID, line: #line)
        }
        var walker = RowWalker(self)
        for _ in 0..<position { _ = walker.next() }
        return walker.next()
    }

    /// Returns the cells of a row in order, each in constant time.
    public struct Iterator: IteratorProtocol, Sendable {
        // This is safe because the walker only reads the memory of the row, which it keeps alive.
        nonisolated(unsafe) fileprivate var walker: RowWalker

        /// Returns the next cell, or `nil` after the last one.
        public mutating func next() -> DqliteCell? {
            self.walker.column < self.walker.columnCount ? self.walker.next() : nil
        }
    }

    /// Returns an iterator over the cells.
    public func makeIterator() -> Iterator { Iterator(walker: RowWalker(self)) }

    /// Returns the results of calling `transform` with each cell, in linear time.
    @inlinable
    public func map<Value, Failure>(_ transform: (DqliteCell) throws(Failure) -> Value) throws(Failure) -> [Value] {
        // The method of `Collection` would use the subscript.
        var values: [Value] = []
        values.reserveCapacity(self.count)
        for cell in self { values.append(try transform(cell)) }
        return values
    }
}
