import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Synchronization
import TestTraits
import Testing

@testable import DqliteLog
@testable import DqliteNode

/// Tests that a healthy majority makes progress (rule 51). `Tests/Harnesses/Faults` does the same with real processes.
@Suite(.exclusive) struct LastingFaultTests {
    private func leader() -> CoreOfVoter {
        let node = CoreOfVoter()
        #expect(node.run(seconds: 2) == [] && node.core.raft.role == .leader)
        return node
    }

    @Test func voterWithFullDiskVotes() {
        let node = CoreOfVoter()
        (node.hasSpace, node.responding) = (false, [])
        let entry = Entry(index: LogIndex(2), term: Term(1), data: [1])
        let append = AppendEntries(
            term: Term(1), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: .zero, entries: [entry])
        node.handle(.message(.appendEntries(append), from: NodeID(2)))
        #expect(node.run(seconds: 2) == ["the log cannot grow"])
        let request = RequestVote(term: Term(2), candidate: NodeID(3), lastLogIndex: LogIndex(2), lastLogTerm: Term(1))
        node.handle(.message(.requestVote(request), from: NodeID(3)))
        _ = node.run(seconds: 1)
        #expect(node.sent.contains { if case .requestVoteResult(let result) = $0 { result.granted } else { false } })
        #expect(node.core.raft.durableIndex == LogIndex(1))
    }

    @Test(arguments: [false, true])
    func leaderWhoseDiskHangsHandsOver(whileAllocating: Bool) throws {
        let node = self.leader()
        node.syncs = false
        if !whileAllocating { try node.propose() }
        var notices: [String] = []
        for _ in 0..<40 where node.core.raft.role == .leader {
            if whileAllocating { node.core.waitedForSpace(now: node.now) }
            notices += node.run(ticks: 1)
        }
        #expect(notices == ["logStalled"] && node.core.raft.role == .follower)
        #expect(node.sent.contains { if case .timeoutNow = $0 { true } else { false } })
    }

    @Test func leaderStaysIfAllDisksAreSlow() throws {
        let node = self.leader()
        (node.syncs, node.received) = (false, node.core.raft.lastIndex)
        try node.propose()
        #expect(node.run(seconds: 4) == [])
    }

    @Test func leaderStaysUntilAnotherVoterKeepsUp() throws {
        let node = self.leader()
        (node.syncs, node.received) = (false, node.core.raft.lastIndex)
        for _ in 0..<8 { try node.propose() }
        for _ in 0..<4 {
            #expect(node.run(seconds: 2) == [])
            node.received = node.received?.next
        }
        node.received = nil
        #expect(node.run(ticks: 35) == ["logStalled"])
    }

    @Test func leaderWhoseDiskHangsUnderLoadHandsOver() throws {
        let node = self.leader()
        node.syncs = false
        var notices: [String] = []
        for _ in 0..<40 where notices.isEmpty {
            // The others are never up to date.
            node.received = node.core.raft.lastIndex
            try node.propose()
            notices += node.run(ticks: 1)
        }
        #expect(notices == ["logStalled"])
    }

    @Test func smallWriteGetsTheTimeOfLargeOneAfterIt() throws {
        let node = self.leader()
        node.received = node.core.raft.lastIndex
        try node.propose()
        try node.propose(size: 1 << 20)
        #expect(node.run(seconds: 8) == [])
        #expect(node.run(seconds: 2).first == "commitTimedOut(3)")
    }

    @Test func eachCommitCountsAsProgress() throws {
        let node = self.leader()
        node.received = node.core.raft.lastIndex
        for _ in 0..<5 { try node.propose() }
        for _ in 0..<4 {
            #expect(node.run(seconds: 4) == [])
            node.received = node.received?.next
        }
        #expect(node.run(seconds: 6).first == "commitTimedOut(7)")
    }

    @Test func offerOfNewerLeaderReplacesOlderTransfer() {
        let node = CoreOfVoter()
        node.responding = []
        let replies = Recording<[Bool]>([])
        for term in [2, 3] as [UInt64] {
            let metadata = SnapshotMetadata(
                index: LogIndex(100 + term), term: Term(2), configuration: node.core.raft.configuration,
                configurationIndex: LogIndex(1))
            let offer = InstallSnapshot(term: Term(term), snapshot: metadata)
            node.handle(.offer(offer, from: NodeID(term)) { reply in replies.value.withLock { $0.append(reply) } })
            _ = node.run(ticks: 1)
        }
        #expect(replies.value.withLock { $0 } == [true] && node.abandoned == Term(3))
        node.handle(.snapshotFailed)
        _ = node.run(ticks: 1)
        #expect(replies.value.withLock { $0 } == [true, true] && node.abandoned == nil)
    }

    @Test func memberThatCatchesUpSlowsWritersUntilItStops() throws {
        let node = self.leader()
        node.handle(.release(LogIndex(2)))
        _ = node.run(ticks: 1)
        #expect(node.retention?.exempt == [.follower(NodeID(2)), .follower(NodeID(3))])
        node.core.truncated(
            LogTruncation(firstIndex: LogIndex(1), size: 1 << 31, dropped: [], isOverdrawn: true), now: node.now)
        node.storing = [NodeID(2)]
        try node.propose(size: 1 << 20)
        #expect(node.run(ticks: 9) == ["writesSlowed"])
        #expect(throws: ProposalRejection.queueFull) { try node.propose() }
        _ = node.run(ticks: 1)
        try node.propose()
        node.handle(.release(node.core.raft.lastIndex))
        let small = LogTruncation(firstIndex: LogIndex(1), size: 1 << 20, dropped: [])
        node.core.truncated(small, now: node.now)
        #expect(node.core.throttle.since != nil, "the member has not caught up yet")
        _ = node.run(seconds: 9)
        #expect(node.retention?.exempt == [.follower(NodeID(2))])
        node.core.truncated(small, now: node.now)
        #expect(node.core.throttle.since == nil)
    }

    @Test func droppedMemberIsReportedOnce() {
        let node = self.leader()
        let counts = [[3], [3], [3, 2], [], [3]].map { (members: [UInt64]) in
            let dropped = members.map { LogRetention.Holder.follower(NodeID($0)) }
            node.core.truncated(LogTruncation(firstIndex: LogIndex(1), size: 1 << 30, dropped: dropped), now: node.now)
            return node.run(ticks: 1).count { $0.hasPrefix("logLimitReached") }
        }
        #expect(counts == [1, 0, 1, 0, 1])
    }

    private final class Recording<Value: Sendable>: Sendable {
        let value: Mutex<Value>

        init(_ value: Value) { self.value = Mutex(value) }
    }
}
