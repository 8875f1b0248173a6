import DqliteProtocol
import Logging
import NIOCore
import Synchronization

/// The connections to the current leader.
///
/// With the protobuf encoding, there is one connection, and requests without a session share its session 0. With the
/// dqlite encoding, each request uses an idle connection or opens a new one.
final class LeaderConnection: Sendable {
    private struct State {
        /// The number of leases: requests in flight, results that are still being read, and open sessions.
        var users = 0
        var isRetired = false
        /// The idle connections. With the protobuf encoding, this is always empty.
        var idle: [DqliteConnection] = []
        /// All open connections, whether idle or in use.
        var links: [ObjectIdentifier: ConnectionLink] = [:]
    }

    /// The purpose of a lease.
    enum Use {
        case read, write, session
    }

    /// The use of a connection by one request or session. It ends when the lease is deallocated.
    final class Lease: Sendable {
        let leader: LeaderConnection
        let connection: DqliteConnection
        private let turn: Mutex<Turns?>

        init(leader: LeaderConnection, connection: DqliteConnection, turn: Turns?) {
            self.leader = leader
            self.connection = connection
            self.turn = Mutex(turn)
        }

        /// Lets the next call run. A result keeps only its lease, so that it holds up nothing while it is not read.
        func endTurn() { self.turn.withLock { $0.take() }?.release() }

        deinit {
            self.endTurn()
            self.leader.release(self.connection)
        }
    }

    /// The number of reads, and that of writes, that wait for their first response at the same time.
    private static let maximumRequests = 64
    /// The number of sessions that a node allows on a connection by default.
    private static let maximumSessions = 256

    let address: DqliteAddress
    private let dialer: Dialer
    private let database: String
    /// Session 0 with the protobuf encoding, or the first connection with the dqlite encoding.
    private let first: DqliteConnection
    private let state = Mutex(State())
    private let reads: Turns
    private let writes: Turns
    /// The turns of sessions, or `nil` if they do not share a socket.
    private let sessions: Turns?

    /// - Parameter link: The connection on which the leader was found. It is closed if this initializer throws.
    init(
        on link: ConnectionLink, address: DqliteAddress, database: String, dialer: Dialer
    ) async throws(DqliteError) {
        self.address = address
        self.database = database
        self.dialer = dialer
        let requests = max(1, min(Self.maximumRequests, dialer.configuration.maximumQueuedRequests / 4))
        self.reads = Turns(limit: requests, eventLoop: link.eventLoop)
        self.writes = Turns(limit: requests, eventLoop: link.eventLoop)
        let sharesSocket = link.encoding == .protobuf && !link.isLocal
        self.sessions = sharesSocket ? Turns(limit: Self.maximumSessions, eventLoop: link.eventLoop) : nil
        self.first = try await DqliteConnection.open(
            on: link, address: address, database: database, configuration: dialer.configuration,
            eventLoopGroup: dialer.eventLoopGroup, logger: dialer.logger,
            deadline: link.now + TimeAmount(dialer.configuration.connectTimeout),
            isStateless: link.encoding == .protobuf)
        if link.encoding == .dqlite { self.state.withLock { $0.idle = [self.first] } }
        self.note(link)
    }

    /// A future that completes when the first connection closes.
    var closeFuture: EventLoopFuture<Void> { self.first.link.closeFuture }

    /// Whether the node supports exactly-once writes, and is in another process.
    var hasExactlyOnceSocket: Bool { self.first.opened.exactlyOnceSession != 0 && !self.first.link.isLocal }

    /// Whether requests are in flight, or sessions are open.
    var isBusy: Bool { self.state.withLock { $0.users > 0 } }

    /// Waits for a turn, and returns a connection for one request, or a new session. The caller must close a session's
    /// connection before releasing the lease.
    func lease(for use: Use, until deadline: NIODeadline) async throws(DqliteError) -> Lease {
        let turns = use == .session ? self.sessions : use == .read ? self.reads : self.writes
        try await turns?.take(until: deadline)
        do throws(DqliteError) {
            let connection = try await use == .session ? self.openSession() : self.takeConnection()
            return Lease(leader: self, connection: connection, turn: turns)
        } catch {
            turns?.release()
            // The request was not sent. If the leader has not responded in time, look for another one.
            guard error.code == .deadlineExceeded else { throw error.with(outcome: .notCommitted) }
            throw DqliteError(.connectFailed, message: error.message, underlyingError: error)
        }
    }

