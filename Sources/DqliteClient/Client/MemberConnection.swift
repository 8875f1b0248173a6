import DqliteProtocol
import DqliteSQL
import Logging
import NIOCore
import Synchronization

/// The connections to one member: the current leader, or the one that runs local reads.
///
/// With the protobuf encoding, there is one connection, and the requests without a session of all databases share its
/// session 0. With the dqlite encoding, each request uses an idle session or opens a new one.
final class MemberConnection: Sendable {
    private struct State {
        /// The number of leases: requests in flight, results that are still being read, and open sessions.
        var users = 0
        var isRetired = false
        /// Whether the client has closed the first connection only because of its state.
        var hasDiscardedFirst = false
        /// The idle sessions, with the oldest one first.
        var idle: [DqliteConnection] = []
        /// All open connections, whether idle or in use, with the oldest one first.
        var links: [ConnectionLink] = []
    }

    /// The use of a connection by one request or session. It ends when the lease is deallocated.
    final class Lease: Sendable {
        let leader: MemberConnection
        let connection: DqliteConnection
        private let ticket: Mutex<CallLimits.Ticket>
        /// Whether the session may have settings or TEMP objects, so that no other call may get it.
        private let hasState: Atomic<Bool> = Atomic(false)

        init(leader: MemberConnection, connection: DqliteConnection, ticket: CallLimits.Ticket) {
            self.leader = leader
            self.connection = connection
            self.ticket = Mutex(ticket)
        }

        /// Lets the next call run. A result keeps only its lease, so that it holds up nothing while it is not read.
        func releasePermits() { self.ticket.withLock { $0.release() } }

        /// Closes the session without waiting, and lets the next call run.
        func end() {
            self.connection.drop()
            self.releasePermits()
        }

        /// Records that the session no longer waits for the write lock.
        func endWait() { self.ticket.withLock { $0.releaseOwn() } }

        /// Runs a call that has no session of its own. If it borrows a session, makes sure that the next call finds no
        /// open transaction, setting, or TEMP object there (rule 71). In the shared session 0, the node itself refuses
        /// statements that would leave such state.
        func leavingNoState<Value>(
            of query: DqliteQuery, _ file: String, _ line: Int, _ send: () async throws(DqliteError) -> Value
        ) async throws(DqliteError) -> Value {
            guard self.connection.sessionID != 0 else { return try await send() }
            guard !SQLText.readsEarlierChanges(query.sql) else {
                throw DqliteError(
                    .invalidQuery,
                    reason: "last_insert_rowid(), changes(), and total_changes() could describe the call of another "
                        + "task; use the result of execute, or a transaction")
            }
            self.hasState.store(SQLText.mayChangeSession(query.sql), ordering: .relaxed)
            guard SQLText.mayBegin(query.sql) else { return try await send() }
            let result: Result<Value, DqliteError> = await Result.of(send)
            // The SQL may have begun a transaction, and only the node knows whether that is still open. So send
            // ROLLBACK, which fails with SQLITE_ERROR in the good case that no transaction is open.
            let failure: DqliteError? = await self.connection.rollBack(file: file, line: line)
            guard case .success = result, failure?.server?.extendedResultCode != FailureCode.error else {
                return try result.get()
            }
            if let failure { throw failure.with(outcome: .unknown) }
            throw DqliteError(
                .invalidQuery, outcome: SQLText.hasSeveralStatements(query.sql) ? .unknown : .notCommitted,
                reason: "the call has left a transaction open, which is now rolled back; end it in the same call, or "
                    + "use write or withConnection")
        }

        deinit {
            self.releasePermits()
            if self.hasState.load(ordering: .relaxed) { self.leader.discard(self.connection) }
            self.leader.release(self.connection)
        }
    }

    let address: DqliteAddress
    /// The address by which the cluster knows the member. It differs from ``address`` behind a forwarded port.
    let advertisedAddress: DqliteAddress
    /// The member's versions of the functions, collations, and modules of which this process has newer versions, or
    /// `nil` if the client has not asked yet.
    let olderDefinitions = Mutex<[String: UInt64]?>(nil)
    private let dialer: Dialer
    /// Session 0 with the protobuf encoding, or the first connection with the dqlite encoding.
    private let first: DqliteConnection
    private let state = Mutex(State())
    private let limits: CallLimits

