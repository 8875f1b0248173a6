import DqliteEngine
import DqliteNode
import DqliteRaft

/// Client requests.
extension Node {
    func receive(_ request: Request) {
        self.trace("receives transaction \(request.transaction.id) (\(request.reading))")
        if self.hasDamagedModel { return self.reject(request) }
        guard request.transaction.isReadOnly else { return self.database.run(request) }
        switch request.reading {
        case .lease where self.driver.isServing: self.database.readByLease(request)
        case .readIndex where self.driver.isServing: self.readByIndex(request)
        case .lease, .readIndex: self.reject(request)
        case .anywhere:
            self.driver.confirm(FreshnessDemand(including: self.driver.unappliedCommit ?? .zero)) {
                self.serve(request, if: (try? $0.get()) != nil, "reads on any node")
            }
        }
    }

    /// Whether the model is known to be damaged, so that it serves neither clients nor snapshots.
    var hasDamagedModel: Bool { self.host.hasDamagedModel && self.raft.isDamaged }

    func respond(_ response: Response, to request: Request) {
        if self.isAlive { self.cluster.respond(to: request, with: response, from: self.host) }
    }

    func reject(_ request: Request) { self.respond(.notCommitted(leader: self.driver.view.leader), to: request) }

    /// Serves a read after a majority has confirmed that this node is the leader.
    func readByIndex(_ request: Request) {
        self.driver.confirmLeadership { isConfirmed in
            self.afterAnnouncedCommits { self.serve(request, if: isConfirmed && $0, "reads by read index") }
        }
    }

    /// Waits for the commits that a follower can already have shown.
    func afterAnnouncedCommits(_ body: @escaping @Sendable (_ areApplied: Bool) -> Void) {
        guard let index = self.driver.unappliedCommit else { return body(true) }
        self.driver.awaitEntry(index, completion: body)
    }

    private func serve(_ request: Request, if isCurrent: Bool, _ how: String) {
        if isCurrent, self.isAlive, self.database.isOpen { return self.database.serve(request, how) }
        self.reject(request)
    }
}
