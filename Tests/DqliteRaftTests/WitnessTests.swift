import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

extension TestCluster {
    /// Returns a cluster whose leader is node 1 and whose members all have the entry "a".
    static func led(voters: Int = 3) throws -> TestCluster {
        let cluster = TestCluster(voters: voters)
        cluster.elect(1)
        try cluster.commit("a")
        return cluster
    }

    /// Proposes a word on node 1, and lets two heartbeats pass.
    func commit(_ word: String) throws {
        _ = try self[1].raft.propose(Array(word.utf8), term: self[1].raft.term)
        self.run(ticks: 2)
    }

    func words(_ id: UInt64) -> [String] {
        self[id].storage.entries.filter { $0.kind == .command }.map { String(decoding: $0.data, as: UTF8.self) }
    }

    var leaders: [UInt64] {
        self.nodes.filter { $0.value.isRunning && $0.value.raft.role == .leader }.map(\.key.rawValue)
    }

    /// The voters of each configuration in the log of a node.
    func voterHistory(_ id: UInt64) -> [[UInt64]] {
        self[id].storage.configurations(through: LogIndex(1000)).map { $0.configuration.voters.map(\.rawValue) }
    }
}

/// Directories that were restored from an old copy, and the nodes that have seen them in a later state.
@Suite(.exclusive) struct WitnessTests {
    /// Returns a cluster without a leader. Node 3 has seen "b" on the restored node, but lacks "c". The other node has
    /// both, and is down.
    private static func cluster(restoring id: UInt64) throws -> TestCluster {
        let cluster = try TestCluster.led()
        let copy = cluster[id].storage.copy()
        try cluster.commit("b")
        cluster.isolate(NodeID(3))
        try cluster.commit("c")
        cluster.crash(1)
        cluster.crash(2)
        cluster.restart(id, with: copy)
        cluster.blocked = []
        return cluster
    }

    @Test(arguments: [1, 2] as [UInt64]) func restoredNodeDoesNotElectLaggingVoter(_ id: UInt64) throws {
        let cluster = try Self.cluster(restoring: id)
        cluster.run(ticks: 100)
        #expect(cluster.leaders.isEmpty)
        #expect(cluster[id].raft.isRestored)
        cluster.restart(3 - id)
        cluster.run(ticks: 100)
        #expect(cluster.leaders == [3 - id])
        // The restored node has heard all voters, so it keeps its vote.
        #expect(cluster.voterHistory(id) == [[1, 2, 3]])
        #expect(!cluster[id].raft.isRestored)
        for id: UInt64 in 1...3 { #expect(cluster.words(id) == ["a", "b", "c"]) }
    }

    /// Node 3 has seen nothing, and would elect the restored node before the witness starts an election.
    @Test func nodeThatStartsFindsItsWitness() throws {
        let cluster = try TestCluster.led()
        let copy = cluster[1].storage.copy()
        cluster.isolate(NodeID(3))
        try cluster.commit("b")
        cluster.restart(1, with: copy)
        cluster.blocked = []
        cluster[1].raft.askWitnesses()
        cluster.deliver()
        cluster.elect(1)
        #expect(cluster.leaders.isEmpty)
        cluster.run(ticks: 100)
        #expect(cluster.leaders == [2])
        for id: UInt64 in 1...3 { #expect(cluster.words(id) == ["a", "b"]) }
    }

    /// A virtual machine that is restored with its memory continues as the leader of the same term.
    @Test func leaderThatReturnsToEarlierStateStepsDown() throws {
        let cluster = try TestCluster.led()
        let earlier = cluster[1]
        try cluster.commit("b")
        cluster[1] = earlier
        cluster.run(ticks: 1)
        #expect(cluster.leaders.isEmpty)
        #expect(cluster[1].raft.isRestored)
    }

    @Test func nodeThatHasLostOnlyItsTermIsDetected() throws {
        let cluster = try TestCluster.led()
        cluster[1].raft.resign()
        cluster.elect(2)
        cluster.run(ticks: 2)
        let copy = cluster[3].storage.copy()
        copy.hardState = HardState(term: Term(2))
        cluster.restart(3, with: copy)
        cluster.run(ticks: 30)
        #expect(cluster.voterHistory(3) == [[1, 2, 3], [1, 2], [1, 2, 3]])
    }

    /// The leader loses an entry that was committed without it, and another one that was not committed.
    @Test func crashesAndRemovedEntriesRaiseNoAlarm() throws {
        let cluster = try TestCluster.led()
        cluster[1].diskIsSlow = true
        try cluster.commit("b")
        #expect(cluster[2].raft.commitIndex == LogIndex(4))
        cluster.crash(1)
        cluster.restart(1)
        cluster.elect(2)
        cluster.isolate(NodeID(2))
        for _ in 0..<5 { _ = try cluster[2].raft.propose([1], term: cluster[2].raft.term) }
        cluster.run(ticks: 50)
        cluster.blocked = []
        cluster.run(ticks: 50)
        #expect(cluster.sent.allSatisfy { !$0.message.report.isRestored })
        #expect(cluster.voterHistory(1) == [[1, 2, 3]])
        #expect(cluster.words(2) == ["a", "b"])
    }
}
