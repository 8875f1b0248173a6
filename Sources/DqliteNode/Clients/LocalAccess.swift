package import DqliteEngine
package import DqliteProtocol
import DqliteRaft
package import NIOCore
import Synchronization

/// Access to a running node for clients in the same process.
package struct LocalAccess: Sendable {
    let node: NodeState

    /// The address at which other nodes and clients reach this node.
    package var address: String { self.node.address }
    /// Whether this node is the leader and serves clients.
    package var isLeader: Bool { self.node.isLeader }

    /// The index of the last entry that this node has applied.
    package var appliedIndex: UInt64 { self.node.cluster.appliedIndex.rawValue }

    /// Returns the response to the OpenRequest of a session.
    package func opened(_ session: any StorageSession) -> DatabaseResponse { self.node.opened(session) }

    package func openSession(database: String, isStateless: Bool) throws(EngineError) -> any StorageSession {
        try self.node.storage.openSession(
            database: database, encoding: .protobuf, isStateless: isStateless, connection: nil)
    }

    /// Checks that the databases contain all writes that were acknowledged at least `bound` ago. Calls `completion` on
    /// any thread, possibly before returning.
    package func confirmFreshness(
        within bound: Duration, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) {
        self.node.cluster.confirmFreshness(within: bound, completion: completion)
    }

    /// Records a request in the metrics of the node.
    package func finished(_ kind: RequestKind, since start: NIODeadline, failed: Bool) {
        self.node.metrics.requestFinished(kind, since: start, failed: failed)
    }

    /// Responds to a request that needs no session. May call `completion` before returning.
    package func respond(to request: Request.Body, completion: @escaping @Sendable (Response.Body) -> Void) {
        if case .dump(let dump) = request {
            return self.node.dump(database: dump.name) { result, permit in
                switch result {
                case .failure(let error): completion(error.response)
                case .success(let copy):
                    guard copy.size < Int(Int32.max) else {
                        let message =
                            "the database has \(copy.size) bytes, but a dump must have less than 2 GiB; save a backup"
                        return completion(EngineError(code: FailureCode.tooBig, message: message).response)
                    }
                    copy.read(at: 0, count: copy.size) { content in
                        withExtendedLifetime(permit) {}
                        completion(content.map { .files(FilesResponse(files: copy.files($0))) }.response)
                    }
                }
            }
        }
        switch self.node.response(to: request) {
        case .now(let response): completion(response)
        case .later(let begin): begin(completion)
        }
    }
}

extension DqliteNode {
    /// Access for clients in the same process, or `nil` if the node is not running.
    package var localAccess: LocalAccess? { self.clients.withLock { $0 }.map { LocalAccess(node: $0) } }
}
