import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Leases (thesis 6.4.1; rule 28).
@Suite(.exclusive) struct LeaseTests {
    static let settings = RaftSettings()
    /// The duration of a lease: six ticks of half a second, less 10%.
    static let duration = Duration.milliseconds(2700)

    private func leader(settings: RaftSettings = Self.settings) -> TestCluster {
        let cluster = TestCluster(voters: 3, settings: settings)
        cluster.elect(1)
        return cluster
    }

    @Test func leaseStartsWhenHeartbeatIsSent() throws {
        let cluster = self.leader()
        cluster.tick(1)
        let sent = cluster[1].clock
        let deliveries = cluster.network
        cluster.network = []
        // Drop the heartbeats of two more ticks. Deliver only the first heartbeats and the responses to them.
        cluster.tick(1, times: 2)
        cluster.network = deliveries
        cluster.deliver()
        let end = try #require(cluster[1].raft.leaseEnd)
        #expect(end == sent + Self.duration)
        #expect(cluster[1].raft.holdsLease(at: sent + Self.duration * 99 / 100, applied: LogIndex(2)))
        #expect(!cluster[1].raft.holdsLease(at: end, applied: LogIndex(2)))
    }

    /// A leader must not serve reads before it has applied all committed entries, because clients may already have seen
    /// these entries on other nodes.
    @Test func leaseRequiresAllCommittedEntries() throws {
        let cluster = self.leader()
        cluster.tick(1)
        cluster.deliver()
        _ = try cluster[1].raft.propose([1], term: cluster[1].raft.term)
        cluster.deliver()
        #expect(cluster[1].raft.commitIndex == LogIndex(3))
        #expect(cluster[1].raft.holdsLease(at: cluster[1].clock, applied: LogIndex(3)))
        #expect(!cluster[1].raft.holdsLease(at: cluster[1].clock, applied: LogIndex(2)))
    }

    /// As soon as the remaining voter has the change in its log, it can elect itself without asking other nodes. The
    /// lease must therefore end before the leader sends the change.
    @Test func leaseEndsWhenLeaderGivesUpItsVote() throws {
        let cluster = TestCluster(voters: 2)
        cluster.elect(1)
        cluster.run(ticks: 1)
        #expect(cluster[1].raft.leaseEnd != nil)
        cluster.blocked = [[NodeID(2), NodeID(1)]]
        try cluster[1].raft.proposeConfiguration(.assign(NodeID(1), .standBy), term: cluster[1].raft.term)
        #expect(cluster[1].raft.leaseEnd == nil)
        cluster.deliver()
        #expect(cluster[1].raft.role == .leader && cluster[2].raft.configuration.voters == [NodeID(2)])
        // The follower becomes the leader only after an election timeout.
        cluster.tick(2)
        #expect(cluster[2].raft.role == .follower)
        cluster.tick(2, times: 12)
        #expect(cluster[2].raft.role == .leader)
    }

    /// The leader itself counts toward the majority.
    @Test func leaseRequiresMajority() {
        let cluster = TestCluster(voters: 5)
        cluster.elect(1)
        let before = cluster[1].raft.leaseEnd
        cluster.isolate(NodeID(2))
        cluster.isolate(NodeID(3))
        cluster.isolate(NodeID(4))
        cluster.tick(1)
        cluster.deliver()
        #expect(before != nil && cluster[1].raft.leaseEnd == before)
        cluster.blocked = [[NodeID(1), NodeID(4)], [NodeID(1), NodeID(3)]]
        cluster.tick(1)
        cluster.deliver()
        #expect(cluster[1].raft.leaseEnd == cluster[1].clock + Self.duration)
    }

    @Test func leaseRequiresCommitInTerm() {
        let cluster = TestCluster(voters: 3)
        cluster[2].diskIsSlow = true
        cluster[3].diskIsSlow = true
        cluster.elect(1)
        cluster.persist(NodeID(2))
        cluster.deliver()
        #expect(cluster[1].raft.role == .leader && cluster[1].raft.commitIndex == .zero)
        cluster.tick(1)
        cluster.deliver()
        #expect(cluster[1].raft.leaseEnd == nil)
        cluster.persist(NodeID(2))
        cluster.deliver()
        #expect(cluster[1].raft.leaseEnd != nil)
    }

    /// Another node may win an election at any time after TimeoutNow, even if the transfer seems to have failed.
    @Test func leaseEndsWithTimeoutNow() throws {
        let cluster = self.leader()
        #expect(cluster[1].raft.leaseEnd != nil)
        cluster.isolate(NodeID(2))
        try cluster[1].raft.transferLeadership(to: NodeID(2))
        #expect(cluster[1].raft.leaseEnd == nil)
        cluster.run(ticks: 8)
        #expect(cluster[1].raft.role == .leader && cluster[1].raft.transferTarget == nil)
        #expect(cluster[1].raft.leaseEnd == nil)
    }

    /// A response that does not name the round of a heartbeat neither extends the lease nor confirms a read.
    @Test func responsesWithoutRoundConfirmNothing() throws {
        let cluster = self.leader()
        let before = cluster[1].raft.leaseEnd
        cluster.tick(1)
        try cluster[1].raft.readIndex(7)
        cluster.process(NodeID(1))
        cluster.network = []
        for id: UInt64 in 2...3 {
            cluster.step(
                .appendEntriesResult(AppendEntriesResult(term: Term(2), lastLogIndex: LogIndex(2))), from: id, to: 1)
        }
        #expect(cluster[1].raft.leaseEnd == before)
        #expect(cluster[1].readStates.isEmpty)
    }

    /// Rule 31: bytes from the leader reset the election timer of a follower. Bytes from other nodes do not.
    @Test(arguments: [1, 3] as [UInt64]) func bytesCountAsContact(sender: UInt64) {
        let cluster = self.leader()
        for _ in 0..<13 {
            cluster[2].raft.contact(from: NodeID(sender))
            cluster.tick(2)
        }
        #expect(cluster[2].raft.role == (sender == 1 ? .follower : .preCandidate))
    }
}
