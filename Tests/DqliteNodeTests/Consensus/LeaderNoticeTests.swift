import DqliteLog
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

/// Tests what a leader reports if it cannot commit the first entry of its term, and if its log cannot grow.
@Suite(.exclusive) struct LeaderNoticeTests {
    @Test func votersThatDoNotStoreFirstEntryAreNamedOnce() {
        let leader = CoreOfVoter()
        leader.storing = []
        #expect(leader.run(seconds: 8) == [])
        #expect(leader.core.raft.role == .leader)
        #expect(leader.run(seconds: 60) == [#"silent: [], without entry: ["node-2", "node-3"]"#])
        leader.storing = [NodeID(3)]
        #expect(leader.run(seconds: 60) == [])
        #expect(leader.core.raft.commitIndex == LogIndex(2))
    }

    @Test func silentVotersAreNamedSeparately() {
        let leader = CoreOfVoter()
        leader.storing = []
        leader.responding = [NodeID(2)]
        #expect(leader.run(seconds: 60) == [#"silent: ["node-3"], without entry: ["node-2"]"#])
    }

    @Test func fullDiskIsReportedOnceAndSoIsItsEnd() {
        let leader = CoreOfVoter()
        leader.hasSpace = false
        #expect(leader.run(seconds: 3) == ["the log cannot grow"])
        #expect(leader.core.raft.commitIndex == LogIndex(2), "the other voters commit the entry")
        leader.hasSpace = true
        #expect(leader.run(seconds: 60) == ["the log can grow"])
    }

    /// A scan or a sync can stop the log at any time, so Raft's next write may be the first to notice.
    @Test(arguments: [LogError.damaged(file: "segment", offset: 0, reason: "a record is invalid"), .closed])
    func writeToStoppedLogStopsTheNode(error: LogError) {
        let leader = CoreOfVoter()
        leader.logFailure = error
        #expect(leader.run(seconds: 8) == [])
        #expect(leader.failures == [DqliteNodeError(log: error).message])
    }

    /// A full disk can still have space for small entries.
    @Test func shortageEndsWhenLogHasAcceptedAsMuchAsItRejected() {
        var shortage = SpaceShortage()
        let begins = [100, 100].map { shortage.rejected($0) }
        let ends = [60, 60, 60].map { shortage.accepted($0) }
        #expect(begins == [true, false])
        #expect(ends == [false, true, false])
    }
}
