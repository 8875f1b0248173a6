import DqliteRaft

/// The state of a member, for which tasks wait. It never changes with an entry or a request, and those never read it.
struct MemberState: Equatable, Sendable {
    var view = ClusterView()
    /// Whether Raft has started, and has not stopped.
    var isRunning = false
    /// Whether the applier has applied the first entry of a term in which this node leads, and has not stepped down.
    var isApplierLeading = false
    /// The first damage for which the whole node has to be replaced.
    var damage: Damage?
    /// Whether the member is repairing single databases.
    var hasDamagedDatabases = false
    /// Whether a database differs from another member's, and this node's copy has no majority.
    var isDisputed = false
    /// Whether the node is damaged, and the cluster no longer depends on its data.
    var mayReplaceData = false
    /// The first reason why the node has failed.
    var failure: String?

    /// Whether the member has to stop before its service does.
    var mustEnd: Bool { self.failure != nil || self.mayReplaceData }

    /// Raft and the applier report from different threads, in any order. The node serves only while both say so.
    var leadership: DqliteNode.Leadership {
        DqliteNode.Leadership(
            leader: self.view.leader?.rawValue, term: self.view.term.rawValue,
            isServing: self.part == .leader && self.isApplierLeading)
    }

    var part: DqliteNode.State {
        guard self.isRunning else { return .unavailable }
        switch self.view.role {
        case .follower: return .follower
        case .preCandidate, .candidate: return .candidate
        case .leader: return .leader
        }
    }
}

extension Watchers<MemberState> {
    /// Stops the node for a reason. Call this on any thread.
    func fail(_ reason: String) { self.change { $0.failure = $0.failure ?? reason } }
}
