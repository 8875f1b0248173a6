import DqliteLog
import DqliteProtocol
import DqliteWire

/// The bytes of a round or a base, without its parts. `schema/dqlite/backup.proto` describes them.
struct StoredObject: Sendable {
    enum Failure: Error {
        case damaged
        case newer(format: UInt32)
    }

    static let pageSize = 4096
    /// The size of a page with its number.
    static let recordSize = 4 + Self.pageSize
    /// The limit for an object that is read. The list of a million databases fits.
    static let maximumSize = 256 << 20

    private static let magic = Array("dqlitbak".utf8)
    private static let format: UInt32 = 1

    let content: BackupObject
    /// The pages that follow those of the parts.
    let rest: [UInt8]

    init(_ content: BackupObject, rest: [UInt8]) { (self.content, self.rest) = (content, rest) }

    init(bytes: [UInt8]) throws(Failure) {
        guard bytes.count >= 24, bytes.starts(with: Self.magic),
            bytes.integer(at: 12) == Self.checksum(of: bytes, from: 16)
        else { throw .damaged }
        let (format, length) = (bytes.integer(at: 8) as UInt32, bytes.integer(at: 16) as UInt64)
        // The checksum does not cover the format, so only a plausible number counts.
        guard format == Self.format else {
            throw (Self.format..<256).contains(format) ? .newer(format: format) : .damaged
        }
        guard length <= bytes.count - 24 else { throw .damaged }
        let content = bytes[24..<24 + Int(length)].withUnsafeBytes { memory in
            var reader = ProtobufReader(memory, message: BackupObject.messageName)
            return try? BackupObject(protobuf: &reader)
        }
        guard let content, (1...1 << 16).contains(content.pagesPerPart) else { throw .damaged }
        self.init(content, rest: Array(bytes[(24 + Int(length))...]))
        let pages = content.databases.reduce(0) { $0 + Int($1.storedPages) }
        guard (pages - content.partChecksums.count * Int(content.pagesPerPart)) * Self.recordSize == self.rest.count
        else { throw .damaged }
    }

    var bytes: [UInt8] {
        let message = self.content.protobufBytes()
        var bytes = Self.magic
        bytes.reserveCapacity(24 + message.count + self.rest.count)
        bytes.append(integer: Self.format)
        bytes.append(integer: UInt32(0))
        bytes.append(integer: UInt64(message.count))
        bytes += message
        bytes += self.rest
        let checksum = Self.checksum(of: bytes, from: 16)
        bytes.withUnsafeMutableBytes { $0.storeBytes(of: checksum.littleEndian, toByteOffset: 12, as: UInt32.self) }
        return bytes
    }

    static func checksum(of bytes: [UInt8], from start: Int = 0) -> UInt32 {
        bytes[start...].withUnsafeBytes { BodyChecksum($0).value }
    }
}

extension [UInt8] {
    /// Reads a little-endian integer.
    func integer<Integer: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Integer {
        self.withUnsafeBytes { Integer(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: Integer.self)) }
    }

    mutating func append(integer: some FixedWidthInteger) {
        Swift.withUnsafeBytes(of: integer.littleEndian) { self.append(contentsOf: $0) }
    }
}
