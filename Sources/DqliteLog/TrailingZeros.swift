#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

extension UnsafeRawBufferPointer {
    /// The number of bytes up to the last one that is not zero.
    ///
    /// A new segment consists mostly of zeros, so this skips large parts of them with `memcmp`.
    var sizeWithoutTrailingZeros: Int {
        var end = self.count
        while end > 0 {
            let part = UnsafeRawBufferPointer(rebasing: self[(end <= 65536 ? 0 : end - 65536)..<end])
            // All bytes are zero if the first one is, and each one equals the next.
            guard part[0] == 0, memcmp(part.baseAddress!, part.baseAddress! + 1, part.count - 1) == 0 else {
                return end - part.count + (part.lastIndex { $0 != 0 } ?? 0) + 1
            }
            end -= part.count
        }
        return 0
    }
}
