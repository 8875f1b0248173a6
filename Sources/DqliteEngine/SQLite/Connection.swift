internal import CDqliteSQLite
internal import CReplicaPager
internal import CSQLFunctions
internal import DqliteProtocol

/// A SQLite connection on a view of a database, with the engine's settings.
///
/// Only one thread uses it at a time, so SQLite's own locks are disabled. However, `sqlite3_interrupt` may be called on
/// its handle from any thread.
final class Connection {
    /// The data that a connection shows.
    enum View {
        /// Only committed data. This view is read-only.
        case committed
        /// Committed data, and the transactions of this leader that are not committed yet.
        case overlay
    }

    let handle: OpaquePointer
    let view: View
    /// Whether a private copy takes the place of the overlay (rule 86).
    let isPrivate: Bool
    let authorizer: Authorizer
    let progress: Progress
    /// The definitions of the application, or `nil` for the engine's own connections.
    let definitions: ConnectionDefinitions?
    /// The indexes that statements may use, or `nil` before the first statement of a client.
    var indexes: ConnectionIndexes?
    /// The tables that have got a rowid which can be random; see ``watchRowIDs()``.
    var tablesWithLargeRowIDs: Set<String> = []
    var correction = CountCorrection()
    private let maximumValueSize: Int32
    private let memory = MemoryAccount()
    private let memoryLimits: (statement: Int, connection: Int)?
    #if PlantedDefects
        let defects: EngineDefects
    #endif

    /// - Parameter limits: The limits for statements, or `nil` for the engine's own connections.
    init(
        _ view: View, of pager: Pager, authorizer: Authorizer, stopFlag: StopFlag, limits: EngineConfiguration?,
        definitions: ConnectionDefinitions? = nil, isPrivate: Bool = false
    ) throws(EngineError) {
        var handle: OpaquePointer?
        let result = self.memory.charged {
            rp_connection_open(
                pager.handle, isPrivate ? RP_PRIVATE : view == .overlay ? RP_OVERLAY : RP_COMMITTED, &handle)
        }
        guard let handle, result == SQLITE_OK else {
            if result == RP_NOT_LEADER { throw OverlayLoss.leadershipLost.error(outcome: .notCommitted) }
            throw EngineError(
                code: UInt64(result),
                message: "cannot open the database: \(String(cString: sqlite3_errstr(result)))")
        }
        self.handle = handle
        self.view = view
        self.isPrivate = isPrivate
        self.authorizer = authorizer
        self.definitions = definitions
        self.progress = Progress(stopFlag: stopFlag, connection: handle, time: limits?.time)
        self.maximumValueSize = Int32(clamping: limits?.maximumValueSize ?? .max)
        self.memoryLimits = limits.map { ($0.maximumStatementMemory, $0.maximumConnectionMemory) }
        #if PlantedDefects
            self.defects = limits?.defects ?? []
        #endif
        if let limits {
            self.limit(limits)
            self.memory.setConnection(handle)
        }
        try self.readingSchema(leniently: definitions?.mayMisreadSchema == true, self.configure)
    }

    // If statements remain, SQLite closes the connection when the last of them is finalized. Until then, the pager
    // cannot be closed.
    deinit {
        self.correction.clearing = nil
        sqlite3_close_v2(self.handle)
    }

    private func limit(_ limits: EngineConfiguration) {
        // Limit how long a function call can take. SQLite checks for interrupts only between instructions, and a
        // function call is one instruction.
        self.valueLimit = self.maximumValueSize
        sqlite3_limit(self.handle, SQLITE_LIMIT_SQL_LENGTH, Int32(clamping: limits.maximumSQLSize))
        sqlite3_limit(self.handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 1000)
    }

