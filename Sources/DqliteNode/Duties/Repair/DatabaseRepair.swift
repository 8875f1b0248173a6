import DqliteEngine
import DqliteLog
import DqliteRaft
import Logging
import NIOCore

/// One attempt to replace a damaged database with the copy of another member (rule 45).
///
/// The copy is a Raft snapshot of that database alone. The sender's checkpoints continue while it is sent, so the file
/// can mix pages of several states. This node's own log has the entries that make it consistent again.
struct DatabaseRepair: Sendable {
    /// A received file. It has the pages of all entries up to `start`, and may have some pages of those up to `intent`,
    /// the index of the sender's last checkpoint that has begun. If `intent` is before `start`, the database has no
    /// entries in between.
    private struct Copy {
        var start: LogIndex
        var intent: LogIndex
        /// The digest at the intent, or zero if the database is empty there.
        var digest: UInt64 = 0
        /// See ``CheckpointProgress/definitions``.
        var definitions: [UInt8] = []
    }

    /// The reason why a member's copy is of no use: it is damaged too, or the log lacks the entries that follow it.
    struct NoUsableCopy: Error { var reason: String }

    /// The number of bytes that a thread reads before the attempt can be canceled.
    private static let step = 4 << 20
    /// The pauses while the attempt waits for the engine.
    private static let polling = Backoff(first: .milliseconds(1), longest: .milliseconds(100))

    private let key: DatabaseKey
    private let transfers: ReplicaTransfers
    private let engine: Engine
    /// The log keeps all entries of the database after this index.
    private let oldestStart: LogIndex

    /// Closes the database.
    init(of key: DatabaseKey, in engine: Engine, _ transfers: ReplicaTransfers) async throws {
        var start: LogIndex?
        try await Self.polling.retry {
            start = try await blocking { try engine.closeDamaged(key) }
            return start != nil
        }
        self.key = key
        self.transfers = transfers
        self.engine = engine
        self.oldestStart = start!
    }

    private var member: Membership { self.transfers.member }
    private var data: LocalData { self.transfers.data }

    /// The index up to which entries are applied, and durable in this node's log (rule 2).
    private var settledIndex: LogIndex { min(self.member.driver.appliedIndex, self.member.driver.durableIndex) }

    /// Replaces the database with the copy of a member.
    func fetch(from node: NodeID) async throws {
        try await self.replace { file in
            let oldest = min(self.oldestStart, self.data.log.firstIndex.previous)
            let snapshot = try await self.transfers.fetchDatabase(
                self.key, from: node, into: file.folder, startingAtOrAfter: oldest, space: self.engine.space)
            let start = snapshot.metadata.index
            guard let database = snapshot.databases.first else {
                try await blocking { try file.createBlank() }
                return try await self.advance(file, Copy(start: start, intent: start))
            }
            guard database.digest != CheckpointProgress.lostDigest else {
                throw NoUsableCopy(reason: "it is damaged, disputed, or not ready")
            }
            let copy = Copy(
                start: start, intent: database.intent, digest: database.digest, definitions: database.definitions)
            return try await self.advance(file, copy)
        }
    }

    /// Replaces the database with an empty one, because the entry at `index` deletes it.
    func beginAgain(atDeletion index: LogIndex) async throws {
        try await self.replace { file in
            try await blocking { try file.createBlank() }
            return Copy(start: index.previous, intent: index)
        }
    }

    /// Lets the log remove the entries that the database lacks. Returns `false` if there are none.
    func dropEntries() async throws -> Bool {
        try await blocking {
            try self.engine.dropEntries(of: self.key, through: self.settledIndex) { progress in
                try self.keepIfDiffering()
                try self.data.log.saveCheckpoint(of: self.key.name, progress)
            }
        }
    }

    private func replace(with receive: (FetchedFile) async throws -> Copy) async throws {
        // The order of the steps makes a crash safe at any point. The file is received and verified beside the damaged
        // one. Saving its checkpoint record in the log then commits the replacement, and only after that is the file
        // moved into place. If the node crashes in between, its next start finishes the move.
        let file = try await blocking { try FetchedFile(of: self.key, in: self.data.directory) }
        let (copy, restored): (Copy, RestoredDatabase)
        do {
            copy = try await receive(file)
            let progress = try await self.verify(file, copy)
            restored = try await blocking {
                try self.engine.restore(self.key, progress) {
                    try self.keepIfDiffering()
                    try file.commit(progress, in: self.data.log)
                } move: {
                    try file.install(progress)
                }
            }
        } catch {
            try await blocking { file.discard() }
            throw error
        }
        try await blocking { file.discard() }
        try await self.catchUp(restored, after: copy.start)
    }

    /// Writes the pages of later entries into a file that starts before ``oldestStart``. Redo could not rely on these
    /// entries, because the log may remove them at any time.
    private func advance(_ file: FetchedFile, _ copy: Copy) async throws -> Copy {
        guard copy.start < self.oldestStart else { return copy }
        let (verified, last) = (max(copy.start, copy.intent), max(self.oldestStart, copy.intent))
        try await self.waitUntilSettled(last)
        var check = try await self.check(file, copy)
        try await self.forEachStep(after: verified, through: last) { entries in
            for entry in entries { check.add(entry) }
        }
        guard self.data.log.firstIndex <= copy.start.next, !check.hasUnfinishedGroup else {
            throw NoUsableCopy(reason: "the log cannot complete it after entry \(copy.start)")
        }
        try await self.forEachStep(after: copy.start, through: last) { [check] entries in
            try await blocking { try check.writePages(of: entries, to: PageFile(changing: file.path)) }
        }
        try await blocking { [check] in try check.finish(PageFile(changing: file.path)) }
        return Copy(start: last, intent: last, digest: check.isBlank ? 0 : check.digest, definitions: check.definitions)
    }

