import DqliteRaft
import TestTraits
import Testing

/// In a cluster of three or more voters, no combination of faults leaves a leader that commits alone (rule 46).
@Suite(.exclusive) struct TwoCopiesTests {
    enum Fault: CaseIterable { case damaged, lost, restored, replaced }

    /// Returns a cluster with one standby after the voters. Node 1 leads, and all members have the entry "a".
    private static func cluster(voters: Int = 3) throws -> TestCluster {
        let cluster = TestCluster()
        var configuration = Configuration.voters(voters + 1)
        configuration.servers[voters].role = .standBy
        for server in configuration.servers {
            cluster.add(server.id, TestStorage(configuration.withAutomaticRoles, directory: server.directory))
        }
        cluster.elect(1)
        try cluster.commit("a")
        return cluster
    }

    private static func empty(_ id: UInt64) -> TestStorage {
        TestStorage(nil, directory: DirectoryID(rawValue: id + 10))
    }

    /// Lets time pass, while damaged nodes replace their data as soon as they may.
    private static func repair(_ cluster: TestCluster) {
        for _ in 0..<100 {
            cluster.run(ticks: 1)
            for id in cluster.nodes.keys.map(\.rawValue) where cluster[id].raft.mayReplaceData {
                cluster.restart(id, with: Self.empty(id))
            }
        }
    }

    /// Node 3 loses its vote, and the member that awaits it is cut off while node 2 gets the second fault.
    @Test(arguments: Fault.allCases, Fault.allCases)
    func secondVoterKeepsItsVoteWhileOneIsAwaited(first: Fault, second: Fault) throws {
        let cluster = try Self.cluster()
        let copies = cluster.nodes.mapValues { $0.storage.copy() }
        try cluster.commit("b")
        func cause(_ fault: Fault, on id: UInt64) {
            switch fault {
            case .damaged: cluster[id].raft.databasesDamaged()
            case .lost: cluster.restart(id, with: Self.empty(id))
            case .restored: cluster.restart(id, with: copies[NodeID(id)])
            case .replaced:
                _ = try? cluster[1].raft.proposeConfiguration(.replace(NodeID(id), with: NodeID(4)), term: Term(2))
            }
        }
        cause(first, on: 3)
        for _ in 0..<10 where cluster[1].raft.configuration.voters.count == 3 {
            cluster.deliver()
            cluster.tick(1)
        }
        cluster.isolate(NodeID(first == .replaced ? 4 : 3))
        cluster.deliver()
        try #require(cluster.voterHistory(1) == [[1, 2, 3], [1, 2]])
        // The member that awaits its vote no longer has all entries.
        try cluster.commit("c")
        cause(second, on: 2)
        cluster.run(ticks: 40)
        #expect(cluster.voterHistory(1).allSatisfy { $0.count >= 2 })
        guard second == .damaged else { return }
        #expect(!cluster[2].raft.mayReplaceData)
        cluster.blocked = []
        Self.repair(cluster)
        let third: UInt64 = first == .replaced ? 4 : 3
        #expect(cluster.voterHistory(1) == [[1, 2, 3], [1, 2], [1, 2, third], [1, third], [1, 2, third]])
        for id in [1, 2, third] { #expect(!cluster[id].raft.isDamaged && cluster.words(id) == ["a", "b", "c"]) }
    }

    @Test(arguments: [(3, 2), (4, 3), (5, 3)])
    func majorityOfTheSeatsKeepsItsVotesWhileAllFollowersAreRepaired(voters: Int, fewest: Int) throws {
        let cluster = try Self.cluster(voters: voters)
        for id in 2...UInt64(voters) { cluster[id].raft.databasesDamaged() }
        Self.repair(cluster)
        #expect(cluster.voterHistory(1).allSatisfy { $0.count >= fewest })
        #expect(cluster[1].raft.configuration.voters.count == voters)
        #expect(cluster.nodes.values.allSatisfy { !$0.raft.isDamaged })
    }

    @Test func standbyGetsItsVoteBeforeDamagedVoterLosesOne() throws {
        let cluster = try Self.cluster()
        cluster.crash(3)
        cluster[2].raft.databasesDamaged()
        cluster.run(ticks: 5)
        try cluster[1].raft.proposeConfiguration(.replace(NodeID(3), with: NodeID(4)), term: Term(2))
        Self.repair(cluster)
        #expect(cluster.voterHistory(1) == [[1, 2, 3], [1, 2], [1, 2, 4], [1, 4], [1, 2, 4]])
    }

    /// A promotion that cannot finish would block all other changes.
    @Test func memberThatFailsDuringItsRepairCanBeReplaced() throws {
        let cluster = try Self.cluster()
        try cluster[1].raft.proposeConfiguration(.replace(NodeID(3), with: NodeID(4)), term: Term(2))
        cluster.crash(4)
        cluster.run(ticks: cluster.settings.catchUpTicks + 30)
        try cluster[1].raft.proposeConfiguration(.replace(NodeID(4), with: NodeID(3)), term: Term(2))
        cluster.run(ticks: 10)
        #expect(cluster[1].raft.configuration.voters == [NodeID(1), NodeID(2), NodeID(3)])
    }
}
