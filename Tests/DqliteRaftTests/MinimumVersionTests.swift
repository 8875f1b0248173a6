import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// A leader raises a lower version before any command (rule 43).
@Suite(.exclusive) struct MinimumVersionTests {
    /// Returns the voters 1 to 3, and the spare 4, which does not run.
    private static func cluster(version: UInt8, logs: [UInt64: [UInt64]] = [:]) -> TestCluster {
        var configuration = Configuration.voters(4)
        configuration.servers[3].role = .spare
        configuration.version = ClusterVersion(rawValue: version)
        let cluster = TestCluster()
        for id: UInt64 in 1...3 { cluster.add(NodeID(id), TestStorage(configuration, terms: logs[id] ?? [])) }
        return cluster
    }

    private static func log(of id: UInt64, in cluster: TestCluster) -> [String] {
        cluster[id].storage.entries.map { entry in
            entry.kind == .configuration ? "version \(entry.data[0])" : entry.kind == .barrier ? "barrier" : "command"
        }
    }

    /// Elects node 1, and stops when it has appended the raise, which no other node has yet.
    private static func electUntilRaise(_ cluster: TestCluster) throws {
        for id in cluster.nodes.keys { cluster.forgetLeader(id) }
        cluster[1].raft.campaign(.preVote)
        cluster.process(NodeID(1))
        while cluster[1].raft.configuration.version < .minimum {
            try #require(!cluster.network.isEmpty)
            if cluster[1].raft.role == .leader {
                #expect(throws: RaftError.noCommitInTerm) { try cluster[1].raft.propose([1], term: Term(2)) }
            }
            cluster.deliverFirst()
        }
    }

    @Test(arguments: 2...6 as ClosedRange<UInt8>) func raiseNeedsOnlyMajority(version: UInt8) throws {
        let cluster = Self.cluster(version: version)
        let servers = cluster[1].raft.configuration.servers
        cluster.crash(3)
        cluster.elect(1)
        try cluster.commit("a")
        let expected = ["version \(version)", "barrier"] + (version < 6 ? ["version 6"] : []) + ["command"]
        #expect(cluster[2].applied.count == expected.count && cluster[2].raft.configuration.servers == servers)
        cluster.restart(3)
        cluster.run(ticks: 3)
        for id: UInt64 in 1...3 { #expect(Self.log(of: id, in: cluster) == expected) }
    }

    @Test func raiseFollowsTheUncommittedEntriesOfEarlierLeaders() throws {
        let cluster = Self.cluster(version: 2, logs: [1: [1, 1]])
        try Self.electUntilRaise(cluster)
        #expect(cluster[1].raft.commitIndex == LogIndex(4))
        #expect(throws: RaftError.changeInProgress) {
            try cluster[1].raft.proposeConfiguration(.remove(NodeID(4)), term: Term(2))
        }
        try cluster.commit("a")
        #expect(Self.log(of: 3, in: cluster) == ["version 2", "command", "command", "barrier", "version 6", "command"])
    }

    /// Another leader discards the first raise together with the command that depends on it.
    @Test(arguments: [1, 2] as [UInt64]) func raiseSurvivesCrashBeforeItsCommit(next: UInt64) throws {
        let cluster = Self.cluster(version: 3)
        try Self.electUntilRaise(cluster)
        _ = try cluster[1].raft.propose([1], term: Term(2))
        cluster.process(NodeID(1))
        cluster.network = []
        cluster.crash(1)
        if next == 1 { cluster.restart(1) }
        cluster.elect(next)
        if next == 2 { cluster.restart(1) }
        cluster.run(ticks: 3)
        let rest = next == 1 ? ["version 6", "command", "barrier"] : ["barrier", "version 6"]
        for id: UInt64 in 1...3 {
            #expect(Self.log(of: id, in: cluster) == ["version 3", "barrier"] + rest)
            #expect(cluster[id].raft.commitIndex == cluster[id].raft.lastIndex)
        }
    }
}
