import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Messages that a correct node never sends. They are ignored or rejected, and never cause a trap.
@Suite(.exclusive) struct HostileTests {
    private static func word(_ random: inout SeededRandom) -> UInt64 {
        switch random.next() % 8 {
        case 0: UInt64.max - random.next() % 3
        case 1: UInt64(Int64.max) - random.next() % 3
        case 2: random.next()
        default: random.next() % 6
        }
    }

    private static func directory(_ random: inout SeededRandom) -> DirectoryID? {
        random.once(in: 4) ? DirectoryID(rawValue: random.next() % 3) : nil
    }

    private static func message(_ random: inout SeededRandom) -> Message {
        let term = Term(Self.word(&random))
        let index = LogIndex(Self.word(&random))
        let other = LogIndex(Self.word(&random))
        let earlier = Term(Self.word(&random))
        let (one, two) = (random.once(in: 2), random.once(in: 2))
        switch random.next() % 6 {
        case 0:
            return .requestVote(
                RequestVote(
                    term: term, candidate: NodeID(random.next() % 4), lastLogIndex: index, lastLogTerm: earlier,
                    disruptLeader: one, preVote: two))
        case 1:
            return .requestVoteResult(
                RequestVoteResult(term: term, granted: one, preVote: two, directory: Self.directory(&random)))
        case 2:
            let kinds: [Entry.Kind] = [.command, .barrier, .configuration, Entry.Kind(rawValue: 9)]
            let entries = (0..<random.next() % 4).map { place in
                Entry(
                    index: one ? LogIndex(index.rawValue &+ place &+ 1) : LogIndex(Self.word(&random)),
                    term: two ? term : Term(Self.word(&random)), kind: kinds[Int(random.next() % 4)],
                    data: random.once(in: 2) ? Configuration.voters(2).encoded() : [1, 2])
            }
            return .appendEntries(
                AppendEntries(
                    term: term, previousIndex: index, previousTerm: earlier, leaderCommit: other, entries: entries,
                    round: Self.word(&random)))
        case 3:
            return .appendEntriesResult(
                AppendEntriesResult(
                    term: term, rejected: other, lastLogIndex: index, round: Self.word(&random),
                    promise: .microseconds(Int64(truncatingIfNeeded: Self.word(&random))),
                    directory: Self.directory(&random)))
        case 4:
            return .installSnapshot(
                InstallSnapshot(
                    term: term,
                    snapshot: SnapshotMetadata(
                        index: index, term: earlier, configuration: .voters(1 + Int(random.next() % 3)),
                        configurationIndex: other)))
        default: return .timeoutNow(TimeoutNow(term: term, lastLogIndex: index, lastLogTerm: earlier))
        }
    }

    /// Random messages never decrease the term or the commit index, and the indexes of the log stay consistent.
    @Test(arguments: 1...sized(12, full: 40) as ClosedRange<UInt64>) func randomMessagesKeepIndexesConsistent(
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let cluster = TestCluster(voters: 3, logs: [1: [1, 2], 2: [1, 2], 3: [1]])
        if seed % 2 == 0 { cluster.elect(1) }
        cluster[1].diskIsSlow = seed % 3 == 0
        for _ in 0..<300 {
            let raft = cluster[1].raft
            cluster.step(Self.message(&random), from: random.next() % 5, to: 1)
            if random.once(in: 10) { cluster.tick(1) }
            if random.once(in: 10) { cluster.persist(NodeID(1)) }
            if let offeredSnapshot = cluster[1].offeredSnapshot, random.once(in: 3) {
                cluster.persist(NodeID(1))
                cluster[1].storage.install(offeredSnapshot)
                cluster[1].raft.snapshotInstalled(offeredSnapshot)
                cluster[1].offeredSnapshot = nil
            }
            #expect(cluster[1].raft.term >= raft.term && cluster[1].raft.commitIndex >= raft.commitIndex)
            #expect(cluster[1].raft.commitIndex <= cluster[1].raft.lastIndex)
            #expect(cluster[1].raft.durableIndex <= cluster[1].raft.lastIndex)
            #expect(cluster[1].raft.held.count <= Raft.maximumHeld)
            cluster.network = []
        }
    }

