import DqliteRaft
import TestSupport

/// A client that sends one request at a time. If the outcome of a write is unknown, it asks for its receipt.
final class Client {
    unowned let cluster: Cluster
    let index: Int
    /// The index of the node that receives the next request.
    private var target: Int
    private var pending: UInt64?
    private var isResolving = false

    init(index: Int, cluster: Cluster) {
        self.cluster = cluster
        self.index = index
        self.target = cluster.random.below(cluster.hosts.count)
    }

    var isIdle: Bool { self.pending == nil }

    /// Schedules the next request.
    ///
    /// - Parameter longer: Whether to wait up to four times as long. Use this if the leader is unknown.
    func think(longer: Bool = false) {
        let thinkTime = self.cluster.plan.thinkTime
        self.cluster.after(longer ? thinkTime.lowerBound...(thinkTime.upperBound * 4) : thinkTime) { [self] in
            if self.cluster.areClientsActive, self.isIdle { self.sendRequest() }
        }
    }

    private func sendRequest() {
        let transaction = self.cluster.makeTransaction()
        var target = self.target
        var reading = Request.Reading.lease
        if transaction.isReadOnly {
            reading = self.cluster.random.pick([.lease, .lease, .readIndex, .anywhere])
            // Sometimes, read from a random node, like a client with outdated information about the leader.
            if reading == .anywhere || self.cluster.random.once(in: 3) {
                let other = self.cluster.random.below(self.cluster.hosts.count)
                // A single client would spend all its time waiting for that node, and hardly ever write.
                if self.cluster.hosts[other].lastingFault != .frozen { target = other }
            }
        }
        if self.cluster.directsClients, let leader = self.cluster.leader { target = leader.index }
        let id = transaction.id
        self.pending = id
        self.cluster.history.invoke(transaction, at: self.cluster.now)
        self.cluster.sendRequest(Request(client: self.index, transaction: transaction, reading: reading), to: target)
        self.cluster.after(self.cluster.plan.requestTimeout) { [self] in
            guard self.pending == id else { return }
            self.target = self.cluster.random.below(self.cluster.hosts.count)
            self.lost(id)
        }
    }

    func receive(_ response: Response, to id: UInt64) {
        guard self.pending == id, !self.isResolving else { return }
        switch response {
        case .committed(let results, let version): self.end(id, .committed(results, version: version))
        case .unknown: self.lost(id)
        case .notCommitted(let leader):
            let known = leader.map { Int($0.rawValue) - 1 }
            self.target = known ?? self.cluster.random.below(self.cluster.hosts.count)
            self.end(id, .notCommitted, isLeaderKnown: known != nil)
        }
    }

    private func lost(_ id: UInt64) {
        guard !self.isResolving else { return }
        guard self.cluster.writes[id] != nil else { return self.end(id, .unknown) }
        self.isResolving = true
        self.resolve(id, attempts: 4)
    }

    /// Asks all nodes, so that even one that only believes to be the leader gets the question.
    private func resolve(_ id: UInt64, attempts: Int) {
        guard self.pending == id else { return }
        guard attempts > 0, let write = self.cluster.writes[id] else { return self.end(id, .unknown) }
        for node in self.cluster.hosts.compactMap(\.node) {
            node.after(.zero...(.milliseconds(2))) { [self] in
                (node.database as? EngineDatabase)?.resolve(write) { if self.pending == id { self.end(id, $0) } }
            }
        }
        self.cluster.after(self.cluster.plan.requestTimeout) { [self] in self.resolve(id, attempts: attempts - 1) }
    }

    private func end(_ id: UInt64, _ outcome: History.Outcome, isLeaderKnown: Bool = true) {
        self.pending = nil
        self.isResolving = false
        self.cluster.completed(id, outcome)
        if self.cluster.areClientsActive { self.think(longer: !isLeaderKnown) }
    }
}
