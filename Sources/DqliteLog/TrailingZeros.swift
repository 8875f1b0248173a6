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
        for size in [65536, 1024, 32, 1] {
            // All bytes are zero if the first one is, and each one equals the next.
            while end >= size, self[end - size] == 0, let base = self.baseAddress,
                memcmp(base + end - size, base + end - size + 1, size - 1) == 0
            {
                end -= size
            }
        }
        return end
    }
}
