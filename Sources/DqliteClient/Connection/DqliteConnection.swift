import DqliteProtocol
public import Logging
public import NIOCore
public import NIOPosix
import Synchronization

/// A connection to one node, with one open database.
///
/// Statements run in the order in which you submit them. With the protobuf encoding, a connection is a session on a
/// channel that several sessions can share. See ``openSession(database:file:line:)``. With the dqlite encoding, each
/// connection has its own channel.
///
/// ```swift
/// let address = DqliteAddress.hostname("127.0.0.1", port: 9001)
/// try await DqliteConnection.withConnection(to: address, database: "library", logger: logger) { connection in
///     try await connection.execute("INSERT INTO authors (name) VALUES (\(name))")
/// }
/// ```
/// A connection stays open until you call ``close()``.
///
/// If the client needs a transaction for a batch or for an INSERT of many rows, the calls of other tasks wait for its
/// end. Only a timeout in their own options limits that wait.
///
/// If the task that waits for a statement is canceled, it resumes immediately, and the client asks the node to stop the
/// statement. A write that was already sent may still be committed, so the error's
/// ``DqliteError/outcome-swift.property`` is `unknown`.
public final class DqliteConnection: DqliteQueryable {
    let link: ConnectionLink
    let sessionID: UInt64
    /// The node's response to opening the database.
    let opened: DatabaseResponse
    var databaseID: UInt32 { self.opened.databaseID }
    package let address: DqliteAddress
    let database: String
    let configuration: DqliteConnectionConfiguration
    let eventLoopGroup: any EventLoopGroup
    let logger: Logger
    /// Whether each statement names the database, because session 0 has opened another one.
    private let namesDatabase: Bool
    let transactionSlot = TransactionSlot()
    let gate = ConnectionGate()
    /// The route of the requests if the session exists for one transaction that runs in a turn.
    let turn: Mutex<TurnTransaction?> = Mutex(nil)
    private let isClosed = Atomic(false)
    let manualTransaction: Mutex<ManualTransaction> = Mutex(ManualTransaction())

    init(
        link: ConnectionLink, sessionID: UInt64, opened: DatabaseResponse, address: DqliteAddress, database: String,
        configuration: DqliteConnectionConfiguration, eventLoopGroup: any EventLoopGroup, logger: Logger,
        namesDatabase: Bool = false
    ) {
        self.namesDatabase = namesDatabase
        self.link = link
        self.sessionID = sessionID
        self.opened = opened
        self.address = address
        self.database = database
        self.configuration = configuration
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
    }

    deinit { self.changeManualTransaction { $0 = ManualTransaction() } }

