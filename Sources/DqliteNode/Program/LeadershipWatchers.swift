import DqliteRaft

/// The parts of ``MemberState`` that a program can watch. They outlast the member, which a repair replaces.
final class LeadershipWatchers: Sendable {
    let leadership = Watchers(MemberState().leadership)
    let state = Watchers(MemberState().part, backlog: 16)
    let work = LeaderWork()
    let newest = NewestIndex()

    /// Returns the state of a new member, which these watchers follow until it is finished.
    func makeMemberState() -> Watchers<MemberState> {
        Watchers(MemberState(), backlog: 16) { member in
            self.work.serve(in: member.isServing ? member.view.term.rawValue : nil)
            self.leadership.change { $0 = member.leadership }
            self.state.change { $0 = member.part }
        }
    }

    func finish() {
        self.leadership.finish()
        self.state.finish()
        self.work.finish()
    }
}

extension MemberState {
    var leadership: DqliteNode.Leadership {
        DqliteNode.Leadership(
            leader: self.view.leader?.rawValue, term: self.view.term.rawValue,
            isServing: self.isServing)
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
