import DqliteLogging
package import DqliteMembership
import DqliteProtocol
import Logging
package import NIOCore
import Synchronization

/// Returns a transport to the node at an address, or `nil` if it does not run in this process.
package typealias LocalDial = @Sendable (DqliteAddress, ConnectionLimits, any EventLoop) -> (any LinkTransport)?

/// Connects to nodes.
struct Dialer: Sendable {
    private var configured: DqliteConnectionConfiguration
    let roundTrip = RoundTrip()
    let maximumIdleConnections: Int
    let eventLoopGroup: any EventLoopGroup
    /// The event loop of the client's timers, and of its sockets with the protobuf encoding.
    let executor: EventLoopTaskExecutor
    let logger: Logger
    let telemetry = Telemetry()
    let floor: ReadFloor
    private let localNode: LocalDial?
    /// The definitions of the node in this process, or `nil` if there is no such node.
    var ownDefinitions: (any OwnDefinitions)?
    var lockTurns: LockTurns?
    /// Replaces TCP in tests.
    private let open: Open?
    /// The database that the client opens to recognize the leader at any address, or `nil` if it does not try that.
    private let probedDatabase: String?

    typealias Open = @Sendable (DqliteAddress) async throws(DqliteError) -> ConnectionLink

    init(
        _ configuration: DqliteClientConfiguration, eventLoopGroup: any EventLoopGroup, logger: Logger,
        localNode: LocalDial? = nil, floor: ReadFloor = ReadFloor(), open: Open? = nil
    ) {
        self.floor = floor
        self.localNode = localNode
        self.open = open
        // A member reaches the others at their own addresses, and must recognize itself by its address.
        let isProbing: Bool = configuration.connection.encoding == .protobuf && localNode == nil
        self.probedDatabase = isProbing ? configuration.database : nil
        self.configured = configuration.connectionConfiguration
        self.maximumIdleConnections = configuration.maximumIdleConnections
        self.eventLoopGroup = eventLoopGroup
        self.executor = EventLoopTaskExecutor(eventLoopGroup.next())
        self.logger = logger.escaping
    }

    /// The configuration of new connections.
    var configuration: DqliteConnectionConfiguration {
        var configuration: DqliteConnectionConfiguration = self.configured
        configuration.connectTimeout = self.roundTrip.stretching(configuration.connectTimeout)
        return configuration
    }

    /// Whether a node may run in this process.
    var hasLocalNode: Bool { self.localNode != nil }

    func connect(to address: DqliteAddress, timeout: Duration? = nil) async throws(DqliteError) -> ConnectionLink {
        var configuration: DqliteConnectionConfiguration = self.configuration
        if let timeout { configuration.connectTimeout = timeout }
        if configuration.encoding == .protobuf,
            let transport = self.localNode?(address, ConnectionLimits(configuration), self.eventLoopGroup.next())
        {
            return ConnectionLink(transport: transport, encoding: .protobuf, telemetry: self.telemetry)
        }
        if let open { return try await open(address) }
        // With the dqlite encoding, each concurrent call has a socket of its own.
        let group = configuration.encoding == .protobuf ? self.executor.loop : self.eventLoopGroup
        return try await ConnectionLink.connect(
            to: address, configuration: configuration, eventLoopGroup: group, logger: self.logger,
            telemetry: self.telemetry, floor: self.floor)
    }

    /// The same dialer for a node that need not be the leader. Each read sets its own maximum lag.
    var forAnyNode: Dialer {
        var dialer = self
        dialer.configured.readConsistency = .stale(maximumLag: .seconds(1))
        return dialer
    }

    /// Asks a node for the address that the leader advertises. Returns `nil` if the node does not know the leader.
    func leader(on link: ConnectionLink, timeout: Duration) async throws(DqliteError) -> DqliteAddress? {
        let requester = Requester(link: link, configuration: self.configuration, sessionID: 0)
        let start: NIODeadline = link.now
        let response = try await requester.call(LeaderRequest(), deadline: start + TimeAmount(clamping: timeout))
        let leader: DqliteAddress? = DqliteAddress(response.address)
        link.lastAnswer.withLock { $0 = (leader, link.now - start, response.waitReason) }
        return leader
    }

    /// Asks the node at an address where this client can find the leader. If the node is the leader, returns `address`,
    /// which may be a forwarded port.
    func leader(
        on link: ConnectionLink, to address: DqliteAddress, timeout: Duration
    ) async throws(DqliteError) -> DqliteAddress? {
        let leader: DqliteAddress? = try await self.leader(on: link, timeout: timeout)
        guard let database = self.probedDatabase, leader != nil, leader != address else { return leader }
        var configuration: DqliteConnectionConfiguration = self.configuration
        // For stale reads, every node would open the database.
        configuration.readConsistency = nil
        let session = Requester(link: link, configuration: configuration, sessionID: link.makeSession())
        // Only the leader opens a database, so after an error, the address that the node has named counts.
        let opened = try? await session.call(
            OpenRequest(name: database), deadline: link.now + TimeAmount(clamping: timeout))
        session.post(CloseSessionRequest())
        _ = link.endSession()
        return opened == nil ? leader : address
    }
}

extension DqliteClientConfiguration {
    /// The configuration of the client's connections, with the client's timeouts.
    var connectionConfiguration: DqliteConnectionConfiguration {
        var configuration = self.connection
        configuration.connectTimeout = self.probeTimeout
        configuration.callTimeout = self.callTimeout
        // The client decides this for each query. Transactions must not use it.
        if configuration.readConsistency?.tokenIndex != nil { configuration.readConsistency = nil }
        configuration.tls = configuration.tls?.knowing(seeds: self.seeds)
        return configuration
    }
}
