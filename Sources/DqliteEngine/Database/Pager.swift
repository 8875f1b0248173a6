internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// The pages of one database: the committed view, the overlay, and the commit groups that move changes from the overlay
/// to the committed view.
///
/// @unchecked: the handle never changes, and the pager's functions may be called from any thread.
final class Pager: @unchecked Sendable {
    let handle: OpaquePointer
    /// Receives the pages of each entry before they are applied.
    let changes: ChangedPages?

    /// - Parameters:
    ///   - path: An absolute path without symbolic links.
    ///   - memoryPages: The number of pages that a transaction keeps in memory, or 0 for the default.
    ///   - schemaVersion: The schema version of the database while the file does not exist.
    ///   - temporaryFiles: The quota for the temporary files of all connections, or `nil` for no limit.
    ///   - fileCalls: Replaces the system calls that change the file, if set.
    ///   - checkpoint: The last checkpoint of the file.
    ///   - checksumPath: The file that caches the checksums of the pages, or `nil`.
    init(
        path: String, maximumTransactionPages: Int, memoryPages: Int = 0, schemaVersion: UInt32 = 0,
        temporaryFiles: TemporaryFiles? = nil,
        fileCalls: rp_file_calls? = nil, checkpoint: CheckpointProgress = CheckpointProgress(),
        checksumPath: String? = nil, changes: ChangedPages? = nil,
        plantingDefects: (inout rp_options) -> Void = { _ in }
    ) throws(EngineError) {
        self.changes = changes
        var options = rp_options()
        options.quota = temporaryFiles?.quota
        options.quota_grows = temporaryFiles?.growsWithDatabase ?? false
        options.memory_pages = UInt32(clamping: memoryPages)
        options.schema_version = schemaVersion
        options.maximum_transaction_pages = UInt32(clamping: maximumTransactionPages)
        options.done = checkpoint.done.rawValue
        options.intent = checkpoint.intent.rawValue
        options.digest = checkpoint.digest
        plantingDefects(&options)
        var handle: OpaquePointer?
        let result = (checksumPath ?? "").withCString { checksums in
            withUnsafePointer(to: fileCalls ?? rp_file_calls()) { calls in
                options.checksums_path = checksumPath == nil ? nil : checksums
                options.file_calls = fileCalls == nil ? nil : calls
                return rp_open(path, &options, &handle)
            }
        }
        guard let handle, result == SQLITE_OK else { throw Self.cannotOpen(path, result) }
        self.handle = handle
    }

    private static func cannotOpen(_ path: String, _ result: Int32) -> EngineError {
        let reason =
            switch result {
            case SQLITE_BUSY: "another process has the file open; only the node may open its databases"
            case SQLITE_IOERR | 15 << 8: "its file system cannot lock it"  // SQLITE_IOERR_LOCK
            default: String(cString: sqlite3_errstr(result))
            }
        return EngineError(code: UInt64(result), message: "cannot open the database \(path): \(reason)")
    }

    /// Whether the file, which must be complete, contains a database without tables and settings.
    var isBlank: Bool { rp_is_blank(self.handle) }

    private let isClosed = Mutex(false)

    /// The handle outlives the file, because a lane or an alarm can still run after its database was closed.
    deinit { if self.isClosed.withLock({ $0 }) { rp_close(self.handle) } }

    /// Closes the database. Release its connections, copies, and groups first.
    ///
    /// - Returns: `false` if something still uses it.
    func close() -> Bool {
        self.isClosed.withLock { isClosed in
            if !isClosed { isClosed = rp_close_file(self.handle) == SQLITE_OK }
            return isClosed
        }
    }

    /// Calls `body` with the handle, unless the database is closed. It stays open until `body` returns.
    @discardableResult
    func ifOpen<Result: Sendable>(_ body: (OpaquePointer) -> Result) -> Result? {
        self.isClosed.withLock { $0 ? nil : body(self.handle) }
    }

    var damage: rp_damage { rp_get_damage(self.handle) }

    /// The digest of the committed view, and whether that database has no tables and no settings.
    var digest: (value: UInt64, isBlank: Bool) {
        var isBlank = false
        let value = rp_committed_digest(self.handle, &isBlank)
        return (value, isBlank)
    }

    var statistics: rp_statistics {
        var statistics = rp_statistics()
        rp_get_statistics(self.handle, &statistics)
        return statistics
    }

    // MARK: Overlay and groups

    func beginOverlay(term: UInt64) -> ResultCode { ResultCode(rp_overlay_begin(self.handle, term)) }
    /// Whether there is an overlay. The pager discards an overlay that runs out of memory.
    var hasOverlay: Bool { rp_has_overlay(self.handle) }
    func doomOverlay() { rp_overlay_doom(self.handle) }
    func rebuildOverlay() -> ResultCode { ResultCode(rp_overlay_rebuild(self.handle)) }
    var uncutPages: Int { Int(rp_uncut_pages(self.handle)) }
    func cut() -> CommitGroup? { rp_cut(self.handle).map { CommitGroup($0) } }

