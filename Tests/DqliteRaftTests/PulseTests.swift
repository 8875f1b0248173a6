import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// The cost of pulses, and nodes that have none.
@Suite(.exclusive) struct PulseTests {
    @Test func idleClusterSavesOncePerPulseAndAppendsNothing() throws {
        let cluster = try TestCluster.pulsing()
        let before = cluster.running.map { (cluster[$0].saves, cluster[$0].raft.durablePulse) }
        let last = cluster[1].raft.lastIndex
        cluster.pass(seconds: 150)
        for (id, (saves, pulse)) in zip(cluster.running, before) {
            #expect(cluster[id].saves == saves + 10 && cluster[id].raft.durablePulse == pulse + 10)
            #expect(cluster[id].raft.lastIndex == last)
        }
    }

    @Test(arguments: [(1, 0), (3, 5)]) func busyNodeSavesOncePerSecondUnlessAlone(voters: Int, saves: Int) throws {
        let cluster = try TestCluster.pulsing(voters: voters)
        let before = cluster[1].saves
        for _ in 0..<10 {
            for _ in 0..<10 { _ = try cluster[1].raft.propose([1], term: cluster[1].raft.term) }
            cluster.deliver()
            cluster.run(ticks: 1)
        }
        #expect(cluster[1].saves == before + saves)
    }

    @Test(arguments: [1, 2] as [UInt64]) func nodeThatCannotSaveKeepsItsPulseAndContinues(_ id: UInt64) throws {
        let cluster = try TestCluster.pulsing()
        let pulse = cluster[id].raft.durablePulse
        cluster[id].savesWitnessState = false
        cluster.sent = []
        cluster.pass(seconds: 60)
        try cluster.write("b")
        #expect(cluster.sent.filter { $0.from == NodeID(id) }.allSatisfy { $0.message.report.pulse == pulse })
        cluster[id].savesWitnessState = true
        cluster.pass(seconds: 2)
        #expect(cluster[id].raft.durablePulse > pulse)
        try cluster.expectWorks(with: ["a", "b"])
    }

    @Test func stateOfAnotherDirectoryOrClusterIsVoid() throws {
        let cluster = try TestCluster.pulsing()
        cluster[1].storage.witnessState?.directory = DirectoryID(rawValue: 9)
        cluster[2].storage.witnessState?.cluster = ClusterID(created: 1, number: 2)
        for id: UInt64 in 1...3 { cluster.restart(id) }
        #expect(cluster.running.map { cluster[$0].raft.durablePulse } == [0, 0, 3])
    }

    @Test func stopWaitsAtMostOneElectionTimeout() throws {
        let cluster = try TestCluster.pulsing()
        cluster[2].savesWitnessState = false
        #expect(cluster.stop(3) == cluster.settings.electionTicks)
    }

    /// The leader cannot tell whether a silent voter has failed or will continue.
    @Test func stopWaitsForVoterThatHasStalled() throws {
        let cluster = try TestCluster.pulsing()
        cluster.isolate(NodeID(2))
        cluster.run(ticks: cluster.settings.electionTicks * 2)
        cluster[3].raft.prepareToStop()
        cluster.run(ticks: 2)
        #expect(!cluster[3].raft.mayStop)
        cluster.blocked = []
        cluster.run(ticks: 4)
        #expect(cluster[3].raft.mayStop && cluster[2].raft.durablePulse >= cluster[3].raft.durablePulse + 2)
    }

    @Test func olderLeaderMakesWitnessesUnnecessary() throws {
        let cluster = try TestCluster.pulsing()
        cluster.stop(3)
        cluster.start(3, isOld: true)
        cluster.pass(seconds: 40)
        try cluster[1].raft.transferLeadership(to: NodeID(3))
        cluster.pass(seconds: 2)
        try #require(cluster.leaders == [3])
        #expect(cluster.stop(1) == 0)
        cluster.kill(2, 3)
        cluster.start(2, 3)
        try cluster.expectWorks(with: ["a"])
    }

    @Test func olderFollowerIsUpgradedWhileLeaderRestarts() throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(2, 3)
        cluster.start(2, isOld: true)
        cluster.pass(seconds: 60)
        cluster.kill(1, 2)
        cluster.start(1, 2)
        try cluster.expectWorks(with: ["a"])
    }

    /// The older release removes whole terms from the log, so a saved table would name a wrong term for them.
    @Test func snapshotIsAcceptedAfterRollbackElectionsAndUpgrade() throws {
        let cluster = try TestCluster.pulsing()
        func replaceLeader() throws {
            let leader = try #require(cluster.leaders.first)
            try cluster[leader].raft.transferLeadership(to: NodeID(leader == 1 ? 2 : 1))
            cluster.pass(seconds: 2)
            try cluster.write("x")
        }
        for id: UInt64 in 1...3 {
            cluster.stop(id)
            cluster.start(id, isOld: true)
            try cluster.write("x")
        }
        try replaceLeader()
        // Node 3 is upgraded first, and leaves in a term that the others will not know.
        cluster.stop(3)
        cluster.start(3)
        try cluster.write("x")
        cluster.stop(3)
        for _ in 0..<2 { try replaceLeader() }
        for id: UInt64 in 1...2 {
            cluster[id].storage.compact(through: cluster[id].raft.commitIndex)
            cluster.kill(id)
            cluster.start(id)
            try cluster.write("x")
        }
        cluster.restart(3)
        try cluster.offerSnapshot(to: 3)
        #expect(cluster[3].conflict == nil && cluster[3].offeredSnapshot != nil)
    }

    @Test func tableHasTheLastThirtyTwoTerms() throws {
        let terms: [UInt64] = (2...50).flatMap { [UInt64](repeating: $0, count: Int($0 % 7) + 1) }
        let cluster = TestCluster(voters: 1, logs: [1: terms])
        let table = TermTable(bytes: cluster[1].raft.terms.bytes)
        for (offset, term) in terms.enumerated() {
            #expect(table.term(at: LogIndex(UInt64(offset) + 2)) == (term > 18 ? Term(term) : nil))
        }
    }
}
