import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A temporary file without a name, for rows that the program has not read yet. All methods block.
final class SpoolFile: Sendable {
    private let descriptor: CInt

    /// Creates the file in `TMPDIR`, or returns `nil` if that is not possible.
    init?() {
        let directory = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        // `mkstemp` replaces the last six characters with random ones.
        var path = Array("\(directory.isEmpty ? "/tmp" : directory)/dqlite-rows-XXXXXX".utf8CString)
        let descriptor = mkstemp(&path)
        guard descriptor >= 0 else { return nil }
        unlink(path)
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }

    /// Returns `false` if not all bytes could be written.
    func write(_ bytes: ByteBuffer, at offset: Int) -> Bool {
        bytes.withUnsafeReadableBytes { pwrite(self.descriptor, $0.baseAddress, $0.count, off_t(offset)) == $0.count }
    }

    /// Returns `nil` if not all bytes could be read.
    func read(_ range: Range<Int>) -> ByteBuffer? {
        var bytes = ByteBuffer()
        bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: range.count) {
            max(0, pread(self.descriptor, $0.baseAddress, range.count, off_t(range.lowerBound)))
        }
        return bytes.readableBytes == range.count ? bytes : nil
    }
}
