import DqliteRaft
import TestTraits
import Testing

/// A standby takes the place of an absent voter.
@Suite(.exclusive) struct ReplacementTests {
    /// Returns a cluster with the voters 1 to 5 and the standby 6. Node 1 leads.
    private static func cluster() -> TestCluster {
        let cluster = TestCluster()
        var configuration = Configuration.voters(6)
        configuration.servers[5].role = .standBy
        for server in configuration.servers {
            cluster.add(server.id, TestStorage(configuration.withAutomaticRoles, directory: server.directory))
        }
        cluster.elect(1)
        cluster.run(ticks: 2)
        return cluster
    }

    @Test(arguments: [false, true])
    func replacementChangesOneVoteAtATime(leaderFails: Bool) throws {
        let cluster = Self.cluster()
        cluster.crash(5)
        try cluster[1].raft.proposeConfiguration(.replace(NodeID(5), with: NodeID(6)), term: cluster[1].raft.term)
        cluster.deliver()
        if leaderFails { cluster.crash(1) }
        cluster.run(ticks: 100)
        let configurations = cluster[2].storage.configurations(through: LogIndex(100)).map(\.configuration)
        let voters: [[UInt64]] = [[1, 2, 3, 4, 5], [1, 2, 3, 4], [1, 2, 3, 4, 6]]
        #expect(configurations.map { $0.voters.map(\.rawValue) } == voters)
        let last = try #require(configurations.last)
        #expect(last.servers.filter(\.canTakeSeat).map(\.id) == [NodeID(5)])
        #expect(last.servers.allSatisfy { $0.isAutomatic && !$0.awaitsVote })
    }

    @Test(arguments: [(5, .voter), (6, .standBy)] as [(UInt64, Configuration.Role)])
    func assignedRolesStay(id: UInt64, role: Configuration.Role) throws {
        let assigned = try Self.cluster()[1].raft.configuration
            .applying(.assign(NodeID(id), .spare)).applying(.assign(NodeID(id), role))
        #expect(throws: RaftError.unknownServer(NodeID(id))) {
            try assigned.applying(.replace(NodeID(5), with: NodeID(6)))
        }
    }
}
