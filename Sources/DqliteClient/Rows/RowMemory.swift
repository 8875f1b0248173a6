import DqliteProtocol
import NIOCore

/// The memory of a result, or of a part of it.
///
/// All rows and cells refer to this object, so that copying them is fast. The result of a short read of a node in the
/// same process needs no other allocation, because such a read takes only a few microseconds.
///
/// @unchecked: only `hasIterator` changes after the initializer, and a program may create only one iterator.
package struct RowMemory: @unchecked Sendable {
    private struct Header {
        let columns: DqliteColumns
        let columnCount: Int
        /// The encoding of a received part, or `nil` for rows that a `CellRowsWriter` has written.
        let encoding: WireEncoding?
        /// A received part, or `nil` if the rows follow this header.
        let part: ByteBuffer?
        /// The size of the rows that follow this header, in bytes.
        let size: Int
        /// Whether the program has begun to read the rows that follow this header.
        var hasIterator = false
    }

    private let buffer: ManagedBuffer<Header, UInt64>

    /// Copies rows that a `CellRowsWriter` has written.
    package init(columns: DqliteColumns, rows: UnsafeRawBufferPointer) {
        self.buffer = ManagedBuffer.create(minimumCapacity: rows.count / 8) { _ in
            Header(columns: columns, columnCount: columns.count, encoding: nil, part: nil, size: rows.count)
        }
        guard let source = rows.baseAddress, !rows.isEmpty else { return }
        self.buffer.withUnsafeMutablePointerToElements { words in
            UnsafeMutableRawPointer(words).copyMemory(from: source, byteCount: rows.count)
        }
    }

    /// Creates the memory of a part that a connection has received.
    init(columns: DqliteColumns, part: ByteBuffer, encoding: WireEncoding) {
        self.buffer = ManagedBuffer.create(minimumCapacity: 0) { _ in
            Header(columns: columns, columnCount: columns.count, encoding: encoding, part: part, size: 0)
        }
    }

    /// The memory as an object, for code that does not know this type.
    package var object: AnyObject { self.buffer }

    /// Restores the memory from its ``object``.
    package init(object: AnyObject) { self.buffer = unsafeDowncast(object, to: ManagedBuffer<Header, UInt64>.self) }

    var columns: DqliteColumns { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.columns } }
    var columnCount: Int { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.columnCount } }
    var encoding: WireEncoding? { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.encoding } }

    /// Calls `body` with all bytes.
    @inline(__always)
    func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.buffer.withUnsafeMutablePointers { header, words in
            if header.pointee.part != nil { return header.pointee.part!.withUnsafeReadableBytes(body) }
            return body(UnsafeRawBufferPointer(start: words, count: header.pointee.size))
        }
    }

    /// The address of the rows that a `CellRowsWriter` has written. It is valid as long as this memory exists.
    var writtenRows: UnsafeRawPointer { self.buffer.withUnsafeMutablePointerToElements { UnsafeRawPointer($0) } }

    /// Calls `body` with the bytes in a range.
    @inline(__always)
    func withBytes<Result>(in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.withBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// Returns the bytes in a range. Received bytes are not copied.
    func slice(_ range: Range<Int>) -> ByteBuffer {
        guard let part = self.buffer.withUnsafeMutablePointerToHeader({ $0.pointee.part }) else {
            return self.withBytes(in: range) { ByteBuffer(bytes: $0) }
        }
        return part.getSlice(at: part.readerIndex + range.lowerBound, length: range.count)!
    }

    /// Returns the iterator of a complete result, or `nil` if another one was created before, like ``RowSource``.
    func makeIterator() -> Iterator? {
        self.buffer.withUnsafeMutablePointerToHeader { header in
            defer { header.pointee.hasIterator = true }
            return header.pointee.hasIterator ? nil : Iterator(memory: self)
        }
    }

    /// Returns the rows of a complete result, which a `CellRowsWriter` has written.
    struct Iterator {
        private let memory: RowMemory
        /// The offset of the next row.
        private var offset = 0
        private let rows: UnsafeRawBufferPointer

        fileprivate init(memory: RowMemory) { (self.memory, self.rows) = (memory, memory.withBytes { $0 }) }

        @inline(__always)
        mutating func next() -> DqliteRow? {
            let start = self.offset
            guard start < self.rows.count, let rows = self.rows.baseAddress else { return nil }
            self.offset += CellRow(at: rows + start).size
            return DqliteRow(memory: self.memory, offset: start)
        }
    }
}