    private func takeConnection() async throws(DqliteError) -> DqliteConnection {
        let shared = self.first.link.encoding == .protobuf ? self.first : nil
        let (idle, isRetired) = self.state.withLock { state -> (DqliteConnection?, Bool) in
            if state.isRetired { return (nil, true) }
            let connection = shared ?? state.idle.popLast()
            if connection != nil { state.users += 1 }
            return (connection, false)
        }
        if isRetired { throw Self.retired }
        if let idle { return idle }
        let connection = try await self.connect()
        self.state.withLock { $0.users += 1 }
        return connection
    }

    /// Runs a short read on the calling thread, or returns `nil` if it has to run as a request.
    func read(_ query: DqliteQuery) -> RowMemory? { self.first.link.read(query, in: "") }

    private func openSession() async throws(DqliteError) -> DqliteConnection {
        if self.state.withLock({ $0.isRetired }) { throw Self.retired }
        let isShared = self.first.link.encoding == .protobuf
        let session = isShared ? try await self.first.openSession() : try await self.connect()
        self.state.withLock { $0.users += 1 }
        return session
    }

    private func connect() async throws(DqliteError) -> DqliteConnection {
        if self.state.withLock({ $0.isRetired }) { throw Self.retired }
        let link = try await self.dialer.connect(to: self.address)
        self.note(link)
        return try await DqliteConnection.open(
            on: link, address: self.address, database: self.database, configuration: self.dialer.configuration,
            eventLoopGroup: self.dialer.eventLoopGroup, logger: self.dialer.logger,
            deadline: link.now + TimeAmount(self.dialer.configuration.connectTimeout))
    }

    private static var retired: DqliteError {
        DqliteError(.connectionClosed, message: "the client closed its connections to the leader")
    }

    private func release(_ connection: DqliteConnection) {
        let isKept = self.state.withLock { state -> Bool in
            state.users -= 1
            guard connection.link.encoding == .dqlite else { return !state.isRetired || state.users > 0 }
            guard !state.isRetired else { return false }
            guard connection.link.isActive, state.idle.count < self.dialer.maximumIdleConnections else {
                return false
            }
            state.idle.append(connection)
            return true
        }
        guard !isKept else { return }
        // With the protobuf encoding, the last lease that ends after `retire()` closes the shared connection.
        (connection.link.encoding == .protobuf ? self.first : connection).drop()
    }

    private func note(_ link: ConnectionLink) {
        let id = ObjectIdentifier(link)
        self.state.withLock { $0.links[id] = link }
        link.closeFuture.whenComplete { [weak self] _ in
            guard let self else { return }
            self.state.withLock { state in
                state.links[id] = nil
                state.idle.removeAll { $0.link === link }
            }
        }
    }

    /// Accepts no further requests, because the node is no longer the leader. Requests in flight can finish.
    func retire() {
        let unused = self.state.withLock { state -> [DqliteConnection] in
            guard !state.isRetired else { return [] }
            state.isRetired = true
            defer { state.idle = [] }
            return state.idle + (state.users == 0 && self.first.link.encoding == .protobuf ? [self.first] : [])
        }
        for connection in unused { connection.drop() }
        for turns in [self.reads, self.writes, self.sessions] { turns?.close(Self.retired) }
    }

    /// Closes all connections and fails the requests in flight.
    func close(_ error: DqliteError) {
        self.retire()
        for link in self.state.withLock({ Array($0.links.values) }) { link.close(error) }
    }

    // MARK: Requests about the cluster

    /// Asks the node whether it is still the leader.
    ///
    /// - Throws: ``DqliteError`` if the node does not respond in time.
    func isLeading(timeout: Duration) async throws(DqliteError) -> Bool {
        guard self.first.link.encoding == .dqlite else {
            return try await self.dialer.leader(on: self.first.link, to: self.address, timeout: timeout) == self.address
        }
        // On an existing connection, the request would wait for the requests in flight.
        let link = try await self.dialer.connect(to: self.address)
        defer { link.close(DqliteError(.connectionClosed)) }
        return try await self.dialer.leader(on: link, to: self.address, timeout: timeout) == self.address
    }

    /// Asks for a recent log index, without which the outcome of the next write could stay unknown.
    func refreshAppliedIndex() {
        if self.hasExactlyOnceSocket { self.first.requester.post(LeaderRequest()) }
    }

    /// Returns the addresses of the cluster's members, according to the leader.
    func addresses(timeout: Duration) async throws(DqliteError) -> [DqliteAddress] {
        let lease = Lease(leader: self, connection: try await self.takeConnection(), turn: nil)
        let members = try await lease.connection.members(options: .init(timeout: timeout))
        return members.compactMap { DqliteAddress($0.address) }
    }
}
