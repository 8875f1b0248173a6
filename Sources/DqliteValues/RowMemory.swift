public import DqliteProtocol
public import NIOCore

/// The memory of a result, or of a part of it.
///
/// All rows and cells refer to this object, so that copying them is fast. The result of a short read of a node in the
/// same process needs no other allocation, because such a read takes only a few microseconds. The
/// accessors are inlinable, because `DqliteClient` calls them for every cell.
///
/// @unchecked: only `hasIterator` changes after the initializer, and a program may create only one iterator.
@usableFromInline
package struct RowMemory: @unchecked Sendable {
    @usableFromInline
    struct Header {
        @usableFromInline let columns: DqliteColumns
        @usableFromInline let columnCount: Int
        /// The encoding of a received part, or `nil` for rows that a `CellRowsWriter` has written.
        @usableFromInline let encoding: WireEncoding?
        /// A received part, or `nil` if the rows follow this header.
        @usableFromInline let part: ByteBuffer?
        /// The size of the rows that follow this header, in bytes.
        @usableFromInline let size: Int
        /// Whether the program has begun to read the rows that follow this header.
        @usableFromInline var hasIterator = false
    }

    @usableFromInline let buffer: ManagedBuffer<Header, UInt64>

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
    package init(columns: DqliteColumns, part: ByteBuffer, encoding: WireEncoding) {
        self.buffer = ManagedBuffer.create(minimumCapacity: 0) { _ in
            Header(columns: columns, columnCount: columns.count, encoding: encoding, part: part, size: 0)
        }
    }

    /// The memory as an object, for code that does not know this type.
    package var object: AnyObject { self.buffer }

    /// Restores the memory from its ``object``.
    package init(object: AnyObject) { self.buffer = unsafeDowncast(object, to: ManagedBuffer<Header, UInt64>.self) }

    @inlinable
    package var columns: DqliteColumns { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.columns } }

    @inlinable
    package var columnCount: Int { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.columnCount } }

    @inlinable
    package var encoding: WireEncoding? { self.buffer.withUnsafeMutablePointerToHeader { $0.pointee.encoding } }

    /// Calls `body` with all bytes.
    @inlinable @inline(__always)
    package func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.buffer.withUnsafeMutablePointers { header, words in
            if header.pointee.part != nil { return header.pointee.part!.withUnsafeReadableBytes(body) }
            return body(UnsafeRawBufferPointer(start: words, count: header.pointee.size))
        }
    }

    /// The address of the rows that a `CellRowsWriter` has written. It is valid as long as this memory exists.
    @inlinable
    package var writtenRows: UnsafeRawPointer {
        self.buffer.withUnsafeMutablePointerToElements { UnsafeRawPointer($0) }
    }

    /// Calls `body` with the bytes in a range.
    @inlinable @inline(__always)
    package func withBytes<Result>(in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.withBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// Returns the bytes in a range. Received bytes are not copied.
    package func slice(_ range: Range<Int>) -> ByteBuffer {
        guard let part = self.buffer.withUnsafeMutablePointerToHeader({ $0.pointee.part }) else {
            return self.withBytes(in: range) { ByteBuffer(bytes: $0) }
        }
        return part.getSlice(at: part.readerIndex + range.lowerBound, length: range.count)!
    }

    /// Returns `true` only for the first call, because a program may read the rows only once.
    @inlinable
    package func claimIterator() -> Bool {
        self.buffer.withUnsafeMutablePointerToHeader { header in
            defer { header.pointee.hasIterator = true }
            return !header.pointee.hasIterator
        }
    }

    /// Returns the error of a type that needs more columns.
    package func columnIsMissing<Value>(for type: Value.Type, file: String, line: Int) -> DqliteDecodingError {
        DqliteDecodingError(
            .columnCountMismatch, columnName: "", columnIndex: self.columnCount, targetType: "\(type)",
            valueType: nil, file: file, line: line)
    }
}
