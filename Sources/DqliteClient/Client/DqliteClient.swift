import DqliteLogging
@_exported public import DqliteMembership
@_exported public import DqliteValues
public import Logging
public import NIOCore
public import NIOPosix
import Synchronization

/// A client of a cluster. It sends statements to the leader, and finds the new leader after a change.
///
/// ```swift
/// let client = DqliteClient(configuration: .init(seeds: seeds, database: "library.db"), logger: logger)
/// try await client.execute("INSERT INTO authors (name) VALUES (\(name))")
/// ```
/// The client works only while ``run()`` runs, as a service or in a task group.
/// ``withClient(configuration:eventLoopGroup:logger:_:)`` runs it for you.
///
/// Calls wait for other calls if too many are running, and continue through changes of the leader, until they time out.
/// If the response to a write is lost, the client asks the leader for it, and runs the write again only if it was
/// certainly not committed. ``DqliteError/Outcome-swift.enum`` lists the cases in which the client cannot tell.
public final class DqliteClient: DqliteQueryable {
    let configuration: DqliteClientConfiguration
    let dialer: Dialer
    let board: LeaderBoard
    let readers: Readers
    let sharedMigrations: SharedMigrations
    /// How current the data of queries must be, or `nil` for the setting of the connections.
    let readConsistency: DqliteCallOptions.ReadConsistency?
    let logger: Logger
    let store: (any DqliteServerStore)?
    /// The database of the client that this one shares its connections with, or `nil` if it has its own.
    let mainDatabase: String?
    /// Whether calls fail instead of creating the database.
    let requiresDatabase: Bool
    /// The name or the URI with which sessions open the database.
    let openedDatabase: String
    /// The database's name for requests without a session. It is empty if this is the database that the connection's
    /// shared session 0 has opened.
    let namedDatabase: String
    /// A description of the first invalid setting, or `nil`.
    private let problem: String?
    /// The number of short reads that ran in this process.
    private let reads = Atomic<UInt64>(0)

    /// Creates a client. It connects once ``run()`` runs and a call needs the leader.
    ///
    /// - Parameters:
    ///   - configuration: How to find the cluster. If the configuration is invalid, every call fails.
    ///   - eventLoopGroup: The event loops for the connections.
    ///   - logger: The logger. The client logs routine work at the levels trace and debug. It also logs notices and
    ///     warnings, for example about migrations.
    public convenience init(
        configuration: DqliteClientConfiguration,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger
    ) {
        self.init(
            configuration: configuration,
            dialer: Dialer(configuration, eventLoopGroup: eventLoopGroup, logger: logger), logger: logger)
    }

    /// Creates a client that keeps the members of the cluster in a store, so that it finds the cluster after a restart.
    ///
    /// - Parameters:
    ///   - configuration: How to find the cluster. Its seeds may be empty if the store contains servers.
    ///   - store: The store, which the client reads when it looks for the leader, and updates when the members change.
    ///   - eventLoopGroup: The event loops for the connections.
    ///   - logger: The logger. The client logs a warning if it cannot use the store.
    public convenience init(
        configuration: DqliteClientConfiguration, store: any DqliteServerStore,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger
    ) {
        self.init(
            configuration: configuration, dialer: Dialer(configuration, eventLoopGroup: eventLoopGroup, logger: logger),
            store: store, logger: logger)
    }

    /// Creates a client that uses a node in its own process without a socket.
    ///
    /// - Parameter localIndex: Returns the newest entry that a request can have seen on that node.
    package convenience init(
        configuration: DqliteClientConfiguration, logger: Logger, definitions: (any OwnDefinitions)? = nil,
        replica: (any OwnReplica)? = nil,
        localIndex: @escaping @Sendable () -> UInt64 = { 0 }, localNode: @escaping LocalDial
    ) {
        var dialer = Dialer(
            configuration, eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger, localNode: localNode,
            floor: ReadFloor(localIndex: localIndex))
        dialer.ownDefinitions = definitions
        dialer.lockTurns = replica.map(LockTurns.init)
        self.init(configuration: configuration, dialer: dialer, logger: logger)
    }

