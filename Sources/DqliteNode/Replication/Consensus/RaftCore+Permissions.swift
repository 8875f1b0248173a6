import DqliteRaft

/// Tells a node without permissions when to refuse remote clients, and when to transfer its leadership (rule 49).
struct Access: Hashable, Sendable {
    /// Whether the node leaves remote clients to a voter with permissions, or `nil` if it has had no leader yet.
    var defers: Bool?
    /// The healthy voter with permissions to which this leader hands over.
    var successor: NodeID?
}

/// Each message says whether its sender has permissions, so a node knows that before it has data to serve.
extension RaftCore {
    struct PermissionWatch {
        var access = Access()
        /// The members whose last response has said that they have permissions, and could lead.
        var members: Set<NodeID> = []
        /// The members that have reported no permissions while this leader refuses remote clients.
        var others: Set<NodeID> = []
        /// The last tick at which this node was not the leader, or had a successor.
        var lastHope = 0
        /// Whether this node is about to stop, so that no leader may hand over to it.
        var isStopping = false
    }

    /// Call this after Raft has processed the message.
    mutating func notePermissions(in message: DqliteRaft.Message, from sender: NodeID) {
        defer { self.updatePermissions() }
        let hasPermissions: Bool = message.report.hasPermissions
        switch message {
        case .appendEntries where sender == self.raft.leader: self.set(defers: hasPermissions)
        case .requestVoteResult where hasPermissions && self.leadingTerm == nil: self.set(defers: true)
        case .appendEntriesResult where hasPermissions: self.permissions.members.insert(sender)
        case .appendEntriesResult:
            if !self.permissions.members.isEmpty { self.permissions.members.remove(sender) }
            if self.permissions.access.defers == true { self.permissions.others.insert(sender) }
        default: break
        }
    }

    mutating func updatePermissions() {
        let isLeader: Bool = self.raft.role == .leader
        guard !self.settings.hasPermissions else {
            // A node that would hand over again at once must not ask for the leadership.
            let mayLead: Bool = !self.permissions.isStopping && !self.shortages.log.exists && !self.filesAreFull
            self.raft.reportsPermissions = isLeader || mayLead
            return
        }
        let successor: NodeID? = self.permissions.members.isEmpty ? nil : self.successorWithPermissions
        self.permissions.access.successor = successor
        if !isLeader || successor != nil { self.permissions.lastHope = self.witnesses.ticks }
        if !isLeader, !self.permissions.others.isEmpty { self.permissions.others = [] }
        // A leader never begins to defer. It has served remote clients, so it lets their transactions end, as in any
        // planned transfer.
        if isLeader, successor == nil, self.permissions.access.defers != false, self.knowsOfNoSuccessor {
            self.set(defers: false)
        }
        self.raft.reportsPermissions = isLeader && (successor != nil || self.permissions.access.defers == true)
    }

    /// Whether each voter has had the time to report its permissions. A distant one can answer after the first commit.
    private var knowsOfNoSuccessor: Bool {
        guard self.permissions.access.defers == true else { return self.raft.uncommittedFirstIndex == nil }
        let others: Set<NodeID> = self.permissions.others.subtracting(self.permissions.members)
        return self.witnesses.ticks - self.permissions.lastHope > self.settings.raft.electionTicks
            || self.raft.configuration.voters.allSatisfy { $0 == self.raft.id || others.contains($0) }
    }

    private var successorWithPermissions: NodeID? {
        self.raft.healthySuccessor {
            self.permissions.members.contains($0) && self.followerStalls[$0] < self.settings.electionTimeout
        }
    }

    mutating func set(defers: Bool) {
        guard !self.settings.hasPermissions, defers != self.permissions.access.defers else { return }
        self.permissions.access.defers = defers
        if defers { self.actions.notices.append(.lacksPermissions) }
    }
}
