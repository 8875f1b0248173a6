import DqliteRaft

/// Notifies tasks about changes of the leadership, and of the node's own state.
final class LeadershipWatchers: Sendable {
    let leadership = Watchers(DqliteNode.Leadership(leader: nil, term: 0, isServing: false), backlog: 1)
    let state = Watchers(DqliteNode.State.unavailable, backlog: 16)
    /// This is here because it must outlast the repair of the node's data.
    let newest = NewestIndex()

    func changed(_ view: ClusterView) {
        self.leadership.change { ($0.leader, $0.term) = (view.leader?.rawValue, view.term.rawValue) }
        self.state.change { state in
            switch view.role {
            case .follower: state = .follower
            case .preCandidate, .candidate: state = .candidate
            case .leader: state = .leader
            }
        }
    }

    func changed(serving: Bool) { self.leadership.change { $0.isServing = serving } }

    /// Records that Raft has stopped.
    func stopped() {
        self.changed(serving: false)
        self.state.change { $0 = .unavailable }
    }

    func finish() {
        self.stopped()
        self.leadership.finish()
        self.state.finish()
    }
}
