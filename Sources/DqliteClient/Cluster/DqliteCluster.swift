import DqliteProtocol
import DqliteThreads
import DqliteTransport
public import Logging
public import NIOCore
public import NIOPosix

/// Shows and changes the members of a cluster.
///
/// ```swift
/// let status = try await DqliteCluster(members: addresses, logger: logger).status()
/// ```
/// It is not a service, because each call opens and closes its own connections. See `docs/operations.md`.
public struct DqliteCluster: Sendable {
    /// How long a node may take to accept a connection, and then to report.
    private static let timeout = Duration.seconds(2)
    /// The most IP addresses of one host name that a status asks.
    private static let maximumTargets = 256

    private let addresses: [DqliteAddress]
    private var configuration: DqliteConnectionConfiguration
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger
    /// Reaches a node in this process that has no port.
    fileprivate var dialer: Dialer?
    /// The databases that each node has listed earlier. Unless this is `nil`, the nodes need not list them again.
    var knownDatabases: [UInt64: [DatabaseReport]]?

    /// - Parameters:
    ///   - members: The addresses of one or more nodes. The calls learn the others from them.
    ///   - configuration: The configuration of the connections, except for their encoding and their timeouts.
    ///   - eventLoopGroup: The event loops for the connections.
    ///   - logger: The logger, which gets messages at the levels trace and debug.
    public init(
        members: [DqliteAddress], configuration: DqliteConnectionConfiguration = DqliteConnectionConfiguration(),
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, logger: Logger
    ) {
        var configuration = configuration
        configuration.encoding = .protobuf
        configuration.tls = configuration.tls?.knowing(seeds: members)
        configuration.connectTimeout = Self.timeout
        configuration.callTimeout = Self.timeout
        self.addresses = members.reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
        self.configuration = configuration
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
    }

    /// Asks all members for their state. This needs no leader, and waits 2 seconds for a node that does not respond.
    /// If a given host name has several IP addresses, it asks all of them.
    ///
    /// - Throws: ``DqliteError/Code-swift.struct/connectFailed`` if no node that belongs to a cluster responds. The
    ///   message names each address with its error. ``DqliteError/Code-swift.struct/invalidConfiguration`` if the
    ///   addresses belong to different clusters.
    public func status() async throws(DqliteError) -> DqliteClusterStatus { try await self.survey().status }

    /// Returns a status that may lack the databases, which costs the nodes little.
    package func briefStatus() async throws(DqliteError) -> DqliteClusterStatus {
        var cluster = self
        cluster.knownDatabases = [:]
        return try await cluster.status()
    }

