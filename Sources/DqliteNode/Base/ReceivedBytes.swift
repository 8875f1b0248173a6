import NIOCore

extension ByteBuffer {
    /// Appends received bytes, and frees the memory of bytes that were already read.
    mutating func receive(_ bytes: ByteBuffer) {
        guard self.readableBytes > 0 else {
            self = bytes
            return
        }
        // Otherwise, a buffer that is never completely empty would grow forever.
        if self.readerIndex > 0 { self.discardReadBytes() }
        self.writeImmutableBuffer(bytes)
    }
}
