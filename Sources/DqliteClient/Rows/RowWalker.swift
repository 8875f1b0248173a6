import DqliteProtocol
import DqliteWire

/// Returns the cells of a valid row in order, without allocating memory.
@usableFromInline
struct RowWalker {
    @usableFromInline let row: DqliteRow
    @usableFromInline let columnCount: Int
    private let encoding: WireEncoding?
    /// The address of the row, unless it is in a received part. ``row`` keeps the memory alive.
    private let written: UnsafeRawPointer?
    /// The offset of the next value in a received part.
    private var offset: Int
    @usableFromInline private(set) var column = 0

    @usableFromInline
    init(_ row: DqliteRow) {
        self.row = row
        self.columnCount = row.memory.columnCount
        self.encoding = row.memory.encoding
        self.written = self.encoding == nil ? row.memory.writtenRows + row.offset : nil
        self.offset = row.offset
        // A row starts with the types of its values, with 4 bits each, padded to whole words.
        if self.encoding == .dqlite { self.offset += roundedUpToWord((self.columnCount + 1) / 2) }
    }

    /// Returns the next cell. Call this only if there is one.
    @usableFromInline
    mutating func next(file: String = #fileID, line: Int = #line) -> DqliteCell {
        let (row, column) = (self.row, self.column)
        precondition(column < self.columnCount, "the row has \(self.columnCount) columns")
        let content =
            if let encoding = self.encoding {
                self.receivedContent(encoding)
            } else {
                withExtendedLifetime(row) {
                    let start = row.memory.writtenRows
                    return DqliteCell.Content(CellRow(at: start + row.offset).value(in: column), in: start)
                }
            }
        self.column = column + 1
        return DqliteCell(memory: row.memory, columnIndex: column, content: content, file: file, line: line)
    }

    /// Returns the value of the next cell. Call this only if there is one.
    @inlinable
    mutating func decode<Value: DqliteDecodable>(
        _: Value.Type, file: String, line: Int
    ) throws(DqliteDecodingError) -> Value {
        // The most frequent types need no cell, whose references take more time than the value.
        if Value.self == String.self, let text = self.nextText() { return unsafeBitCast(text, to: Value.self) }
        if Value.self == Int64.self || Value.self == Int.self && Int.bitWidth == 64, let integer = self.nextInteger() {
            return unsafeBitCast(integer, to: Value.self)
        }
        return try Value.decode(from: self.next(file: file, line: line))
    }

    /// Returns the next value if it is an INTEGER from a node in the same process. Otherwise, does not advance.
    @usableFromInline
    mutating func nextInteger() -> Int64? {
        guard let written, case .integer(let value) = CellRow(at: written).value(in: self.column) else { return nil }
        self.column &+= 1
        return value
    }

    /// Does the same for valid TEXT.
    @usableFromInline
    mutating func nextText() -> String? {
        guard let written, case .text(let bytes) = CellRow(at: written).value(in: self.column),
            let text = String(validatedUTF8: bytes)
        else { return nil }
        self.column &+= 1
        return text
    }

    /// Returns the content of the next cell of a received part.
    private mutating func receivedContent(_ encoding: WireEncoding) -> DqliteCell.Content {
        self.row.memory.withBytes { bytes in
            do throws(WireError) {
                return DqliteCell.Content(try self.value(in: bytes, encoding), in: bytes.baseAddress!)
            } catch {
                preconditionFailure("the row was validated when it arrived: \(error)")
            }
        }
    }

    /// Returns the next value of a received part.
    private mutating func value(
        in bytes: UnsafeRawBufferPointer, _ encoding: WireEncoding
    ) throws(WireError) -> ValueView {
        let rest = UnsafeRawBufferPointer(rebasing: bytes[self.offset...])
        switch encoding {
        case .dqlite:
            let types = bytes[self.row.offset + self.column / 2]
            var reader = WordReader(rest, message: "RowsResponse")
            let value = try ValueView(dqlite: &reader, typeCode: self.column % 2 == 0 ? types & 0xf : types >> 4)
            self.offset += reader.offset
            return value
        case .protobuf:
            var reader = ProtobufReader(rest, message: "RowsResponse")
            while let key = try reader.nextKey() {
                if key == RowsResponse.ProtobufKey.values { break }
                try reader.skip(key)
            }
            var value = try reader.nested("Value")
            self.offset += reader.offset
            return try ValueView(protobuf: &value)
        }
    }
}

extension DqliteCell.Content {
    /// Creates the content of a cell from a value that points into the memory of the row.
    @inline(__always)
    fileprivate init(_ value: ValueView, in memory: UnsafeRawPointer) {
        func range(_ bytes: UnsafeRawBufferPointer) -> Range<Int> {
            guard let start = bytes.baseAddress, !bytes.isEmpty else { return 0..<0 }
            let offset = start - memory
            return offset..<offset + bytes.count
        }
        switch value {
        case .null: self = .null
        case .integer(let value), .unixTime(let value): self = .integer(value)
        case .real(let value): self = .real(value)
        case .text(let bytes): self = .text(range(bytes))
        case .blob(let bytes): self = .blob(range(bytes))
        case .boolean(let value): self = .integer(value ? 1 : 0)
        // dqlite sends NULL in a date column as an empty string. go-dqlite converts it back in the same way.
        case .iso8601(let bytes): self = bytes.isEmpty ? .null : .text(range(bytes))
        }
    }
}
