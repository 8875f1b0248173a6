internal import CDqliteSQLite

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
    /// BEGIN and ROLLBACK, once a ``HeldSnapshot`` has needed them.
    private var control: (begin: Statement, rollBack: Statement)?
    /// A statement that reads only the first page, and that SQLite need not compile again for a new schema.
    private var anchor: Statement?
    /// A query of the schema, which SQLite compiles again after each change of it.
    var schemaProbe: Statement?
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

    /// Begins a transaction, whose first read opens its snapshot. This does not read the database.
    func begin() throws(EngineError) {
        if self.control == nil, let begin = Statement.ofEngine("BEGIN", on: self.connection) {
            self.control = Statement.ofEngine("ROLLBACK", on: self.connection).map { (begin, $0) }
            self.anchor = Statement.ofEngine("PRAGMA schema_version", on: self.connection)
        }
        self.run(self.control?.begin)
        if self.connection.isInAutocommit { try self.connection.execute("BEGIN") }
    }

    /// See ``Connection/rollBack()``.
    func rollBack() {
        self.run(self.control?.rollBack)
        if !self.connection.isInAutocommit { self.connection.rollBack() }
    }

    /// Runs a brief read that may have to be repeated on the snapshot of the open transaction.
    ///
    /// SQLite rolls back a transaction if it lacks a page or memory, as a brief read often does. But it keeps the
    /// snapshot as long as another statement is active, so the transaction can begin again on it.
    func keepingSnapshot<Result>(_ read: () -> Result?) -> Result? {
        guard let anchor = self.anchor else { return nil }
        defer { anchor.reset() }
        let hadSnapshot: Bool = self.connection.hasSnapshot
        let isAnchored: Bool = self.step(anchor) == SQLITE_ROW
        let result: Result? = isAnchored ? read() : nil
        if self.connection.isInAutocommit, isAnchored || !hadSnapshot { try? self.begin() }
        return result
    }

    /// The result tells nothing, because the limits of the last query can interrupt a statement after its effect.
    private func run(_ statement: Statement?) {
        guard let statement else { return }
        _ = self.step(statement)
        statement.reset()
    }

    private func step(_ statement: Statement) -> Int32 {
        self.connection.authorizer.isOff = true
        defer { self.connection.authorizer.isOff = false }
        return self.connection.charged { statement.step() }
    }

    deinit {
        self.rowMemory.deallocate()
        self.readPages.deallocate()
    }
}
