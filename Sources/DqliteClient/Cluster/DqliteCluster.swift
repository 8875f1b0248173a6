import DqliteProtocol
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

    private let addresses: [DqliteAddress]
    private let configuration: DqliteConnectionConfiguration
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger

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
    ///
    /// - Throws: ``DqliteError/Code-swift.struct/connectFailed`` if no node that belongs to a cluster responds. The
    ///   message names each address with its error. ``DqliteError/Code-swift.struct/invalidConfiguration`` if the
    ///   addresses belong to different clusters.
    public func status() async throws(DqliteError) -> DqliteClusterStatus {
        var survey = ClusterSurvey()
        await self.ask(self.addresses, &survey)
        if let (one, other) = survey.conflict {
            throw DqliteError(
                .invalidConfiguration,
                reason: "the nodes at \(one) and \(other) belong to different clusters; name the members of only one")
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
        if let status = survey.status { return status }
        let causes = self.addresses.map { address in
            let wait = survey.answers.first { $0.address == address && $0.report.waiting }?.report.problem
            return "\n  \(address): \(survey.failures[address] ?? wait ?? "it is not in a cluster yet")"
        }
        let summary = survey.isDenied ? "the cluster does not admit this client" : "no member of a cluster responds"
        throw DqliteError(.connectFailed, reason: summary + causes.joined())
    }

    /// Adds the answers from these addresses to a survey, in the order of the addresses.
    private func ask(_ addresses: [DqliteAddress], _ survey: inout ClusterSurvey) async {
        let results = await withTaskGroup(of: (DqliteAddress, Result<NodeReport, DqliteError>).self) { group in
            for address in addresses {
                group.addTask { (address, await .of { () throws(DqliteError) in try await self.report(of: address) }) }
            }
            var results: [DqliteAddress: Result<NodeReport, DqliteError>] = [:]
            for await (address, result) in group { results[address] = result }
            return results
        }
        for address in addresses {
            if case .success(let report) = results[address] {
                survey.answers.append(.init(address: address, report: report))
            } else if case .failure(let error) = results[address] {
                survey.failures[address] = Self.reason(for: error)
                if error.isDenied { survey.isDenied = true }
            }
        }
    }

    func report(of address: DqliteAddress) async throws(DqliteError) -> NodeReport {
        try await self.withConnection(to: address) { connection throws(DqliteError) in
            if let status = try await connection.askIfSupported(StatusRequest(), .defaults) { return status.report }
            let response = try await connection.ask(ClusterRequest(format: 1), .defaults)
            // An older node names itself as the leader only while it serves clients.
            var report = NodeReport()
            report.members = response.servers.map {
                MemberReport(serverID: $0.serverID, address: $0.address, role: $0.role)
            }
            report.serverID = response.servers.first { $0.address == address.description }?.serverID ?? 0
            report.leaderID = try await connection.ask(LeaderRequest(), .defaults).serverID
            report.serving = report.leaderID != 0 && report.leaderID == report.serverID
            return report
        }
    }

    /// Returns the titles of the definitions on which a database depends, such as "the function fold".
    package func definitions(of database: String, at address: DqliteAddress) async throws(DqliteError) -> Set<String> {
        let report = try await self.report(of: address).databases.first { $0.name == database }
        return Set(report?.definitions.map(\.title) ?? [])
    }

    func withConnection<Value>(
        to address: DqliteAddress, _ body: (DqliteConnection) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        let connection = try await DqliteConnection.connect(
            to: address, configuration: self.configuration, eventLoopGroup: self.eventLoopGroup, logger: self.logger)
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
        DqliteCluster(
            members: self.board.members + self.configuration.seeds, configuration: self.dialer.configuration,
            eventLoopGroup: self.dialer.eventLoopGroup, logger: self.logger)
    }
}
