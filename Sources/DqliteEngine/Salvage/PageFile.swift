internal import CReplicaPager
internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft

/// A database file that a tool reads or writes page by page, while no engine uses it. The first page is 1.
package final class PageFile {
    package static let pageSize = Int(RP_PAGE_SIZE)
    /// The page with the bytes that SQLite locks. It never contains data.
    package static let lockPage = (1 << 30) / PageFile.pageSize + 1

    private let file: OpenFile

    /// Opens a file only for reading.
    package init(reading path: String) throws(EngineError) {
        self.file = try EngineError.onDisk { try OpenFile(path, .noWait) }
    }

    package init(changing path: String) throws(EngineError) {
        self.file = try EngineError.onDisk { try OpenFile(path, [.write, .noWait]) }
    }

    /// Creates a file of zeros. It must not exist.
    package init(creating path: String, pages: Int) throws(EngineError) {
        self.file = try EngineError.onDisk { try OpenFile(path, .new) }
        try self.resize(toPages: pages)
    }

    package var path: String { self.file.path }

    /// The size in bytes.
    package var size: Int { (try? FileStatus(of: self.file).size) ?? 0 }

    /// Returns a page, or `nil` if it is unreadable or not complete.
    package func page(_ number: Int) -> [UInt8]? {
        let page = try? self.file.bytes((number - 1) * Self.pageSize..<number * Self.pageSize)
        return page?.count == Self.pageSize ? page : nil
    }

    package func write(_ page: [UInt8], number: Int) throws(EngineError) {
        try EngineError.onDisk { try self.file.write(page, at: (number - 1) * Self.pageSize) }
    }

    func resize(toPages count: Int) throws(EngineError) {
        try EngineError.onDisk { try self.file.resize(to: count * Self.pageSize) }
    }

    package func sync() throws(EngineError) { try EngineError.onDisk { try self.file.sync() } }

    /// Returns the size of a database in pages, which its first page contains.
    package static func pageCount(in firstPage: [UInt8]) -> Int { Int(rp_header_pages(firstPage)) }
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