    /// - Parameter link: A connection to the member. It is closed if this initializer throws.
    init(
        on link: ConnectionLink, address: DqliteAddress, database: String, dialer: Dialer
    ) async throws(DqliteError) {
        self.address = address
        self.advertisedAddress = link.lastAnswer.withLock { $0.leader } ?? address
        self.dialer = dialer
        self.limits = CallLimits(for: link, dialer.configuration)
        self.first = try await DqliteConnection.open(
            on: link, address: address, database: database, configuration: dialer.configuration,
            eventLoopGroup: dialer.eventLoopGroup, logger: dialer.logger,
            deadline: link.now + TimeAmount(clamping: dialer.configuration.connectTimeout),
            isStateless: link.encoding == .protobuf)
        if link.encoding == .dqlite { self.state.withLock { $0.idle = [self.first] } }
        self.note(link)
    }

    /// Calls `body` if the first connection is lost.
    func whenLost(_ body: @escaping @Sendable () -> Void) {
        self.first.link.closeFuture.whenComplete { _ in if !self.state.withLock({ $0.hasDiscardedFirst }) { body() } }
    }

    /// Whether the node supports exactly-once writes, and is in another process.
    var hasExactlyOnceSocket: Bool { self.first.opened.exactlyOnceSession != 0 && !self.first.link.isLocal }

    var servesLocalReads: Bool { self.first.opened.has(.localReads) }

    /// Whether the member can run linearizable reads as a follower. As the leader, it then also waits by itself for
    /// the commits that a follower has shown.
    var servesFollowerReads: Bool { self.first.opened.has(.followerReads) }

    var link: ConnectionLink { self.first.link }

    var isOpen: Bool { self.first.isOpen }

    /// Whether requests are in flight, or sessions are open.
    var isBusy: Bool { self.state.withLock { $0.users > 0 } }

    /// Waits for the permits of a call, and returns a connection for one request, or a new session. The caller must
    /// close a session's connection before releasing the lease.
    func lease(
        for use: CallLimits.Use, in database: String, until deadline: NIODeadline
    ) async throws(DqliteError) -> Lease {
        var ticket = try await self.limits.admit(use, in: database, until: deadline)
        do throws(DqliteError) {
            let connection =
                try await use == .read || use == .write
                ? self.takeConnection(database) : self.openSession(database, isForTransaction: use != .session)
            return Lease(leader: self, connection: connection, ticket: ticket)
        } catch {
            ticket.release()
            // The request was not sent. If the leader has not responded in time, look for another one.
            guard error.code == .deadlineExceeded else { throw error.with(outcome: .notCommitted) }
            throw DqliteError(.connectFailed, message: error.message, underlyingError: error)
        }
    }

    private func takeConnection(_ database: String) async throws(DqliteError) -> DqliteConnection {
        let shared = self.first.shared(with: database)
        let ready = try self.state.withLock { state throws(DqliteError) -> DqliteConnection? in
            if state.isRetired { throw Self.retired }
            let index = state.idle.lastIndex { $0.database.hasSameBytes(as: database) }
            guard let connection = shared ?? index.map({ state.idle.remove(at: $0) }) else { return nil }
            state.users += 1
            return connection
        }
        if let ready { return ready }
        return try await self.openSession(database)
    }

    /// Runs a short read on the calling thread, or returns `nil` if it has to run as a request.
    ///
    /// - Parameter database: The name of the database, or an empty string for the client's own.
    func read(
        _ query: DqliteQuery, _ options: DqliteCallOptions, in database: String, freshness: ReadFreshness? = nil
    ) -> RowMemory? {
        query.forDirectRead(options, self.first.configuration).flatMap {
            self.first.link.read($0, in: database, freshness: freshness)
        }
    }

    /// - Parameter isForTransaction: Whether the first statement is BEGIN, which can also report a failure to open.
    private func openSession(_ database: String, isForTransaction: Bool = false) async throws(DqliteError)
        -> DqliteConnection
    {
        if self.state.withLock({ $0.isRetired }) { throw Self.retired }
        let isShared = self.first.link.encoding == .protobuf
        let session =
            if isForTransaction, let unopened = self.first.unopenedSession(in: database) {
                unopened
            } else {
                try await isShared ? self.first.openSession(database: database) : self.connect(database)
            }
        self.state.withLock { $0.users += 1 }
        return session
    }

