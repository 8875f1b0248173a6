import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Serves the requests about the node and its cluster.
protocol Administration: Sendable {
    /// The tasks in which the methods run.
    var tasks: TaskOwner { get }
    var uploads: Uploads { get }
    /// The former cluster of the node, or `nil` if it is not removed.
    var removal: Removal? { get }

    func change(_ change: ClusterChange) async throws(EngineError)
    func raiseVersion() async throws(EngineError)
    func resume() async throws(EngineError)
    func reportCopy(_ request: VerifyRequest) async throws(EngineError) -> CopyReport
    func reportStatus(isBrief: Bool) async throws(EngineError) -> NodeReport
}

/// The state that all connections of a node share.
final class NodeState: Sendable {
    let id: UInt64
    /// The address at which clients and other nodes reach this node.
    let address: String
    let failureDomain: UInt64
    let cluster: any Cluster
    /// The receiver of streams from other nodes, or `nil` if this node rejects them.
    let peers: (any PeerReceiver)?
    /// Without this, only Raft decides about changes of the cluster, and the other requests are unknown.
    let administration: (any Administration)?
    /// The certificates and permissions, or `nil` if the node has none.
    let security: NodeSecurity?
    /// Returns the status of a node that serves no other request. It blocks on disk I/O.
    let onlyReport: (@Sendable () -> NodeReport)?
    let denials: RejectionLog
    let sessionLog: SessionLog
    let limits: DqliteNodeConfiguration.Limits
    let timeouts: DqliteNodeConfiguration.Timeouts
    let storage: any Storage
    let metrics: NodeMetrics
    let logger: Logger
    private let weightOfNode = Atomic<UInt64>(0)
    let dumps: DumpPermits
    let requestMemory: RequestMemory
    let localLinks = LocalLinks()

    init(
        id: UInt64, address: String, failureDomain: UInt64, limits: DqliteNodeConfiguration.Limits,
        timeouts: DqliteNodeConfiguration.Timeouts, storage: any Storage, cluster: any Cluster,
        peers: (any PeerReceiver)? = nil, administration: (any Administration)? = nil, security: NodeSecurity? = nil,
        onlyReport: (@Sendable () -> NodeReport)? = nil, metrics: NodeMetrics, logger: Logger
    ) {
        self.id = id
        self.address = address
        self.failureDomain = failureDomain
        self.cluster = cluster
        self.peers = peers
        self.administration = administration
        self.security = security
        self.onlyReport = onlyReport
        self.denials = RejectionLog(logger: logger)
        self.sessionLog = SessionLog(logger: logger)
        self.limits = limits
        self.dumps = DumpPermits(count: limits.dumps)
        self.requestMemory = RequestMemory(limit: limits.requestBytes)
        self.timeouts = timeouts
        self.storage = storage
        self.metrics = metrics
        self.logger = logger
    }

    /// Whether this node is the leader and serves clients.
    var isLeader: Bool { self.cluster.isServing }

    /// The node's weight as a candidate for a role: lower is better. As in dqlite, it is not persistent.
    var weight: UInt64 {
        get { self.weightOfNode.load(ordering: .relaxed) }
        set { self.weightOfNode.store(newValue, ordering: .relaxed) }
    }

    /// Checks that this node's data is recent enough for a request that runs no statement (rule 6). `completion` is
    /// called immediately, or on a thread that may wait for the engine, which those of Raft must not.
    func confirmFreshness(
        for context: RequestContext, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) {
        let demand: FreshnessDemand = FreshnessDemand(context).including(self.cluster.unappliedCommit)
        if self.cluster.meets(demand) { return completion(.success(())) }
        self.cluster.confirm(demand) { result in
            NIOThreadPool.singleton.submit { _ in completion(result) }
        }
    }

    /// See ``Caller/followCommits()``. The request for a read index has that effect for two seconds.
    func followCommits() { self.cluster.confirm(FreshnessDemand(within: .seconds(1))) { _ in } }

    /// Copies a database for a dump. `completion` is called on any thread. It must keep the permit until the client has
    /// received the copy.
    ///
    /// - Parameter context: Says how recent the copy must be. Without it, the copy has what this node has applied.
    func dump(
        database: String, for context: RequestContext?,
        completion: @escaping @Sendable (Result<any DumpSource, EngineError>, DumpPermits.Permit?) -> Void
    ) {
        if let context {
            return self.confirmFreshness(for: context) { result in
                if case .failure(let error) = result { return completion(.failure(error), nil) }
                self.dump(database: database, for: nil, completion: completion)
            }
        }
        self.dumps.copy(database, from: self.storage, completion: completion)
    }

    /// Returns the files of a database in one message.
    func dumpIntoMemory(
        database: String, for context: RequestContext?,
        completion: @escaping @Sendable (Result<FilesResponse, EngineError>) -> Void
    ) {
        self.dump(database: database, for: context) { result, permit in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let copy) where copy.size >= Int(Int32.max):
                let message = "the database has \(copy.size) bytes, but a dump must have less than 2 GiB; save a backup"
                completion(.failure(.rejected(FailureCode.tooBig, message)))
            case .success(let copy):
                copy.read(at: 0, count: copy.size) { content in
                    withExtendedLifetime(permit) { completion(content.map { FilesResponse(files: copy.files($0)) }) }
                }
            }
        }
    }
}
