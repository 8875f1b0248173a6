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
    /// The bytes before the list of the databases.
    private static let headerSize = 24

    let content: BackupObject
    /// The pages that follow those of the parts, or `nil` if only the list was read.
    let rest: [UInt8]?
    /// The position of these pages in the object.
    let offset: Int

    init(bytes: [UInt8]) throws(Failure) {
        guard bytes.count >= Self.headerSize, bytes.starts(with: Self.magic),
            bytes.integer(at: 12) == Self.checksum(of: bytes, from: 16)
        else { throw .damaged }
        let format: UInt32 = bytes.integer(at: 8)
        // The checksum does not cover the format, so only a plausible number counts.
        guard format == Self.format else {
            throw (Self.format..<256).contains(format) ? .newer(format: format) : .damaged
        }
        guard let (content, offset) = Self.list(in: bytes) else { throw .damaged }
        (self.content, self.rest, self.offset) = (content, Array(bytes[offset...]), offset)
        let pages = content.databases.reduce(0) { $0 + Int($1.storedPages) }
        guard
            (pages - content.partChecksums.count * Int(content.pagesPerPart)) * Self.recordSize == bytes.count - offset
        else { throw .damaged }
    }

    /// Returns `nil` unless the start of an object has a list that matches its own checksum. 0.4.0 has stored none.
    init?(start bytes: [UInt8]) {
        guard let (content, offset) = Self.list(in: bytes), content.listChecksum == Self.checksum(of: content) else {
            return nil
        }
        (self.content, self.rest, self.offset) = (content, nil, offset)
    }

    /// Returns where the list of an object ends, or `nil` if its first bytes do not tell.
    static func endOfList(in bytes: [UInt8]) -> Int? {
        guard bytes.count >= Self.headerSize, bytes.starts(with: Self.magic), bytes.integer(at: 8) == Self.format,
            case let length = bytes.integer(at: 16) as UInt64, length <= Self.maximumSize
        else { return nil }
        return Self.headerSize + Int(length)
    }

    private static func list(in bytes: [UInt8]) -> (BackupObject, end: Int)? {
        guard let end = Self.endOfList(in: bytes), end <= bytes.count else { return nil }
        let content = bytes[Self.headerSize..<end].withUnsafeBytes { memory in
            var reader = ProtobufReader(memory, message: BackupObject.messageName)
            return try? BackupObject(protobuf: &reader)
        }
        guard let content, (1...1 << 16).contains(content.pagesPerPart) else { return nil }
        return (content, end)
    }

    static func bytes(of content: BackupObject, rest: [UInt8]) -> [UInt8] {
        var content = content
        content.listChecksum = Self.checksum(of: content)
        let message = content.protobufBytes()
        var bytes = Self.magic
        bytes.reserveCapacity(Self.headerSize + message.count + rest.count)
        bytes.append(integer: Self.format)
        bytes.append(integer: UInt32(0))
        bytes.append(integer: UInt64(message.count))
        bytes += message
        bytes += rest
        let checksum = Self.checksum(of: bytes, from: 16)
        bytes.withUnsafeMutableBytes { $0.storeBytes(of: checksum.littleEndian, toByteOffset: 12, as: UInt32.self) }
        return bytes
    }

    private static func checksum(of content: BackupObject) -> UInt32 {
        var content = content
        content.listChecksum = 0
        return Self.checksum(of: content.protobufBytes())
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
