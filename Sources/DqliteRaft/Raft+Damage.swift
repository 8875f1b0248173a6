/// Nodes whose databases are damaged, but whose log is intact (rule 46).
///
/// The log of such a node may contain the only other copy of a committed entry. The node therefore keeps storing
/// entries and voting until a healthy leader has committed the removal of its vote.
extension Raft {
    /// The number of election timeouts for which a damaged voter does not campaign, so that a healthy one can win.
    static let electionsLeftToOthers = 3

    /// Records that the databases of this node are damaged. This lasts until the node restarts.
    package mutating func databasesDamaged() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.isDamaged = true
        if self.role == .follower, self.leader != nil { self.acknowledgment.isDue = true }
    }

    /// The healthy voter that could take over from this leader now, or `nil` if there is none.
    package var healthySuccessor: NodeID? { self.healthySuccessor { _ in true } }

    /// Returns such a voter among those that satisfy a condition.
    package func healthySuccessor(where isEligible: (NodeID) -> Bool) -> NodeID? {
        self.leadership?.peers
            .filter { self.configuration.isVoter($0.id) && $0.mayLead && self.keepsUp($0) && isEligible($0.id) }
            .max { $0.match < $1.match }?.id
    }

    /// Returns `true` if a peer responds, and can store new entries without a delay.
    func keepsUp(_ peer: Progress) -> Bool { peer.recentlyActive && peer.state == .replicate && !self.needsDisk(peer) }

    /// Whether the newest configuration is committed, and does not make this node a voter.
    var isCommittedNonVoter: Bool {
        self.configurationIndex <= self.commitIndex && !self.configuration.isVoter(self.id)
    }

    /// Returns `true` if this node is a healthy leader, and a damaged follower may replace its data.
    ///
    /// The follower cannot decide this, because it may not have received an entry that makes it a voter again.
    func mayRepair(_ id: NodeID) -> Bool {
        self.leadership?.peers.first { $0.id == id }?.damagedInRound != nil && !self.isDamaged
            && self.hasCommittedInTerm && self.configurationIndex <= self.commitIndex
            && !self.configuration.isVoter(id)
    }

    /// Processes the leader's decision about the data of this node, unless a newer message has overtaken it.
    mutating func received(_ repair: DataReport.Repair, round: UInt64) {
        if repair == .proceed, self.isDamaged, round >= self.acknowledgment.round { self.mayReplaceData = true }
    }
}