    private func connect(_ database: String) async throws(DqliteError) -> DqliteConnection {
        let link = try await self.dialer.connect(to: self.address)
        self.note(link)
        return try await DqliteConnection.open(
            on: link, address: self.address, database: database, configuration: self.dialer.configuration,
            eventLoopGroup: self.dialer.eventLoopGroup, logger: self.dialer.logger,
            deadline: link.now + TimeAmount(clamping: self.dialer.configuration.connectTimeout))
    }

    private static var retired: DqliteError {
        DqliteError(.connectionClosed, reason: "the client closed its connections to the leader")
    }

    private func discard(_ connection: DqliteConnection) {
        if connection === self.first { self.state.withLock { $0.hasDiscardedFirst = true } }
        connection.drop()
    }

    private func release(_ connection: DqliteConnection) {
        let isReusable = connection.sessionID != 0 && connection.isOpen
        let unused = self.state.withLock { state -> [DqliteConnection] in
            state.users -= 1
            guard state.isRetired else {
                guard isReusable else { return [] }
                state.idle.append(connection)
                return state.idle.count > self.dialer.maximumIdleConnections ? [state.idle.removeFirst()] : []
            }
            // With the protobuf encoding, the last lease that ends after `retire()` closes the shared connection.
            let isLast = state.users == 0 && self.first.sessionID == 0
            return (isReusable ? [connection] : []) + (isLast ? [self.first] : [])
        }
        for connection in unused { connection.drop() }
    }

    private func note(_ link: ConnectionLink) {
        self.state.withLock { $0.links.append(link) }
        link.closeFuture.whenComplete { [weak self] _ in
            guard let self else { return }
            self.state.withLock { state in
                state.links.removeAll { $0 === link }
                state.idle.removeAll { $0.link === link }
            }
        }
    }

    /// Accepts no further requests, for example after a change of the leader. Requests in flight can finish.
    func retire() {
        let unused = self.state.withLock { state -> [DqliteConnection] in
            guard !state.isRetired else { return [] }
            state.isRetired = true
            defer { state.idle = [] }
            return state.idle + (state.users == 0 && self.first.link.encoding == .protobuf ? [self.first] : [])
        }
        for connection in unused { connection.drop() }
        self.limits.close(Self.retired)
    }

    /// Closes all connections and fails the requests in flight.
    func close(_ error: DqliteError) {
        self.retire()
        for link in self.state.withLock({ $0.links }) { link.close(error) }
    }

    // MARK: Requests about the cluster

    /// Asks the node whether it is still the leader.
    ///
    /// - Throws: ``DqliteError`` if the node does not respond in time.
    func isLeading(timeout: Duration) async throws(DqliteError) -> Bool {
        guard self.first.link.encoding == .dqlite else {
            return try await self.dialer.leader(on: self.first.link, timeout: timeout) == self.advertisedAddress
        }
        // On an existing connection, the request would wait for the requests in flight.
        let link = try await self.dialer.connect(to: self.address)
        defer { link.close(DqliteError(.connectionClosed)) }
        return try await self.dialer.leader(on: link, timeout: timeout) == self.advertisedAddress
    }

    /// See ``ConnectionLink/timeUntilSilent(for:)``.
    func timeUntilSilent(for limit: Duration) -> Duration? { self.first.link.timeUntilSilent(for: limit) }

    /// Asks for a recent log index. A write remembers such an index, and the leader can prove that the write was not
    /// committed only if it still has all receipts since then.
    func refreshAppliedIndex() {
        if self.hasExactlyOnceSocket { self.first.requester.post(LeaderRequest()) }
    }

    /// Returns the members of the cluster, according to the leader.
    func servers(timeout: Duration) async throws(DqliteError) -> [DqliteServer] {
        let lease = Lease(leader: self, connection: try await self.takeConnection(self.first.database), ticket: .init())
        defer { withExtendedLifetime(lease) {} }
        let members = try await lease.connection.members(options: .init(timeout: timeout))
        return members.compactMap { try? DqliteServer($0, file: #fileID, line: #line) }
    }
}

extension DqliteQuery {
    /// Returns the query as the calling thread can run it, or `nil` if it needs a request, which reports all errors.
    func forDirectRead(_ options: DqliteCallOptions, _ configuration: DqliteConnectionConfiguration) -> DqliteQuery? {
        guard !options.includesDeclaredTypes, self.bindings.problem == nil, !Task.isCancelled, self.selectHasNoTextAsSQL
        else { return nil }
        return try? self.withRightComparisons(options, configuration) ?? self
    }
}
