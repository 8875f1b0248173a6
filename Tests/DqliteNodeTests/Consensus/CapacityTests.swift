import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

/// Tests voters that lack disk space, or cannot apply entries (rules 21 and 51).
@Suite(.exclusive) struct CapacityTests {
    private static let (second, third) = (NodeID(2), NodeID(3))
    private static let full = LogError.noSpace(
        FileError(.allocate, file: "segment", code: 28, reason: "no space"))

    private func leader(others: [NodeID] = [], _ change: (inout Capacity) -> Void = { _ in }) -> CoreOfVoter {
        let node = CoreOfVoter()
        for id in others { change(&node.capacities[id, default: Capacity()]) }
        #expect(node.run(seconds: 3) == [] && node.core.raft.role == .leader)
        return node
    }

    private func rejection(of size: Int, demand: SpaceDemand = SpaceDemand(), by node: CoreOfVoter)
        -> ProposalRejection?
    {
        do { try node.propose(size: size, demand: demand) } catch { return error as? ProposalRejection }
        return nil
    }

    @Test func leaderThatCannotApplyHandsOverToVoterThatCan() throws {
        let node = self.leader(others: [Self.second]) { $0.cannotApply = true }
        (node.applies, node.core.obstacle) = (false, "no space")
        try node.propose()
        #expect(node.run(seconds: 2) == [] && node.core.raft.transferTarget == nil)
        #expect(node.run(ticks: 13) == [#"cannotApply("no space")"#] && node.core.raft.transferTarget == Self.third)
        #expect(node.core.report(now: node.now).problem == "it cannot apply entries: no space")
        node.applies = true
        #expect(node.run(ticks: 3) == ["appliesAgain"] && node.core.report(now: node.now).problem == "")
    }

    @Test func leaderWhoseEngineHangsHandsOver() throws {
        let node = self.leader()
        node.applies = false
        try node.propose()
        #expect(node.run(seconds: 9) == [])
        #expect(node.run(ticks: 13).count == 1 && node.core.raft.transferTarget != nil)
    }

    @Test func voterThatCannotApplyIsNoTarget() {
        let node = self.leader(others: [Self.second, Self.third]) { $0.cannotApply = true }
        var raft = node.core.raft
        #expect(throws: RaftError.self) { try raft.transferLeadership(to: nil) }
        #expect(throws: RaftError.self) { try raft.transferLeadership(to: Self.second) }
    }

    @Test func voterThatCannotApplyLetsOthersCampaignFirst() {
        let node = CoreOfVoter()
        (node.applies, node.core.obstacle) = (false, "no space")
        let heartbeat = AppendEntries(
            term: Term(1), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: LogIndex(1))
        for _ in 0..<15 {
            node.handle(.message(.appendEntries(heartbeat), from: Self.second))
            _ = node.run(ticks: 1)
        }
        guard case .appendEntriesResult(let result) = node.sent.last else {
            Issue.record("the node has not responded")
            return
        }
        #expect(result.report.capacity.cannotApply)
        let request = TimeoutNow(term: Term(1), lastLogIndex: LogIndex(1), lastLogTerm: Term(1))
        node.handle(.message(.timeoutNow(request), from: Self.second))
        _ = node.run(seconds: 3)
        #expect(node.core.raft.term == Term(1))
        _ = node.run(seconds: 6)
        #expect(node.core.raft.role == .leader)
    }

    @Test func leaderProposesOnlyWhatMajorityCanStore() {
        let node = self.leader(others: [Self.second, Self.third]) { ($0.log, $0.logIsFull) = (25_000, true) }
        #expect((0..<3).map { _ in self.rejection(of: 10_000, by: node) } == [nil, nil, .queueFull])
        for id in [Self.second, Self.third] { node.capacities[id]?.log = 5000 }
        _ = node.run(ticks: 3)
        #expect(self.rejection(of: 10_000, by: node) == .noSpace("no space left for the log on node-2 and node-3"))
        node.capacities[Self.third] = Capacity()
        _ = node.run(ticks: 3)
        #expect(self.rejection(of: 10_000, by: node) == nil)
    }

