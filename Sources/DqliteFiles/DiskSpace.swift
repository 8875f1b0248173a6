#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The size of a file system and its free space, in bytes.
package struct DiskSpace: Equatable, Sendable {
    package let size: Int
    package let free: Int

    /// Returns `nil` if there are no blocks, which is how a file system says that it does not know its size. Others
    /// report more bytes than an `Int` can hold.
    package init?(blocks: UInt64, freeBlocks: UInt64, blockSize: UInt64) {
        func bytes(_ count: UInt64) -> Int {
            let (product, overflows) = count.multipliedReportingOverflow(by: blockSize)
            return overflows ? .max : Int(clamping: product)
        }
        self.size = bytes(blocks)
        self.free = bytes(freeBlocks)
        if self.size == 0 { return nil }
    }

    private init?(_ ask: (inout statvfs) -> CInt) {
        var status = statvfs()
        guard ask(&status) == 0 else { return nil }
        self.init(
            blocks: UInt64(status.f_blocks), freeBlocks: UInt64(status.f_bavail), blockSize: UInt64(status.f_frsize))
    }

    /// Examines the file system of a path. Returns `nil` if its size is not known.
    package init?(at path: String) { self.init { statvfs(path, &$0) } }

    /// Examines the file system of an open file. Returns `nil` if its size is not known.
    package init?(of file: OpenFile) { self.init { fstatvfs(file.descriptor, &$0) } }
}