    /// Cuts a group that also contains the receipts of its writes, and what they have done to the definitions.
    func cut(with writes: inout UnsettledWrites, _ change: () -> DefinitionLedger.Change?) -> CommitGroup? {
        rp_cut(self.handle).map { CommitGroup($0, receipts: writes.takeForGroup(), schemaChange: change()) }
    }

    /// Returns an empty group for a transaction that arrives in parts, or `nil` if there is no memory.
    func beginGroup() -> CommitGroup? { rp_batch_begin(self.handle).map { CommitGroup($0) } }

    func apply(_ group: CommitGroup, at index: UInt64) -> ResultCode {
        self.changes?.record(LogIndex(index), count: group.pageCount, number: group.number)
        return ResultCode(rp_apply_batch(self.handle, group.handle, index))
    }

    func apply(_ pages: [rp_page_image], at index: UInt64) -> ResultCode {
        self.changes?.record(LogIndex(index), count: pages.count) { pages[$0].number }
        return ResultCode(rp_apply(self.handle, index, UInt32(pages.count), pages, 0))
    }

    // MARK: Checkpoint

    func beginBackfill(limit: UInt64) -> (ResultCode, index: UInt64) {
        var index: UInt64 = 0
        let result = rp_backfill_begin(self.handle, limit, &index)
        return (ResultCode(result), index)
    }

    /// The digest of the database at the index that the current backfill reaches.
    var backfillDigest: UInt64 { rp_backfill_digest(self.handle) }
    /// Frees superseded images, and returns the number of pages that the backfill would overwrite.
    func thinBackfill() -> Int { Int(rp_backfill_thin(self.handle)) }
    func trustDirectory() { rp_backfill_trust_directory(self.handle) }
    func runBackfill() -> ResultCode { ResultCode(rp_backfill_run(self.handle)) }
    func endBackfill(isComplete: Bool) { rp_backfill_end(self.handle, isComplete) }
    func reset() -> ResultCode { ResultCode(rp_reset(self.handle)) }
    func shed() { rp_shed(self.handle) }
}

/// The newest images of all pages that a series of transactions changed on an overlay.
///
/// @unchecked: a group that was cut never changes, and only the thread that applies entries adds pages to others.
final class CommitGroup: @unchecked Sendable {
    let handle: OpaquePointer
    /// The encoded receipts of the exactly-once writes among the transactions, and their number.
    let receipts: (bytes: [UInt8], count: Int)
    /// How the transactions have changed the schema, or `nil` if that does not affect definitions.
    let schemaChange: DefinitionLedger.Change?

    init(
        _ handle: OpaquePointer, receipts: (bytes: [UInt8], count: Int) = ([], 0),
        schemaChange: DefinitionLedger.Change? = nil
    ) {
        self.handle = handle
        self.receipts = receipts
        self.schemaChange = schemaChange
    }

    deinit { rp_batch_release(self.handle) }

    var pageCount: Int { Int(rp_batch_count(self.handle)) }
    var lastSequence: UInt64 { rp_batch_last_sequence(self.handle) }
    var term: UInt64 { rp_batch_term(self.handle) }
    var transactions: Int { Int(rp_batch_transactions(self.handle)) }
    /// The size of the database after the group, in pages.
    var commitSize: Int { Int(rp_batch_commit_size(self.handle)) }
    func number(at position: Int) -> UInt32 { rp_batch_number(self.handle, UInt32(position)) }

    /// Copies a page, which may wait for the disk. Returns `false` if it is unreadable.
    func read(at position: Int, into memory: UnsafeMutableRawPointer) -> Bool {
        rp_batch_read(self.handle, UInt32(position), memory) == SQLITE_OK
    }

    /// Copies pages into a group from ``Pager/beginGroup()``.
    func add(_ pages: [rp_page_image], maySpill: Bool) -> ResultCode {
        ResultCode(rp_batch_add(self.handle, UInt32(pages.count), pages, maySpill))
    }
}

extension rp_statistics {
    /// The number of committed frames that the file lacks.
    var unsavedFrames: Int { Int(self.committed_frames) - Int(self.backfilled_frames) }

    /// Whether any view has frames.
    var hasFrames: Bool { self.committed_frames > 0 || self.overlay_frames > 0 || self.retired_frames > 0 }

    /// The approximate memory for the pages of the database, in bytes.
    var memory: Int {
        let unsaved = self.spill_files > 0 ? self.unsavedFrames : 0
        return Int(self.page_buffers) * Int(RP_PAGE_SIZE) + unsaved * Int(RP_SPILLED_PAGE_SIZE)
    }
}
