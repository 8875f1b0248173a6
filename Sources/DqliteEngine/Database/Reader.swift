internal import DqliteRaft
internal import Synchronization

/// A connection on the committed view, with its compiled statements.
///
/// A session uses a reader for one request and then returns it. Reads leave no state behind on the connection, so any
/// session can use it next. This keeps frequently used pages and statements in memory only once.
///
/// @unchecked: only the thread that took the reader from ``IdleReaders`` uses it. The lock around the idle readers
/// synchronizes each use with the next one.
final class Reader: @unchecked Sendable {
    /// Separate caches for the SQL of requests and for prepared statements, so that a client that keeps sending new SQL
    /// does not evict the prepared statements of other sessions. (The caches come before the connection, so that they
    /// are released first.)
    var statements: StatementCache
    var prepared: StatementCache
    let connection: Connection
    /// The memory for the rows of an ``ImmediateRead``. The system provides its pages when they are first used.
    let rowMemory = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 8)
    /// The memory for the numbers of the pages that a ``HeldSnapshot`` reads.
    let readPages = UnsafeMutablePointer<UInt32>.allocate(capacity: ChangeWatchers.maximumPages)

    init(connection: Connection, statementCapacity: Int) {
        self.statements = StatementCache(capacity: statementCapacity)
        self.prepared = StatementCache(capacity: statementCapacity)
        self.connection = connection
    }

    deinit {
        self.rowMemory.deallocate()
        self.readPages.deallocate()
    }
}

/// The read connections that no session uses.
struct IdleReaders {
    /// The idle connections, the least recently used first. Sessions take the last one.
    private(set) var readers: [Reader] = []
    /// The number of connections that were not used since the last check.
    private var unused = 0
    /// The time of the next check, or `nil` if there were no idle connections at the last one.
    var deadline: Instant?

    mutating func take() -> Reader? {
        let reader = self.readers.popLast()
        self.unused = min(self.unused, self.readers.count)
        return reader
    }

    mutating func add(_ reader: Reader) { self.readers.append(reader) }

    /// Removes and returns the connections that were not used since the last call.
    mutating func takeUnused() -> [Reader] {
        let unused = Array(self.readers.prefix(self.unused))
        self.readers.removeFirst(self.unused)
        self.unused = self.readers.count
        return unused
    }

    mutating func takeAll() -> [Reader] {
        defer { (self.readers, self.unused) = ([], 0) }
        return self.readers
    }
}

// `IdleReaders` returns connections instead of closing them, so that they are closed outside of the lock.
extension Database {
    /// Removes and returns the idle read connection that was used most recently, or returns `nil` if there is none.
    func takeReader() -> Reader? { self.idleReaders.withLock { $0.take() } }

    /// Makes a read connection available to other sessions, or closes it if enough others are idle or it uses much
    /// memory. As a safeguard, the connection is also closed if a transaction is still open on it, because the next
    /// session would read an old snapshot.
    func returnReader(_ reader: Reader) {
        guard reader.connection.isInAutocommit, !reader.connection.hasSnapshot else { return }
        let limit = self.parts.configuration.maximumIdleReaders
        let (isKept, isWatched) = self.idleReaders.withLock { idle in
            let isKept = idle.readers.count < limit && !reader.connection.isLarge
            if isKept { idle.add(reader) }
            return (isKept, idle.deadline != nil || idle.readers.isEmpty)
        }
        // Closing a connection frees its statements, which can take a long time.
        if !isKept { _ = self.parts.pool.submit(Closing([reader]), isOptional: false) }
        if isWatched { return }
        let deadline = self.parts.clock.now + Self.readerIdleLimit
        self.idleReaders.withLock { $0.deadline = deadline }
        self.setAlarm(at: deadline)
    }

    /// Closes the read connections that were not used since the last check, if the next check is due.
    func closeUnusedReaders(now: Instant) {
        let (unused, deadline) = self.idleReaders.withLock { idle -> ([Reader], Instant?) in
            guard let deadline = idle.deadline, deadline <= now else { return ([], idle.deadline) }
            let unused = idle.takeUnused()
            idle.deadline = idle.readers.isEmpty ? nil : now + Self.readerIdleLimit
            return (unused, idle.deadline)
        }
        if let deadline { self.setAlarm(at: deadline) }
        // Do not close them on the clock's thread, because freeing their statements can take a long time.
        if !unused.isEmpty { _ = self.parts.pool.submit(Closing(unused), isOptional: false) }
    }

    /// Closes all idle read connections.
    func closeIdleReaders() {
        _ = self.idleReaders.withLock { $0.takeAll() }
    }

    /// Closes connections on a pool thread.
    private final class Closing: Job {
        private let readers: Mutex<[Reader]?>

        init(_ readers: [Reader]) { self.readers = Mutex(readers) }

        func runJob() { _ = self.readers.withLock { $0.take() } }
    }

    /// An idle read connection is closed after one to two times this duration.
    static let readerIdleLimit = Duration.seconds(30)
}
