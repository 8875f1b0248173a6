import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// The rounds of heartbeats that confirm reads (rule 28).
@Suite(.exclusive) struct ReadRoundTests {
    /// Returns a cluster with the default settings of a node, just after a heartbeat of node 1.
    private func cluster(voters: UInt64 = 3, leases: Bool = false) -> TestCluster {
        var settings = RaftSettings()
        (settings.tickInterval, settings.heartbeatTicks, settings.electionTicks) = (.milliseconds(50), 2, 16)
        settings.shortensPromises = true
        settings.leases = leases
        let cluster = TestCluster(voters: .init(voters), settings: settings)
        cluster.elect(1)
        cluster.run(ticks: 60)
        return cluster
    }

    /// Asks for a read index, and returns the nodes to which the leader has sent a message for it.
    @discardableResult
    private func read(in cluster: TestCluster) throws -> [UInt64] {
        cluster.sent = []
        try cluster[1].raft.readIndex(1)
        cluster.deliver()
        return cluster.sent.filter { $0.from == NodeID(1) }.map(\.to.rawValue)
    }

    private func pass(_ time: Duration, in cluster: TestCluster) {
        for id: UInt64 in 1...3 {
            cluster[id].clock = cluster[id].clock + time
            cluster[id].raft.advance(to: cluster[id].clock)
        }
    }

    @Test func leaseIsEnoughOnlyOnRequestOrForAnOnlyVoter() {
        #expect(self.cluster()[1].raft.needsRounds && self.cluster()[1].raft.leaseEnd != nil)
        #expect(!self.cluster(leases: true)[1].raft.needsRounds)
        #expect(!self.cluster(voters: 1)[1].raft.needsRounds)
    }

    @Test(arguments: [3, 5] as [UInt64]) func frequentRoundsGoOnlyToAMajority(voters: UInt64) throws {
        let cluster = self.cluster(voters: voters)
        #expect(try self.read(in: cluster) == Array(2...voters))
        #expect(try self.read(in: cluster) == Array(2...voters / 2 + 1))
        #expect(cluster[1].readStates.count == 2)
    }

    @Test func nextTickReplacesAVoterThatHasFailed() throws {
        let cluster = self.cluster()
        try self.read(in: cluster)
        cluster.isolate(NodeID(2))
        try self.read(in: cluster)
        #expect(cluster[1].readStates.count == 1)
        cluster.run(ticks: 1)
        #expect(cluster[1].readStates.count == 2)
        #expect(try self.read(in: cluster) == [3])
        #expect(cluster[1].readStates.count == 3)
    }

    @Test func everyFollowerGetsHeartbeatsBetweenReads() throws {
        let cluster = self.cluster()
        for _ in 0..<40 {
            for _ in 0..<3 { try self.read(in: cluster) }
            cluster.run(ticks: 1)
            for peer in cluster[1].raft.peers {
                #expect(cluster[1].clock - (try #require(peer.acknowledged)) <= .milliseconds(50))
            }
        }
    }

    @Test func roundNeedsNoDisk() throws {
        let cluster = self.cluster()
        for id: UInt64 in 1...3 { cluster[id].diskIsSlow = true }
        _ = try cluster[1].raft.propose([1], term: cluster[1].raft.term)
        try self.read(in: cluster)
        #expect(cluster[1].readStates.compactMap(\.index).count == 1)
        #expect(cluster[1].raft.commitIndex < cluster[1].raft.lastIndex)
    }

    /// A follower campaigns when its promise has ended. Without reads, that is 136 ms after the heartbeat.
    @Test func readsNeitherDelayAFailoverNorShortenTheLease() throws {
        let cluster = self.cluster()
        // The leader forgets the long gaps between its earlier rounds only slowly.
        for _ in 0..<60 {
            for _ in 0..<2 { try self.read(in: cluster) }
            cluster.run(ticks: 1)
        }
        // A promise begins when its node next learns the time.
        self.pass(.zero, in: cluster)
        let heartbeat = cluster[2].clock
        let lease = try #require(cluster[1].raft.leaseEnd)
        self.pass(.milliseconds(45), in: cluster)
        try self.read(in: cluster)
        #expect(try #require(cluster[1].raft.leaseEnd) >= lease)
        cluster[2].raft.advance(to: cluster[2].clock)
        #expect(cluster[2].raft.cannotReach(NodeID(1)) == true)
        #expect(try #require(cluster[2].raft.nextCampaign) - heartbeat < .milliseconds(140))
    }
}
