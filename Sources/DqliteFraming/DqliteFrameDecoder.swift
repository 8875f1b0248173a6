public import DqliteProtocol
public import NIOCore

/// A frame in the dqlite encoding.
@usableFromInline
package struct DqliteFrame: Sendable, Hashable {
    /// The header.
    @usableFromInline package var header: FrameHeader
    /// The body, a slice of the received bytes.
    @usableFromInline package var body: ByteBuffer

    @inlinable
    package init(header: FrameHeader, body: ByteBuffer) {
        self.header = header
        self.body = body
    }
}

/// An error in received bytes that makes it impossible to find the next frame. Close the connection after this error.
@usableFromInline
package struct FrameError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A human-readable description of the error.
    @usableFromInline package var description: String

    @usableFromInline
    init(_ description: String) { self.description = description }
}

/// Splits the received bytes into frames in the dqlite encoding.
@usableFromInline
package struct DqliteFrameDecoder: NIOSingleStepByteToMessageDecoder {
    @usableFromInline package typealias InboundOut = DqliteFrame

    @usableFromInline let maximumBodySize: Int

    /// Creates a decoder.
    ///
    /// - Parameter maximumBodySize: The maximum size of a body in bytes. If the header announces a larger body,
    ///   decoding throws a ``FrameError`` before the body is buffered.
    @inlinable
    package init(maximumBodySize: Int) { self.maximumBodySize = maximumBodySize }

    @inlinable
    package mutating func decode(buffer: inout ByteBuffer) throws -> DqliteFrame? {
        guard buffer.readableBytes >= FrameHeader.size else { return nil }
        let header = buffer.withUnsafeReadableBytes { FrameHeader($0) }
        let size = Int(header.bodyWords) * 8
        guard size <= self.maximumBodySize else {
            throw FrameError("frame of \(size) bytes exceeds the limit of \(self.maximumBodySize) bytes")
        }
        guard buffer.readableBytes >= FrameHeader.size + size else { return nil }
        buffer.moveReaderIndex(forwardBy: FrameHeader.size)
        return DqliteFrame(header: header, body: buffer.readSlice(length: size)!)
    }

    @inlinable
    package mutating func decodeLast(buffer: inout ByteBuffer, seenEOF: Bool) throws -> DqliteFrame? {
        try self.decode(buffer: &buffer)
    }
}
