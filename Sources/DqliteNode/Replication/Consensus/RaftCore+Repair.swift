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
        /// The number of ticks since the node started.
        var ticks = 0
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

    /// Handles a tick. During its first election timeout, a node without a leader asks the others whether they have
    /// seen its directory in a later state (rule 47). A voter whose vote does not count starts no elections, so it
    /// keeps asking, and learns in this way which voters are missing.
    mutating func tickRepair(now: MonotonicInstant) {
        self.transferIfDamaged(now: now)
        self.repair.ticks += 1
        // A follower keeps naming its last leader until an election begins, so check that leader's silence too.
        guard self.raft.leader == nil || self.raft.leaderSilence > self.settings.electionTimeout else { return }
        let timeout = max(1, self.settings.raft.electionTicks)
        let isExcluded = self.raft.configuration.isVoter(self.raft.id) && !self.raft.hasValidVote
        if self.repair.ticks < timeout || (isExcluded && self.repair.ticks.isMultiple(of: timeout)) {
            self.raft.askWitnesses()
        }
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
