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
    private static let formats: ClosedRange<UInt32> = 1...2
    /// The bytes before the list of the databases.
    private static let headerSize = 24

    let content: BackupObject
    let blocks: [PageBlock]
    /// The stored size of each part, and then that of the pages in the object itself.
    let partSizes: [Int]
    /// The blocks that follow those of the parts, or `nil` if only the list was read.
    private(set) var rest: [UInt8]?
    /// The position of these blocks in the object.
    let offset: Int

    init(bytes: [UInt8]) throws(Failure) {
        guard bytes.count >= Self.headerSize, bytes.starts(with: Self.magic),
            bytes.integer(at: 12) == Self.checksum(of: bytes, from: 16)
        else { throw .damaged }
        let format: UInt32 = bytes.integer(at: 8)
        // The checksum does not cover the format, so only a plausible number counts.
        if format > Self.formats.upperBound, format < 256 { throw .newer(format: format) }
        guard let list = Self(list: bytes), list.partSizes.last == bytes.count - list.offset else { throw .damaged }
        self = list
        self.rest = Array(bytes[list.offset...])
    }

    /// Returns `nil` unless the start of an object has a list that matches its own checksum. 0.4.0 has stored none.
    init?(start bytes: [UInt8]) {
        guard let list = Self(list: bytes), list.content.listChecksum == Self.checksum(of: list.content) else {
            return nil
        }
        self = list
    }

    private init?(list bytes: [UInt8]) {
        guard let end = Self.endOfList(in: bytes), end <= bytes.count else { return nil }
        let content = bytes[Self.headerSize..<end].withUnsafeBytes { memory in
            var reader = ProtobufReader(memory, message: BackupObject.messageName)
            return try? BackupObject(protobuf: &reader)
        }
        guard let content, let blocks = content.blocks, bytes.integer(at: 8) == Self.format(of: content) else {
            return nil
        }
        var partSizes = [Int](repeating: 0, count: content.partChecksums.count + 1)
        for block in blocks { partSizes[block.part] = block.range.upperBound }
        self.content = content
        self.blocks = blocks
        self.partSizes = partSizes
        self.offset = end
    }

    private static func format(of content: BackupObject) -> UInt32 { content.blockSizes.isEmpty ? 1 : 2 }

    /// Returns where the list of an object ends, or `nil` if its first bytes do not tell.
    static func endOfList(in bytes: [UInt8]) -> Int? {
        guard bytes.count >= Self.headerSize, bytes.starts(with: Self.magic),
            Self.formats.contains(bytes.integer(at: 8) as UInt32),
            case let length = bytes.integer(at: 16) as UInt64, length <= Self.maximumSize
        else { return nil }
        return Self.headerSize + Int(length)
    }

    static func bytes(of content: BackupObject, rest: [UInt8]) -> [UInt8] {
        var content = content
        // Without a compressed block, the object needs only the first format.
        if content.blocks?.contains(where: \.isCompressed) == false { content.blockSizes = [] }
        content.listChecksum = Self.checksum(of: content)
        let message = content.protobufBytes()
        var bytes = Self.magic
        bytes.reserveCapacity(Self.headerSize + message.count + rest.count)
        bytes.append(integer: Self.format(of: content))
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
        bytes[start...].withUnsafeBytes { CRC32C($0).value }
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
