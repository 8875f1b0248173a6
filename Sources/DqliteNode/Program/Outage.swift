import DqliteEngine
import DqliteFiles
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization

/// Tells probes, metrics, and `dqlite status` why a node has no running ``Member``, for example while it waits for a
/// repair or for disk space (rule 79).
final class Outage: Sendable {
    private let configuration: DqliteNodeConfiguration
    private let security: NodeSecurity?
    private let logger: Logger
    /// The parts of the report that need no files, and whether the node has had a member.
    private let known: Mutex<(report: NodeReport, hasRun: Bool)> = Mutex((NodeReport(), false))

    init(_ configuration: DqliteNodeConfiguration, _ security: NodeSecurity?, logger: Logger) {
        self.configuration = configuration
        self.security = security
        self.logger = logger
    }

    var reason: String {
        self.known.withLock {
            $0.report.problem.isEmpty ? "it is \($0.hasRun ? "stopping" : "starting")" : $0.report.problem
        }
    }

    /// Blocks on disk I/O.
    func report() -> NodeReport {
        var report = self.known.withLock { $0.report }
        report.waiting = true
        report.describeMachine(of: self.configuration.dataDirectory)
        self.security?.describe(in: &report)
        return report
    }

    /// Remembers the cluster of a member that ends, because all other members may have to wait too.
    func begin(after member: Member) {
        var report = NodeReport()
        let state = member.state.current
        member.membership.identify(in: &report)
        report.members = state.view.configuration.servers.map {
            MemberReport(serverID: $0.id.rawValue, address: $0.address, role: $0.role.serverRole)
        }
        let problem = state.failure?.message ?? state.damage?.problem ?? ""
        report.setProblem(problem.printable, state.failure?.lacksSpace == true ? .noSpace : .unspecified)
        self.known.withLock { $0 = (report, true) }
    }

    /// Responds to requests for the status while a closure waits. The reason remains until a member has started.
    func announce(
        _ reason: String, of kind: ProblemKind = .unspecified, as id: UInt64?, at address: SocketAddress,
        while wait: () async throws -> Bool
    ) async throws -> Bool {
        self.known.withLock {
            $0.report.setProblem(reason.printable, kind)
            $0.report.serverID = id ?? 0
        }
        let (configuration, metrics) = (self.configuration, NodeMetrics())
        let connections = Connections(limits: configuration.limits, metrics: metrics, logger: self.logger)
        let listener = Listener(configuration: configuration, logger: self.logger, connections: connections)
        // Ignore a failure to listen. The next ``Member`` binds the same address, and reports that error.
        guard configuration.opensPort, let socket = try? await listener.bind(to: address) else {
            return try await wait()
        }
        let node = NodeState(
            id: id ?? 0, address: configuration.ownAddress, failureDomain: configuration.failureDomain,
            limits: configuration.limits, timeouts: configuration.timeouts, storage: EngineStorage(slot: EngineSlot()),
            cluster: NoCluster(), security: self.security, onlyReport: { self.report() }, metrics: metrics,
            logger: self.logger)
        listener.serve(node, on: socket.channel)
        let result: Result<Bool, any Error>
        do { result = .success(try await wait()) } catch { result = .failure(error) }
        await socket.close()
        connections.shutDown(.interrupt)
        connections.closeAll()
        await connections.closed()
        return try result.get()
    }
}

/// The cluster of a node that does not run Raft.
private struct NoCluster: Cluster {
    typealias Completion = @Sendable (Result<Void, EngineError>) -> Void

    let isServing = false
    let view = ClusterView()
    let appliedIndex: LogIndex = .zero
    let newestIndex = NewestIndex()
    let unappliedCommit: LogIndex? = nil

    func change(_: ClusterChange, completion: @escaping Completion) { completion(.failure(.notLeader)) }
    func confirm(_: FreshnessDemand, completion: @escaping Completion) { completion(.failure(.notLeader)) }
    func meets(_: FreshnessDemand) -> Bool { false }
}
