internal import CReplicaPager
internal import DqliteFiles
package import DqliteProtocol
package import DqliteRaft
internal import DqliteThreads
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Runs SQL on the replicated SQLite databases of one directory, and exchanges their changes with the Raft log.
///
/// A write is acknowledged when a quorum has logged it and this node has applied it. Database files contain only
/// committed pages and lag behind the log, so the entries that they may lack must be applied again after a start; see
/// ``init(configuration:replicator:checkpoints:events:)``.
///
/// The engine runs SQL on its own threads, except for brief statements if
/// ``EngineConfiguration/callerMayRunSQL`` allows it. It does not change global SQLite state (no `sqlite3_config`)
/// unless you call ``limitMemory(to:)``, so the application may use SQLite too.
package final class Engine: Sendable {
    struct OpenDatabase {
        let database: Database
        /// The number of sessions and copies that use the database.
        var sessions = 0
        /// The value of ``State/uses`` when the database was last used.
        var lastUse: UInt64 = 0
        /// The last sweep before which a client or an entry had used the database. A scan or a backup does not count.
        var lastSeen: Instant?
        /// Whether the database closes as soon as its file is complete.
        var isSurplus = false
        /// Whether the database has freed all that it can without a checkpoint, and was not used since.
        var isResting = false
        /// Whether the database is a ``RestoredDatabase`` that is still catching up. Nothing else may use it.
        var isRestoring = false
    }

    struct State {
        /// The open databases, with the number of their sessions. A database without sessions stays open only if it
        /// exists.
        var databases: [DatabaseKey: OpenDatabase] = [:]
        /// Increases with each use of a database.
        var uses: UInt64 = 0
        /// The number of databases that were opened since the last sweep, or whose rest a session has ended.
        var openings = 0
        /// The size of the entries that were applied from the log since the last sweep, in bytes.
        var growth = 0
        var sessions: [UInt64: EngineSession] = [:]
        var lastSession: UInt64 = 0
        /// The last checkpoint of each database file when the engine started. Open databases track their own
        /// checkpoints.
        private(set) var checkpoints: [DatabaseKey: CheckpointProgress] = [:]
        /// The keys of the checkpoints that need no file.
        private(set) var emptyKeys: Set<DatabaseKey> = []
        /// The sizes of the files when they were closed, so that a report of many databases needs no disk.
        var closedSizes: [DatabaseKey: DatabaseFile.Sizes] = [:]
        /// The index up to which all entries are known to be applied.
        var appliedIndex = LogIndex.zero
        /// The database to which an entry is being applied. It must stay open, although it may not exist yet.
        var applying: Database?
        /// The term in which this node is the leader, or `nil` if it is not the leader.
        var term: Term?
        var isRecovering = true
        /// The oldest index at which the engine knows which databases existed.
        var oldestKnownIndex = LogIndex.zero
        /// The start of each snapshot that is being sent.
        var snapshotStarts: [LogIndex] = []
        /// Why the engine was closed, or `nil` if it is open.
        var closeReason: String?
        /// Whether closing has come so far that the engine has forgotten its databases, and must not open them again.
        var isClosed = false

        init(lastSession: UInt64, checkpoints: [DatabaseKey: CheckpointProgress]) {
            self.lastSession = lastSession
            for (key, progress) in checkpoints { self.record(progress, of: key) }
        }

        mutating func record(_ progress: CheckpointProgress?, of key: DatabaseKey) {
            self.checkpoints[key] = progress
            self.closedSizes[key] = nil
            if progress?.needsFile == false { self.emptyKeys.insert(key) } else { self.emptyKeys.remove(key) }
        }

        /// The databases that are open or have a checkpoint.
        var keys: Set<DatabaseKey> { Set(self.checkpoints.keys).union(self.databases.keys) }

        /// Returns the last checkpoint of a database file, or `nil` if there is none.
        func progress(of key: DatabaseKey) -> CheckpointProgress? {
            self.databases[key]?.database.state.withLock { $0.checkpoint.progress } ?? self.checkpoints[key]
        }
    }

    let configuration: EngineConfiguration
    let pool: WorkerPool
    let clock: AlarmClock
    /// Lanes have their own threads, so that long reads cannot delay writers.
    let lanePool: WorkerPool
    let checkpointPool: WorkerPool
    let parts: EngineParts
    /// The path of the directory, without symbolic links.
    let directory: String
    /// Whether the file system treats names as the same file that differ only in case or in Unicode form.
    private let foldsNames: Bool
    let state: Mutex<State>
    /// The index of the newest entry that an interrupted checkpoint may have partially written to a file, or zero if
    /// there is none. ``finishRecovery()`` throws unless all entries up to this one have been applied.
    package let recoveryTarget: LogIndex

    /// Creates an engine that does not accept sessions yet.
    ///
    /// First pass all committed entries of the log to ``apply(_:at:)``, or at least those after the oldest of the
    /// `checkpoints`. Then call ``finishRecovery()``, and call ``lead(in:)`` when this node becomes the leader.
    ///
    /// Creates the directory if it is missing.
    ///
    /// - Parameters:
    ///   - configuration: The directory, limits, and options.
    ///   - replicator: Orders and stores commands. The engine keeps a strong reference to it.
    ///   - checkpoints: The last checkpoint of each database file, as recorded in the log.
    ///   - events: Receives all that the engine tells its node, on any thread. It must not block.
    /// - Throws: An error if the directory cannot be created or written to, or if SQLite is too old, not thread-safe,
    ///   or fails the self-test. SQLITE_CORRUPT (11) if a database file is damaged and no other node has a copy.
    package init(
        configuration: EngineConfiguration, replicator: any Replicator,
        checkpoints: [DatabaseKey: CheckpointProgress] = [:],
        events: @escaping @Sendable (EngineEvent) -> Void = { _ in }
    ) throws(EngineError) {
        try SQLiteVersion.check()
        // Later, SQLite may be short of memory.
        _ = Definitions.ofSQLite
        self.directory = try Self.openDirectory(configuration.directory)
        self.foldsNames = configuration.foldsNames ?? Self.foldsNames(in: self.directory)
        if configuration.time == nil { try SelfTest.run(in: self.directory) }
        self.configuration = configuration
        self.pool = WorkerPool(
            maximumThreads: configuration.maximumThreads, preparationThreads: max(2, configuration.maximumThreads / 8),
            // A connection gets half of the quanta, which is enough for all CPUs.
            longQueries: 2 * configuration.processors,
            maximumWaiting: configuration.maximumWaitingRequests, idleLimit: configuration.threadIdleLimit,
            maximumShortRead: configuration.maximumShortRead,
            maximumQuantum: configuration.definitions.isEmpty
                ? nil : configuration.maximumShortRead + .milliseconds(20),
            maximumTime: configuration.maximumThreadTime, isStepped: configuration.time != nil)
        // Each database can have a thread for its lane, so a long write delays only its own database.
        self.lanePool = WorkerPool(
            maximumThreads: max(configuration.maximumThreads, configuration.maximumDatabases), maximumWaiting: .max,
            idleLimit: configuration.threadIdleLimit, isStepped: configuration.time != nil)
        self.checkpointPool = WorkerPool(
            maximumThreads: 8, maximumWaiting: .max, idleLimit: configuration.threadIdleLimit,
            isStepped: configuration.time != nil)
        self.clock = AlarmClock(time: configuration.time)
        let damaged = DamagedDatabases(replicator: replicator, events: events)
        let space = SpaceLedger(configuration, in: self.directory, clock: self.clock, replicator, damaged: damaged)
        self.parts = EngineParts(
            configuration: configuration, pool: self.pool, lanePool: self.lanePool, checkpointPool: self.checkpointPool,
            clock: self.clock, replicator: replicator,
            temporaryFiles: TemporaryFiles(
                limit: configuration.maximumTemporarySize, growsWithDatabase: configuration.temporarySizeGrows,
                space: space),
            sessionMemory: SessionMemory(limit: configuration.maximumSessionMemory), damaged: damaged,
            receipts: ReceiptStore(limit: configuration.maximumReceiptMemory), space: space,
            changes: configuration.recordsChanges ? ChangeRecords() : nil,
            sweeper: Sweeper(clock: self.clock, pool: self.lanePool), accounts: Accounts(now: self.clock.nanoseconds),
            events: events)
        self.state = Mutex(State(lastSession: configuration.sessionNumberBase, checkpoints: checkpoints))
        self.recoveryTarget = checkpoints.values.reduce(.zero) { $1.intent > $1.done ? max($0, $1.intent) : $0 }
        guard self.pool.start(), self.lanePool.start(), self.checkpointPool.start(), self.clock.start() else {
            self.pool.stop()
            self.lanePool.stop()
            self.checkpointPool.stop()
            self.clock.stop()
            throw EngineError(code: FailureCode.outOfMemory, message: "the system could not create a thread")
        }
        try self.checkFiles()
        self.parts.sweeper.work.withLock { [box = WeakEngine(self)] in $0 = { box.engine?.sweep() } }
        self.state.withLock { $0.openings = 0 }
    }

    deinit {
        // Sessions keep the engine alive, so none are left.
        self.pool.stop()
        self.lanePool.stop()
        self.checkpointPool.stop()
        self.clock.stop()
    }

    // MARK: Raft

    /// Skips a committed entry that is not a command. All entries before it must have been applied.
    package func skip(_ index: LogIndex) {
        self.parts.receipts.begin(after: index)
        self.state.withLock { $0.appliedIndex = max($0.appliedIndex, index) }
    }

    /// Allows clients to open sessions. Call this after applying all committed entries that the files may lack.
    ///
    /// - Throws: An error if a file may contain some pages of an entry that was not applied. Such a file cannot be
    ///   used.
    package func finishRecovery() throws(EngineError) {
        let damage = self.damage
        let unfinished = self.state.withLock { state -> (DatabaseKey, CheckpointProgress)? in
            for (name, position) in state.checkpoints where position.intent > position.done && damage[name] == nil {
                let applied = state.databases[name]?.database.state.withLock { $0.appliedIndex } ?? .zero
                if applied < position.intent { return (name, position) }
            }
            state.isRecovering = false
            state.oldestKnownIndex = state.appliedIndex
            return nil
        }
        guard let (name, position) = unfinished else { return }
        throw EngineError(
            code: FailureCode.corrupt,
            message:
                "the file \(self.directory)/\(name) may contain pages of entries up to \(position.intent), but the log "
                + "does not have all of them")
    }

    /// Whether ``finishRecovery()`` has succeeded.
    package var hasRecovered: Bool { self.state.withLock { !$0.isRecovering } }

    /// Calls ``finishRecovery()`` unless it was called before.
    package func finishRecoveryOnce() throws(EngineError) {
        if !self.hasRecovered { try self.finishRecovery() }
    }

    /// Tells the log which entries it may remove, because no database file needs them anymore.
    func releaseEntries() {
        // A closed engine no longer knows what its files lack.
        try? self.parts.checkpointGate.pass {
            let saved = self.state.withLock { state in
                let saved = self.savedIndex(&state)
                self.forgetDeletedDatabases(through: saved, &state)
                return saved
            }
            self.parts.replicator.release(through: saved)
        }
    }

    /// Returns the index up to which all database files are known to be complete. The result never decreases.
    func savedIndex(_ state: inout State) -> LogIndex {
        // If a database has applied an entry in this run, all earlier entries are applied too, and their databases have
        // recorded them. An entry that a file contains from an earlier run does not prove this.
        state.appliedIndex = max(state.appliedIndex, self.parts.needed.newest)
        let needed = [self.parts.damaged.oldestSkipped, self.parts.needed.oldest(among: state.databases)]
        return needed.compactMap { $0?.previous }.reduce(state.appliedIndex, min)
    }

    /// Throws if the engine is closed or has not recovered yet.
    static func checkOpen(_ state: borrowing State) throws(EngineError) {
        guard let reason = state.closeReason ?? (state.isRecovering ? "the node has not recovered yet" : nil) else {
            return
        }
        throw EngineError(code: FailureCode.cannotOpen, message: reason)
    }

    // MARK: Databases

    /// Returns the database with this name, and opens it if necessary.
    ///
    /// - Parameter isNeeded: Whether the database must exist. Otherwise, an unknown file with its name is no damage.
    func database(named name: String, isNeeded: Bool = false, _ state: inout State) throws(EngineError) -> Database {
        if state.isClosed { try Self.checkOpen(state) }
        let key = DatabaseKey(name)
        state.uses += 1
        if let open = state.databases[key], !open.isRestoring {
            state.databases[key]?.lastUse = state.uses
            return open.database
        }
        if self.foldsNames { try Self.checkSpelling(of: key, in: self.directory, open: state.databases.keys) }
        if let error = self.parts.damaged.error(of: key) { throw error }
        if state.checkpoints[key]?.isLost == true {
            let problem = "the file \(self.directory)/\(key) is damaged or outdated, and the log cannot restore it"
            throw self.parts.damaged.record(key, problem)
        }
        let kind = try? FileStatus(of: "\(self.directory)/\(name)", followsLink: false).kind
        let exists = kind != nil
        if kind == .symbolicLink {
            throw EngineError(
                code: FailureCode.cannotOpenSymbolicLink,
                message: "the database \"\(name)\" is a symbolic link; databases must be regular files")
        }
        do throws(EngineError) {
            try DatabaseFile(path: "\(self.directory)/\(key)").check(state.checkpoints[key])
        } catch {
            guard error.code == FailureCode.corrupt, isNeeded || state.checkpoints[key] != nil else { throw error }
            throw self.parts.damaged.record(key, error.message)
        }
        let database = try self.openDatabase(key, exists: exists, checkpoint: state.checkpoints[key])
        if let term = state.term { database.lead(in: term) }
        self.countOpening(&state)
        state.databases[key] = OpenDatabase(database: database, lastUse: state.uses)
        try database.checkDamage()
        return database
    }

    /// Opens a file, and reads all of it if its checksums are not cached.
    func openDatabase(_ key: DatabaseKey, exists: Bool, checkpoint: CheckpointProgress?) throws(EngineError) -> Database
    {
        let box = WeakEngine(self)
        return try Database(
            name: key.name, directory: self.directory, exists: exists, checkpoint: checkpoint, parts: self.parts,
            checkLimit: { () throws(EngineError) in try box.engine?.checkLimit(for: key) },
            checkpointed: { box.engine?.checkpointed(key) },
            openSession: { () throws(EngineError) in
                guard let engine = box.engine else { throw EngineError(StopReason.closing) }
                // A file name can look like a URI.
                let uri = "file:" + key.name.percentEncoded
                return try engine.openSession(database: uri, encoding: .protobuf, isStateless: true)
            })
    }

    /// Closes the file of a database if it contains all changes and nothing uses it.
    static func closeIfComplete(_ key: DatabaseKey, _ state: inout State) -> Bool {
        guard let open = state.databases[key], open.sessions == 0, open.database !== state.applying, !open.isRestoring,
            let position = open.database.closeIfComplete()
        else { return false }
        state.databases[key] = nil
        state.appliedIndex = max(state.appliedIndex, open.database.state.withLock { $0.newestEntry })
        if position.done > .zero { state.record(position, of: key) }
        if position.needsFile { state.closedSizes[key] = (try? DatabaseFile(path: open.database.path))?.sizes }
        return true
    }

    /// The number of databases whose files are open.
    var openDatabaseCount: Int { self.state.withLock { $0.databases.count } }

    /// Releases log entries after a checkpoint of a database, and removes the file if the database was deleted.
    private func checkpointed(_ key: DatabaseKey) {
        if self.configuration.time == nil { rp_memory_trim() }
        self.releaseEntries()
        self.state.withLock { if $0.closeReason == nil { self.closeIfUnwanted(key, &$0) } }
    }

    /// Closes a database that nothing uses, if it does not exist, was deleted, or has to make room for others.
    func closeIfUnwanted(_ key: DatabaseKey, _ state: inout State) {
        Self.forgetUnused(key, &state)
        guard state.closeReason == nil, let open = state.databases[key], open.sessions == 0 else { return }
        if open.database.isBlank {
            self.removeBlank(open.database, &state)
        } else if open.isSurplus, !open.database.wasUsed.load(ordering: .relaxed), !open.database.isEmpty {
            _ = Self.closeIfComplete(key, &state)
        }
    }

    /// Removes the file of a database that was deleted, once nothing uses it.
    ///
    /// It does no harm if the file is missing after a crash. The first transaction on a blank database writes its first
    /// page, so applying it without the file has the same result.
    func removeBlank(_ database: Database, _ state: inout State) {
        let key = DatabaseKey(database.name)
        // The thread that has applied the deletion may still be using the database, and does not call this method.
        guard Self.closeIfComplete(key, &state) else { return database.retryRemoval() }
        // The last write of a closed session may have reached the file since the caller looked.
        guard state.checkpoints[key]?.needsFile == false else { return }
        try? Files.remove(database.path)
        self.parts.changes?.forget(key)
        if let path = database.checksumPath { try? Files.remove(path) }
        self.parts.replicator.removed(database.name)
    }

    /// Throws an error if no more databases can be created, because their number has reached the limit.
    private func checkLimit(for key: DatabaseKey) throws(EngineError) {
        // Each database is open or has a checkpoint, so only a node at its limit has to count the files.
        let hasRoom: Bool = self.state.withLock { state in
            let room: Int = self.configuration.maximumDatabases - state.checkpoints.count
            return state.databases.count < room || state.databases.keys.count { state.checkpoints[$0] == nil } < room
        }
        if hasRoom { return }
        var names = Set(try Self.files(in: self.directory))
        self.state.withLock { state in
            for open in state.databases.values where open.database.exists {
                names.insert(DatabaseKey(open.database.name))
            }
        }
        if names.count >= self.configuration.maximumDatabases { names.subtract(self.releaseDeletedDatabases()) }
        // An earlier write may have created the database since the caller looked.
        guard names.count < self.configuration.maximumDatabases || names.contains(key) else {
            throw EngineError(
                code: FailureCode.full, message: "there are \(names.count) databases, which is the limit of this node")
        }
    }

    /// Opens a session on a database. This does not create the database. The first write creates it. The caller must
    /// close the session.
    ///
    /// - Parameters:
    ///   - database: A plain file name, or `file:NAME?mode=…` with `ro`, `rw`, `rwc`, or `existing`.
    ///   - encoding: The encoding of the session's requests and results.
    ///   - isStateless: Whether each request runs in autocommit mode and leaves no state behind. BEGIN, SAVEPOINT,
    ///     Prepare, TEMP objects, and connection settings are rejected in this mode. So are `last_insert_rowid()`,
    ///     `changes()`, and `total_changes()` if they would describe an earlier request.
    ///   - connection: The client's connection. All sessions of a connection together get one share of the threads. If
    ///     `connection` is `nil`, the session has its own share.
    /// - Throws: SQLITE_CANTOPEN (14) if the name is invalid, or if the database does not exist and the mode is `ro` or
    ///   `rw`; SQLITE_FULL (13) if too many databases are open.
    package func openSession(
        database text: String, encoding: WireEncoding, isStateless: Bool, connection: ObjectIdentifier? = nil
    ) throws(EngineError) -> EngineSession {
        let name = try DatabaseName(text)
        let key = DatabaseKey(name.file)
        var retired: [EngineSession] = []
        defer { for session in retired { session.close {} } }
        return try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let limit = self.configuration.maximumDatabases
            if state.databases.count >= limit, state.databases[key]?.sessions ?? 0 == 0,
                state.databases.count(where: { $0.value.sessions > 0 }) >= limit
            {
                let open = Self.retireSessions(below: limit, &state, into: &retired)
                if open >= limit { throw Self.tooManyDatabases(open) }
            }
            let database = try self.database(named: name.file, &state)
            try database.checkDamage()
            if name.mode == .readOnly || name.mode == .readWrite, !database.exists {
                Self.forgetUnused(key, &state)
                throw Self.doesNotExist(text, file: name.file)
            }
            state.databases[key]!.sessions += 1
            if exchange(&state.databases[key]!.isResting, with: false) { self.countOpening(&state) }
            database.noteUse()
            state.lastSession += 1
            // The closure keeps the engine alive as long as a session is open.
            let session = EngineSession(
                number: state.lastSession, database: database, mode: name.mode, encoding: encoding,
                isStateless: isStateless, connection: connection, closed: { self.sessionClosed($0) })
            state.sessions[session.number] = session
            database.state.withLock { $0.sessions[session.number] = session }
            return session
        }
    }

    /// Forgets a database that does not exist and that no session has open.
    static func forgetUnused(_ key: DatabaseKey, _ state: inout State) {
        guard let entry = state.databases[key], entry.sessions == 0, entry.database !== state.applying,
            // The last write of a closed session may still be committed, which creates the database. Therefore, check
            // `isUnsettled` before `exists`.
            !entry.database.isUnsettled, !entry.database.state.withLock({ $0.hasUnfinishedGroup }),
            !entry.database.exists, entry.database.close()
        else { return }
        state.databases[key] = nil
        entry.database.parts.changes?.forget(key)
    }

    private func sessionClosed(_ session: EngineSession) {
        self.state.withLock { state in
            session.database.state.withLock { $0.sessions[session.number] = nil }
            guard state.sessions.removeValue(forKey: session.number) != nil else { return }
            let key = DatabaseKey(session.database.name)
            self.endUse(of: key, &state)
        }
    }

    /// Ends the use of a database by a session or a copy.
    private func endUse(of key: DatabaseKey, _ state: inout State) {
        state.databases[key]?.sessions -= 1
        self.closeIfUnwanted(key, &state)
    }

    /// Returns an existing database, which stays open until ``endUse(of:)``.
    func beginUse(of key: DatabaseKey) throws(EngineError) -> Database {
        try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let database = try self.database(named: key.name, &state)
            guard database.exists else {
                Self.forgetUnused(key, &state)
                throw Self.notFound(key.name)
            }
            state.databases[key]?.sessions += 1
            return database
        }
    }

    func endUse(of database: Database) {
        let key = DatabaseKey(database.name)
        // A backup or a scan visits databases faster than a sweep closes them. A large one takes long to open again.
        let isSmall = database.pager.statistics.pages <= 4096
        self.state.withLock { state in
            if isSmall, state.databases.count > Self.lastingCount, state.databases[key]?.lastSeen == nil {
                state.databases[key]?.isSurplus = true
            }
            self.endUse(of: key, &state)
        }
    }

    /// Interrupts running requests, rolls back open transactions, closes every session, and copies all committed pages
    /// into the files. Returns when this is done, or after ``EngineConfiguration/closeTimeout``. Do not call this on a
    /// thread of the engine.
    ///
    /// - Parameter reason: The reason in the errors of interrupted requests.
    package func close(because reason: String = "the node is shutting down") {
        let end = Instant.now + self.configuration.closeTimeout
        let (sessions, wasClosed) = self.state.withLock { state in
            let wasClosed = state.closeReason != nil
            state.closeReason = state.closeReason ?? reason
            return (Array(state.sessions.values), wasClosed)
        }
        if wasClosed { return }
        for key in self.damage.keys { self.endWaitsForRepair(of: key) }
        let remaining = Monitor(sessions.count)
        for session in sessions {
            session.close(because: .engineClosing(reason)) {
                remaining.withLock { $0 -= 1 }
                remaining.wake()
            }
        }
        _ = remaining.wait(atMost: end - .now) { $0 == 0 ? () : nil }
        let databases = self.state.withLock { $0.databases.values.map(\.database) }
        // An engine without threads runs no job by itself.
        FinalCheckpoints(of: databases, by: end).run(withHelpOf: self.configuration.time == nil ? self.lanePool : nil)
        self.pool.stop()
        self.lanePool.stop()
        self.checkpointPool.stop()
        for pool in [self.pool, self.lanePool, self.checkpointPool] {
            _ = pool.waitUntilStopped(atMost: max(.zero, end - .now))
        }
        // A checkpoint that is still running must not report to the log, because the file may be replaced after this
        // method returns.
        self.parts.checkpointGate.close()
        self.clock.stop()
        let open = self.state.withLock { state in
            state.isClosed = true
            return exchange(&state.databases, with: [:]).values.map(\.database)
        }
        // A thread may still apply an entry, or hold the commit group whose commit it has just reported. If it does not
        // finish in time, the file stays open until the process ends.
        for database in open {
            while self.state.withLock({ $0.applying === database }) || !database.close(), Instant.now < end {
                usleep(1000)
            }
        }
    }

    /// The sessions that are not closed.
    var openSessions: [EngineSession] { self.state.withLock { Array($0.sessions.values) } }

    /// Closes all files.
    ///
    /// - Returns: `false` if a file is still in use.
    func closeDatabases() -> Bool {
        self.state.withLock { state in
            let isClosed = state.databases.values.allSatisfy { $0.database.close() }
            state.databases.removeAll()
            return isClosed
        }
    }
}

/// Lets the closures of databases refer to the engine, which owns the databases, without a reference cycle.
///
/// @unchecked: the reference never changes, and an engine may be used from any thread.
private final class WeakEngine: @unchecked Sendable {
    weak var engine: Engine?

    init(_ engine: Engine) { self.engine = engine }
}
