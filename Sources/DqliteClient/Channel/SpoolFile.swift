import DqliteFiles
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
    private let file: OpenFile

    /// Creates the file in `TMPDIR`.
    init() throws(FileError) {
        let directory = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let path = "\(directory.isEmpty ? "/tmp" : directory)/dqlite-rows-\(UInt64.random(in: 0 ... .max))"
        self.file = try OpenFile.temporary(path)
    }

    func write(_ bytes: ByteBuffer, at offset: Int) throws {
        try bytes.withUnsafeReadableBytes { try self.file.write($0, at: offset) }
    }

    /// Returns `nil` if not all bytes could be read.
    func read(_ range: Range<Int>) -> ByteBuffer? {
        var bytes = ByteBuffer()
        bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: range.count) {
            (try? self.file.read(into: .init(rebasing: $0[..<range.count]), at: range.lowerBound)) ?? 0
        }
        return bytes.readableBytes == range.count ? bytes : nil
    }
}
