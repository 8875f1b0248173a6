import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// Parses the parts of a result into rows. It validates each row completely before returning it.
struct RowReader {
    let encoding: WireEncoding
    /// The columns, or `nil` before the first part.
    private(set) var columns: DqliteColumns?
    private var part = ByteBuffer()
    /// The memory of the part, or `nil` before the first part and after the last row.
    private var memory: RowMemory?
    private var offset = 0
    private let wantsDeclaredTypes: Bool

    init(encoding: WireEncoding, wantsDeclaredTypes: Bool = false) {
        self.encoding = encoding
        self.wantsDeclaredTypes = wantsDeclaredTypes
    }

    /// Continues with the first row of the next part.
    mutating func begin(_ part: ByteBuffer) throws(WireError) {
        let encoding = self.encoding
        let known = self.columns?.count
        let (names, offset) = try part.withReadableMemory { bytes throws(WireError) -> ([String]?, Int) in
            let cursor =
                switch encoding {
                case .dqlite: try RowCursor(dqlite: bytes)
                case .protobuf: try RowCursor(protobuf: bytes, columnCount: known)
                }
            if let known {
                guard cursor.columnCount == known else {
                    throw WireError(.invalidValue, offset: 0, message: "RowsResponse")
                }
                return (nil, cursor.offset)
            }
            var names: [String] = []
            try RowCursor.forEachColumnName(in: bytes, encoding: encoding) { name in
                names.append(String(decoding: name, as: UTF8.self))
            }
            return (names, cursor.offset)
        }
        let types = try self.declaredTypes(in: part, size: offset, count: names?.count)
        let columns = self.columns ?? DqliteColumns(names: names ?? [], declaredTypes: types)
        self.columns = columns
        self.part = part
        self.memory = RowMemory(columns: columns, part: part, encoding: encoding)
        self.offset = offset
    }

    /// Returns the declared types in the first `size` bytes of the first part, or `nil` unless each column has one.
    private func declaredTypes(in part: ByteBuffer, size: Int, count: Int?) throws(WireError) -> [String]? {
        guard self.wantsDeclaredTypes, count != nil, self.encoding == .protobuf else { return nil }
        let types = try part.getSlice(at: part.readerIndex, length: size)?.protobufMessage(RowsResponse.self)
            .declaredTypes
        return types?.count == count ? types : nil
    }

    /// Returns the next row of this part, or `nil` at its end.
    mutating func next() throws(WireError) -> DqliteRow? {
        guard let memory = self.memory else { return nil }
        let (encoding, start) = (self.encoding, self.offset)
        let end = try self.part.withReadableMemory { bytes throws(WireError) -> Int? in
            var cursor = try RowCursor(
                resuming: bytes, encoding: encoding, columnCount: memory.columnCount, offset: start)
            guard try cursor.nextRow() else { return nil }
            try cursor.skipRow()
            return cursor.offset
        }
        guard let end else {
            self.part = ByteBuffer()
            self.memory = nil
            return nil
        }
        self.offset = end
        return DqliteRow(memory: memory, offset: start)
    }
}
