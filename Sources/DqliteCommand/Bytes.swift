#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Text that may contain invalid UTF-8, in the memory of a row or of a buffer.
typealias Bytes = UnsafeBufferPointer<UInt8>

extension Bytes {
    var isASCII: Bool { self.reduce(0, |) < 0x80 }

    /// The text, or `nil` if it is not UTF-8.
    var string: String? {
        // The second initializer takes about twice as long.
        self.isASCII ? String(decoding: self, as: UTF8.self) : String(validating: self, as: UTF8.self)
    }

    /// Returns the index of the first such byte from `start` on. This is many times faster than `firstIndex(of:)`.
    func offset(of byte: UInt8, from start: Int = 0) -> Int? {
        guard start < self.count, let base = self.baseAddress else { return nil }
        return memchr(base + start, CInt(byte), self.count - start).map {
            UnsafeRawPointer($0) - UnsafeRawPointer(base)
        }
    }
}

extension Unicode.Scalar {
    /// Decodes the character that begins at an index, or returns `nil` if it is not valid UTF-8.
    @inline(__always)
    init?(at index: Int, in text: Bytes) {
        let width = (~text[index]).leadingZeroBitCount
        if width == 0 {
            self.init(text[index])
            return
        }
        guard width >= 2, width <= 4, width <= text.count - index else { return nil }
        var value = UInt32(text[index] & (0x7f &>> width))
        for next in index + 1..<index + width {
            guard UTF8.isContinuation(text[next]) else { return nil }
            value = value << 6 | UInt32(text[next] & 0x3f)
        }
        // Only the shortest form of a character is valid.
        guard let scalar = Unicode.Scalar(value), UTF8.width(scalar) == width else { return nil }
        self = scalar
    }
}