    private func waitUntilSettled(_ index: LogIndex) async throws {
        try await Self.polling.retry {
            try self.engine.checkOpen()
            return self.settledIndex >= index
        }
    }

    /// Returns the checkpoint record for a file, if redo will give it the digest of the copy.
    private func verify(_ file: FetchedFile, _ copy: Copy) async throws -> CheckpointProgress {
        try await self.waitUntilSettled(max(copy.start, copy.intent))
        let check = try await self.check(file, copy)
        let intent = copy.intent > copy.start ? copy.intent : try await self.lastChange(of: copy)
        return CheckpointProgress(
            intent: intent, done: min(intent, copy.start), needsFile: copy.digest != 0, digest: check.digest,
            definitions: check.definitions)
    }

    /// Returns the state of a file after the entries up to its intent. Throws unless that has the digest of the copy.
    private func check(_ file: FetchedFile, _ copy: Copy) async throws -> SnapshotCheck {
        var check = SnapshotCheck(self.key, definitions: copy.definitions)
        let count = try await blocking { try PageFile(reading: file.path).size / PageFile.pageSize }
        for first in stride(from: 1, through: count, by: Self.step / PageFile.pageSize) {
            check = try await blocking { [check] in
                var check = check
                let pages = try PageFile(reading: file.path)
                for number in first...min(count, first + Self.step / PageFile.pageSize - 1) {
                    guard let page = pages.page(number) else { throw SnapshotError(.disk, "cannot read \(file.path)") }
                    check.add(page: page)
                }
                return check
            }
        }
        try await self.forEachStep(after: copy.start, through: copy.intent) { entries in
            for entry in entries { check.add(entry) }
        }
        // The pager compares the digest again, but only at an entry of this database.
        guard copy.digest == 0 ? check.isBlank : check.digest == copy.digest,
            copy.intent <= copy.start || check.newestEntry == copy.intent
        else { throw SnapshotError(.damaged, "the received copy does not match its digest") }
        return check
    }

    /// Returns the index to record for a complete copy. The receiver of a snapshot waits for an entry of this database
    /// at that index, unless the snapshot starts there or later (rule 25).
    private func lastChange(of copy: Copy) async throws -> LogIndex {
        let start = self.engine.oldestSnapshotStart
        var check = SnapshotCheck(self.key)
        try await self.forEachStep(after: start, through: copy.intent) { entries in
            for entry in entries { check.add(entry) }
        }
        return max(check.newestEntry, min(start, copy.start))
    }

    /// Applies the entries that the engine has skipped while the database was damaged. New ones keep arriving, so this
    /// takes several passes. From the fourth on, the engine holds new entries back, so that the passes end.
    private func catchUp(_ database: RestoredDatabase, after start: LogIndex) async throws {
        var (index, passes) = (start, 0)
        defer { database.holdEntries(false) }
        try await Self.polling.retry {
            passes += 1
            database.holdEntries(passes > 3)
            let last = max(index, self.settledIndex)
            try await self.forEachStep(after: index, through: last) { entries in
                var rest = entries[...]
                while !rest.isEmpty {
                    rest = try await blocking { [rest] in try self.apply(rest, to: database) }
                }
            }
            index = last
            return try database.finish(at: last)
        }
    }

    /// Returns the entries from the first one that has to wait. Blocks on disk I/O.
    private func apply(_ entries: ArraySlice<Entry>, to database: RestoredDatabase) throws -> ArraySlice<Entry> {
        try entries.drop { entry in
            try self.engine.checkOpen()
            let obstacle = try database.attempt(entry)
            obstacle?.wait()
            return obstacle == nil
        }
    }

    /// Reads entries in order. Those that the log has removed belong to other databases.
    private func forEachStep(
        after start: LogIndex, through last: LogIndex, _ body: ([Entry]) async throws -> Void
    ) async throws {
        let log = self.data.log
        var next = start.next
        while case let first = max(next, log.firstIndex), first <= last {
            try Task.checkCancellation()
            do {
                let entries = try await blocking {
                    try log.entries(in: first...last, maximumSize: Self.step)
                }
                try await body(entries)
                next = entries[entries.count - 1].index.next
            } catch LogError.notInLog where first < log.firstIndex {
                continue
            }
        }
    }

    /// Moves a copy aside that is intact but differs, because it may be the right one. Blocks on disk I/O.
    private func keepIfDiffering() throws {
        guard self.transfers.repairs.majority(for: self.key) != nil else { return }
        let kept = try self.data.directory.keepDiffering(self.key)
        self.transfers.repairs.setMajority(nil, for: self.key)
        guard let kept else { return }
        self.member.logger.warning(
            "Kept the old copy of a database; compare it with a backup of the cluster",
            metadata: ["dqlite.database": "\(self.key)", "file.path": "\(kept)"])
    }
}
