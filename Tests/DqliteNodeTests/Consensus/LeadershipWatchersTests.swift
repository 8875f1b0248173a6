import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct LeadershipWatchersTests {
    @Test func nodeServesOnlyWhileRaftAndTheApplierAgree() async {
        let watchers = LeadershipWatchers()
        let state = watchers.makeMemberState()
        var view = ClusterView(configuration: Configuration())
        func isServing() async -> Bool? { await watchers.leadership.watch().first { _ in true }?.isServing }

        state.change { ($0.isRunning, $0.isApplierLeading) = (true, true) }
        #expect(await isServing() == false)
        (view.role, view.term) = (.leader, Term(2))
        state.change { $0.view = view }
        #expect(await isServing() == true)
        // The applier learns of the next term later.
        (view.role, view.term) = (.follower, Term(3))
        state.change { $0.view = view }
        #expect(await isServing() == false)
    }
}
