internal import CDqliteSQLite
internal import CReplicaPager
package import DqliteRaft
internal import Synchronization

/// The committed pages of a database at one time. Checkpoints cannot pass that time while the snapshot exists.
package final class PageSnapshot {
    private let handle: OpaquePointer
    private let database: Database
    private let start: Instant
    /// An index up to which the snapshot has all entries, and after which it has none.
    package let index: LogIndex
    package let pageCount: UInt32
    package let digest: UInt64
    /// Whether the database has no tables and no settings.
    package let isBlank: Bool

    /// - Parameter applied: An index that the engine had applied before this call.
    init(of database: Database, applied: LogIndex = .zero) throws(EngineError) {
        var handle: OpaquePointer?
        let result = rp_copy_begin(database.pager.handle, &handle)
        guard let handle else {
            try database.checkDamage()
            throw EngineError(
                code: UInt64(result),
                message: "cannot copy the database: \(String(cString: sqlite3_errstr(result))); try again")
        }
        let state = rp_copy_get_state(handle)
        self.handle = handle
        self.database = database
        self.index = max(applied, LogIndex(state.index))
        self.pageCount = state.pages
        self.digest = state.digest
        self.isBlank = state.is_blank
        self.start = database.parts.clock.now
        database.state.withLock { $0.checkpoint.snapshotStarts.append(self.start) }
    }

    deinit {
        rp_copy_end(self.handle)
        self.database.state.withLock { state in
            guard let position = state.checkpoint.snapshotStarts.firstIndex(of: self.start) else { return }
            state.checkpoint.snapshotStarts.remove(at: position)
        }
    }

    /// The size in bytes.
    var size: Int { Int(self.pageCount) * Int(RP_PAGE_SIZE) }

    /// Returns the numbers of the pages that entries after `index` have changed, and perhaps of some that entries after
    /// the snapshot change. Returns `nil` if they are not known.
    package func pagesChanged(after index: LogIndex) -> [UInt32]? {
        self.database.pager.changes?.pages(after: index, upTo: self.pageCount)
    }

    /// Fills memory with consecutive pages. The first page of a database is 1. May wait for the disk.
    package func read(from page: UInt32, into memory: UnsafeMutableRawBufferPointer) throws(EngineError) {
        let result = rp_copy_read(self.handle, page, UInt32(memory.count / Int(RP_PAGE_SIZE)), memory.baseAddress)
        guard result != SQLITE_OK else { return }
        try self.database.checkDamage()
        throw EngineError(
            code: UInt64(result), message: "cannot read the database: \(String(cString: sqlite3_errstr(result)))")
    }

    /// Calls `body` with all pages, several at a time.
    func read(_ body: (UnsafeRawBufferPointer) throws(EngineError) -> Void) throws(EngineError) {
        let step: UInt32 = 64
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: Int(step) * Int(RP_PAGE_SIZE), alignment: 8)
        defer { memory.deallocate() }
        var page: UInt32 = 0
        while page < self.pageCount {
            let pages = min(step, self.pageCount - page)
            let part = UnsafeMutableRawBufferPointer(rebasing: memory[..<(Int(pages) * Int(RP_PAGE_SIZE))])
            try self.read(from: page + 1, into: part)
            try body(UnsafeRawBufferPointer(part))
            page += pages
        }
    }
}
