import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// A response in the protobuf encoding. Only its header is decoded.
struct ResponseEnvelope: Hashable {
    var header: ResponseHeader
    /// The body, as a slice of the envelope.
    var body: ByteBuffer
    /// The size of the envelope in bytes, including its length prefix.
    var wireSize: Int

    var requestID: UInt64 { self.header.requestID }
    /// The kind of the body, or `nil` if this client does not know it.
    var kind: ResponseKind? { self.header.kind }

    /// Parses an envelope.
    ///
    /// - Throws: ``WireError`` if the envelope is malformed.
    init(_ envelope: ByteBuffer) throws(WireError) {
        self.header = try envelope.withReadableMemory { bytes throws(WireError) in
            var reader = ProtobufReader(bytes, message: Response.messageName)
            return try ResponseHeader(protobuf: &reader)
        }
        let body = self.header.body
        self.body = envelope.getSlice(at: envelope.readerIndex + body.lowerBound, length: body.count)!
        self.wireSize = lengthDelimitedSize(envelope.readableBytes)
    }

    /// Returns `true` if another part follows this Rows response. Skips the values without decoding them.
    func rowsHaveMore() throws(WireError) -> Bool {
        try self.body.withReadableMemory { bytes throws(WireError) in
            var reader = ProtobufReader(bytes, message: RowsResponse.messageName)
            var more = self.header.more
            while let key = try reader.nextKey() {
                if key == RowsResponse.ProtobufKey.more {
                    if try reader.varint() != 0 { more = true }
                } else {
                    try reader.skip(key)
                }
            }
            return more
        }
    }
}
