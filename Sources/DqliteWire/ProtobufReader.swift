/// Reads the protobuf encoding from memory that it does not own. Do not use the reader after that memory is freed.
///
/// Each read is checked against the remaining bytes. No read traps or allocates memory for an unchecked length.
public struct ProtobufReader {
    @usableFromInline var position: UnsafeRawPointer
    @usableFromInline let start: UnsafeRawPointer
    @usableFromInline let end: UnsafeRawPointer
    @usableFromInline let message: StaticString
    @usableFromInline let depth: Int

    /// Creates a reader of `bytes`. Errors include `message`, the name of the message.
    @inlinable @inline(__always)
    public init(_ bytes: UnsafeRawBufferPointer, message: StaticString) {
        self.init(bytes, message: message, depth: 0)
    }

    @inlinable @inline(__always)
    init(_ bytes: UnsafeRawBufferPointer, message: StaticString, depth: Int) {
        self.start = bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 8)!
        self.position = self.start
        self.end = self.start + bytes.count
        self.message = message
        self.depth = depth
    }

    /// The number of bytes read so far.
    @inlinable public var offset: Int { self.position - self.start }
    /// The number of remaining bytes.
    @inlinable public var remaining: Int { self.end - self.position }
    /// Whether all bytes have been read.
    @inlinable public var isAtEnd: Bool { self.position == self.end }

    /// Creates an error at the current offset.
    @inlinable
    public func error(_ reason: WireError.Reason) -> WireError {
        WireError(reason, offset: self.offset, message: self.message)
    }

    /// Reads the next key, or returns `nil` at the end. A key is the field number times 8, plus the wire type.
    @inlinable @inline(__always)
    public mutating func nextKey() throws(WireError) -> UInt32? {
        guard !self.isAtEnd else { return nil }
        let key = try self.varint()
        guard key >= 8, key <= UInt64(UInt32.max) else { throw self.error(.malformedField) }
        return UInt32(truncatingIfNeeded: key)
    }

    /// Reads a varint.
    @inlinable @inline(__always)
    public mutating func varint() throws(WireError) -> UInt64 {
        if self.position < self.end {
            let first = self.position.load(as: UInt8.self)
            if first < 0x80 {
                self.position += 1
                return UInt64(first)
            }
        }
        return try self.longVarint()
    }

    @usableFromInline
    mutating func longVarint() throws(WireError) -> UInt64 {
        var result: UInt64 = 0
        var shift: UInt64 = 0
        while self.position < self.end, shift < 70 {
            let byte = self.position.load(as: UInt8.self)
            self.position += 1
            result |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return result }
            shift += 7
        }
        throw self.error(shift < 70 ? .truncated : .malformedField)
    }

    /// Reads a signed integer in zigzag encoding (`sint64`).
    @inlinable @inline(__always)
    public mutating func zigzag() throws(WireError) -> Int64 {
        let value = try self.varint()
        return Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1)
    }

    /// Reads a signed integer in zigzag encoding (`sint32`), and ignores all but the low 32 bits of the varint.
    @inlinable @inline(__always)
    package mutating func zigzag32() throws(WireError) -> Int32 {
        let value = UInt32(truncatingIfNeeded: try self.varint())
        return Int32(bitPattern: value >> 1) ^ -Int32(bitPattern: value & 1)
    }

    /// Reads 64 bits.
    @inlinable @inline(__always)
    public mutating func fixed64() throws(WireError) -> UInt64 {
        guard self.remaining >= 8 else { throw self.error(.truncated) }
        defer { self.position += 8 }
        return UInt64(littleEndian: self.position.loadUnaligned(as: UInt64.self))
    }

    /// Reads 32 bits.
    @inlinable
    public mutating func fixed32() throws(WireError) -> UInt32 {
        guard self.remaining >= 4 else { throw self.error(.truncated) }
        defer { self.position += 4 }
        return UInt32(littleEndian: self.position.loadUnaligned(as: UInt32.self))
    }

    /// Reads length-delimited bytes.
    @inlinable @inline(__always)
    public mutating func bytes() throws(WireError) -> UnsafeRawBufferPointer {
        let count = try self.varint()
        guard count <= UInt64(self.remaining) else { throw self.error(.impossibleLength) }
        defer { self.position += Int(count) }
        return UnsafeRawBufferPointer(start: self.position, count: Int(count))
    }

    /// Reads a length-delimited string, and throws if it is not valid UTF-8.
    @inlinable
    public mutating func string() throws(WireError) -> String {
        let bytes = try self.bytes()
        guard let string = String(validatedUTF8: bytes) else { throw self.error(.invalidUTF8) }
        return string
    }

    /// Reads the bytes of a length-delimited string, and throws if they are not valid UTF-8.
    @inlinable
    public mutating func utf8Bytes() throws(WireError) -> UnsafeRawBufferPointer {
        let bytes = try self.bytes()
        guard isUTF8(bytes) else { throw self.error(.invalidUTF8) }
        return bytes
    }

    /// Returns a reader of the next length-delimited message, and skips that message.
    @inlinable @inline(__always)
    public mutating func nested(_ message: StaticString) throws(WireError) -> ProtobufReader {
        let bytes = try self.bytes()
        // No message of the schema contains itself, and none is nested this deeply.
        guard self.depth < 16 else { throw self.error(.nestedTooDeeply) }
        return ProtobufReader(bytes, message: message, depth: self.depth &+ 1)
    }

    /// Reads a message.
    @inlinable @inline(__always)
    public mutating func nestedMessage<Message: ProtobufMessage>() throws(WireError) -> Message {
        var part = try self.nested(Message.messageName)
        return try Message(protobuf: &part)
    }

    /// Reads a message and merges it with the earlier value of the field, as protobuf requires if a field occurs more
    /// than once.
    ///
    /// - Parameter earlier: The value of the field so far. It is ignored if its type differs from `Message`.
    @inlinable
    public mutating func nestedMessage<Message: ProtobufMessage>(
        after earlier: (any ProtobufMessage)?
    ) throws(WireError) -> Message {
        guard let earlier else { return try self.nestedMessage() }
        return try self.nestedMessage(merging: earlier)
    }

    @usableFromInline
    mutating func nestedMessage<Message: ProtobufMessage>(
        merging earlier: any ProtobufMessage
    ) throws(WireError) -> Message {
        guard let earlier = earlier as? Message else { return try self.nestedMessage() }
        let part = try self.nested(Message.messageName)
        // Two messages are merged by decoding their bytes as one message.
        let bytes = earlier.protobufBytes() + UnsafeRawBufferPointer(start: part.position, count: part.remaining)
        let result = bytes.withUnsafeBytes { memory -> Result<Message, WireError> in
            var reader = ProtobufReader(memory, message: Message.messageName, depth: part.depth)
            do throws(WireError) { return .success(try Message(protobuf: &reader)) } catch { return .failure(error) }
        }
        return try result.get()
    }

    /// Skips `count` bytes.
    @inlinable
    public mutating func skip(bytes count: Int) throws(WireError) {
        guard count >= 0, self.remaining >= count else { throw self.error(.truncated) }
        self.position += count
    }

    /// Reserves memory for the elements of a repeated field, if `elements` is empty. Call this after reading the key of
    /// the first element.
    @inlinable @inline(__always)
    public func reserveCapacity<Element>(of elements: inout [Element], key: UInt32) {
        if elements.isEmpty { elements.reserveCapacity(self.countOfNeighbors(key)) }
    }

    /// Returns the number of consecutive length-delimited fields with this key, starting with the field whose key was
    /// just read. The count includes only fields that exist, so a malformed message cannot make the caller reserve too
    /// much memory.
    @inlinable
    func countOfNeighbors(_ key: UInt32) -> Int {
        var ahead = self
        var count = 0
        do throws(WireError) {
            repeat {
                _ = try ahead.bytes()
                count &+= 1
            } while try ahead.nextKey() == key
        } catch {
            // Ignore the error, because the caller gets it again when it reads the fields.
        }
        return count
    }

    /// Skips the value of the field with this key.
    public mutating func skip(_ key: UInt32) throws(WireError) {
        switch key & 7 {
        case 0: _ = try self.varint()
        case 1: _ = try self.fixed64()
        case 2: _ = try self.bytes()
        case 5: _ = try self.fixed32()
        default: throw self.error(.malformedField)  // Groups, which proto3 does not have.
        }
    }
}
