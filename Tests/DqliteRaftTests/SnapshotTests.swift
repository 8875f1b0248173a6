import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Snapshots (paper, figure 13), and logs that start after a snapshot.
@Suite(.exclusive) struct SnapshotTests {
    /// Returns a cluster whose third node needs entries that the leader's log no longer has.
    private func lagging() throws -> TestCluster {
        var settings = RaftSettings()
        settings.maximumCacheSize = 0
        let cluster = TestCluster(voters: 3, settings: settings)
        cluster.isolate(NodeID(3))
        cluster.elect(1)
        for number in 0..<10 { _ = try cluster[1].raft.propose([UInt8(number)], term: Term(2)) }
        cluster.deliver()
        cluster[1].storage.compact(through: LogIndex(8))
        return cluster
    }

    /// The leader requests a snapshot only once the lagging member responds.
    @Test func laggingMemberNeedsSnapshot() throws {
        let cluster = try self.lagging()
        cluster.run(ticks: 2)
        #expect(cluster[1].snapshotsNeeded == [])
        cluster.blocked = []
        cluster.run(ticks: 2)
        #expect(cluster[1].snapshotsNeeded == [NodeID(3)])
        #expect(cluster[1].raft.peers.first { $0.id == NodeID(3) }?.needsSnapshot == true)
    }

    @Test func snapshotIsInstalledBeforeLaterEntries() throws {
        let cluster = try self.lagging()
        cluster.blocked = []
        cluster.run(ticks: 2)
        let snapshot = cluster[1].storage.snapshot
        cluster.step(.installSnapshot(InstallSnapshot(term: Term(2), snapshot: snapshot)), from: 1, to: 3)
        #expect(cluster[3].offeredSnapshot == snapshot)
        cluster[3].storage.install(snapshot)
        cluster[3].raft.snapshotInstalled(snapshot)
        #expect(cluster[3].raft.lastIndex == LogIndex(8) && cluster[3].raft.durableIndex == LogIndex(8))
        #expect(cluster[3].raft.configuration == .voters(3))
        cluster.run(ticks: 2)
        #expect(cluster[3].raft.commitIndex == LogIndex(12))
        #expect(cluster[3].applied.map(\.index.rawValue) == [9, 10, 11, 12])
    }

    /// After failed snapshots, the leader pauses for 1, 2, 4, and then always 8 election timeouts.
    @Test func failedSnapshotsAreRequestedAgainWithPauses() throws {
        let cluster = try self.lagging()
        cluster.blocked = []
        cluster.run(ticks: 2)
        var pauses: [Int] = []
        for _ in 0..<5 {
            let count = cluster[1].snapshotsNeeded.count
            cluster[1].raft.reportSnapshot(to: NodeID(3), succeeded: false)
            var ticks = 0
            while cluster[1].snapshotsNeeded.count == count, ticks < 100 {
                cluster.run(ticks: 1)
                ticks += 1
            }
            pauses.append(ticks)
        }
        #expect(pauses == [6, 12, 24, 48, 48])
    }

    @Test func memberCatchesUpAfterLostAcknowledgmentOfSnapshot() throws {
        let cluster = try self.lagging()
        cluster.blocked = []
        cluster.run(ticks: 2)
        let snapshot = cluster[1].storage.snapshot
        cluster.step(.installSnapshot(InstallSnapshot(term: Term(2), snapshot: snapshot)), from: 1, to: 3)
        cluster[1].raft.reportSnapshot(to: NodeID(3), succeeded: true)
        cluster[3].storage.install(snapshot)
        cluster[3].raft.snapshotInstalled(snapshot)
        cluster.process(NodeID(3))
        cluster.network = []
        cluster.run(ticks: 4)
        #expect(cluster[3].raft.commitIndex == LogIndex(12))
        #expect(cluster[1].snapshotsNeeded == [NodeID(3)])
    }

    /// A member can fail after it has received a snapshot and before it has installed it.
    @Test func snapshotIsRequestedAgainIfMemberStillLacksEntries() throws {
        let cluster = try self.lagging()
        cluster.blocked = []
        cluster.run(ticks: 2)
        cluster[1].raft.reportSnapshot(to: NodeID(3), succeeded: true)
        cluster.run(ticks: 30)
        #expect(cluster[1].snapshotsNeeded == [NodeID(3), NodeID(3)])
    }

    /// The follower acknowledges a snapshot that is not newer than its log, and does not install it.
    @Test func oldSnapshotIsAcknowledged() throws {
        let cluster = try self.lagging()
        let snapshot = cluster[1].storage.snapshot
        cluster.sent = []
        cluster.step(.installSnapshot(InstallSnapshot(term: Term(2), snapshot: snapshot)), from: 1, to: 2)
        #expect(cluster[2].offeredSnapshot == nil)
        guard case .appendEntriesResult(let result)? = cluster.sent.last?.message else {
            Issue.record("no response")
            return
        }
        #expect(result.rejected == .zero && result.lastLogIndex >= snapshot.index)
    }

    /// While a node installs a snapshot, it drops entries and does not start elections.
    @Test func installingNodeAcceptsNoEntriesAndStartsNoElection() throws {
        let cluster = try self.lagging()
        let snapshot = cluster[1].storage.snapshot
        cluster.step(.installSnapshot(InstallSnapshot(term: Term(2), snapshot: snapshot)), from: 1, to: 3)
        let entry = Entry(index: LogIndex(2), term: Term(2), data: [])
        cluster.step(
            .appendEntries(
                AppendEntries(
                    term: Term(2), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: .zero,
                    entries: [entry])), from: 1, to: 3)
        #expect(cluster[3].raft.lastIndex == LogIndex(1))
        cluster.tick(3, times: 30)
        #expect(cluster[3].raft.role == .follower)
        cluster[3].raft.snapshotFailed()
        cluster.tick(3, times: 30)
        #expect(cluster[3].raft.role == .preCandidate)
    }
}
