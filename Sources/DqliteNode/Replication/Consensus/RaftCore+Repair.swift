import DqliteRaft

/// Damaged databases and restored directories (rules 46 and 47).
extension RaftCore {
    /// The state of repairs, and of the reports about them.
    struct Repair {
        /// The earliest time for the next attempt to transfer leadership.
        var nextTransfer: MonotonicInstant?
        var hasAllowedReplacement = false
        /// The members that were reported as restored, and have not caught up yet.
        var restored: Set<NodeID> = []
    }

    /// Transfers leadership if the databases are damaged and a healthy voter can take over. Each attempt pauses the
    /// writes to all databases, so attempts are four election timeouts apart.
    mutating func transferIfDamaged(now: MonotonicInstant) {
        guard self.raft.isDamaged, self.transfer == nil, now >= self.repair.nextTransfer ?? now,
            let successor = self.raft.healthySuccessor
        else { return }
        self.repair.nextTransfer = now + self.settings.electionTimeout * 4
        self.beginTransfer(to: successor) { _ in }
    }

    /// Reports a restored member once.
    mutating func note(_ id: NodeID, isRestored: Bool) {
        guard isRestored else {
            if !self.repair.restored.isEmpty { self.repair.restored.remove(id) }
            return
        }
        guard id == self.raft.id || self.raft.configuration[id] != nil, self.repair.restored.insert(id).inserted else {
            return
        }
        self.actions.notices.append(.restored(id, address: self.raft.configuration[id]?.address))
    }

    mutating func addRepairActions() {
        self.note(self.raft.id, isRestored: self.raft.isRestored)
        guard self.raft.mayReplaceData, !self.repair.hasAllowedReplacement, !self.hasFailed else { return }
        self.repair.hasAllowedReplacement = true
        self.actions.mayReplaceData = true
    }
}