    /// Connects to a node and opens a database.
    ///
    /// - Parameters:
    ///   - address: The address of the node.
    ///   - database: The name of the database. The first committed write creates the database.
    ///   - configuration: The configuration of the connection.
    ///   - eventLoopGroup: The event loops, one of which runs the connection.
    ///   - logger: The logger. The connection logs at the levels trace and debug.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``.
    public static func connect(
        to address: DqliteAddress, database: String,
        configuration: DqliteConnectionConfiguration = DqliteConnectionConfiguration(),
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteConnection {
        let deadline = NIODeadline.now() + TimeAmount(clamping: configuration.connectTimeout)
        do throws(DqliteError) {
            let link = try await ConnectionLink.connect(
                to: address, configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
            return try await self.open(
                on: link, address: address, database: database, configuration: configuration,
                eventLoopGroup: eventLoopGroup, logger: logger, deadline: deadline)
        } catch {
            throw error.at(file: file, line: line)
        }
    }

    /// Connects to a node without opening a database.
    ///
    /// Use this for a node that is not the leader, because only the leader opens databases by default. On this
    /// connection, statements fail, but you can call ``leader(options:file:line:)``, ``cluster(options:file:line:)``,
    /// and ``dump(_:options:file:line:)`` with the name of a database.
    ///
    /// - Throws: ``DqliteError``.
    public static func connect(
        to address: DqliteAddress,
        configuration: DqliteConnectionConfiguration = DqliteConnectionConfiguration(),
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteConnection {
        do throws(DqliteError) {
            let link = try await ConnectionLink.connect(
                to: address, configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
            return DqliteConnection(
                link: link, sessionID: link.makeSession(), opened: DatabaseResponse(), address: address, database: "",
                configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
        } catch {
            throw error.at(file: file, line: line)
        }
    }

    /// Starts a session on a channel by opening a database. If this fails and no other session uses the channel, closes
    /// the channel.
    ///
    /// - Parameter isStateless: Whether to use session 0, which keeps no state.
    static func open(
        on link: ConnectionLink, address: DqliteAddress, database: String,
        configuration: DqliteConnectionConfiguration, eventLoopGroup: any EventLoopGroup, logger: Logger,
        deadline: NIODeadline, isStateless: Bool = false
    ) async throws(DqliteError) -> DqliteConnection {
        let number = link.makeSession()
        let sessionID = isStateless ? 0 : number
        let requester = Requester(link: link, configuration: configuration, sessionID: sessionID)
        do throws(DqliteError) {
            let response = try await requester.call(OpenRequest(name: database), deadline: deadline)
            guard link.encoding == .dqlite || response.has(.sessionState) else {
                throw DqliteError(.connectFailed, reason: "the node at \(address) is too old; upgrade the node")
            }
            return DqliteConnection(
                link: link, sessionID: sessionID, opened: response, address: address,
                database: database, configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
        } catch {
            guard link.endSession() else {
                // The node has started the session even though the request failed, so close the session.
                requester.post(CloseSessionRequest())
                throw error
            }
            link.close(DqliteError(.connectionClosed, reason: "the database could not be opened"))
            guard error.code == .connectionClosed, link.encoding == .protobuf else { throw error }
            throw DqliteError(
                .connectionClosed,
                reason:
                    "the node closed the connection without a response; a C dqlite node does this because it supports "
                    + "only the dqlite encoding", underlyingError: error)
        }
    }

    /// Returns session 0 for the statements of a database, or `nil` if the connection cannot run them without a
    /// session. Do not close the result.
    func shared(with database: String) -> DqliteConnection? {
        guard self.sessionID == 0 else { return nil }
        if database.hasSameBytes(as: self.database) { return self }
        return DqliteConnection(
            link: self.link, sessionID: 0, opened: self.opened, address: self.address, database: database,
            configuration: self.configuration, eventLoopGroup: self.eventLoopGroup, logger: self.logger,
            namesDatabase: true)
    }

    /// Returns a new session that its first statement opens, or `nil` if the node needs a request for that. It shares
    /// the exactly-once session of this connection.
    func unopenedSession(in database: String) -> DqliteConnection? {
        guard self.opened.has(.namedSessions), self.isOpen else { return nil }
        return DqliteConnection(
            link: self.link, sessionID: self.link.makeSession(), opened: self.opened, address: self.address,
            database: database, configuration: self.configuration, eventLoopGroup: self.eventLoopGroup,
            logger: self.logger, namesDatabase: !database.hasSameBytes(as: self.database))
    }

    /// Returns a connection to the same node on which every call fails.
    func closedCopy() -> DqliteConnection {
        let copy = DqliteConnection(
            link: self.link, sessionID: self.sessionID, opened: self.opened, address: self.address,
            database: self.database, configuration: self.configuration, eventLoopGroup: self.eventLoopGroup,
            logger: self.logger)
        copy.isClosed.store(true, ordering: .releasing)
        return copy
    }

    /// Connects to a node, calls `body` with the connection, and closes the connection.
    ///
    /// If `body` returns while a transaction with writes is open, this function rolls it back and throws.
    @discardableResult
    public static func withConnection<Value>(
        to address: DqliteAddress, database: String,
        configuration: DqliteConnectionConfiguration = DqliteConnectionConfiguration(),
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger,
        file: String = #fileID, line: Int = #line, _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        let connection = try await Self.connect(
            to: address, database: database, configuration: configuration, eventLoopGroup: eventLoopGroup,
            logger: logger, file: file, line: line)
        return try await ClosureExecutor.run(on: .forConnections) {
            let result = await Result.of { try await body(connection) }
            return try await connection.close(after: result, file, line)
        }
    }

    /// Opens another session with the same node. The session has its own transactions, runs its statements
    /// independently of this connection, and must be closed separately.
    ///
    /// With the protobuf encoding, the new session shares this connection's channel. With the dqlite encoding, it opens
    /// a new channel.
    ///
    /// - Parameters:
    ///   - database: The name of the database, or `nil` for the database of this connection.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    public func openSession(
        database: String? = nil, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteConnection {
        let database = database ?? self.database
        do throws(DqliteError) {
            try self.checkOpen()
            guard self.configuration.encoding == .protobuf else {
                return try await Self.connect(
                    to: self.address, database: database, configuration: self.configuration,
                    eventLoopGroup: self.eventLoopGroup, logger: self.logger)
            }
            return try await Self.open(
                on: self.link, address: self.address, database: database, configuration: self.configuration,
                eventLoopGroup: self.eventLoopGroup, logger: self.logger,
                deadline: self.link.now + TimeAmount(clamping: self.configuration.connectTimeout))
        } catch {
            throw error.at(file: file, line: line)
        }
    }

    /// Closes the connection. This rolls back its transaction, closes its prepared statements, and fails waiting
    /// requests.
    ///
    /// Returns when the connection is closed, even if the task is canceled. Closing the connection again does nothing.
    public func close() async {
        guard !self.isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
        if self.link.endSession() {
            self.link.close(DqliteError(.connectionClosed, reason: "the connection was closed"))
            try? await self.link.closeFuture.get()  // The channel is closed even after an error.
        } else {
            // Other sessions use the channel. If this request fails, the session ends when the channel closes.
            _ = try? await self.requester.call(CloseSessionRequest(), ignoringCancellation: true)
        }
    }

    /// Closes the connection without waiting.
    package func drop() {
        guard !self.isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
        if self.link.endSession() {
            self.link.close(DqliteError(.connectionClosed, reason: "the connection was closed"))
        } else if self.sessionID != 0, !self.link.closeUnusedSession(self.sessionID) {
            self.requester.post(CloseSessionRequest())
        }
    }

    // MARK: Statements

    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        if let parts = RowParts(query) {
            return try await self.receiver(options, file, line).query(parts, options, file, line)
        }
        return try await self.join(nil, options, file, line) { transaction async throws(DqliteError) in
            try await self.query(query, options: options, in: transaction, file: file, line: line)
        }
    }

    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if let parts = RowParts(query) {
            return try await self.receiver(options, file, line).execute(parts, options, file, line)
        }
        return try await self.join(nil, options, file, line) { transaction async throws(DqliteError) in
            try await self.execute(query, options: options, in: transaction, file: file, line: line)
        }
    }

    /// The open transaction. Outside of the ``gate``, it can be one that excludes other tasks.
    var transaction: DqliteTransaction? {
        self.transactionSlot.current.map { DqliteTransaction(connection: self, state: $0) }
    }

    func query(
        _ query: DqliteQuery, options: DqliteCallOptions, in transaction: DqliteTransaction?,
        lease: MemberConnection.Lease? = nil, deadline: NIODeadline? = nil, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        guard let state = transaction?.state, let snapshot = state.snapshot, snapshot.isDirect else {
            return try await self.request(query, options, in: transaction, lease, deadline, file, line)
        }
        return try await self.link.telemetry.measure(
            .query, sql: query.sql, in: self.database, self.logger, options, file, line
        ) {
            options async throws(DqliteError) -> DqliteRowSequence in
            if snapshot.awaitsWrites {
                await snapshot.awaitWrites(on: self, atMost: options.timeout ?? transaction?.statementTimeout)
            }
            guard !state.hasFinished, let rows = snapshot.read(query, options, self.configuration) else {
                return try await self.request(query, options, in: transaction, lease, deadline, file, line)
            }
            self.link.telemetry?.willSend(to: self.address)
            if self.link.isTimeToYield(after: 1) { await Task.yield() }
            return DqliteRowSequence(rows)
        }
    }

    private func request(
        _ query: DqliteQuery, _ options: DqliteCallOptions, in transaction: DqliteTransaction?,
        _ lease: MemberConnection.Lease?, _ deadline: NIODeadline?, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.run(.query, query, in: transaction, options, file, line) {
            requester async throws(DqliteError) in
            try self.checkOpen()
            let (sql, parameters) = try query.protocolForm(options, self.configuration)
            let message = QuerySQLRequest(databaseID: UInt64(self.databaseID), sql: sql, parameters: parameters)
            return try await requester.rows(
                message, options: options, deadline: deadline,
                origin: RowOrigin(
                    sql: query.sql, isReadOnly: query.isReadOnly, transaction: transaction?.state, lease: lease,
                    isStateless: self.sessionID == 0, file: file, line: line))
        }
    }

    func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, in transaction: DqliteTransaction?, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if let transaction, transaction.state.snapshot != nil {
            return try await self.executeOnSnapshot(query, options, in: transaction, file, line)
        }
        let response = try await self.run(.execute, query, in: transaction, options, file, line) {
            requester async throws(DqliteError) in try await self.send(query, with: requester, options: options)
        }
        return DqliteExecuteResult(response)
    }

    /// Calls `send`, which sends a request, as part of the transaction if there is one.
    ///
    /// - Parameter operation: The name of the span, or `nil` if the request runs no statement of the program.
    func run<Value: StatementResult>(
        _ operation: Telemetry.Operation?, _ query: DqliteQuery, in transaction: DqliteTransaction?,
        as role: DqliteTransaction.Role = [], _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ send: (Requester) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        try await self.link.telemetry.measure(
            operation, sql: query.sql, in: self.database, self.logger, options, file, line
        ) {
            options async throws(DqliteError) -> Value in
            let isManual: Bool = transaction == nil && operation != nil && self.sessionID != 0
            let call = isManual ? self.changeManualTransaction { $0.begin(query.sql) } : nil
            do throws(DqliteError) {
                if let transaction { return try await transaction.run(query, as: role, options, send) }
                let value = try await send(self.requester)
                if let call { self.finish(call, query.sql, value.end) }
                return value
            } catch {
                if let call { await self.finish(call, query.sql, after: error) }
                throw error.at(file: file, line: line, sql: error.sql ?? query.sql)
            }
        }
    }

    /// Sends a statement without checking whether a transaction is open.
    func send(
        _ query: DqliteQuery, with requester: Requester, options: DqliteCallOptions = .defaults,
        ignoringCancellation: Bool = false
    ) async throws(DqliteError) -> ResultResponse {
        let message: ExecSQLRequest = try self.request(for: query, options)
        guard requester.mayBlock else {
            return try await requester.call(
                message, options: options, sql: query.sql, ignoringCancellation: ignoringCancellation)
        }
        return try await requester.execute(
            message, options: options, sql: query.sql, ignoringCancellation: ignoringCancellation)
    }

    func request(for query: DqliteQuery, _ options: DqliteCallOptions) throws(DqliteError) -> ExecSQLRequest {
        try self.checkOpen()
        let (sql, parameters) = try query.protocolForm(options, self.configuration)
        return ExecSQLRequest(databaseID: UInt64(self.databaseID), sql: sql, parameters: parameters)
    }

    // MARK: Requests

    var requester: Requester { self.requester(inTransaction: false) }

    func requester(inTransaction: Bool) -> Requester {
        self.link.telemetry?.willSend(to: self.address)
        return Requester(
            link: self.link, configuration: self.configuration, sessionID: self.sessionID,
            inTransaction: inTransaction, sendsHeartbeats: self.opened.heartbeatIntervalMilliseconds > 0,
            mayBeInTransaction: self.sessionID != 0 && self.manualTransaction.withLock { $0.mayBeOpen },
            database: self.namesDatabase ? self.database : "",
            turn: self.sessionID == 0 ? nil : self.turn.withLock { $0 })
    }

    var isOpen: Bool { !self.isClosed.load(ordering: .acquiring) && self.link.isActive }

    func checkOpen() throws(DqliteError) {
        if self.isClosed.load(ordering: .acquiring) {
            throw DqliteError(.connectionClosed, reason: "the connection was closed")
        }
    }
}

/// The result of a statement that has succeeded.
protocol StatementResult {
    /// The node's report on the statement, or `nil` if it has sent none.
    var end: StatementEnd? { get }
}

extension ResultResponse: StatementResult {}
extension DqliteRowSequence: StatementResult {}
extension EmptyResponse: StatementResult { var end: StatementEnd? { nil } }
extension StatementResponse: StatementResult {}
/// A batch cannot begin or commit a transaction of its session.
extension [DqliteRow]: StatementResult { var end: StatementEnd? { nil } }

extension DqliteExecuteResult {
    init(_ response: ResultResponse) {
        self.init(
            lastInsertRowID: response.lastInsertRowID, changes: Int64(clamping: response.rowsAffected))
    }
}

extension DatabaseResponse {
    /// Returns `true` if the node has listed a feature. The dqlite encoding has none.
    func has(_ feature: Feature) -> Bool { self.features.contains(feature) }
}
