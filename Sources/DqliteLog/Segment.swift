internal import DqliteProtocol
internal import DqliteWire

/// A file with a part of the log.
struct Segment: Sendable {
    static let headerSize = 64
    /// The name of the file that becomes the next segment.
    static let spareName = "spare"

    let number: UInt64
    let size: Int
    /// The offset at which the records end.
    var end: Int

    var name: String { Self.name(self.number) }

    static func name(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return "segment-" + String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Returns the number of the segment with this file name, or `nil` if the file is not a segment.
    static func number(_ name: String) -> UInt64? {
        guard name.hasPrefix("segment-"), let number = UInt64(name.dropFirst(8), radix: 16), name == Self.name(number)
        else { return nil }
        return number
    }
}

/// A structure that starts with a magic number, a format version, and a checksum of the whole structure.
protocol Sealed: DqliteMessage {
    var checksum: UInt32 { get set }
}

extension SegmentHeader: Sealed {}

extension Sealed {
    /// Returns the encoded structure, including its checksum.
    func sealedBytes() -> [UInt8] {
        var copy = self
        copy.checksum = 0
        // All fields are numbers, so encoding cannot fail.
        guard let bytes = try? copy.dqliteBytes() else {
            preconditionFailure("a structure of numbers must be encodable")
        }
        copy.checksum = CRC32C.checksum(bytes)
        return (try? copy.dqliteBytes()) ?? bytes
    }

    /// Decodes a structure. Returns `nil` if the bytes are not such a structure or do not match its checksum.
    init?(sealed bytes: UnsafeRawBufferPointer) {
        var reader = WordReader(bytes, message: Self.messageName)
        guard let value = try? Self(dqlite: &reader, revision: 0) else { return nil }
        guard value.sealedBytes().elementsEqual(bytes.prefix(reader.offset)) else { return nil }
        self = value
    }
}
