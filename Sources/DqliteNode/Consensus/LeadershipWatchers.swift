import DqliteRaft
import Synchronization

/// Notifies tasks about changes of the leadership, and of the node's own state.
final class LeadershipWatchers: Sendable {
    let leadership = Watchers(DqliteNode.Leadership(leader: nil, term: 0, isServing: false), backlog: 1)
    let state = Watchers(DqliteNode.State.unavailable, backlog: 16)
    let work = LeaderWork()
    /// This is here because it must outlast the repair of the node's data.
    let newest = NewestIndex()
    /// Raft and the applier report from different threads, in any order. The node serves only while both say so.
    private let reports = Mutex((isLeader: false, isServing: false))

    func changed(_ view: ClusterView) {
        self.reports.withLock { reports in
            reports.isLeader = view.role == .leader
            let isServing = reports.isLeader && reports.isServing
            self.leadership.change {
                ($0.leader, $0.term, $0.isServing) = (view.leader?.rawValue, view.term.rawValue, isServing)
                self.work.changed($0)
            }
        }
        self.state.change { state in
            switch view.role {
            case .follower: state = .follower
            case .preCandidate, .candidate: state = .candidate
            case .leader: state = .leader
            }
        }
    }

    func changed(serving: Bool) {
        self.reports.withLock { reports in
            reports.isServing = serving
            let isServing = reports.isLeader && serving
            self.leadership.change {
                $0.isServing = isServing
                self.work.changed($0)
            }
        }
    }

    /// Records that Raft has stopped.
    func stopped() {
        self.changed(serving: false)
        self.state.change { $0 = .unavailable }
    }

    func finish() {
        self.stopped()
        self.leadership.finish()
        self.state.finish()
        self.work.finish()
    }
}
