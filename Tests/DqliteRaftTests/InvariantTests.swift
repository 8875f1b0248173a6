import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// The assertions that Raft checks.
@Suite(.exclusive) struct InvariantTests {
    @Test(.realTime("an exit test")) func brokenInvariantEndsTheProcess() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            let cluster = TestCluster(voters: 3)
            cluster[1].raft.acknowledgment.verified = cluster[1].raft.lastIndex.next
            _ = cluster[1].raft.ready()
        }
        let output = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(output.contains("a follower acknowledges only entries in its log"))
    }

    #if PlantedDefects
        /// Raft skips its assertions if a defect is planted. Otherwise, they would end the process before a test could
        /// detect the defect.
        @Test func plantedDefectsAreNotChecked() throws {
            let cluster = TestCluster(voters: 3)
            cluster[2].diskIsSlow = true
            cluster[3].diskIsSlow = true
            cluster.elect(1)
            cluster.persist(NodeID(2))
            cluster.deliver()
            #expect(cluster[1].raft.role == .leader && cluster[1].raft.commitIndex == .zero)
            // The initial configuration is committed, but no entry of this leader is.
            cluster[1].raft.commitIndex = LogIndex(1)
            cluster[1].raft.defects = .changesBeforeOwnCommit
            try cluster[1].raft.proposeConfiguration(.remove(NodeID(3)), term: Term(2))
            #expect(cluster[1].raft.configuration.voters == [NodeID(1), NodeID(2)])
        }
    #endif
}
