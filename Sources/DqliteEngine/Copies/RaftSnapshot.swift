internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// A Raft snapshot of all databases. It reads and verifies the files while transactions and checkpoints continue.
///
/// A copied file can contain pages from different times. To repair it, apply the log entries after ``start`` in order,
/// at least up to the index that ``endFile()`` returns. The file then equals the database at the last applied entry.
/// This works because writing a page image twice gives the same result. If the database shrinks during the copy, these
/// entries also truncate the copied file. A database that was deleted after the start has a file with a blank page.
///
/// Use the snapshot on one thread at a time. Its methods may wait for the disk. For each file, call ``nextFile()``,
/// then ``read(into:)`` until it returns 0, then ``endFile()``. Call ``finish()`` at the end.
package final class RaftSnapshot: Sendable {
    /// A file of the snapshot.
    package struct File: Hashable, Sendable {
        /// The name of the database.
        package var name: String
        /// The maximum number of bytes to read. Bytes that are added to the file later belong to entries after the
        /// start of the snapshot.
        package var size: Int
        /// If a snapshot of all databases reports this one as lost: the oldest entry at which a copy may end so that
        /// this node's log can complete it.
        package var oldestUsableCopy: LogIndex?
    }

    /// The state of a file that was read.
    package struct FileEnd: Hashable, Sendable {
        /// The index of the newest entry whose pages may be among the bytes that were read. That entry is durable in
        /// this node's log.
        package var intent: LogIndex
        /// The digest of the database after that entry, or zero if it is not known or the file is not needed.
        /// See also ``CheckpointProgress/lostDigest``.
        package var digest: UInt64
        /// The encoded list of the definitions on which the schema depends after that entry.
        package var definitions: [UInt8]

        package init(intent: LogIndex, digest: UInt64 = 0, definitions: [UInt8] = []) {
            self.intent = intent
            self.digest = digest
            self.definitions = definitions
        }
    }

    private struct State {
        var names: ArraySlice<DatabaseKey>
        var current: OpenFile?
        var newestIntent: LogIndex
    }

    private struct OpenFile {
        enum Content {
            case stored(Database)
            /// A blank page, for a database that is deleted or lost.
            case blank(FileEnd)
        }

        let content: Content
        let size: Int
        var offset = 0
    }

    private static let pageSize = Int(RP_PAGE_SIZE)

    /// The index at which the snapshot starts. All files contain the changes of all entries up to this one.
    package let start: LogIndex
    /// The total size of the files when the snapshot began, in bytes.
    package let size: Int
    private let engine: Engine
    private let state: Mutex<State>
    /// The databases of which this node has no good copy.
    private let lost: Set<DatabaseKey>
    private let oldestUsable: [DatabaseKey: LogIndex]

    init(
        of engine: Engine, start: LogIndex, names: [DatabaseKey], lost: Set<DatabaseKey>,
        oldestUsable: [DatabaseKey: LogIndex] = [:]
    ) {
        self.engine = engine
        self.start = start
        self.lost = lost
        self.oldestUsable = oldestUsable
        self.size = names.filter { !lost.contains($0) }
            .reduce(0) { $0 + ((try? DatabaseFile(path: "\(engine.directory)/\($1)"))?.size ?? 0) }
        self.state = Mutex(State(names: names[...], newestIntent: start))
    }

    deinit {
        if case .stored(let database) = self.state.withLock({ $0.current })?.content {
            self.engine.endUse(of: database)
        }
        self.engine.endRaftSnapshot(start: self.start)
    }

    /// Opens the next file, or returns `nil` if there are no more.
    package func nextFile() throws(EngineError) -> File? {
        try self.state.withLock { state throws(EngineError) in
            precondition(state.current == nil, "call endFile() before nextFile()")
            while let name = state.names.popFirst() {
                guard let file = try self.open(name) else { continue }
                state.current = file
                return File(name: name.name, size: file.size, oldestUsableCopy: self.oldestUsable[name])
            }
            return nil
        }
    }

    /// Returns `nil` if the database was empty at the start, so that its entries create it.
    private func open(_ name: DatabaseKey) throws(EngineError) -> OpenFile? {
        if self.lost.contains(name) {
            let end = FileEnd(intent: self.start, digest: CheckpointProgress.lostDigest)
            return OpenFile(content: .blank(end), size: Self.pageSize)
        }
        do throws(EngineError) {
            let database = try self.engine.beginUse(of: name)
            let size = database.storedPages * Self.pageSize
            if size > 0 { return OpenFile(content: .stored(database), size: size) }
            self.engine.endUse(of: database)
        } catch {
            guard error.code == FailureCode.databaseNotFound else { throw error }
        }
        #if PlantedDefects
            if self.engine.configuration.defects.contains(.omitsDeletedDatabases) { return nil }
        #endif
        // The entries before a deletion build on a file that is gone. The receiver must know that what they produce is
        // no database, exactly as for a file that has shrunk.
        let deletion = try self.engine.progress(of: name).done
        return deletion > self.start ? OpenFile(content: .blank(FileEnd(intent: deletion)), size: Self.pageSize) : nil
    }

    /// Reads the next bytes of the file.
    ///
    /// - Returns: The number of bytes, or 0 at the end of the file.
    package func read(into memory: UnsafeMutableRawBufferPointer) throws(EngineError) -> Int {
        try self.state.withLock { state throws(EngineError) in
            guard let file = state.current else { preconditionFailure("call nextFile() before read(into:)") }
            var count = min(memory.count, file.size - file.offset)
            var pages: [UInt8]
            switch file.content {
            case .stored(let database):
                // The file may have shrunk.
                count = max(0, min(count, database.storedPages * Self.pageSize - file.offset))
                let end = (file.offset + count + Self.pageSize - 1) / Self.pageSize
                pages = try database.readStored(file.offset / Self.pageSize..<end)
            case .blank: pages = DatabaseFile.blankPage
            }
            pages.withUnsafeBytes { pages in
                memory.copyMemory(from: .init(rebasing: pages.dropFirst(file.offset % Self.pageSize).prefix(count)))
            }
            state.current?.offset += count
            return count
        }
    }

    /// Closes the file.
    ///
    /// - Throws: An error if the engine was closed, or if the file may be ahead of this node's log.
    package func endFile() throws(EngineError) -> FileEnd {
        let file = self.state.withLock { $0.current.take() }
        guard let file else { preconditionFailure("call nextFile() before endFile()") }
        let end: FileEnd
        switch file.content {
        case .stored(let database):
            defer { self.engine.endUse(of: database) }
            // A checkpoint records its intent before it writes pages, so look at the intent after the last read.
            let progress = try self.engine.progress(of: DatabaseKey(database.name))
            let isNeeded = progress.needsFile || progress.intent > max(progress.done, self.start)
            end = FileEnd(
                intent: progress.intent, digest: isNeeded ? progress.digest : 0, definitions: progress.definitions)
        case .blank(let known): end = known
        }
        self.state.withLock { $0.newestIntent = max($0.newestIntent, end.intent) }
        return end
    }

    /// Ends the snapshot.
    ///
    /// - Returns: The index of the newest entry whose pages any file may contain. It is at least ``start``.
    package func finish() -> LogIndex {
        self.state.withLock { state in
            precondition(state.current == nil && state.names.isEmpty, "read all files before finish()")
            return state.newestIntent
        }
    }
}
