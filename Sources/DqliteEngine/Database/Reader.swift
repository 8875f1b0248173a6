/// A connection on the committed view, with its compiled statements.
///
/// A session uses a reader for one request and then returns it. Reads leave no state behind on the connection, so any
/// session can use it next. This keeps frequently used pages and statements in memory only once.
///
/// @unchecked: only the thread that took the reader from ``IdleConnections`` uses it. The lock around the idle
/// readers synchronizes each use with the next one.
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
