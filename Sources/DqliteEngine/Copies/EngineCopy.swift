internal import CReplicaPager
internal import DqliteProtocol
public import DqliteRaft
internal import Synchronization

/// A Raft snapshot of all databases. It reads and verifies the files while transactions and checkpoints continue.
///
/// A copied file can contain pages from different times. To repair it, apply the log entries after ``start`` in order,
/// at least up to the index that ``endFile()`` returns. The file then equals the database at the last applied entry.
/// This works because writing a page image twice gives the same result. If the database shrinks during the copy, these
/// entries also truncate the copied file.
///
/// Use the snapshot on one thread at a time. Its methods may wait for the disk. For each file, call ``nextFile()``,
/// then ``read(into:)`` until it returns 0, then ``endFile()``. Call ``finish()`` at the end.
public final class EngineCopy: Sendable {
    /// A file of the snapshot.
    public struct File: Hashable, Sendable {
        /// The name of the database.
        public var name: String
        /// The maximum number of bytes to read. Bytes that are added to the file later belong to entries after the
        /// start of the snapshot.
        public var size: Int
    }

    /// The state of a file that was read.
    public struct FileEnd: Hashable, Sendable {
        /// The index of the newest entry whose pages may be among the bytes that were read. That entry is durable in
        /// this node's log.
        public var intent: LogIndex
        /// The digest of the database after that entry, or zero if it is not known or the file is not needed.
        public var digest: UInt64

        public init(intent: LogIndex, digest: UInt64 = 0) {
            self.intent = intent
            self.digest = digest
        }
    }

    private struct State {
        var names: ArraySlice<DatabaseKey>
        var current: OpenFile?
        var newestIntent: LogIndex
    }

    private struct OpenFile {
        let database: Database
        let size: Int
        var offset = 0
    }

    /// The index at which the snapshot starts. All files contain the changes of all entries up to this one.
    public let start: LogIndex
    /// The total size of the files when the snapshot began, in bytes.
    public let size: Int
    private let engine: Engine
    private let state: Mutex<State>

    init(of engine: Engine, start: LogIndex, names: [DatabaseKey], size: Int) {
        self.engine = engine
        self.start = start
        self.size = size
        self.state = Mutex(State(names: names[...], newestIntent: start))
    }

    deinit {
        if let file = self.state.withLock({ $0.current }) { self.engine.endUse(of: file.database) }
    }

    /// Opens the next file, or returns `nil` if there are no more.
    public func nextFile() throws(EngineError) -> File? {
        try self.state.withLock { state throws(EngineError) in
            precondition(state.current == nil, "call endFile() before nextFile()")
            while let name = state.names.popFirst() {
                do throws(EngineError) {
                    let database = try self.engine.beginUse(of: name)
                    let size = database.storedPages * Int(RP_PAGE_SIZE)
                    if size > 0 {
                        state.current = OpenFile(database: database, size: size)
                        return File(name: name.name, size: size)
                    }
                    self.engine.endUse(of: database)
                } catch {
                    guard error.code == FailureCode.databaseNotFound else { throw error }
                }
                // The database was deleted. The receiver must apply the entries up to the deletion.
                state.newestIntent = max(state.newestIntent, try self.engine.progress(of: name).done)
            }
            return nil
        }
    }

    /// Reads the next bytes of the file.
    ///
    /// - Returns: The number of bytes, or 0 at the end of the file.
    public func read(into memory: UnsafeMutableRawBufferPointer) throws(EngineError) -> Int {
        try self.state.withLock { state throws(EngineError) in
            guard let file = state.current else { preconditionFailure("call nextFile() before read(into:)") }
            let pageSize = Int(RP_PAGE_SIZE)
            // The file may have shrunk.
            let count = max(0, min(memory.count, min(file.size, file.database.storedPages * pageSize) - file.offset))
            let end = (file.offset + count + pageSize - 1) / pageSize
            try file.database.readStored(file.offset / pageSize..<end).withUnsafeBytes { pages in
                memory.copyMemory(from: .init(rebasing: pages.dropFirst(file.offset % pageSize).prefix(count)))
            }
            state.current?.offset += count
            return count
        }
    }

    /// Closes the file.
    ///
    /// - Throws: An error if the engine was closed, or if the file may be ahead of this node's log.
    public func endFile() throws(EngineError) -> FileEnd {
        let file = self.state.withLock { $0.current.take() }
        guard let file else { preconditionFailure("call nextFile() before endFile()") }
        defer { self.engine.endUse(of: file.database) }
        // A checkpoint records its intent before it writes pages, so look at the intent after the last read.
        let progress = try self.engine.progress(of: DatabaseKey(file.database.name))
        self.state.withLock { $0.newestIntent = max($0.newestIntent, progress.intent) }
        let isNeeded = progress.needsFile || progress.intent > max(progress.done, self.start)
        return FileEnd(intent: progress.intent, digest: isNeeded ? progress.digest : 0)
    }

    /// Ends the snapshot.
    ///
    /// - Returns: The index of the newest entry whose pages any file may contain. It is at least ``start``.
    public func finish() -> LogIndex {
        self.state.withLock { state in
            precondition(state.current == nil && state.names.isEmpty, "read all files before finish()")
            return state.newestIntent
        }
    }
}
