package import DqliteEngine
package import DqliteProtocol
import DqliteRaft
package import NIOCore
import Synchronization

/// A client of the node, on a socket or in the same process. It reaches the node only through this value, and through
/// the sessions that it opens here.
package struct Caller: Sendable {
    let node: NodeState
    var encoding = WireEncoding.protobuf
    /// The connection whose sessions get one share of the engine's threads together, or `nil` if each has its own.
    var connection: ObjectIdentifier?
    /// The name in the client's certificate if permissions can apply to it. Otherwise, it may do everything.
    var client: String?
    var identity = SessionClient()
    /// Continues requests that had to wait for the cluster.
    package let eventLoop: any EventLoop

    /// The address at which other nodes and clients reach this node.
    package var address: String { self.node.address }
    /// The index of the last entry that this node has applied.
    package var appliedIndex: UInt64 { self.node.cluster.appliedIndex.rawValue }
    package var localLinks: LocalLinks { self.node.localLinks }

    /// Makes the leader tell this node of each commit at once, as it does for a node with local reads.
    package func followCommits() { self.node.followCommits() }

    /// Returns `true` if this node's data is known to be recent enough for a read of a database that begins now.
    package func meets(_ demand: FreshnessDemand, in database: String) -> Bool {
        self.node.cluster.meets(self.complete(demand, in: database))
    }

    /// Waits until it is. `completion` is called on any thread, possibly before this returns, and must not block.
    package func confirm(
        _ demand: FreshnessDemand, in database: String,
        completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) { self.node.cluster.confirm(self.complete(demand, in: database), completion: completion) }

    private func complete(_ demand: FreshnessDemand, in database: String) -> FreshnessDemand {
        self.node.cluster.unappliedCommit == nil
            ? demand : demand.including(self.node.storage.unappliedCommit(of: database))
    }

    /// Throws an error if the caller has to send a request to the leader instead.
    func admit(_ context: RequestContext) throws(EngineError) {
        guard context.staleness != nil || self.node.isLeader else { throw .notLeader }
    }

    package func openSession(database: String, isStateless: Bool) throws(EngineError) -> ClientSession {
        try self.authorize(.open(OpenRequest(name: database)))
        let storage = try self.node.storage.openSession(
            database: database, encoding: self.encoding, isStateless: isStateless, connection: self.connection)
        storage.identify(as: self.identity)
        return ClientSession(storage, database: database, caller: self, isStateless: isStateless)
    }

    /// Returns the response to a request that has failed before it has reached a session.
    func response(for error: EngineError, _ context: RequestContext = RequestContext()) -> LocalResponse {
        guard let name = error.missingDatabase else { return .now(error.response) }
        return self.node.whenCurrent(for: context) { respond throws(EngineError) in
            guard try self.node.storage.hasDatabase(name) else {
                throw error
            }
            // With this code, clients repeat the request.
            throw .rejected(FailureCode.notLeader, "not leader: the database has only now arrived; try again")
        }
    }

    /// Passes on an error with which a session could not be opened. May call `completion` before returning.
    package func respond(
        with error: EngineError, to envelope: RequestEnvelope, completion: @escaping @Sendable (Response.Body) -> Void
    ) {
        self.deliver(self.response(for: error, envelope.context(timeout: nil)), to: completion)
    }

    /// Returns the response to the OpenRequest in the protobuf encoding.
    func opened() -> DatabaseResponse {
        var response = DatabaseResponse(
            features: [
                .sharedConnections, .localReads, .resolve, .awaitChange, .atomicBatch, .namedSessions, .checkedReads,
                .sessionState, .followerReads, .sessionContents,
            ])
        // A replay or a batch combines up to 1 MiB of requests, and must not fail where each of them would succeed.
        let limits: DqliteNodeConfiguration.Limits = self.node.limits
        if min(limits.frameSize, limits.requestBytesPerConnection, limits.requestBytes) >= 2 << 20 {
            response.features.append(.turns)
            if !self.node.storage.limitsBatchesSooner { response.features.append(.transparentBatches) }
        }
        guard let number = self.node.storage.beginWriteSession() else { return response }
        response.exactlyOnceSession = number
        response.clusterNumber = self.node.cluster.view.configuration.cluster?.number ?? 0
        return response
    }

    /// Returns the response to a request that needs no session.
    func response(to request: Request.Body) -> LocalResponse {
        do { try self.authorize(request) } catch { return .now(error.response) }
        switch request {
        case .listSessions: return self.listSessions()
        case .listCosts(let request): return self.listCosts(request)
        case .endSession(let end): return self.endSession(end.number)
        case .deleteDatabase(let delete): return self.deleteDatabase(delete.name)
        case .leader where self.encoding == .protobuf && self.maySeeCluster:
            return .now(.server(self.node.leaderWithWait))
        default: return self.node.response(to: request).map { self.restricted($0) }
        }
    }

    /// Responds to a request that needs no session with a single message. May call `completion` before returning.
    package func respond(to request: Request.Body, completion: @escaping @Sendable (Response.Body) -> Void) {
        self.deliver(self.response(to: request), to: completion)
    }

    private func deliver(_ response: LocalResponse, to completion: @escaping @Sendable (Response.Body) -> Void) {
        switch response {
        case .now(let response): completion(response)
        case .later(let begin): begin(completion)
        case .dump(let name):
            self.node.dumpIntoMemory(database: name, for: RequestContext()) {
                completion($0.map(Response.Body.files).response)
            }
        }
    }

    /// Records a request in the metrics of the node.
    package func finished(_ kind: RequestKind?, since start: NIODeadline, failed: Bool) {
        self.node.metrics.requestFinished(kind, since: start, failed: failed)
    }
}
