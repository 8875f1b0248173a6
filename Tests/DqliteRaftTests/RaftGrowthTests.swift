import DqliteRaft
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive) struct RaftGrowthTests {
    /// Messages are always in flight, and no lease expires, so the leader remembers as many heartbeat rounds as it can.
    @Test(.fullSizeOnly) func nothingGrowsWithoutQuietMoment() throws {
        var settings = RaftSettings()
        settings.maximumCacheSize = 1024
        let cluster = TestCluster(voters: 3, settings: settings)
        cluster.elect(1)
        var rounds: Set<UInt64> = []
        while rounds.count < 10 * 1024 {
            // Rounds within a millisecond share one record.
            cluster[1].clock = cluster[1].clock + .milliseconds(1)
            cluster[1].raft.advance(to: cluster[1].clock)
            _ = try cluster[1].raft.propose([1], term: Term(2))
            try cluster[1].raft.readIndex(1)
            cluster.process(NodeID(1))
            while cluster.network.count > 2 { cluster.deliverFirst() }
            for delivery in exchange(&cluster.sent, with: []) {
                if case .appendEntries(let request) = delivery.message { rounds.insert(request.round) }
            }
            for id: UInt64 in 1...3 { (cluster[id].applied, cluster[id].readStates) = ([], []) }
        }
        #expect(cluster[1].raft.commitIndex > LogIndex(10 * 1024))
        #expect(largestCollection(in: cluster[1].raft) == 1025)
        #expect(largestCollection(in: cluster[2].raft) < 200)
    }
}
