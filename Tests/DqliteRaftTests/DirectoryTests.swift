import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Members whose data directory is lost, replaced, or restored from an old copy.
@Suite(.exclusive) struct DirectoryTests {
    private static var empty: TestStorage { TestStorage(nil, directory: DirectoryID(rawValue: 7)) }

    /// Returns a cluster whose leader is node 1 and whose members all have the entry "a".
    private static func cluster(voters: Int = 3) throws -> TestCluster {
        let cluster = TestCluster(voters: voters)
        cluster.elect(1)
        try Self.propose("a", cluster)
        cluster.run(ticks: 2)
        return cluster
    }

    private static func propose(_ word: String, _ cluster: TestCluster) throws {
        _ = try cluster[1].raft.propose(Array(word.utf8), term: cluster[1].raft.term)
        cluster.deliver()
    }

    private static func words(_ cluster: TestCluster, _ id: UInt64) -> [String] {
        cluster[id].storage.entries.filter { $0.kind == .command }.map { String(decoding: $0.data, as: UTF8.self) }
    }

    private static func leaders(_ cluster: TestCluster) -> [NodeID] {
        cluster.nodes.filter { $0.value.isRunning && $0.value.raft.role == .leader }.map(\.key)
    }

    /// The voters of a recovered cluster elect a leader from any directory, but only until the leader has bound them.
    @Test func leaderBindsUnboundVoters() {
        let cluster = TestCluster(voters: 3)
        var configuration = cluster[1].raft.configuration
        for position in 0..<3 { configuration.servers[position].directory = .unbound }
        for id: UInt64 in 1...3 { cluster.crash(id) }
        for id: UInt64 in 1...2 {
            cluster.restart(id, with: TestStorage(configuration, directory: DirectoryID(rawValue: id + 10)))
        }
        cluster.run(ticks: 100)
        let bound: [DirectoryID?] = [DirectoryID(rawValue: 11), DirectoryID(rawValue: 12), .unbound]
        #expect(cluster[1].raft.configuration.servers.map(\.directory) == bound)
        for id: UInt64 in 1...2 { cluster.crash(id) }
        cluster.restart(1)
        cluster.restart(2, with: Self.empty)
        cluster.run(ticks: 100)
        #expect(Self.leaders(cluster).isEmpty)
    }

