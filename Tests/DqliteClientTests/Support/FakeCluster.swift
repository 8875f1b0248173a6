import DqliteProtocol
import Logging
import NIOCore
import Synchronization
import Testing

@testable import DqliteClient

/// A cluster of three fake nodes in simulated time. The test provides the leader's responses to SQL requests.
final class FakeCluster: Sendable {
    struct State: Sendable {
        /// The leader's index in ``addresses``, or `nil` if there is no leader.
        var leader: Int?
        /// The leaders that individual nodes report instead of `leader`. Keys and values are indexes in ``addresses``.
        var claims: [Int: Int] = [:]
        /// Nodes that accept connections and requests but never respond.
        var silent: Set<Int> = []
        /// Nodes that accept no connections.
        var unreachable: Set<Int> = []
        /// Whether nodes offer local reads, but never open a second session on a connection.
        var stallsLiveQueries = false
        /// All SQL requests, each with the node that received it.
        var requests: [(node: Int, sql: String)] = []
        var leaderRequests = 0
        var connections: [ObjectIdentifier: Connection] = [:]
    }

    /// A connection, with what each of its sessions has on the node.
    struct Connection: Sendable {
        struct Session: Sendable {
            var isInTransaction = false
            var statements: Set<UInt32> = []
        }

        var sessions: [UInt64: Session] = [:]
    }

    typealias Respond = @Sendable (FakeCluster, Int, FakeNode.Exchange) throws -> Void

    static let addresses = (0..<3).map { DqliteAddress.hostname("node\($0)", port: 1) }

    let encoding: WireEncoding
    let simulation: Simulation
    let state: Mutex<State>
    private let respond: Respond

    private init(_ encoding: WireEncoding, leader: Int?, _ simulation: Simulation, respond: @escaping Respond) {
        self.encoding = encoding
        self.simulation = simulation
        self.state = Mutex(State(leader: leader))
        self.respond = respond
    }

    /// Runs a cluster while `body` uses it.
    ///
    /// - Parameter respond: Responds to the SQL requests that the leader receives. Followers reject them.
    static func with<Value: Sendable>(
        _ encoding: WireEncoding, leader: Int? = 0,
        respond: @escaping Respond = { _, _, exchange in
            switch exchange.body {
            case .querySQL, .query: try exchange.respond(part(0..<3))
            default: try exchange.respond(done)
            }
        },
        _ body: @escaping @Sendable (FakeCluster) async throws -> Value
    ) async throws -> Value {
        try await Simulation.run { simulation in
            try await body(FakeCluster(encoding, leader: leader, simulation, respond: respond))
        }
    }

    private func handle(_ exchange: FakeNode.Exchange, at node: Int) throws {
        let (leader, isSilent) = self.state.withLock { state -> (Int?, Bool) in
            if state.silent.contains(node) { return (nil, true) }
            if let sql = exchange.sql { state.requests.append((node, sql)) }
            if case .leader = exchange.body { state.leaderRequests += 1 }
            return (state.claims[node] ?? state.leader, false)
        }
        if isSilent { return }
        switch exchange.body {
        case .leader:
            try exchange.respond(
                .server(
                    leader.map { ServerResponse(serverID: UInt64($0 + 1), address: Self.addresses[$0].description) }
                        ?? ServerResponse()))
        case .cluster:
            let servers = Self.addresses.enumerated().map {
                Server(serverID: UInt64($0.offset + 1), address: $0.element.description, role: .voter)
            }
            try exchange.respond(.servers(ServersResponse(servers: servers)))
        // A search asks in this way whether the node is the leader behind a forwarded port.
        case .open where leader != node && exchange.request.sessionID != 0 && !self.hasSessions(exchange):
            try exchange.respond(failure(10250, "not leader", .notCommitted))
        case .open where self.state.withLock({ $0.stallsLiveQueries }):
            guard !self.hasSessions(exchange) else { return }
            self.session(of: exchange) { $0 = Connection.Session() }
            try exchange.respondToOpen(adding: [.localReads])
        case .open:
            self.session(of: exchange) { $0 = Connection.Session() }
            try exchange.respondToOpen()
        case .closeSession:
            self.session(of: exchange) { $0 = nil }
            try exchange.respond(.empty(EmptyResponse()))
        case .interrupt: try exchange.respond(.empty(EmptyResponse()))
        // The node has already responded to the canceled request, or will do so.
        case .cancel, .grant: break
        case _ where leader != node: try exchange.respond(failure(10250, "not leader", .notCommitted))
        case .prepare:
            let number = self.session(of: exchange) { session in
                let number = (0...).first { session?.statements.contains($0) == false } ?? 0
                session?.statements.insert(number)
                return number
            }
            try exchange.respond(.statement(StatementResponse(statementID: number)))
        case .finalize(let request):
            self.session(of: exchange) { _ = $0?.statements.remove(request.statementID) }
            try exchange.respond(.empty(EmptyResponse()))
        default:
            switch exchange.sql?.prefix(while: { $0 != " " }) {
            case "BEGIN": self.session(of: exchange) { $0?.isInTransaction = true }
            case "COMMIT", "ROLLBACK": self.session(of: exchange) { $0?.isInTransaction = false }
            default: break
            }
            try self.respond(self, node, exchange)
        }
    }