    /// Sets the address of the node in this process, and further ones at which the client first looks for the leader.
    /// Call this before ``run()``.
    package func setMembers(own: DqliteAddress, others: [DqliteAddress]) {
        self.board.set(members: [own] + others.filter { $0 != own })
        self.readers.prefer(own)
    }

    /// - Parameter main: The client whose connections this one shares.
    init(
        configuration: DqliteClientConfiguration, dialer: Dialer, store: (any DqliteServerStore)? = nil, logger: Logger,
        sharing main: DqliteClient? = nil, readConsistency: DqliteCallOptions.ReadConsistency? = nil,
        requiresDatabase: Bool = false
    ) {
        self.configuration = configuration
        self.dialer = dialer
        self.board = main?.board ?? LeaderBoard(eventLoop: dialer.executor.loop)
        self.readers = main?.readers ?? Readers(configuration, dialer: dialer, board: self.board)
        self.sharedMigrations = main?.sharedMigrations ?? SharedMigrations()
        let configured = configuration.connection.readConsistency
        self.readConsistency = readConsistency ?? (configured?.tokenIndex == nil ? nil : configured)
        self.store = store
        self.logger = main?.logger ?? logger.escaping
        self.mainDatabase = main.map { $0.mainDatabase ?? $0.configuration.database }
        self.requiresDatabase = requiresDatabase
        self.openedDatabase =
            requiresDatabase ? ExistingDatabaseURI.uri(of: configuration.database) : configuration.database
        let isOther = self.mainDatabase?.hasSameBytes(as: self.openedDatabase) == false
        self.namedDatabase = isOther ? self.openedDatabase : ""
        self.problem =
            isOther && configuration.database.isEmpty
            ? "the name of the database is empty" : configuration.problem(hasStore: store != nil)
    }

    /// Runs a client while `body` uses it.
    public static func withClient<Value: Sendable>(
        configuration: DqliteClientConfiguration,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger,
        _ body: (DqliteClient) async throws -> Value
    ) async throws -> Value {
        let client = DqliteClient(configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
        return try await client.run(during: body)
    }

    private func run<Value: Sendable>(
        isolation: isolated (any Actor)? = #isolation, during body: (DqliteClient) async throws -> Value
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Void.self) { group in
            _ = isolation  // Only this capture keeps `body` on the caller's actor (rule 82).
            group.addTask { await self.run() }
            defer { group.cancelAll() }
            return try await body(self)
        }
    }

    /// Runs tasks on the event loop of this client's sockets, which saves two switches of threads for each call.
    ///
    /// ```swift
    /// try await withTaskExecutorPreference(client.taskExecutor) { try await copyRows(with: client) }
    /// ```
    /// Such a task must neither block nor compute for long, because it holds up all sockets of that event loop. It
    /// helps one task that makes many short calls in a row, with the protobuf encoding.
    public var taskExecutor: any TaskExecutor { self.dialer.executor }

    // MARK: Statements