    /// The leader is still probing the isolated member. Without a check, it would compute the index after the rejected
    /// one, which overflows.
    @Test func impossibleRejectionIsIgnored() {
        let cluster = TestCluster(voters: 3)
        cluster.isolate(NodeID(3))
        cluster.elect(1)
        let rejection = AppendEntriesResult(term: Term(2), rejected: LogIndex(.max), lastLogIndex: .zero)
        cluster.step(.appendEntriesResult(rejection), from: 3, to: 1)
        #expect(cluster[1].raft.role == .leader)
    }

    /// A single message must not advance the term close to its maximum, because elections need higher terms.
    @Test func termsHaveLimitedJumps() {
        let cluster = TestCluster(voters: 3)
        func request(_ term: UInt64) -> Message {
            .requestVote(
                RequestVote(
                    term: Term(term), candidate: NodeID(3), lastLogIndex: LogIndex(1), lastLogTerm: Term(1),
                    disruptLeader: true))
        }
        for term in [UInt64(Int64.max), 2 + (1 << 32)] as [UInt64] {
            cluster.step(request(term), from: 3, to: 1)
            #expect(cluster[1].raft.term == Term(1))
        }
        // A jump of 2^32 terms is valid, because a node may return after years.
        cluster.step(request(1 + (1 << 32)), from: 3, to: 1)
        #expect(cluster[1].raft.term == Term(1 + (1 << 32)))
    }

    /// Only the leader of a term may send entries in it.
    @Test func onlyLeaderMaySendEntries() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        let entry = Entry(index: LogIndex(3), term: Term(2), data: [6])
        let request = AppendEntries(
            term: Term(2), previousIndex: LogIndex(2), previousTerm: Term(2), leaderCommit: LogIndex(3),
            entries: [entry])
        cluster.step(.appendEntries(request), from: 3, to: 2)
        #expect(cluster[2].raft.lastIndex == LogIndex(2))
        cluster.step(.appendEntries(request), from: 3, to: 1)
        #expect(cluster[1].raft.role == .leader && cluster[1].raft.lastIndex == LogIndex(2))
        cluster.step(.appendEntries(request), from: 1, to: 2)
        #expect(cluster[2].raft.lastIndex == LogIndex(3))
    }

    @Test func committedEntriesAreNotOverwritten() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        // Send the commit index to the followers.
        cluster.run(ticks: 1)
        let entry = Entry(index: LogIndex(2), term: Term(9), data: [6])
        let request = AppendEntries(
            term: Term(9), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: .zero, entries: [entry])
        cluster.step(.appendEntries(request), from: 3, to: 2)
        #expect(cluster[2].raft.log.term(at: LogIndex(2)) == Term(2))
    }

    /// A node ignores TimeoutNow if the sender is not the leader, or if the node lacks entries of the leader's log.
    @Test func invalidTimeoutNowIsIgnored() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        let request = TimeoutNow(term: Term(2), lastLogIndex: LogIndex(2), lastLogTerm: Term(2))
        cluster.step(.timeoutNow(request), from: 3, to: 2)
        #expect(cluster[2].raft.role == .follower)
        var longer = request
        longer.lastLogIndex = LogIndex(3)
        cluster.step(.timeoutNow(longer), from: 1, to: 2)
        #expect(cluster[2].raft.role == .follower)
        cluster.step(.timeoutNow(request), from: 1, to: 2)
        #expect(cluster[2].raft.role == .candidate || cluster[2].raft.role == .leader)
    }

    @Test func responsesFromNonMembersAreIgnored() {
        let cluster = TestCluster(voters: 3)
        cluster.isolate(NodeID(1))
        cluster.elect(1)
        #expect(cluster[1].raft.role == .preCandidate)
        for sender: UInt64 in 7...9 {
            cluster.step(
                .requestVoteResult(RequestVoteResult(term: Term(2), granted: true, preVote: true)), from: sender,
                to: 1)
            cluster.step(
                .appendEntriesResult(AppendEntriesResult(term: Term(99), lastLogIndex: .zero)), from: sender, to: 1)
        }
        #expect(cluster[1].raft.role == .preCandidate && cluster[1].raft.term == Term(1))
    }
}
