import DqliteNode
import DqliteRaft

/// Client requests.
extension Node {
    func receive(_ request: Request) {
        self.trace("receives transaction \(request.transaction.id) (\(request.reading))")
        if self.hasDamagedModel { return self.reject(request) }
        guard request.transaction.isReadOnly else { return self.database.run(request) }
        switch request.reading {
        case .lease where self.isServing: self.database.readByLease(request)
        case .readIndex where self.isServing, .anywhere where self.isServing: self.readByIndex(request)
        case .lease, .readIndex: self.reject(request)
        case .anywhere:
            self.confirmFreshness { isFresh in
                if isFresh { self.serve(request, "reads by followers") } else { self.reject(request) }
            }
        }
    }

    /// Whether the model is known to be damaged, so that it serves neither clients nor snapshots.
    var hasDamagedModel: Bool { self.host.hasDamagedModel && self.core.raft.isDamaged }

    func respond(_ response: Response, to request: Request) {
        self.cluster.respond(to: request, with: response, from: self.host)
    }

    func reject(_ request: Request) { self.respond(.notCommitted(leader: self.core.raft.leader), to: request) }

    /// Serves a read after a majority has confirmed that this node is the leader.
    func readByIndex(_ request: Request) {
        self.confirmLeadership { isLeader in
            if isLeader { self.serve(request, "reads by read index") } else { self.reject(request) }
        }
    }

    private func serve(_ request: Request, _ how: String) {
        if self.database.isOpen { self.database.serve(request, how) } else { self.reject(request) }
    }
}
