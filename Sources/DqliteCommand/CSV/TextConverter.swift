#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Converts a file to UTF-8 with `iconv` while it arrives.
final class TextConverter {
    /// A byte that UTF-8 never contains.
    static let invalid: UInt8 = 0xff

    private let descriptor: iconv_t
    /// The start of a character whose end has not arrived.
    private var rest: [UInt8] = []

    init(from encoding: String) throws(ScriptFailure) {
        guard let descriptor = iconv_open("UTF-8", encoding), Int(bitPattern: descriptor) != -1 else {
            throw ScriptFailure("this system does not know the encoding \"\(encoding)\"; \"iconv -l\" lists the names")
        }
        self.descriptor = descriptor
    }

    deinit { iconv_close(self.descriptor) }

    /// Returns the text of the next bytes. Invalid input ends it with ``invalid``, so that the parser names the line.
    func convert(_ bytes: [UInt8], isLast: Bool) -> [UInt8] {
        var input: [UInt8] = self.rest + bytes
        var left: Int = input.count
        var text: [UInt8] = []
        var failure: CInt = E2BIG
        input.withUnsafeMutableBytes { input in
            var next: UnsafeMutablePointer<CChar>? = input.baseAddress?.assumingMemoryBound(to: CChar.self)
            while failure == E2BIG { failure = Self.append(to: &text) { iconv(self.descriptor, &next, &left, $0, $1) } }
        }
        self.rest = input.suffix(left)
        guard failure == 0 || (failure == EINVAL && !isLast) else { return text + [Self.invalid] }
        // Some encodings hold a letter back until they know whether an accent follows.
        if isLast { _ = Self.append(to: &text) { iconv(self.descriptor, nil, nil, $0, $1) } }
        return text
    }

    /// Appends what one call of `iconv` writes, and returns its `errno`, or 0 if it has succeeded.
    private static func append(
        to text: inout [UInt8],
        _ call: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>, UnsafeMutablePointer<Int>) -> Int
    ) -> CInt {
        withUnsafeTemporaryAllocation(byteCount: 64 << 10, alignment: 1) { buffer in
            var next: UnsafeMutablePointer<CChar>? = buffer.baseAddress?.bindMemory(
                to: CChar.self, capacity: buffer.count)
            var room: Int = buffer.count
            let failure: CInt = call(&next, &room) == -1 ? errno : 0
            text += buffer.dropLast(room)
            return failure
        }
    }
}
