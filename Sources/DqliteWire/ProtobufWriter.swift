#if canImport(Glibc)
    public import Glibc
#elseif canImport(Musl)
    public import Musl
#else
    public import Darwin
#endif

/// Writes the protobuf encoding into memory of sufficient size. The caller computes the size first.
///
/// Debug builds check each write against the end of the memory. Release builds rely on the computed size.
public struct ProtobufWriter {
    @usableFromInline var position: UnsafeMutableRawPointer
    @usableFromInline let start: UnsafeMutableRawPointer
    @usableFromInline let end: UnsafeMutableRawPointer

    /// Creates a writer for `memory`, which must not be empty.
    @inlinable @inline(__always)
    public init(_ memory: UnsafeMutableRawBufferPointer) {
        self.start = memory.baseAddress!
        self.position = self.start
        self.end = self.start + memory.count
    }

    /// The number of bytes written so far.
    @inlinable @inline(__always)
    public var count: Int { self.position - self.start }

    /// Writes one byte, such as a key below 128 or a boolean.
    @inlinable @inline(__always)
    public mutating func byte(_ value: UInt8) {
        assert(self.position < self.end)
        self.position.storeBytes(of: value, as: UInt8.self)
        self.position += 1
    }

    /// Writes a varint.
    @inlinable @inline(__always)
    public mutating func varint(_ value: UInt64) {
        var value = value
        while value >= 0x80 {
            self.byte(UInt8(truncatingIfNeeded: value) | 0x80)
            value >>= 7
        }
        self.byte(UInt8(truncatingIfNeeded: value))
    }

    /// Writes a signed integer in zigzag encoding (`sint64`).
    @inlinable @inline(__always)
    public mutating func zigzag(_ value: Int64) { self.varint(zigzagged(value)) }

    /// Writes 64 bits.
    @inlinable @inline(__always)
    public mutating func fixed64(_ value: UInt64) {
        assert(self.end - self.position >= 8)
        self.position.storeBytes(of: value.littleEndian, as: UInt64.self)
        self.position += 8
    }

    /// Writes 32 bits.
    @inlinable @inline(__always)
    package mutating func fixed32(_ value: UInt32) {
        assert(self.end - self.position >= 4)
        self.position.storeBytes(of: value.littleEndian, as: UInt32.self)
        self.position += 4
    }

    /// Writes length-delimited bytes.
    @inlinable @inline(__always)
    public mutating func bytes(_ source: UnsafeRawBufferPointer) {
        self.varint(UInt64(source.count))
        assert(self.end - self.position >= source.count)
        if source.count > 0 {
            memcpy(self.position, source.baseAddress!, source.count)
            self.position += source.count
        }
    }

    /// Writes a length-delimited string.
    @inlinable @inline(__always)
    public mutating func string(_ value: String) { value.withUTF8Bytes { self.bytes($0) } }
}

// MARK: Fields

extension ProtobufWriter {
    /// Writes the key of a field, which is the field number times 8, plus the wire type.
    @inlinable @inline(__always)
    public mutating func key(_ key: UInt32) { self.varint(UInt64(key)) }

    /// Writes a field that contains a varint.
    @inlinable @inline(__always)
    public mutating func varint(_ value: UInt64, key: UInt32) {
        self.key(key)
        self.varint(value)
    }

    /// Writes a field that contains a signed integer in zigzag encoding (`sint64`).
    @inlinable @inline(__always)
    public mutating func zigzag(_ value: Int64, key: UInt32) {
        self.key(key)
        self.zigzag(value)
    }

    /// Writes a field that contains 64 bits.
    @inlinable @inline(__always)
    public mutating func fixed64(_ value: UInt64, key: UInt32) {
        self.key(key)
        self.fixed64(value)
    }

    /// Writes a field that contains 32 bits.
    @inlinable @inline(__always)
    package mutating func fixed32(_ value: UInt32, key: UInt32) {
        self.key(key)
        self.fixed32(value)
    }

    /// Writes a field that contains bytes.
    @inlinable @inline(__always)
    public mutating func bytes(_ value: [UInt8], key: UInt32) {
        self.key(key)
        value.withUnsafeBytes { self.bytes($0) }
    }

    /// Writes a field that contains a string.
    @inlinable @inline(__always)
    public mutating func string(_ value: String, key: UInt32) {
        self.key(key)
        self.string(value)
    }

    /// Writes a field that contains a message.
    @inlinable @inline(__always)
    public mutating func message(_ value: some ProtobufMessage, key: UInt32) {
        self.key(key)
        self.varint(UInt64(value.protobufEncodedSize))
        value.encodeProtobuf(into: &self)
    }
}

/// Returns the size of a varint in bytes, from 1 to 10.
@inlinable @inline(__always)
public func varintSize(_ value: UInt64) -> Int {
    // A varint has seven bits per byte. For 1 to 64 significant bits, (bits * 9 + 64) / 64 equals bits / 7, rounded up.
    ((64 &- (value | 1).leadingZeroBitCount) &* 9 &+ 64) >> 6
}

/// Returns the size of `count` bytes with their length prefix.
@inlinable @inline(__always)
public func lengthDelimitedSize(_ count: Int) -> Int { varintSize(UInt64(count)) &+ count }

/// Returns the zigzag encoding of a signed integer (`sint64`), which maps small absolute values to small numbers.
@inlinable @inline(__always)
public func zigzagged(_ value: Int64) -> UInt64 { UInt64(bitPattern: (value &<< 1) ^ (value &>> 63)) }