    /// Replaces functions that SQLite cannot interrupt although they can take a very long time.
    private func replaceFunctions() throws(EngineError) {
        let result = sf_register(
            self.handle, { Connection.of(context: $0).progress.mayContinue() ? 0 : 1 },
            { context, name in
                let key = DefinitionKey(.function, String(cString: name!))
                return Connection.of(context: context).definitions?.own.replacements.contains(key) == true ? 1 : 0
            }, Unmanaged.passUnretained(self).toOpaque())
        guard result == SQLITE_OK else {
            throw EngineError(code: UInt64(result), quoting: "cannot use the database: \(self.message)")
        }
    }

    private func configure() throws(EngineError) {
        var result = self.charged { dqlite_sqlite3_standardize(self.handle) }
        if result == SQLITE_OK { result = self.registerCounts() }
        guard result == SQLITE_OK else {
            throw EngineError(code: UInt64(result), quoting: "cannot use the database: \(self.message)")
        }
        try self.replaceFunctions()
        // Like dqlite, enable foreign keys. SQLite disables them by default.
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_ENABLE_FKEY, 1)
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_DEFENSIVE, 1)
        // fts3_tokenizer() still accepts addresses that are bound as parameters, so the authorizer rejects it too.
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0)
        // SQLITE_DBCONFIG_TRUSTED_SCHEMA stays enabled. A schema can call only functions that clients can call too,
        // and without a trusted schema, triggers could not fill full-text tables in SQLite 3.40.
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0)
        // Restore SQLite's own default, because some distributions raise it.
        sqlite3_limit(self.handle, SQLITE_LIMIT_VARIABLE_NUMBER, Self.maximumParameters)
        // Some distributions raise these limits too. They bound the recursion of SQLite; see ``NestingLimit``.
        sqlite3_limit(self.handle, SQLITE_LIMIT_EXPR_DEPTH, NestingLimit.maximumExpressionDepth)
        sqlite3_limit(self.handle, SQLITE_LIMIT_COLUMN, 2000)
        sqlite3_limit(self.handle, SQLITE_LIMIT_COMPOUND_SELECT, 500)
        // VACUUM needs one attached database.
        sqlite3_limit(self.handle, SQLITE_LIMIT_ATTACHED, 1)
        // Small caches are sufficient, because all other pages are in the WAL in memory or in the system's page cache.
        // Every session that writes has an overlay connection, whose cache is dropped as soon as another session
        // commits. Readers have larger caches, because there are only a few of them. Negative values are in KiB.
        try self.execute("PRAGMA cache_size = \(self.view == .overlay ? -512 : -2048)")
        // Some distributions overwrite all deleted content with zeros. A transaction that drops a large table would
        // then contain all of its pages.
        if self.view == .overlay { try self.execute("PRAGMA secure_delete = FAST") }
        self.installHandlers()
    }

    /// Installs the authorizer and the check of the progress. An extension can replace both while it loads.
    func installHandlers() {
        self.authorizer.install(on: self.handle)
        sqlite3_progress_handler(
            self.handle, Progress.interval,
            { context in
                guard let context else { return 1 }
                return Unmanaged<Progress>.fromOpaque(context).takeUnretainedValue().mayContinue() ? 0 : 1
            }, Unmanaged.passUnretained(self.progress).toOpaque())
    }

    /// The maximum depth of an expression in a statement that is compiled.
    var maximumExpressionDepth = NestingLimit.maximumExpressionDepth {
        didSet {
            guard self.maximumExpressionDepth != oldValue else { return }
            // Make SQLite read the schema before the limit becomes lower, because the lower limit must not apply to
            // expressions in the schema.
            if self.maximumExpressionDepth < oldValue {
                sqlite3_table_column_metadata(self.handle, "main", "sqlite_schema", nil, nil, nil, nil, nil, nil)
            }
            sqlite3_limit(self.handle, SQLITE_LIMIT_EXPR_DEPTH, self.maximumExpressionDepth)
        }
    }

    /// The maximum number of parameters of a statement.
    static let maximumParameters: Int32 = 32766

    /// Whether no transaction is open.
    var isInAutocommit: Bool { sqlite3_get_autocommit(self.handle) != 0 }

    /// Whether this connection has locked the database for writing.
    var isWriting: Bool { sqlite3_txn_state(self.handle, "main") == SQLITE_TXN_WRITE }

    /// Whether the open transaction may have changed TEMP objects.
    var isWritingTemporary: Bool { sqlite3_txn_state(self.handle, "temp") == SQLITE_TXN_WRITE }

    /// Whether the open transaction violates a deferred foreign key.
    var hasDeferredViolation: Bool { dqlite_sqlite3_has_deferred_violation(self.handle) != 0 }

    /// Whether a transaction has opened a snapshot of the database.
    var hasSnapshot: Bool { sqlite3_txn_state(self.handle, "main") != SQLITE_TXN_NONE }

    /// Whether no transaction is open, and no statement is running.
    var isIdle: Bool { !self.hasActiveStatement && self.isInAutocommit && !self.hasSnapshot }

    var hasActiveStatement: Bool {
        var next = sqlite3_next_stmt(self.handle, nil)
        while let statement = next, sqlite3_stmt_busy(statement) == 0 {
            next = sqlite3_next_stmt(self.handle, statement)
        }
        return next != nil
    }

    /// The last inserted rowid and the number of changed rows, for the response to Exec and ExecSQL. The connection
    /// keeps both numbers until a statement changes them.
    var result: ResultResponse {
        ResultResponse(
            lastInsertRowID: sqlite3_last_insert_rowid(self.handle),
            rowsAffected: UInt64(max(0, self.counts.latest)))
    }

    /// Returns `true` if a statement that has just failed may have left changes. OR FAIL and RAISE(FAIL) keep theirs.
    /// In a transaction, so does an error that SQLite has not expected, such as a value of the wrong type.
    ///
    /// - Parameters:
    ///   - code: The extended code of its error.
    ///   - total: The value of `counts.total` before the statement. The changes of triggers raise it even if SQLite
    ///     undoes them.
    func mayHaveKeptRows(of statement: Statement, after code: Int32, since total: Int64) -> Bool {
        if self.counts.total != total,
            self.counts.latest != 0 || Bytecode.mayFailWithoutUndoing(statement, on: self) ?? true
        {
            return true
        }
        // SQLITE_CONSTRAINT_DATATYPE is the only constraint that has no resolution.
        let isResolved = code & 0xff == SQLITE_CONSTRAINT && code != SQLITE_CONSTRAINT | 12 << 8
        guard code != SQLITE_OK, !isResolved, self.isWriting || self.isWritingTemporary else { return false }
        // A statement that no longer compiles has not run.
        return Bytecode.expectsErrors(statement, on: self).map { !$0 } ?? (sqlite3_errcode(self.handle) != SQLITE_ERROR)
    }

    static func of(context: UnsafeMutableRawPointer?) -> Connection {
        Unmanaged<Connection>.fromOpaque(context!).takeUnretainedValue()
    }

    /// The message of the last error.
    var message: String { self.missingDefinition?.message ?? String(cString: sqlite3_errmsg(self.handle)) }

    /// Returns the last error, which has this code.
    func error(_ code: ResultCode) -> EngineError {
        var error = EngineError(code: UInt64(code.value), quoting: self.message)
        error.awaitsDefinition = self.missingDefinition?.isTemporary == true
        return error
    }

    /// Returns `true` if this is the message of the last error, and SQLite or an application has worded it.
    func isForeign(_ message: String) -> Bool {
        message == self.message && message != self.progress.mistake && message != Self.lacksRowID
    }

    /// The last error if it is about a function, a collation, or a module that another node may have.
    var missingDefinition: ConnectionDefinitions.Explanation? {
        // Programs can violate constraints all the time, and searching the message takes longer than their statements.
        guard sqlite3_errcode(self.handle) & 0xff != SQLITE_CONSTRAINT else { return nil }
        return self.definitions?.explanation(of: String(cString: sqlite3_errmsg(self.handle)))
    }

    /// Returns `true` if a transaction has exceeded the size limit since the last call.
    func takeLimitHit() -> Bool { rp_connection_take_limit_hit(self.handle) }

    /// Returns the error of a read that has failed since the last call, even if SQLite has not reported it.
    func takeFailedRead() -> ResultCode? {
        let code = rp_connection_take_failed_read(self.handle)
        return code == SQLITE_OK ? nil : ResultCode(code)
    }

    /// Whether statements have to be brief, because they run on the caller's thread. A statement then fails instead of
    /// waiting for the disk, reading many pages, using a large value, or being recompiled. It can run again on another
    /// thread, without these limits.
    ///
    /// Parameters can be large, so bind them before you set this.
    var isBrief = false {
        didSet {
            if self.isBrief { rp_connection_limit_reads(self.handle, UInt32(Progress.briefReads)) }
            self.valueLimit = self.isBrief ? Int32(Self.maximumBriefValueSize) : self.maximumValueSize
            if self.isBrief == oldValue { return }
            rp_connection_set_blocking(self.handle, !self.isBrief)
            self.authorizer.deniesCompiling = self.isBrief
        }
    }

    /// The maximum size of a value or a row, in bytes. Setting ``isBrief`` resets it.
    private var valueLimit = Int32.max {
        didSet {
            if self.valueLimit != oldValue { sqlite3_limit(self.handle, SQLITE_LIMIT_LENGTH, self.valueLimit) }
        }
    }

    /// Limits the size of values if a statement has many instructions. SQLite can interrupt it only at the end of a
    /// loop, and many functions take time in proportion to the size of their arguments.
    func limitValues(of statement: Statement) {
        self.valueLimit = min(self.valueLimit, Int32(clamping: Self.maximumWork / statement.size))
    }

    /// The maximum product of the number of instructions and the size of the values, in bytes.
    private static let maximumWork = 1 << 36

    /// The maximum size of a value or a row in a brief statement, in bytes.
    static let maximumBriefValueSize = 64 << 10

    /// Returns `true` if, since the last call, a statement on the overlay has waited for the disk, or a brief statement
    /// has failed because it would have waited or read too many pages.
    func takeWait() -> Bool { rp_connection_take_would_block(self.handle) }

    /// Returns the number of changed pages that SQLite has evicted from its cache since the last reset.
    @discardableResult
    func evictedPages(resetting: Bool = false) -> Int {
        var (pages, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.handle, SQLITE_DBSTATUS_CACHE_SPILL, &pages, &highest, resetting ? 1 : 0)
        return Int(UInt32(bitPattern: pages))
    }

    /// Deletes all content of the database in two transactions. Call this only in the lane, with the write lock, so
    /// that both transactions are in the same commit group and other nodes apply them atomically.
    func deleteContent(schemaVersion: Int32) throws(EngineError) {
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_RESET_DATABASE, 1)
        defer { _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_RESET_DATABASE, 0) }
        try self.execute("VACUUM")
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_RESET_DATABASE, 0)
        // VACUUM sets the schema version to 1, but other connections may know another schema with that version, so set
        // a random one.
        try self.setSchemaVersion(schemaVersion)
    }

    /// Makes all connections of all nodes read the schema again. Call this only in the lane, with the write lock.
    func raiseSchemaVersion() throws(EngineError) { try self.setSchemaVersion(try self.schemaVersion() &+ 1) }

    func schemaVersion() throws(EngineError) -> Int32 {
        try self.texts(of: "PRAGMA main.schema_version").first.flatMap { Int32($0[0]) } ?? 0
    }

    private func setSchemaVersion(_ version: Int32) throws(EngineError) {
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_DEFENSIVE, 0)
        defer { _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_DEFENSIVE, self.restoresDump ? 0 : 1) }
        try self.execute("PRAGMA schema_version = \(version)")
    }

    // MARK: Memory

    /// Whether the connection uses so much memory that it should not stay open while it is idle.
    var isLarge: Bool { self.memory.used > 32 << 20 }

    /// The memory of a connection that no session is using, in bytes.
    var idleSize: Int {
        if self.memory.isActive { return self.memory.used }
        var (cache, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.handle, SQLITE_DBSTATUS_CACHE_USED, &cache, &highest, 0)
        return (self.takeNewSize() ?? self.lastSize) + Int(cache)
    }

    /// The last result of ``takeNewSize()``.
    private(set) var lastSize = 0

    /// Returns the memory that the connection uses for its schema, caches, and statements, in bytes. Returns `nil` if
    /// it has changed little since the last call.
    func takeNewSize() -> Int? {
        var size = self.memory.used
        if !self.memory.isActive {
            // This takes time proportional to the size of the schema, so measure it only once.
            guard self.lastSize == 0 else { return nil }
            for counter in [SQLITE_DBSTATUS_SCHEMA_USED, SQLITE_DBSTATUS_CACHE_USED, SQLITE_DBSTATUS_STMT_USED] {
                var (current, highest): (Int32, Int32) = (0, 0)
                sqlite3_db_status(self.handle, counter, &current, &highest, 0)
                size += Int(current)
            }
        }
        guard abs(size - self.lastSize) > 64 << 10 || self.lastSize == 0 else { return nil }
        self.lastSize = size
        return size
    }

    /// Begins to count the memory of a statement that is compiled or run.
    ///
    /// - Parameters:
    ///   - valueSize: The maximum size of a parameter or literal, in bytes.
    ///   - patternCount: See ``Statement/patternCount``.
    func beginMemory(valueSize: Int = 0, patternCount: Int = 0) {
        guard let limits = self.memoryLimits else { return }
        self.memory.limit(
            growth: limits.statement, total: limits.connection, valueSize: valueSize, patternCount: patternCount)
    }

    /// Compiles a client's statement. SQLite 3.40 cannot be interrupted while it compiles. If the operation is stopped,
    /// SQLite therefore gets no more memory, and the compilation fails.
    func compiling<Result>(_ body: () -> Result) -> Result { self.memory.charged(unlessStopped: self.progress, body) }

    /// Runs a statement of a client. SQLite compiles it again if the schema has changed.
    func running<Result>(_ body: () -> Result) -> Result {
        // A lack of memory would end a transaction or a held snapshot, even if the statement only reads.
        self.view == .committed && self.isInAutocommit ? self.compiling(body) : self.charged(body)
    }

    /// Charges the memory that SQLite allocates during `body` to this connection.
    func charged<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        try self.memory.charged(body)
    }

    /// Returns the memory limit that was exceeded since the last call, or `nil` if there is none.
    func takeMemoryLimitHit() -> MemoryAccount.Limit? { self.memory.takeExceededLimit() }

    /// Runs one of the engine's own statements.
    func execute(_ sql: String) throws(EngineError) {
        self.authorizer.isOff = true
        defer { self.authorizer.isOff = false }
        let result = self.charged { sqlite3_exec(self.handle, sql, nil, nil, nil) }
        if result != SQLITE_OK {
            throw EngineError(
                code: UInt64(sqlite3_extended_errcode(self.handle)),
                quoting: "cannot use the database: \(self.message)")
        }
    }

    /// Runs one of the engine's own queries, and passes each row to `body`.
    func forEachRow(of sql: String, _ body: (OpaquePointer?) -> Void) throws(ResultCode) {
        self.authorizer.isOff = true
        defer { self.authorizer.isOff = false }
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        let result = self.charged {
            var result = sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil)
            while result == SQLITE_OK || result == SQLITE_ROW {
                result = sqlite3_step(statement)
                if result == SQLITE_ROW { body(statement) }
            }
            return result
        }
        if result != SQLITE_DONE { throw ResultCode(result) }
    }

    /// Runs the engine's own statements.
    ///
    /// - Parameter leniently: Whether SQLite skips the objects of the schema that it cannot read, and reads all of them
    ///   again afterward.
    func readingSchema<Result>(
        leniently: Bool, _ body: () throws(EngineError) -> Result
    ) throws(EngineError) -> Result {
        guard leniently else { return try body() }
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1)
        let result = Swift.Result(catching: body)
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 0)
        try self.execute("PRAGMA writable_schema = RESET")
        return try result.get()
    }

    /// Whether the session restores a dump. If so, it can write to the tables in which virtual tables keep their data.
    var restoresDump = false {
        didSet {
            self.restoredTables = []
            _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_DEFENSIVE, self.restoresDump ? 0 : 1)
        }
    }

    /// The virtual tables that the session has restored from the dump.
    var restoredTables: [String] = []

    /// Creates a virtual table although the dump has already created the tables with its data.
    func createVirtualTable(_ definition: String, keeping existing: [String]) throws(EngineError) {
        let savepoint = "\"dqlite engine\""
        try self.execute("SAVEPOINT \(savepoint)")
        do throws(EngineError) {
            try self.execute(DumpedVirtualTable.creating(definition, keeping: existing))
        } catch {
            try? self.execute("ROLLBACK TO \(savepoint); RELEASE \(savepoint)")
            throw error
        }
        try self.execute("RELEASE \(savepoint)")
    }

    /// Reads the schema again if another connection has changed it. SQLite itself checks that only when a statement
    /// opens a snapshot, which compiling, EXPLAIN, and PRAGMAs that describe the schema do not.
    ///
    /// - Returns: `false` if the schema has certainly not changed.
    @discardableResult
    func refreshSchema() -> Bool {
        self.authorizer.isOff = true
        defer { self.authorizer.isOff = false }
        // On the committed view, nothing writes, and all responses of a transaction must show one state.
        guard self.isInAutocommit || self.hasSnapshot || self.view == .committed else {
            // Reading a table would open the snapshot of the transaction, and later writes could then fail. If a table
            // is missing, SQLite also checks the schema, but keeps no snapshot.
            sqlite3_exec(self.handle, "SELECT 1 FROM main.\"dqlite engine\"", nil, nil, nil)
            return true
        }
        var statement: OpaquePointer?
        sqlite3_prepare_v2(self.handle, "SELECT 1 FROM sqlite_schema LIMIT 1", -1, &statement, nil)
        guard let statement else { return false }
        defer { sqlite3_finalize(statement) }
        // If the schema has changed, SQLite reads it and compiles this statement again.
        sqlite3_step(statement)
        return sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_REPREPARE, 0) > 0
    }

    /// Connects the R*Tree tables. Each compiles its own INSERT and DELETE then, which the authorizer would reject
    /// while a statement runs without the write lock. If a table fails, the statement that uses it reports the error.
    func connectRTrees() {
        let sql = """
            SELECT name FROM main.sqlite_schema
            WHERE type = 'table' AND rootpage = 0 AND name || '_node' IN (SELECT name FROM main.sqlite_schema)
            """
        for row in (try? self.texts(of: sql)) ?? [] { try? self.execute("PRAGMA main.table_info(\(row[0].quoted()))") }
    }

    /// Rolls back an open transaction. No statement may be active, and nothing may interrupt the connection.
    func rollBack() {
        self.authorizer.isOff = true
        defer { self.authorizer.isOff = false }
        // If ROLLBACK fails, SQLite has already rolled back the transaction.
        if !self.isInAutocommit { sqlite3_exec(self.handle, "ROLLBACK", nil, nil, nil) }
    }
}
