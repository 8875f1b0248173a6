internal import DqliteProtocol
public import DqliteRaft
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A Raft snapshot of all databases. It reads the files as they are, while transactions and checkpoints continue.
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

    private struct State {
        var names: ArraySlice<DatabaseKey>
        var current: OpenFile?
        var newestIntent: LogIndex
    }

    private struct OpenFile {
        let name: DatabaseKey
        let descriptor: CInt
        let size: Int
        var offset = 0
    }

    /// The index at which the snapshot starts. All files contain the changes of all entries up to this one.
    public let start: LogIndex
    /// The total size of the files when the snapshot began, in bytes.
    public let size: Int
    private let engine: Engine
    private let directory: String
    private let state: Mutex<State>

    init(of engine: Engine, start: LogIndex, directory: String, names: [DatabaseKey]) throws(EngineError) {
        self.engine = engine
        self.start = start
        self.directory = directory
        var size = 0
        var databases: [DatabaseKey] = []
        for name in names.sorted() {
            // Skip files that the engine would not open.
            guard (try? DatabaseName(entry: name.name, at: start)) != nil else { continue }
            var status = stat()
            let path = Self.path(of: name, in: directory)
            guard lstat(path, &status) == 0 else { throw Self.failure("read", path) }
            guard status.st_mode & S_IFMT == S_IFREG else { continue }
            size += Int(status.st_size)
            databases.append(name)
        }
        self.size = size
        self.state = Mutex(State(names: databases[...], newestIntent: start))
    }

    deinit {
        if let file = self.state.withLock({ $0.current }) { close(file.descriptor) }
    }

    private static func path(of name: DatabaseKey, in directory: String) -> String {
        "\(directory)/\(name)"
    }

    private static func failure(_ what: String, _ path: String) -> EngineError {
        EngineError(
            code: FailureCode.inputOutput, message: "cannot \(what) \(path): \(String(cString: strerror(errno)))")
    }

    /// Opens the next file, or returns `nil` if there are no more.
    public func nextFile() throws(EngineError) -> File? {
        try self.state.withLock { state throws(EngineError) in
            precondition(state.current == nil, "call endFile() before nextFile()")
            var next: (name: DatabaseKey, path: String, descriptor: CInt)?
            while next == nil {
                guard let name = state.names.popFirst() else { return nil }
                let path = Self.path(of: name, in: self.directory)
                let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
                if descriptor < 0, errno == ENOENT {
                    try self.engine.checkRemoval(of: name)
                    // The database was deleted. The receiver must apply the entries up to the deletion.
                    state.newestIntent = max(state.newestIntent, try self.engine.intent(of: name))
                } else {
                    next = (name, path, descriptor)
                }
            }
            guard let (name, path, descriptor) = next else { return nil }
            guard descriptor >= 0 else { throw Self.failure("read", path) }
            var status = stat()
            guard fstat(descriptor, &status) == 0 else {
                let error = Self.failure("read", path)
                close(descriptor)
                throw error
            }
            state.current = OpenFile(name: name, descriptor: descriptor, size: Int(status.st_size))
            return File(name: name.name, size: Int(status.st_size))
        }
    }

    /// Reads the next bytes of the file.
    ///
    /// - Returns: The number of bytes, or 0 at the end of the file.
    public func read(into memory: UnsafeMutableRawBufferPointer) throws(EngineError) -> Int {
        try self.state.withLock { state throws(EngineError) in
            guard var file = state.current else { preconditionFailure("call nextFile() before read(into:)") }
            let wanted = min(memory.count, file.size - file.offset)
            var count = 0
            while count < wanted {
                let result = pread(
                    file.descriptor, memory.baseAddress! + count, wanted - count, off_t(file.offset + count))
                if result < 0, errno == EINTR { continue }
                guard result >= 0 else { throw Self.failure("read", Self.path(of: file.name, in: self.directory)) }
                // The file has shrunk.
                if result == 0 { break }
                count += result
            }
            file.offset += count
            state.current = file
            return count
        }
    }

    /// Closes the file.
    ///
    /// - Returns: The index of the newest entry whose pages may be among the bytes that were read. That entry is
    ///   durable in this node's log.
    /// - Throws: An error if the engine was closed, or if that entry is not durable in this node's log.
    public func endFile() throws(EngineError) -> LogIndex {
        let file = self.state.withLock { $0.current.take() }
        guard let file else { preconditionFailure("call nextFile() before endFile()") }
        close(file.descriptor)
        // A checkpoint records its intent before it writes pages, so look at the intent after the last read.
        let intent = try self.engine.intent(of: file.name)
        self.state.withLock { $0.newestIntent = max($0.newestIntent, intent) }
        return intent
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