    /// Runs a statement and streams its rows. Once its first rows have arrived, only
    /// ``DqliteRowSequence/collect()`` and the calls for a single row retry it.
    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        if let parts = RowParts(query) { return try await self.query(parts, options, file, line) }
        return try await self.call(.query, sql: query.sql, writes: !query.onlyReads, options, file, line) {
            options async throws(DqliteError) -> DqliteRowSequence in
            let consistency = options.readConsistency ?? self.readConsistency
            let near: DqliteCallOptions.ReadConsistency? = self.consistencyNearby(consistency)
            if let result = self.read(query, options, near) {
                await self.yieldIfNeeded()
                return result
            }
            var options = options
            options.readConsistency = consistency
            let deadline: NIODeadline? = options.timeout.map { self.now + TimeAmount(clamping: $0) }
            let rows: DqliteRowSequence
            if let near {
                rows = try await self.queryAnyNode(query, near, options, file, line)
            } else {
                rows = try await self.queryLeader(query, options, file, line)
            }
            rows.allowRestart {
                guard query.onlyReads else { return nil }
                return QueryRestart(
                    client: self, query: query, options: options, deadline: deadline, file: file, line: line)
            }
            return rows
        }
    }

    func queryLeader(
        _ query: DqliteQuery, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.protect(options) { () async throws(DqliteError) in
            try await self.attempt(query, options, file, line) { (lease, options, deadline) async throws(DqliteError) in
                var options: DqliteCallOptions = options
                // A follower can show an entry before the leader has applied it. Release 0.10.0 waits only if asked to.
                if lease.leader.servesLocalReads, !lease.leader.servesFollowerReads {
                    options.context.minimumIndex = max(
                        options.context.minimumIndex, self.dialer.floor.minimumIndex(isLocal: false))
                }
                return try await lease.connection.query(
                    query, options: options, in: nil, lease: lease, deadline: deadline, file: file, line: line)
            }
        }
    }

    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if let parts = RowParts(query) { return try await self.execute(parts, options, file, line) }
        let run: WorkerRun? = WorkerRun.current(for: self)
        let result = try await self.call(.execute, sql: query.sql, writes: true, options, file, line) {
            options async throws(DqliteError) in
            try await self.protect(options) { () async throws(DqliteError) in
                try await self.attempt(query, options, file, line, send: self.executing(query, file, line))
            }
        }
        try await run?.stopIfRowIsDone(by: query, file, line)
        return result
    }

    /// Begins a call of the program: opens its span, and gives `body` the options that hold for all its parts.
    @inline(__always)
    func call<Value, Failure: Error>(
        _ operation: Telemetry.Operation, sql: String?, writes: @autoclosure () -> Bool, _ options: DqliteCallOptions,
        _ file: String, _ line: Int, _ body: (DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        var options: DqliteCallOptions = options
        if let run = WorkerRun.current(for: self), writes() { options = run.patient(options) }
        return try await self.dialer.telemetry.measure(
            operation, sql: sql, in: self.configuration.database, self.logger, options, file, line, body)
    }

    /// Runs a statement or a batch. If it is a write of background work, it can outlast the cancellation of its task.
    func protect<Value: Sendable>(
        _ options: DqliteCallOptions, _ body: @escaping @Sendable () async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        guard options.context.isWork, let run = WorkerRun.current(for: self) else { return try await body() }
        return try await run.protect(body)
    }

    /// Returns a function that runs a statement without a session.
    func executing(_ query: DqliteQuery, _ file: String, _ line: Int) -> Send<DqliteExecuteResult> {
        { (lease, options, deadline) async throws(DqliteError) in
            var options = options
            options.timeout = deadline.timeout(from: self.now)
            return try await lease.connection.execute(query, options: options, in: nil, file: file, line: line)
        }
    }

    /// Runs a short read if the node in this process can. Returns `nil` if the read has to run as a request, which
    /// reports all errors.
    ///
    /// - Parameter consistency: The result of ``consistencyNearby(_:)``.
    private func read(
        _ query: DqliteQuery, _ options: DqliteCallOptions, _ consistency: DqliteCallOptions.ReadConsistency?
    ) -> DqliteRowSequence? {
        guard self.dialer.hasLocalNode, self.problem == nil, OpenTransaction.current.isEmpty else { return nil }
        let rows =
            if let consistency, let freshness = self.dialer.floor.freshness(for: consistency, isLocal: true) {
                self.readers.current?.read(query, options, in: self.namedDatabase, freshness: freshness)
            } else {
                self.board.currentLeader?.read(query, options, in: self.namedDatabase)
            }
        return rows.map { DqliteRowSequence($0) }
    }

    /// Lets other tasks run from time to time. A task that only runs short reads never waits, so it could otherwise
    /// keep a thread forever.
    private func yieldIfNeeded() async {
        if self.reads.wrappingAdd(1, ordering: .relaxed).newValue % 64 == 0 { await Task.yield() }
    }

    func attempt<Value>(
        _ query: DqliteQuery, _ options: DqliteCallOptions, _ file: String, _ line: Int, send: Send<Value>
    ) async throws(DqliteError) -> Value {
        do throws(DqliteError) {
            let isIdempotent = query.onlyReads
            var attempts = try self.begin(options, onlyReads: isIdempotent)
            let number = isIdempotent ? nil : self.readers.writes.begin()
            defer { if let number { self.readers.writes.end(number, in: self.configuration.database) } }
            var write: ExactlyOnceWrite?
            return try await self.retry(&attempts, for: isIdempotent ? .read : .write) {
                (lease, attempts) async throws(DqliteError) -> Value? in
                var options = options
                if !isIdempotent { write = lease.connection.makeWrite() }
                options.context.write = write
                return try await lease.leavingNoState(of: query, file, line) { () async throws(DqliteError) in
                    try await send(lease, options, attempts.deadline)
                }
            } recover: { (error, leader, attempts) async throws(DqliteError) -> Value? in
                guard let write = write.take(), error.reaction(of: .exactlyOnceWrite) == .resolve else {
                    if await attempts.pause(after: error, isIdempotent: isIdempotent) { return nil }
                    throw attempts.lastError(isIdempotent ? error.with(outcome: .notCommitted) : error)
                }
                // The response was lost, so ask the leader for the write's receipt. That question ends the exactly-once
                // session that all calls on this connection share, so later calls need a new connection.
                self.board.forget(leader)
                let value = try await self.resolve(write, after: error, options, &attempts, send: send)
                guard value != nil || self.now < attempts.deadline else { throw error.with(outcome: .notCommitted) }
                return value
            }
        } catch {
            throw error.at(file: file, line: line, sql: query.sql)
        }
    }

    // MARK: Sessions

    /// Opens a session with the leader for the duration of `body`.
    ///
    /// The session's requests run in order, and it has its own TEMP objects, PRAGMAs, and prepared statements. The
    /// session ends if the leader changes. The client does not retry the session's requests.
    ///
    /// Do not share the connection between tasks. As in SQLite, every statement on it belongs to its open transaction,
    /// whichever task has begun it.
    ///
    /// If you run BEGIN yourself, and `body` returns with uncommitted writes, this function rolls them back and throws
    /// ``DqliteError/Code-swift.struct/transactionEnded``. A call that times out or is canceled leaves no transaction
    /// that it has begun. If it could also have ended an earlier one, as with `COMMIT; BEGIN`, the connection closes.
    /// After an error of the SQL itself, the transaction stays open until you end it.
    public func withConnection<Value>(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line,
        _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        let session: MemberConnection.Lease
        do throws(DqliteError) {
            var attempts = try self.begin(options)
            session = try await self.retryInSession(&attempts) { session, _ in session }.get()
        } catch {
            throw error.at(file: file, line: line)
        }
        defer { withExtendedLifetime(session) {} }
        self.readers.writes.beginSession(in: self.configuration.database)
        defer { self.readers.writes.endSession(in: self.configuration.database) }
        return try await ClosureExecutor.run(on: .forConnections) {
            let result = await CallSemaphore.holding { try await body(session.connection) }
            if case .failure(let error as DqliteError) = result { self.noteLeadership(error, session.leader) }
            return try await session.connection.close(after: result, file, line)
        }
    }

    // MARK: Deadlines and failures of the leader

    var now: NIODeadline { self.board.eventLoop.now }

    func begin(_ options: DqliteCallOptions, onlyReads: Bool = false) throws(DqliteError) -> Attempts {
        try OpenTransaction.check(self, onlyReads: onlyReads)
        if let problem = self.problem { throw DqliteError(.invalidConfiguration, reason: problem) }
        let timeout = options.timeout ?? self.configuration.callTimeout
        return Attempts(
            deadline: options.context.deadline ?? self.now + TimeAmount(clamping: timeout),
            eventLoop: self.board.eventLoop,
            backoff: Backoff(self.configuration.retry),
            run: options.context.isWork ? WorkerRun.current(for: self) : nil)
    }

    func note(_ error: DqliteError, _ leader: MemberConnection) {
        guard error.reaction(of: .call) == .findLeader else { return }
        self.board.note(error)
        self.board.forget(leader, hint: error.leaderHint)
    }

    /// Forgets the leader if the error means that the leader is lost. Ignores a closed connection, because the program
    /// may have closed it.
    func noteLeadership(_ error: DqliteError, _ leader: MemberConnection) {
        if error.code != .connectionClosed { self.note(error, leader) }
    }
}
