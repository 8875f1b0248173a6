import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Limits on sizes, queues, and times, and the behavior when they are reached.
@Suite(.exclusive) struct LimitTests {
    private func leader(_ change: (inout RaftSettings) -> Void) -> TestCluster {
        var settings = RaftSettings()
        change(&settings)
        let cluster = TestCluster(voters: 3, settings: settings)
        cluster.elect(1)
        return cluster
    }

    /// Returns the messages with entries that are in flight to a node.
    private func appends(_ cluster: TestCluster, to node: UInt64) -> [AppendEntries] {
        cluster.network.compactMap { delivery in
            guard delivery.to == NodeID(node), case .appendEntries(let request) = delivery.message else { return nil }
            return request.entries.isEmpty ? nil : request
        }
    }

    /// Thesis 10.2.1: the leader sends entries without waiting for acknowledgments, up to a limit.
    @Test func messagesInFlightAreLimited() throws {
        let cluster = self.leader {
            $0.maximumMessageSize = 1
            $0.maximumInflightMessages = 3
        }
        for number in 0..<10 { _ = try cluster[1].raft.propose([UInt8(number)], term: Term(2)) }
        cluster.process(NodeID(1))
        #expect(self.appends(cluster, to: 2).map { $0.entries[0].data } == [[0], [1], [2]])
        cluster.deliver()
        cluster.run(ticks: 1)
        #expect(cluster[2].applied.count == 12)
    }

    @Test func bytesInFlightAreLimited() throws {
        let cluster = self.leader {
            $0.maximumMessageSize = 120
            $0.maximumInflightSize = 200
        }
        for _ in 0..<10 { _ = try cluster[1].raft.propose([UInt8](repeating: 0, count: 40), term: Term(2)) }
        cluster.process(NodeID(1))
        #expect(self.appends(cluster, to: 2).map(\.entries.count) == [2, 2])
        cluster.deliver()
        cluster.run(ticks: 1)
        #expect(cluster[3].applied.count == 12)
    }

    /// Returns a cluster whose node 3 has begun to catch up from the leader's disk.
    private func leaderWithLaggingMember() throws -> TestCluster {
        let cluster = self.leader {
            $0.pacesCatchUp = true
            $0.maximumCacheSize = 0
            $0.maximumCatchUpSize = 120
        }
        cluster.isolate(NodeID(3))
        for _ in 0..<10 { _ = try cluster[1].raft.propose([UInt8](repeating: 0, count: 40), term: Term(2)) }
        cluster.process(NodeID(1))
        cluster.deliver()
        cluster.blocked = []
        // The member rejects a heartbeat, and receives the first entries with a probe.
        cluster.run(ticks: 2)
        return cluster
    }

    /// A member that needs entries from the leader's disk gets one message per call of `continueCatchUp()`. Other
    /// members do not wait for it.
    @Test func catchingUpIsPaced() throws {
        let cluster = try self.leaderWithLaggingMember()
        var waits = 0
        while cluster[3].raft.lastIndex < cluster[1].raft.lastIndex {
            let before = cluster[3].raft.lastIndex
            cluster.run(ticks: 1)
            #expect(cluster[3].raft.lastIndex == before)
            #expect(cluster[1].raft.waitsToCatchUp)
            guard cluster[1].raft.waitsToCatchUp else { return }
            #expect(cluster[1].raft.isUpToDateInMemory)
            waits += 1
            cluster[1].raft.continueCatchUp()
            #expect(!cluster[1].raft.isUpToDateInMemory)
            cluster.process(NodeID(1))
            #expect(self.appends(cluster, to: 3).map(\.entries.count) == [2])
            cluster.deliver()
        }
        #expect(waits >= 3)
        #expect(!cluster[1].raft.waitsToCatchUp)
    }

    /// The driver continues at once if a member waits, so it would never sleep.
    @Test func silentMemberWhoseEntriesAreRemovedDoesNotWaitToCatchUp() throws {
        let cluster = try self.leaderWithLaggingMember()
        try #require(cluster[1].raft.waitsToCatchUp)
        cluster.isolate(NodeID(3))
        cluster.run(ticks: 30)
        cluster[1].storage.compact(through: cluster[1].raft.lastIndex.previous)
        cluster[1].raft.continueCatchUp()
        cluster.process(NodeID(1))
        #expect(!cluster[1].raft.waitsToCatchUp)
    }

    @Test func proposalsShareOneMessage() throws {
        let cluster = self.leader { _ in }
        for _ in 0..<10 { _ = try cluster[1].raft.propose([1], term: Term(2)) }
        cluster.process(NodeID(1))
        #expect(self.appends(cluster, to: 2).map(\.entries.count) == [10])
    }

    @Test func uncommittedProposalsAreLimited() throws {
        let cluster = self.leader { $0.maximumUncommittedSize = 100 }
        cluster.isolate(NodeID(1))
        let large = [UInt8](repeating: 0, count: 500)
        _ = try cluster[1].raft.propose(large, term: Term(2))
        #expect(throws: RaftError.queueFull(limit: 100)) { _ = try cluster[1].raft.propose([1], term: Term(2)) }
        cluster.blocked = []
        cluster.run(ticks: 2)
        _ = try cluster[1].raft.propose([1], term: Term(2))
    }

