import DqliteFraming
import DqliteLog
import DqliteProtocol
import DqliteWire
import NIOCore

/// A message that is stored in a file of its own. Bytes 12 to 15 contain the checksum of the whole file, which is
/// computed as if these bytes were zero.
protocol SealedRecord: DqliteMessage {
    var checksum: UInt32 { get set }
}

extension NodeIdentity: SealedRecord {}
extension InstallationRecord: SealedRecord {}

extension SealedRecord {
    /// Encodes the record with its checksum, which also covers the messages that follow it.
    func sealedBytes(followedBy others: [any DqliteMessage] = []) throws(WireEncodingError) -> [UInt8] {
        var rest: [UInt8] = []
        for other in others { rest += try other.dqliteBytes() }
        var record = self
        record.checksum = 0
        record.checksum = CRC32C.checksum(try record.dqliteBytes() + rest)
        return try record.dqliteBytes() + rest
    }

    /// Decodes a record, and verifies its checksum.
    init(sealed bytes: [UInt8]) throws(WireError) {
        self = try ByteBuffer(bytes: bytes).dqliteMessage()
        var unsealed = bytes
        unsealed.replaceSubrange(12..<16, with: [0, 0, 0, 0])
        guard self.checksum == CRC32C.checksum(unsealed) else {
            throw WireError(.invalidValue, offset: 12, message: Self.messageName)
        }
    }
}