    @Test func silentVoterHasNoSpace() {
        let node = self.leader(others: [Self.second]) { ($0.log, $0.logIsFull) = (0, true) }
        node.responding = [Self.second]
        _ = node.run(seconds: 3)
        #expect(self.rejection(of: 10_000, by: node) == .noSpace("no space left for the log on node-2"))
    }

    @Test func fullLogIsNoProblemOnceItCanGrowEvenWithoutWrites() {
        let node = self.leader()
        _ = node.core.rejection(because: Self.full, size: 6_000_000, now: node.now)
        node.core.note(LogSpace(room: 100_000, failure: Self.full), forFiles: 0)
        #expect(node.run(ticks: 1) == ["the log cannot grow"] && node.core.report(now: node.now).problem != "")
        node.core.note(LogSpace(room: 4_000_000), forFiles: 96 << 20)
        #expect(node.run(ticks: 1) == ["the log can grow"] && node.core.report(now: node.now).problem == "")
    }

    @Test(arguments: [0, 1 << 30])
    func leaderWithFullDiskHandsOverOnlyToVoterWithSpace(space: Int) {
        let node = self.leader(others: [Self.second, Self.third]) { $0.files = space }
        node.core.note(LogSpace(room: 4_000_000), forFiles: 0)
        _ = node.run(seconds: 1)
        #expect((node.core.transfer != nil) == (space > 0))
    }

    @Test func leaderCountsTheGrowthOfUncommittedEntriesOnce() {
        let node = self.leader(others: [Self.second, Self.third]) { $0.files = 250_000 }
        let growth = SpaceDemand(entry: 100_000)
        node.received = node.core.raft.lastIndex
        #expect((0..<2).map { _ in self.rejection(of: 100, demand: growth, by: node) } == [nil, nil])
        // New reports that do not acknowledge these entries change nothing.
        _ = node.run(ticks: 3)
        #expect(self.rejection(of: 100, demand: growth, by: node) == .queueFull)
        node.received = nil
        for id in [Self.second, Self.third] { node.capacities[id]?.files = 50_000 }
        _ = node.run(ticks: 3)
        let text = "no space left for the log or the databases on node-2 and node-3"
        #expect(self.rejection(of: 100, demand: growth, by: node) == .noSpace(text))
        #expect(self.rejection(of: 100, demand: SpaceDemand(entry: 40_000), by: node) == nil)
        #expect(self.rejection(of: 100_000, by: node) == nil)
    }

    @Test func veryLargeDisksAreNotTakenForFull() {
        let large = self.leader(others: [Self.second, Self.third]) { $0.files = Capacity.largestSize }
        #expect(self.rejection(of: 100, demand: SpaceDemand(total: 40 << 30), by: large) == nil)
    }

    /// The raise is no command, so it can use the reserve of a log (rule 43).
    @Test func versionRisesAlthoughTheOthersHaveNoSpaceForCommands() {
        let node = CoreOfVoter(version: .oldest)
        var full = Capacity()
        (full.log, full.logIsFull, full.files) = (0, true, 0)
        node.capacities = [Self.second: full, Self.third: full]
        _ = node.run(seconds: 3)
        #expect(node.core.raft.confirmedConfiguration?.version == .minimum)
        #expect(self.rejection(of: 100, by: node) == .noSpace("no space left for the log on node-2 and node-3"))
    }

    @Test func raiseThatNoLogCanStoreWaitsForSpace() throws {
        let node = CoreOfVoter(version: .oldest)
        // All logs have space for the first entry of the term, and for nothing else.
        node.received = LogIndex(2)
        node.reserves = { [unowned node] entry, _ in
            node.hasSpace = entry.kind == .barrier
            return true
        }
        _ = node.run(seconds: 10)
        let raft = node.core.raft
        #expect(raft.role == .leader && raft.commitIndex == LogIndex(2) && node.storedIndex == LogIndex(2))
        #expect(throws: ProposalRejection.queueFull) { try node.core.sizeToPrepare(for: [1], term: raft.term) }
        (node.received, node.hasSpace, node.reserves) = (nil, true, { _, _ in true })
        _ = node.run(seconds: 1)
        #expect(node.core.raft.confirmedConfiguration?.version == .minimum && node.failures.isEmpty)
        try node.propose()
    }

