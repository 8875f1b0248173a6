/// The parts of ``MemberState`` that a program can watch. They outlast the member, which a repair replaces.
final class LeadershipWatchers: Sendable {
    let leadership = Watchers(MemberState().leadership)
    let state = Watchers(MemberState().part, backlog: 16)
    let work = LeaderWork()
    let newest = NewestIndex()

    /// Returns the state of a new member, which these watchers follow until it is finished.
    func makeMemberState() -> Watchers<MemberState> {
        Watchers(MemberState(), backlog: 16) { member in
            self.work.changed(member.leadership)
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
