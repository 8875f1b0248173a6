import DqliteProtocol
import DqliteWire

/// Returns the cells of a valid row in order, without allocating memory.
@usableFromInline
struct RowWalker {
    @usableFromInline let row: DqliteRow
    @usableFromInline let columnCount: Int
    private let encoding: WireEncoding?
    /// All bytes of the row's memory, which ``row`` keeps alive.
    @usableFromInline let bytes: UnsafeRawBufferPointer
    /// The offset of the next value in a received part.
    private var offset: Int
    @usableFromInline private(set) var column = 0

    @usableFromInline
    init(_ row: DqliteRow) {
        self.row = row
        self.columnCount = row.memory.columnCount
        self.encoding = row.memory.encoding
        self.bytes = row.memory.withBytes { $0 }
        self.offset = row.offset
        // A row starts with the types of its values, with 4 bits each, padded to whole words.
        if self.encoding == .dqlite { self.offset += roundedUpToWord((self.columnCount + 1) / 2) }
    }

    /// Returns the next cell. Call this only if there is one.
    @usableFromInline
    mutating func next(file: String = #fileID, line: Int = #line) -> DqliteCell {
        let (column, content) = (self.column, self.nextContent())
        return DqliteCell(memory: self.row.memory, columnIndex: column, content: content, file: file, line: line)
    }

    /// Returns the value of the next cell. Call this only if there is one.
    @inlinable
    mutating func decode<Value: DqliteDecodable>(
        _: Value.Type, file: String, line: Int
    ) throws(DqliteDecodingError) -> Value {
        let (column, content) = (self.column, self.nextContent())
        return try content.decode(in: self.bytes) {
            DqliteCell(memory: self.row.memory, columnIndex: column, content: content, file: file, line: line)
        }
    }

    /// Returns the content of the next cell. Call this only if there is one.
    @usableFromInline
    mutating func nextContent() -> DqliteCell.Content {
        precondition(self.column < self.columnCount, "the row has \(self.columnCount) columns")
        defer { self.column &+= 1 }
        if let encoding { return self.receivedContent(encoding) }
        let start = self.bytes.baseAddress!
        return DqliteCell.Content(CellRow(at: start + self.row.offset).value(in: self.column), in: start)
    }

    mutating func nextIsNull() -> Bool {
        let (column, offset) = (self.column, self.offset)
        defer { (self.column, self.offset) = (column, offset) }
        if case .null = self.nextContent() { return true }
        return false
    }

    /// Moves forward to a column, without decoding the values before it if their sizes are known.
    mutating func skip(to column: Int) {
        guard column > self.column else { return }
        switch self.encoding {
        case nil: self.column = column
        case .dqlite?: while self.column < column { _ = self.nextContent() }
        case .protobuf?:
            var reader = ProtobufReader(
                UnsafeRawBufferPointer(rebasing: self.bytes[self.offset...]), message: "RowsResponse")
            do throws(WireError) {
                while self.column < column, let key = try reader.nextKey() {
                    try reader.skip(key)
                    if key == RowsResponse.ProtobufKey.values { self.column &+= 1 }
                }
            } catch {
                preconditionFailure("the row was validated when it arrived: \(error)")
            }
            self.offset += reader.offset
        }
    }

    /// Returns the contents of all cells that are left.
    mutating func remainingContents() -> [DqliteCell.Content] {
        let remaining = self.columnCount - self.column
        return Array(unsafeUninitializedCapacity: remaining) { contents, count in
            for index in 0..<remaining { contents.initializeElement(at: index, to: self.nextContent()) }
            count = remaining
        }
    }

    /// Returns the content of the next cell of a received part.
    private mutating func receivedContent(_ encoding: WireEncoding) -> DqliteCell.Content {
        do throws(WireError) {
            return DqliteCell.Content(try self.value(in: self.bytes, encoding), in: self.bytes.baseAddress!)
        } catch {
            preconditionFailure("the row was validated when it arrived: \(error)")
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
    /// Returns the value of the cell with this content, whose memory has these bytes.
    @inlinable @inline(__always)
    func decode<Value: DqliteDecodable>(
        in bytes: UnsafeRawBufferPointer, cell: () -> DqliteCell
    ) throws(DqliteDecodingError) -> Value {
        // The most frequent types need no cell, whose references take more time than the value.
        @inline(__always) func isValue<Plain>(_: Plain.Type) -> Bool {
            Value.self == Plain.self || Value.self == Plain?.self
        }
        @inline(__always) func cast<Plain>(_ value: Plain) -> Value {
            Value.self == Plain.self
                ? unsafeBitCast(value, to: Value.self) : unsafeBitCast(value as Plain?, to: Value.self)
        }
        switch self {
        case .integer(let value) where isValue(Int64.self): return cast(value)
        case .integer(let value) where isValue(Int.self) && Int.bitWidth == 64: return cast(Int(value))
        case .integer(let value) where isValue(Bool.self) && (value == 0 || value == 1): return cast(value == 1)
        case .real(let value) where isValue(Double.self): return cast(value)
        case .text(let range) where isValue(String.self):
            if let text = Self.text(range, in: bytes) { return cast(text) }
        default: break
        }
        return try Value.decode(from: cell())
    }

    @usableFromInline
    static func text(_ range: Range<Int>, in bytes: UnsafeRawBufferPointer) -> String? {
        String(validatedUTF8: UnsafeRawBufferPointer(rebasing: bytes[range]))
    }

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
