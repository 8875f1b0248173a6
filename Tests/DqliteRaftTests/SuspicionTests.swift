import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Elections after the leader has refused a connection (rule 64).
@Suite(.exclusive) struct SuspicionTests {
    /// With heartbeats every 100 ms, a lease needs 100 ms * 10 / 9, and gets a margin of 25 ms.
    static let promise = Duration.microseconds(136_111)

    /// Returns a cluster with the default times of a node, just after a heartbeat of node 1.
    private func cluster(_ change: (inout RaftSettings) -> Void = { _ in }) -> TestCluster {
        var settings = RaftSettings()
        (settings.tickInterval, settings.heartbeatTicks, settings.electionTicks) = (.milliseconds(50), 2, 16)
        settings.shortensPromises = true
        change(&settings)
        let cluster = TestCluster(voters: 3, settings: settings)
        cluster.elect(1)
        cluster.run(ticks: 60)
        self.wait(.zero, in: cluster)
        return cluster
    }

    /// Lets time pass on the followers without a tick.
    private func wait(_ time: Duration, in cluster: TestCluster) {
        for id: UInt64 in 2...3 {
            cluster[id].clock = cluster[id].clock + time
            cluster[id].raft.advance(to: cluster[id].clock)
            cluster[id].raft.campaignIfDue()
        }
        cluster.deliver()
    }

    /// Returns the milliseconds until a follower leads, or `nil` if none does within the election timeout.
    private func timeOfElection(in cluster: TestCluster) -> Int? {
        (1...799).first { _ in
            self.wait(.milliseconds(1), in: cluster)
            return cluster[2].raft.role == .leader || cluster[3].raft.role == .leader
        }
    }

    private func refuse(_ followers: [UInt64], in cluster: TestCluster) {
        cluster.isolate(NodeID(1))
        for id in followers { #expect(cluster[id].raft.cannotReach(NodeID(1)) == true) }
    }

    @Test func electionBeginsWhenTheLeaseHasEnded() throws {
        let cluster = self.cluster()
        #expect(cluster[1].raft.leaseEnd == cluster[1].clock + Self.promise * 9 / 10)
        self.refuse([2, 3], in: cluster)
        #expect(self.timeOfElection(in: cluster) == 137)
        #expect(cluster[2].raft.term == Term(cluster[1].raft.term.rawValue + 1))
    }

    @Test func silenceKeepsTheElectionTimeout() {
        let cluster = self.cluster()
        self.refuse([], in: cluster)
        #expect(self.timeOfElection(in: cluster) == nil)
    }

    @Test func oneFollowerCannotReplaceTheLeader() {
        let cluster = self.cluster()
        self.refuse([2], in: cluster)
        #expect(self.timeOfElection(in: cluster) == nil)
        #expect(cluster[2].raft.term == cluster[1].raft.term)
    }

    @Test func contactEndsTheSuspicion() {
        let cluster = self.cluster()
        #expect(cluster[2].raft.cannotReach(NodeID(1)) && !cluster[3].raft.cannotReach(NodeID(2)))
        cluster.run(ticks: 2)
        #expect(cluster[2].raft.nextCampaign == nil && cluster[3].raft.nextCampaign == nil)
    }

    @Test func followerWithTheLongerLogWinsSoon() throws {
        let cluster = self.cluster()
        cluster.blocked = [[NodeID(1), NodeID(2)]]
        _ = try cluster[1].raft.propose([1], term: cluster[1].raft.term)
        cluster.deliver()
        self.refuse([2, 3], in: cluster)
        #expect(try #require(self.timeOfElection(in: cluster)) <= 150)
        #expect(cluster[3].raft.role == .leader)
    }

    /// The lease of such a leader lasts for 90% of the election timeout.
    @Test func leaderThatAsksForNothingKeepsItsLongLease() {
        let cluster = self.cluster { $0.shortensPromises = false }
        self.refuse([2, 3], in: cluster)
        #expect(self.timeOfElection(in: cluster) == nil)
    }

    @Test func leaseHasNoGapsOnSlowLinks() throws {
        let cluster = self.cluster()
        var inFlight = [[TestCluster.Delivery]](repeating: [], count: 2)
        for tick in 0..<60 {
            for id: UInt64 in 1...3 { cluster.tick(id) }
            // Each message takes two ticks, so a round trip takes 200 ms.
            let (sent, arriving) = (cluster.network, inFlight.removeFirst())
            if tick > 20 { #expect(try #require(cluster[1].raft.leaseEnd) > cluster[1].clock) }
            cluster.network = arriving
            for _ in arriving { cluster.deliverFirst() }
            inFlight.append(sent + cluster.network)
            cluster.network = []
        }
    }
}