    private func hasSessions(_ exchange: FakeNode.Exchange) -> Bool {
        self.state.withLock { $0.connections[ObjectIdentifier(exchange.channel)]?.sessions.isEmpty != true }
    }

    @discardableResult
    private func session<Result>(
        of exchange: FakeNode.Exchange, _ body: (inout Connection.Session?) -> Result
    ) -> Result {
        self.state.withLock { state in
            body(
                &state.connections[ObjectIdentifier(exchange.channel), default: Connection()]
                    .sessions[exchange.request.sessionID])
        }
    }

    /// Makes a node the leader. If `node` is `nil`, the cluster has no leader.
    func elect(_ node: Int?) { self.state.withLock { $0.leader = node } }

    var requests: [String] { self.state.withLock { $0.requests.map { "\($0.node): \($0.sql)" } } }

    /// The open connections of all clients.
    var connections: [Connection] { self.state.withLock { Array($0.connections.values) } }

    /// Runs a client of the cluster while `body` uses it.
    func client(
        seeds: [Int] = [0, 1, 2], _ configure: (inout DqliteClientConfiguration) -> Void = { _ in },
        _ body: (DqliteClient) async throws -> Void
    ) async throws {
        let client = self.makeClient(seeds: seeds, configure)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await client.runUntilCanceled() }
            defer { group.cancelAll() }
            try await body(client)
        }
    }

    /// Returns a client that is not running.
    func makeClient(
        seeds: [Int] = [0, 1, 2], _ configure: (inout DqliteClientConfiguration) -> Void = { _ in }
    ) -> DqliteClient {
        var configuration = DqliteClientConfiguration.patient(seeds: seeds.map { Self.addresses[$0] })
        configuration.connection.encoding = self.encoding.configured
        configure(&configuration)
        let logger = Logger(label: "test")
        let connection = configuration.connectionConfiguration
        let open: Dialer.Open = {
            address throws(DqliteError) in
            do {
                return try self.connect(to: address, connection)
            } catch {
                throw DqliteError(.connectFailed, underlyingError: error)
            }
        }
        let dialer = Dialer(configuration, eventLoopGroup: self.simulation.eventLoop, logger: logger, open: open)
        return DqliteClient(configuration: configuration, dialer: dialer, logger: logger)
    }

    private func connect(
        to address: DqliteAddress, _ configuration: DqliteConnectionConfiguration
    ) throws -> ConnectionLink {
        let node = try #require(Self.addresses.firstIndex(of: address))
        if self.state.withLock({ $0.unreachable.contains(node) }) { throw DqliteError(.connectFailed) }
        let handler = FakeNodeHandler(encoding: self.encoding, respondsToOpen: false) { exchange in
            try self.handle(exchange, at: node)
        }
        let (link, server) = try self.simulation.connect(to: handler, configuration: configuration)
        self.state.withLock { $0.connections[ObjectIdentifier(server)] = Connection() }
        server.closeFuture.whenComplete { _ in
            self.state.withLock { $0.connections[ObjectIdentifier(server)] = nil }
        }
        return link
    }
}

extension DqliteClientConfiguration {
    /// Returns a configuration with long timeouts, which expire only in tests that shorten them.
    static func patient(seeds: [DqliteAddress], database: String = "test") -> Self {
        var configuration = Self(seeds: seeds, database: database)
        configuration.callTimeout = .seconds(60)
        configuration.probeTimeout = .seconds(60)
        configuration.livenessTimeout = .seconds(60)
        return configuration
    }
}