    @Test func entrySizeIsLimited() {
        let cluster = self.leader { $0.maximumEntrySize = 3 }
        #expect(throws: RaftError.entryTooLarge(limit: 3)) {
            _ = try cluster[1].raft.propose([1, 2, 3, 4], term: Term(2))
        }
    }

    /// Rule 4: a leader must not propose the transactions of another term.
    @Test(arguments: [1, 3] as [UInt64]) func proposalForAnotherTermIsRejected(term: UInt64) {
        let cluster = self.leader { _ in }
        #expect(throws: RaftError.staleTerm(current: Term(2))) {
            _ = try cluster[1].raft.propose([1], term: Term(term))
        }
    }

    @Test func waitingReadsAreLimited() throws {
        let cluster = self.leader { $0.maximumWaitingReads = 2 }
        try cluster[1].raft.readIndex(1)
        try cluster[1].raft.readIndex(2)
        #expect(throws: RaftError.queueFull(limit: 2)) { try cluster[1].raft.readIndex(3) }
    }

    @Test func onlyPeersWithReadersLearnOfCommitsBeforeTheNextTick() throws {
        let cluster = self.leader { _ in }
        cluster.run(ticks: 1)
        cluster[1].raft.noteReaders(of: NodeID(2))
        for hasReaders in [true, false] {
            let index = try cluster[1].raft.propose([1], term: cluster[1].raft.term)
            cluster.process(NodeID(1))
            cluster.deliver()
            #expect(cluster[1].raft.commitIndex == index && cluster[3].raft.commitIndex < index)
            #expect((cluster[2].raft.commitIndex == index) == hasReaders)
            cluster.run(ticks: 300)
        }
    }

    @Test func readsShareOneRound() throws {
        let cluster = self.leader { _ in }
        cluster.deliver()
        cluster.sent = []
        for context in 0..<100 { try cluster[1].raft.readIndex(UInt64(context)) }
        cluster.deliver()
        #expect(cluster[1].readStates.count == 100)
        #expect(cluster.sent.count { $0.from == NodeID(1) } == 2)
    }

    /// A follower with a slow disk drops entries above its limit, and receives them again later.
    @Test func entriesWaitingForDiskAreLimited() throws {
        let cluster = self.leader {
            $0.maximumUnstableSize = 100
            $0.maximumMessageSize = 1
        }
        cluster[2].diskIsSlow = true
        for _ in 0..<20 { _ = try cluster[1].raft.propose([1], term: Term(2)) }
        cluster.deliver()
        #expect(cluster[2].raft.log.unstableSize <= 100 + 17 && cluster[2].raft.lastIndex < LogIndex(12))
        cluster[2].diskIsSlow = false
        cluster.persist(NodeID(2))
        cluster.run(ticks: 3)
        #expect(cluster[2].raft.commitIndex == LogIndex(22))
    }

    /// Raft returns committed entries only as fast as they are applied.
    @Test func entriesBeingAppliedAreLimited() throws {
        var settings = RaftSettings()
        settings.maximumApplyingSize = 60
        let storage = TestStorage(.voters(1))
        var raft = Raft(
            id: NodeID(1), settings: settings,
            start: Raft.Start(
                hardState: storage.hardState, configurations: storage.configurations(through: LogIndex(1))),
            reader: storage, randomness: SeededRandom(seed: 1), now: MonotonicInstant(.zero))
        func ready() -> [Entry] {
            let ready = raft.ready()
            if let write = ready.write { storage.submit(write) }
            while let number = storage.performFirst() { raft.persisted(through: number) }
            return ready.committedEntries
        }
        raft.tick(now: MonotonicInstant(.zero))
        while raft.appliedIndex < LogIndex(2) {
            if let last = ready().last { raft.applied(through: last.index) }
        }
        for _ in 0..<10 { _ = try raft.propose([UInt8](repeating: 0, count: 14), term: raft.term) }
        _ = ready()
        #expect(ready().map(\.index.rawValue) == [3, 4])
        #expect(ready().isEmpty)
        raft.applied(through: LogIndex(3))
        #expect(ready().isEmpty)
        raft.applied(through: LogIndex(4))
        #expect(ready().map(\.index.rawValue) == [5, 6])
    }

    /// After a promotion has timed out, the member receives no more entries.
    @Test func catchUpTimeIsLimited() throws {
        let cluster = self.leader { $0.catchUpTicks = 4 }
        _ = try cluster[1].raft.proposeConfiguration(.add(NodeID(4), address: "node-4"), term: Term(2))
        cluster.deliver()
        #expect(try cluster[1].raft.proposeConfiguration(.assign(NodeID(4), .voter), term: Term(2)) == nil)
        #expect(throws: RaftError.changeInProgress) {
            try cluster[1].raft.proposeConfiguration(.remove(NodeID(3)), term: Term(2))
        }
        cluster.run(ticks: 4)
        #expect(cluster[1].failedPromotion == .catchUpFailed(NodeID(4)))
        #expect(cluster[1].raft.peers.map(\.id) == [NodeID(2), NodeID(3)])
        try cluster[1].raft.proposeConfiguration(.remove(NodeID(3)), term: Term(2))
    }

    /// Rule 32: after a storage failure, the leader steps down. It neither votes nor becomes the leader again.
    @Test func leaderWithFailedStorageStepsDown() {
        let cluster = self.leader { _ in }
        cluster[1].raft.storageFailed()
        cluster.process(NodeID(1))
        #expect(cluster[1].raft.role == .follower)
        #expect(throws: RaftError.storageFailed) { _ = try cluster[1].raft.propose([1], term: Term(2)) }
        cluster.tick(1, times: 30)
        #expect(cluster[1].raft.role == .follower)
        cluster.sent = []
        cluster.elect(2)
        #expect(cluster[2].raft.role == .leader)
        #expect(!cluster.sent.contains { $0.from == NodeID(1) })
    }
}