    /// Returns a follower that has no space for the last two of entries 2 to 4, unless they are overdue.
    private func follower(commit: UInt64, isUrged: Bool = false) -> (node: CoreOfVoter, run: (_ ticks: Int) -> [String])
    {
        let node = CoreOfVoter()
        node.reserves = { $0.index < LogIndex(3) || $1 == .overdue }
        var request = AppendEntries(
            term: Term(1), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: LogIndex(commit),
            entries: (2...4).map { Entry(index: LogIndex($0), term: Term(1), data: [0]) })
        request.report.urges = isUrged
        func run(ticks: Int) -> [String] {
            (0..<ticks).flatMap { _ in
                node.handle(.message(.appendEntries(request), from: Self.second))
                return node.run(ticks: 1)
            }
        }
        return (node, run)
    }

    private func acknowledged(by node: CoreOfVoter) -> LogIndex? {
        node.sent.compactMap { if case .appendEntriesResult(let result) = $0 { result.lastLogIndex } else { nil } }
            .max()
    }

    @Test func followerAcknowledgesOnlyWhatItHasReservedAndFreesItsLog() {
        let (node, run) = self.follower(commit: 4)
        #expect(run(3) == [] && node.retention?.holders == [:] && !node.hasReleasedSpare)
        #expect(node.core.storage.nextStep == nil && node.storedIndex == LogIndex(2))
        #expect(run(30) == ["the log cannot grow"] && node.hasReleasedSpare)
        #expect(self.acknowledged(by: node) ?? .zero < LogIndex(3))
        node.reserves = { _, _ in true }
        #expect(run(2) == ["the log can grow"] && self.acknowledged(by: node) == LogIndex(4))
    }

    @Test(arguments: [false, true])
    func followerStoresEntriesThatTheClusterNeeds(isCommitted: Bool) {
        let (node, run) = self.follower(commit: isCommitted ? 4 : 1, isUrged: isCommitted)
        _ = run(8)
        #expect(node.storedIndex == LogIndex(2))
        _ = run(8)
        #expect(self.acknowledged(by: node) == LogIndex(4))
    }

    @Test func leaderUrgesFullFollowerOnlyForItsFirstEntryOrForDeletion() {
        let node = CoreOfVoter()
        var full = Capacity()
        (full.log, full.logIsFull) = (0, true)
        (node.capacities[Self.second], node.storing) = (full, [])
        func urged() -> Set<NodeID> {
            _ = node.run(seconds: 1)
            node.urged = []
            _ = node.run(ticks: 3)
            return node.urged
        }
        _ = node.run(seconds: 2)
        #expect(urged() == [Self.second])
        node.storing = [Self.third]
        #expect(urged() == [])
        node.core.raft.lastDeletion = node.core.raft.commitIndex
        #expect(urged() == [Self.second])
    }

    @Test func leaderWithFullLogKeepsNoEntriesForFullFollower() {
        let node = self.leader(others: [Self.second]) { ($0.log, $0.logIsFull) = (0, true) }
        node.handle(.diskIsFull)
        _ = node.run(ticks: 1)
        #expect(node.retention?.holders[.follower(Self.second)] != nil)
        node.core.cannotGrow(by: 1 << 20, because: Self.full)
        _ = node.run(ticks: 1)
        #expect(node.retention?.holders.keys.sorted() == [.follower(Self.third)])
    }

    /// The engine then rejects each write before it reaches the log, so the log never fails to grow.
    @Test(arguments: [(free: 4 << 20, keeps: true), (free: 800_000, keeps: false)])
    func leaderWithFullDatabasesKeepsNoEntriesForFullFollower(free: Int, keeps: Bool) {
        let node = self.leader(others: [Self.second]) { ($0.log, $0.logIsFull) = (0, true) }
        node.core.note(LogSpace(room: 1_000_000), forFiles: free)
        _ = node.run(ticks: 1)
        #expect(node.retention?.holders[.follower(Self.third)] != nil)
        #expect((node.retention?.holders[.follower(Self.second)] != nil) == keeps)
    }
}