    /// Nodes 1 and 2 have committed an entry. Node 2 loses it, so node 3 must not win an election with the vote of node
    /// 2.
    @Test func lostDirectoryDoesNotElectLeader() throws {
        let cluster = try Self.cluster()
        cluster.isolate(NodeID(3))
        try Self.propose("b", cluster)
        #expect(cluster[1].raft.commitIndex == LogIndex(4))
        cluster.crash(1)
        cluster.crash(2)
        cluster.restart(2, with: Self.empty)
        cluster.blocked = []
        cluster.run(ticks: 100)
        #expect(Self.leaders(cluster).isEmpty)
        cluster.restart(1)
        cluster.run(ticks: 100)
        #expect(Self.leaders(cluster) == [NodeID(1)])
        for id: UInt64 in 1...3 { #expect(Self.words(cluster, id) == ["a", "b"]) }
    }

    /// Two leaders in one term are possible only if a node has lost a vote. The entries of the two leaders can have the
    /// same indexes and terms, but different data.
    @Test func followerStopsIfItsEntryHasOtherData() throws {
        let cluster = try Self.cluster()
        let last = cluster[3].storage.lastIndex
        cluster.crash(3)
        try Self.propose("b", cluster)
        cluster[3].storage.replaceData(at: last, with: Array("z".utf8))
        cluster.restart(3)
        cluster.run(ticks: 30)
        #expect(cluster[3].conflict?.index == last)
        #expect(cluster[3].conflict?.description.contains("differs from the leader's") == true)
        #expect(cluster[3].storage.lastIndex == last)
    }

    /// A single change must not replace the directory, because a majority before the change and a majority after it
    /// might then have no directory in common.
    @Test func lostDirectoryIsReplacedInTwoChanges() throws {
        let cluster = try Self.cluster()
        cluster.crash(3)
        cluster.restart(3, with: Self.empty)
        cluster.run(ticks: 30)
        let configurations = cluster[1].storage.configurations(through: LogIndex(100)).map(\.configuration)
        #expect(configurations.map(\.voters) == [[1, 2, 3], [1, 2], [1, 2, 3]].map { $0.map { NodeID($0) } })
        #expect(configurations.last?[NodeID(3)]?.directory == DirectoryID(rawValue: 7))
        #expect(configurations.last?[NodeID(3)]?.awaitsVote == false)
        #expect(Self.words(cluster, 3) == ["a"])
    }

    /// A directory may be empty because its disk is not mounted. The old directory must keep its vote until a majority
    /// of the others can replace it.
    @Test func directoryKeepsItsVoteWhileNoMajorityCanReplaceIt() throws {
        let cluster = try Self.cluster()
        let disk = cluster[3].storage
        cluster.crash(2)
        cluster.crash(3)
        cluster.restart(3, with: Self.empty)
        cluster.run(ticks: 60)
        #expect(Self.leaders(cluster).isEmpty)
        #expect(cluster[1].raft.configuration.voters.count == 3)
        cluster.restart(3, with: disk)
        cluster.run(ticks: 60)
        #expect(Self.leaders(cluster).count == 1)
    }

    /// The restored directory has a valid identity, but it lacks an entry that the member acknowledged.
    @Test func restoredDirectoryLosesItsVoteBeforeAnythingIsSent() throws {
        let cluster = try Self.cluster()
        let copy = cluster[3].storage.copy()
        try Self.propose("b", cluster)
        cluster.run(ticks: 2)
        cluster.crash(3)
        cluster.restart(3, with: copy)
        cluster.sent = []
        cluster.run(ticks: 30)
        let first = cluster.sent.firstIndex { delivery in
            guard case .appendEntries(let request) = delivery.message else { return false }
            return delivery.to == NodeID(3) && !request.entries.isEmpty
        }
        let change = cluster.sent.firstIndex { delivery in
            guard case .appendEntries(let request) = delivery.message else { return false }
            return request.entries.contains { entry in
                (try? Configuration(decoding: entry.data))?.voters == [NodeID(1), NodeID(2)]
            }
        }
        #expect(try #require(change) < #require(first))
        #expect(cluster[1].raft.configuration.voters.count == 3)
        #expect(Self.words(cluster, 3) == ["a", "b"])
    }

    /// A former leader remembers which entries the members have acknowledged.
    @Test func restoredDirectoryIsDetectedInLaterTerm() throws {
        let cluster = try Self.cluster()
        let copy = cluster[3].storage.copy()
        try Self.propose("b", cluster)
        cluster.run(ticks: 2)
        cluster[1].raft.resign()
        cluster.crash(3)
        cluster.restart(3, with: copy)
        cluster.elect(1)
        #expect(cluster[1].raft.role == .leader)
        cluster.run(ticks: 30)
        let voters = cluster[1].storage.configurations(through: LogIndex(100)).map(\.configuration.voters.count)
        #expect(voters == [3, 2, 3])
    }

    /// A delayed response does not prove that a member has lost entries.
    @Test func oldRejectionDoesNotRemoveVote() throws {
        let cluster = try Self.cluster()
        let rejection = AppendEntriesResult(term: Term(2), rejected: LogIndex(3), lastLogIndex: .zero, round: 1)
        cluster.step(.appendEntriesResult(rejection), from: 3, to: 1)
        cluster.run(ticks: 10)
        #expect(cluster[1].storage.configurations(through: LogIndex(100)).count == 1)
    }

    /// A member that a client added by its node ID has no directory ID in the configuration until it has caught up.
    @Test func newMemberGetsDirectoryIDBeforeItVotes() throws {
        let cluster = try Self.cluster()
        cluster.add(NodeID(4), Self.empty)
        try cluster[1].raft.proposeConfiguration(.add(NodeID(4), address: "node-4"), term: Term(2))
        cluster.run(ticks: 1)
        try cluster[1].raft.proposeConfiguration(.assign(NodeID(4), .voter), term: Term(2))
        cluster.run(ticks: 5)
        let bound = cluster[1].storage.configurations(through: LogIndex(100)).map { $0.configuration[NodeID(4)] }
        #expect(bound.map(\.?.role) == [nil, .spare, .voter])
        #expect(bound.map(\.?.directory) == [nil, .some(nil), DirectoryID(rawValue: 7)])
    }

    /// A leader contradicts a committed entry only if some node has lost data. In that case, the follower stops instead
    /// of mixing two histories.
    @Test func conflictWithCommittedEntryStopsNode() throws {
        let cluster = try Self.cluster()
        let request = AppendEntries(
            term: Term(9), previousIndex: LogIndex(3), previousTerm: Term(8), leaderCommit: LogIndex(3), entries: [])
        cluster.step(.appendEntries(request), from: 2, to: 3)
        #expect(cluster[3].conflict == CommitConflict(index: LogIndex(3), term: Term(2), leaderTerm: Term(8)))
        let entry = Entry(index: LogIndex(3), term: Term(8), data: [])
        let other = AppendEntries(
            term: Term(9), previousIndex: LogIndex(2), previousTerm: Term(2), leaderCommit: LogIndex(3),
            entries: [entry])
        cluster.step(.appendEntries(other), from: 3, to: 2)
        #expect(cluster[2].conflict == CommitConflict(index: LogIndex(3), term: Term(2), leaderTerm: Term(8)))
        #expect(Self.words(cluster, 2) == ["a"])
    }

    // MARK: Promised election timeouts

    /// The lease must end before followers with a shorter election timeout can elect another leader.
    @Test func leaseRespectsTimeoutsOfFollowers() throws {
        var short = RaftSettings()
        short.electionTicks = 2
        let cluster = TestCluster(voters: 3)
        cluster.ownSettings = [NodeID(2): short, NodeID(3): short]
        for id: UInt64 in 2...3 { cluster.restart(id) }
        cluster.elect(1)
        cluster.tick(1)
        cluster.deliver()
        #expect(cluster[1].raft.leaseEnd == cluster[1].clock + .milliseconds(900))
    }

    /// After a restart with a shorter election timeout, a node does not vote until the previous, longer timeout has
    /// passed. The leader may still hold a lease that relies on the longer timeout.
    @Test func restartWithShorterTimeoutKeepsOldPromise() {
        var short = RaftSettings()
        short.electionTicks = 2
        let cluster = TestCluster(voters: 3)
        cluster.ownSettings = [NodeID(2): short]
        cluster[2].storage.promise = .seconds(10)
        cluster.restart(2)
        let request = Message.requestVote(
            RequestVote(term: Term(5), candidate: NodeID(3), lastLogIndex: LogIndex(1), lastLogTerm: Term(1)))
        cluster.tick(2, times: 19)
        cluster.step(request, from: 3, to: 2)
        #expect(cluster[2].storage.hardState.vote == nil)
        cluster.tick(2)
        cluster.step(request, from: 3, to: 2)
        #expect(cluster[2].storage.hardState.vote == NodeID(3))
    }
}
