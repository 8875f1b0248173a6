internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A database file that a tool reads or writes page by page, while no engine uses it. The first page is 1.
package final class PageFile {
    package static let pageSize = Int(RP_PAGE_SIZE)
    /// The page with the bytes that SQLite locks. It never contains data.
    package static let lockPage = (1 << 30) / PageFile.pageSize + 1

    package let path: String
    private let descriptor: CInt

    /// Opens a file only for reading.
    package convenience init(reading path: String) throws(EngineError) { try self.init(path, flags: O_RDONLY) }

    package convenience init(changing path: String) throws(EngineError) { try self.init(path, flags: O_RDWR) }

    /// Creates a file of zeros. It must not exist.
    package convenience init(creating path: String, pages: Int) throws(EngineError) {
        try self.init(path, flags: O_RDWR | O_CREAT | O_EXCL)
        try self.resize(toPages: pages)
    }

    private init(_ path: String, flags: CInt) throws(EngineError) {
        let descriptor = open(path, flags | O_NONBLOCK | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw Self.failure("open", path) }
        self.path = path
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }

    /// The size in bytes.
    package var size: Int {
        var status = stat()
        return fstat(self.descriptor, &status) == 0 ? Int(status.st_size) : 0
    }

    /// Returns a page, or `nil` if it is unreadable or not complete.
    package func page(_ number: Int) -> [UInt8]? {
        var page = [UInt8](repeating: 0, count: Self.pageSize)
        let count = pread(self.descriptor, &page, Self.pageSize, off_t((number - 1) * Self.pageSize))
        return count == Self.pageSize ? page : nil
    }

    package func write(_ page: [UInt8], number: Int) throws(EngineError) {
        errno = ENOSPC
        let count = pwrite(self.descriptor, page, Self.pageSize, off_t((number - 1) * Self.pageSize))
        guard count == Self.pageSize else { throw Self.failure("write", self.path) }
    }

    func resize(toPages count: Int) throws(EngineError) {
        let size = off_t(count * Self.pageSize)
        guard ftruncate(self.descriptor, size) == 0 else { throw Self.failure("write", self.path) }
    }

    package func sync() throws(EngineError) {
        guard fsync(self.descriptor) == 0 else { throw Self.failure("sync", self.path) }
    }

    /// Returns the size of a database in pages, which its first page contains.
    package static func pageCount(in firstPage: [UInt8]) -> Int { Int(rp_header_pages(firstPage)) }

    private static func failure(_ verb: String, _ path: String) -> EngineError {
        EngineError(
            code: FailureCode.cannotOpen, message: "cannot \(verb) \(path): \(String(cString: strerror(errno)))")
    }
}

extension Entry {
    /// Calls `body` with each page that the entry writes, in order.
    package func forEachPage(_ body: (_ number: Int, _ page: [UInt8]) throws -> Void) rethrows {
        guard self.kind == .command else { return }
        try self.data.withUnsafeBytes { bytes in
            for page in (try? FramesView(bytes))?.pages ?? [] {
                try body(Int(page.number), Array(UnsafeRawBufferPointer(start: page.bytes, count: PageFile.pageSize)))
            }
        }
    }
}