    /// Returns the status, and the answers from which it follows.
    func survey() async throws(DqliteError) -> (status: DqliteClusterStatus, survey: ClusterSurvey) {
        var survey = ClusterSurvey()
        await self.ask(self.addresses, areGiven: true, &survey)
        if let (one, other) = survey.conflict {
            throw DqliteError(
                .invalidConfiguration,
                reason: "the nodes at \(one) and \(other) belong to different clusters; name the members of only one, "
                    + #"or see "Two clusters" in docs/recovery.md"#)
        }
        // A follower's list of members can be outdated, so the leader may name further ones.
        for _ in 0..<2 { await self.ask(survey.unasked, &survey) }
        if survey.isAmbiguous, let leader = survey.best?.address {
            survey.sinceFailures = .milliseconds(500)
            // The leader's clock advances in ticks. The check below reports a cancellation.
            try? await Task.sleep(for: survey.sinceFailures + .milliseconds(200))
            survey.answers.removeAll { $0.address == leader }
            await self.ask([leader], &survey)
        }
        if Task.isCancelled { throw DqliteError(.cancelled) }
        if let status = survey.status { return (status, survey) }
        let causes = self.addresses.map { address in
            let wait = survey.answers.first { $0.address == address && $0.report.waiting }?.report.problem
            return "\n  \(address): \(survey.failures[address] ?? wait ?? "it is not in a cluster yet")"
        }
        let summary = survey.isDenied ? "the cluster does not admit this client" : "no member of a cluster responds"
        throw DqliteError(.connectFailed, reason: summary + causes.joined())
    }

    /// Adds the answers from these addresses to a survey, in the order of the addresses.
    ///
    /// - Parameter areGiven: Whether the caller has named the addresses, so that each can stand for several nodes.
    private func ask(_ addresses: [DqliteAddress], areGiven: Bool = false, _ survey: inout ClusterSurvey) async {
        let parts = await Self.map(addresses) { address in
            let targets = areGiven ? await self.targets(of: address) : [address]
            return await Self.map(targets) { await self.survey(of: address, at: $0, isGiven: areGiven) }
        }
        for (address, parts) in zip(addresses, parts) {
            var answers = parts.flatMap(\.answers)
            // A name of a single node keeps standing for it, such as "localhost" with its two addresses.
            if Set(answers.map { [$0.report.serverID, $0.report.clusterNumber] }).count == 1 {
                answers = [.init(address: address, report: answers[0].report, isGiven: areGiven)]
            }
            survey.answers += answers
            for part in parts { survey.failures.merge(part.failures) { $1 } }
            let denied = parts.first(where: \.isDenied)
            if denied != nil { survey.isDenied = true }
            if answers.isEmpty { survey.failures[address] = (denied ?? parts.first)?.failures.values.first }
        }
    }

    /// Asks the node at one target of an address. TLS still uses the name in the address.
    private func survey(of address: DqliteAddress, at target: DqliteAddress, isGiven: Bool) async -> ClusterSurvey {
        var direct = self
        if target != address {
            direct.configuration.dial = { Connector(timeout: TimeAmount(Self.timeout)).connect(to: target, on: $1) }
        }
        do {
            let report = try await direct.report(of: address)
            return ClusterSurvey(answers: [.init(address: target, report: report, isGiven: isGiven)])
        } catch {
            return ClusterSurvey(failures: [target: Self.reason(for: error)], isDenied: error.isDenied)
        }
    }

    /// Returns an address for each IP address of a host that has several, at most ``maximumTargets``. Otherwise,
    /// returns the address itself.
    private func targets(of address: DqliteAddress) async -> [DqliteAddress] {
        guard self.configuration.dial == nil, let host = address.host, let port = address.port else { return [address] }
        let found = HostResolver.shared.addresses(
            of: host, waitingAtMost: TimeAmount(Self.timeout), on: self.eventLoopGroup.next())
        // If the lookup fails, the connection to the name reports why.
        let hosts = Set((try? await found.get())?.compactMap(\.ipAddress) ?? []).sorted()
        return hosts.count > 1 ? hosts.prefix(Self.maximumTargets).map { .hostname($0, port: port) } : [address]
    }

    /// Runs a closure for all addresses at the same time, and returns the results in their order.
    private static func map<Value: Sendable>(
        _ addresses: [DqliteAddress], _ body: @escaping @Sendable (DqliteAddress) async -> Value
    ) async -> [Value] {
        // Swift 6.3.1 crashes in optimized builds if tasks return tuples with generic results.
        let results = Monitor([Value?](repeating: nil, count: addresses.count))
        await withDiscardingTaskGroup { group in
            for (position, address) in addresses.enumerated() {
                group.addTask {
                    let value = await body(address)
                    results.withLock { $0[position] = value }
                }
            }
        }
        return results.withLock { $0.compactMap(\.self) }
    }

    func report(of address: DqliteAddress) async throws(DqliteError) -> NodeReport {
        var report = try await self.withConnection(to: address) { connection throws(DqliteError) in
            try await connection.ask(StatusRequest(brief: self.knownDatabases != nil), .defaults).report
        }
        if report.databases.isEmpty { report.databases = self.knownDatabases?[report.serverID] ?? [] }
        return report
    }

    /// Returns the titles of the definitions on which a database depends, such as "the function fold".
    package func definitions(of database: String, at address: DqliteAddress) async throws(DqliteError) -> Set<String> {
        let report = try await self.report(of: address).databases.first { $0.name == database }
        return Set(report?.definitions.map(\.title) ?? [])
    }

    func withConnection<Value>(
        to address: DqliteAddress, _ body: (DqliteConnection) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        let connection: DqliteConnection
        if address.port == 0, let link = try await self.dialer?.connect(to: address) {
            connection = DqliteConnection(
                link: link, sessionID: link.makeSession(), opened: DatabaseResponse(), address: address, database: "",
                configuration: self.configuration, eventLoopGroup: self.eventLoopGroup, logger: self.logger)
        } else {
            connection = try await DqliteConnection.connect(
                to: address, configuration: self.configuration, eventLoopGroup: self.eventLoopGroup,
                logger: self.logger)
        }
        let result = await Result.of { () throws(DqliteError) in try await body(connection) }
        await connection.close()
        return try result.get()
    }

    /// Runs a closure with a connection to the leader that has opened no database.
    package func withLeader<Value>(
        _ body: (DqliteConnection) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        guard let address = try await self.statusWithLeader().leaderAddress else { throw DqliteError(.noLeader) }
        return try await self.withConnection(to: address, body)
    }

    static func reason(for error: DqliteError) -> String {
        if let cause = error.securityProblem { return cause }
        return switch error.code {
        case .connectFailed: "it accepts no connection"
        case .connectionClosed: "it closes the connection"
        case .deadlineExceeded: "it does not respond"
        default: error.server?.message ?? error.message ?? "\(error.code)"
        }
    }
}

extension DqliteClient {
    /// Shows and changes the members of the cluster, at the addresses that this client knows now.
    public var cluster: DqliteCluster {
        var cluster = DqliteCluster(
            members: self.board.members + self.configuration.seeds, configuration: self.dialer.configuration,
            eventLoopGroup: self.dialer.eventLoopGroup, logger: self.logger)
        if self.dialer.hasLocalNode { cluster.dialer = self.dialer }
        return cluster
    }
}
