import DqliteEngine
package import DqliteRaft
import Synchronization

/// Proves that the data of this node is current enough for a read (rule 28).
extension RaftDriver {
    package var needsRounds: Bool { self.lease.needsRounds }

    package func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) {
        self.rounds.confirm(completion) { [weak self] done in
            self?.append(.read { [weak self] index in done(index != nil && self?.isServing ?? false) })
        }
    }

    package var unappliedCommit: LogIndex? {
        #if PlantedDefects
            if self.defect == .leaderIgnoresIndex { return nil }
        #endif
        let index: LogIndex = self.lease.announcedCommit
        return index > self.applier.applied ? index : nil
    }

    package func awaitEntry(_ index: LogIndex, completion: @escaping @Sendable (Bool) -> Void) {
        self.freshness.wait(for: index, within: nil, expires: false, leader: nil) { completion((try? $0.get()) != nil) }
        self.freshness.applied(through: self.applier.applied)
    }

    /// Returns `true` if the lease shows that the data is at most `bound` old. Zero asks for a linearizable read.
    private func holdsLease(for bound: Duration) -> Bool { self.holdsLease && (bound > .zero || !self.needsRounds) }

    package func meets(_ demand: FreshnessDemand) -> Bool {
        guard self.applier.applied >= demand.minimum, !self.awaitsComparison.load(ordering: .relaxed) else {
            return false
        }
        return self.holdsLease(for: demand.bound)
            || demand.bound > .zero && self.freshness.isFresh(within: demand.bound, leader: self.leaderToAsk)
    }

    package func confirm(_ demand: FreshnessDemand, completion: @escaping Freshness.Done) {
        if self.meets(demand) { return completion(.success(())) }
        if self.awaitsComparison.load(ordering: .relaxed) { return completion(.failure(.noFreshness)) }
        if self.isServing {
            if self.holdsLease(for: demand.bound) { return self.awaitCommitted(demand.minimum, completion) }
            return self.confirmLeadership { isConfirmed in
                if isConfirmed {
                    self.awaitCommitted(demand.minimum, completion)
                } else {
                    completion(.failure(.notLeader))
                }
            }
        }
        // A new read index includes every entry that a client can know.
        if demand.minimum == .zero || demand.bound == .zero {
            return self.freshness.confirm(
                within: demand.bound, replacesLeader: demand.replacesLeader, leader: self.leaderToAsk, done: completion)
        }
        self.freshness.wait(for: demand.minimum, within: demand.bound, leader: self.leaderToAsk, done: completion)
        self.freshness.applied(through: self.applier.applied)
    }

    /// Waits until this leader has applied an entry, which a follower can do first. No client can know a later entry
    /// than the leader has committed, so such an index is forged, or from another cluster.
    private func awaitCommitted(_ minimum: LogIndex, _ completion: @escaping Freshness.Done) {
        let index: LogIndex = min(minimum, self.lease.commitIndex)
        guard index > self.applier.applied else { return completion(.success(())) }
        self.freshness.wait(for: index, within: nil, expires: false, leader: nil, done: completion)
        self.freshness.applied(through: self.applier.applied)
    }

    /// The node to ask for a read index, or `nil` if there is none. A leader that does not serve clients yet cannot ask
    /// itself.
    var leaderToAsk: NodeID? {
        let leader = self.view.leader
        return leader == self.id ? nil : leader
    }

    func perform(_ action: RaftCore.ReadAction) {
        switch action {
        case .send(let message, let node): self.transport.send(message, to: node)
        case .use(let result):
            self.freshness.received(result, applied: self.applier.applied)
            #if PlantedDefects
                if self.defect == .followerIgnoresIndex, let index = result.index {
                    self.freshness.applied(through: index)
                }
            #endif
            self.freshness.applied(through: self.applier.applied)
        }
    }
}
