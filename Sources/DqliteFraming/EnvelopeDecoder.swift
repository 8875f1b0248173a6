public import NIOCore

/// Splits the received bytes into envelopes in the protobuf encoding, and removes their length prefixes.
@usableFromInline
package struct EnvelopeDecoder: NIOSingleStepByteToMessageDecoder {
    @usableFromInline package typealias InboundOut = ByteBuffer

    @usableFromInline let maximumSize: Int

    /// Creates a decoder.
    ///
    /// - Parameter maximumSize: The maximum size of an envelope in bytes. If the length is larger, decoding throws a
    ///   ``FrameError`` before the envelope is buffered.
    @inlinable
    package init(maximumSize: Int) { self.maximumSize = maximumSize }

    @inlinable
    package mutating func decode(buffer: inout ByteBuffer) throws -> ByteBuffer? {
        var size: UInt64 = 0
        var prefix = 0
        while true {
            // Four bytes can represent lengths up to 2^28 - 1, which is above the highest limit that can be configured.
            guard prefix < 4 else { throw FrameError("the length of an envelope takes more than 4 bytes") }
            guard let byte = buffer.getInteger(at: buffer.readerIndex + prefix, as: UInt8.self) else { return nil }
            size |= UInt64(byte & 0x7f) << UInt64(7 * prefix)
            prefix += 1
            if byte < 0x80 { break }
        }
        guard size <= UInt64(self.maximumSize) else {
            throw FrameError("envelope of \(size) bytes exceeds the limit of \(self.maximumSize) bytes")
        }
        guard buffer.readableBytes >= prefix + Int(size) else { return nil }
        buffer.moveReaderIndex(forwardBy: prefix)
        return buffer.readSlice(length: Int(size))!
    }

    @inlinable
    package mutating func decodeLast(buffer: inout ByteBuffer, seenEOF: Bool) throws -> ByteBuffer? {
        try self.decode(buffer: &buffer)
    }
}
