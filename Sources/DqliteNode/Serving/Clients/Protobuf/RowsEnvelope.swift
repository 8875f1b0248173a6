import DqliteProtocol
import DqliteWire
import NIOCore

/// The envelope of a Rows response. It is written in front of an existing body, because its lengths depend on the size
/// of the body.
struct RowsEnvelope {
    let requestID: UInt64
    /// The `applied_index` of the envelope, or zero to omit it.
    var appliedIndex: UInt64 = 0
    /// The source of the `commit_index`, or `nil` to omit it.
    var newest: NewestIndex?

    /// The size of the varint with the commit index. It is padded, because the size of the envelope must be known
    /// before the rows are read, and the index is known only afterwards.
    private static let commitIndexSize = 9

    /// The number of bytes to keep free in front of a body: 5 for each of the two lengths, 11 each for the request ID
    /// and the applied index, 10 for the commit index, 2 for the key of the body, and 4 spare bytes.
    static let headroom = 48

    private func innerSize(bodySize: Int) -> Int {
        varintSize(UInt64(Response.ProtobufKey.requestID)) + varintSize(self.requestID)
            + (self.appliedIndex == 0 ? 0 : 1 + varintSize(self.appliedIndex))
            + (self.newest == nil ? 0 : 1 + Self.commitIndexSize)
            + varintSize(UInt64(Response.ProtobufKey.rows)) + lengthDelimitedSize(bodySize)
    }

    /// Returns the size of the envelope, including its body and its length prefix.
    func size(bodySize: Int) -> Int { lengthDelimitedSize(self.innerSize(bodySize: bodySize)) }

    /// Returns the size of the largest body whose envelope has at most `size` bytes, or a negative number if not even
    /// an empty body fits.
    func largestBody(in size: Int) -> Int {
        var bodySize = size - 4 - varintSize(self.requestID)
        while bodySize >= 0, self.size(bodySize: bodySize) > size { bodySize -= 1 }
        return max(-1, bodySize)
    }

    /// Writes the envelope into the ``headroom`` bytes at the start of the buffer, and moves the reader index to its
    /// beginning.
    func write(to buffer: inout ByteBuffer) {
        let bodySize = buffer.readableBytes - Self.headroom
        let inner = self.innerSize(bodySize: bodySize)
        let start = Self.headroom - (lengthDelimitedSize(inner) - bodySize)
        buffer.withUnsafeMutableReadableBytes { memory in
            var writer = ProtobufWriter(UnsafeMutableRawBufferPointer(rebasing: memory[start..<Self.headroom]))
            writer.varint(UInt64(inner))
            writer.varint(self.requestID, key: Response.ProtobufKey.requestID)
            if let index = self.newest?.value {
                // Write a number that needs all bytes, and then remove its highest bit.
                writer.varint(index | 1 << 62, key: Response.ProtobufKey.commitIndex)
                memory[start + writer.count - 1] &= 0x3f
            }
            if self.appliedIndex != 0 { writer.varint(self.appliedIndex, key: Response.ProtobufKey.appliedIndex) }
            writer.varint(UInt64(bodySize), key: Response.ProtobufKey.rows)
        }
        buffer.moveReaderIndex(forwardBy: start)
    }
}
