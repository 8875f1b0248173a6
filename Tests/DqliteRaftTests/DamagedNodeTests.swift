import DqliteRaft
import TestTraits
import Testing

/// Nodes whose databases are damaged, but whose log is intact.
@Suite(.exclusive) struct DamagedNodeTests {
    /// Runs a cluster whose damaged nodes transfer leadership and replace their data, like real ones.
    private func repair(_ cluster: TestCluster) throws {
        for _ in 0..<150 {
            cluster.run(ticks: 1)
            for id in cluster.nodes.keys.map(\.rawValue).sorted() {
                let raft = cluster[id].raft
                if raft.isDamaged, raft.transferTarget == nil, let successor = raft.healthySuccessor {
                    try cluster[id].raft.transferLeadership(to: successor)
                }
                guard raft.mayReplaceData else { continue }
                cluster.restart(id, with: TestStorage(nil, directory: DirectoryID(rawValue: id + 10)))
            }
        }
    }

    @Test(arguments: [(3, [1]), (3, [3]), (3, [1, 2]), (3, [2, 3]), (2, [1]), (2, [2])] as [(Int, [UInt64])])
    func damagedVotersAreReplaced(voters: Int, damaged: [UInt64]) throws {
        let cluster = try TestCluster.led(voters: voters)
        for id in damaged { cluster[id].raft.databasesDamaged() }
        try self.repair(cluster)
        for id in 1...UInt64(voters) {
            #expect(cluster[id].raft.configuration.voters.count == voters)
            #expect((cluster[id].raft.directory != nil) == damaged.contains(id))
            #expect(cluster[id].raft.hasValidVote)
            #expect(cluster.words(id) == ["a"])
        }
    }

    /// Only the damaged node has the newest entry, so only it can be elected.
    @Test func damagedNodeBringsLaggingVoterUpToDate() throws {
        let cluster = try TestCluster.led()
        cluster.isolate(NodeID(3))
        try cluster.commit("b")
        cluster.crash(1)
        cluster[2].raft.databasesDamaged()
        cluster.blocked = []
        try self.repair(cluster)
        #expect(cluster.leaders == [3])
        #expect(cluster.words(3) == ["a", "b"])
        // Without node 1, the cluster needs the vote of node 2.
        #expect(cluster[2].raft.isDamaged && cluster.voterHistory(3) == [[1, 2, 3]])
        cluster.restart(1)
        try self.repair(cluster)
        #expect(!cluster[2].raft.isDamaged && cluster.voterHistory(3) == [[1, 2, 3], [1, 3], [1, 2, 3]])
    }

    @Test func healthyVoterWinsElection() throws {
        for damaged: UInt64 in 2...3 {
            let cluster = try TestCluster.led()
            cluster.crash(1)
            cluster[damaged].raft.databasesDamaged()
            cluster.run(ticks: 50)
            #expect(cluster.leaders == [5 - damaged])
        }
    }

    @Test(arguments: 1...3) func nothingIsReplacedWithoutHealthyVoter(voters: Int) throws {
        let cluster = try TestCluster.led(voters: voters)
        for id in 1...UInt64(voters) { cluster[id].raft.databasesDamaged() }
        cluster.deliver()
        try self.repair(cluster)
        #expect(cluster.leaders == [1])
        #expect(cluster.nodes.values.allSatisfy { $0.raft.isDamaged })
        #expect(cluster.voterHistory(1).count == 1)
    }

    @Test func damagedMemberNeitherLeadsNorRegainsItsVote() throws {
        let cluster = try TestCluster.led()
        cluster[3].raft.databasesDamaged()
        cluster.deliver()
        #expect(throws: RaftError.self) { try cluster[1].raft.transferLeadership(to: NodeID(3)) }
        #expect(!cluster[3].raft.mayReplaceData)
        cluster.run(ticks: 30)
        #expect(cluster[3].raft.mayReplaceData)
        #expect(try cluster[1].raft.proposeConfiguration(.assign(NodeID(3), .voter), term: Term(2)) == nil)
        cluster.run(ticks: 30)
        #expect(cluster.voterHistory(1) == [[1, 2, 3], [1, 2]])
    }
}
