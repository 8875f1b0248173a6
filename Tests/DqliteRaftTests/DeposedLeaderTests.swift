import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

#if PlantedDefects
    /// A leader that was replaced gives no read index (rule 28). Each schedule here is too rare for a quick simulation,
    /// and gives a stale read with its defect.
    @Suite(.exclusive) struct DeposedLeaderTests {
        private func cluster(voters: Int = 3) -> TestCluster {
            let cluster = TestCluster(voters: voters, settings: RaftSettings())
            cluster.elect(1)
            cluster.run(ticks: 4)
            return cluster
        }

        /// Replaces node 1 by node 3 without its knowledge.
        private func depose(in cluster: TestCluster) throws {
            cluster.isolate(NodeID(1))
            cluster.elect(3)
            try #require(cluster[1].raft.role == .leader && cluster[3].raft.commitIndex > cluster[1].raft.commitIndex)
        }

        /// Expects that node 2 gets an index from node 1 only with the defect.
        private func expectStaleRead(in cluster: TestCluster, onlyWith defect: RaftDefects) {
            for defects in [[], defect] {
                (cluster[1].raft.defects, cluster[2].raft.defects) = (defects, defects)
                let result = cluster[1].raft.answer(cluster[2].raft.readRequest(1), from: NodeID(2))
                #expect((result.map(cluster[2].raft.mayUse) == true) == !defects.isEmpty)
            }
        }

        @Test(arguments: [RaftDefects.ignoresTermOfRequest, .requestsInOldTerm])
        func voterOfTheNextLeaderConfirmsNothing(defect: RaftDefects) throws {
            let cluster = self.cluster()
            try self.depose(in: cluster)
            self.expectStaleRead(in: cluster, onlyWith: defect)
        }

        @Test func exposedVoterConfirmsNothing() throws {
            let cluster = self.cluster()
            let copy = cluster[2].storage.copy()
            try self.depose(in: cluster)
            cluster.restart(2, with: copy)
            cluster[2].raft.received(cluster[3].raft.readRequest(1).report)
            try #require(cluster[2].raft.isRestored && cluster[2].raft.term == cluster[1].raft.term)
            self.expectStaleRead(in: cluster, onlyWith: .countsExposedVoter)
        }

        @Test func leaderThatRemovesItselfIsNoPartOfAMajority() throws {
            let cluster = self.cluster(voters: 4)
            for id: UInt64 in 2...4 { cluster.blocked.insert([NodeID(id), NodeID(1)]) }
            try cluster[1].raft.proposeConfiguration(.remove(NodeID(1)), term: cluster[1].raft.term)
            cluster.deliver()
            cluster.isolate(NodeID(2))
            try self.depose(in: cluster)
            self.expectStaleRead(in: cluster, onlyWith: .countsRemovedLeader)
        }

        @Test(arguments: [false, true]) func lateRequestConfirmsNoOtherRead(hasDefect: Bool) throws {
            let cluster = self.cluster()
            let request = cluster[2].raft.readRequest(1)
            try self.depose(in: cluster)
            if hasDefect { cluster[1].raft.defects = .requestConfirmsOthers }
            try cluster[1].raft.readIndex(2)
            #expect(cluster[1].raft.answer(request, from: NodeID(2)) != nil)
            cluster.deliver()
            #expect(cluster[1].readStates.contains { $0.index != nil } == hasDefect)
        }
    }
#endif
