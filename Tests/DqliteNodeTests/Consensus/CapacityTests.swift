import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Testing

@testable import DqliteNode

/// Tests voters that lack disk space, or cannot apply entries (rules 21 and 51).
@Suite struct CapacityTests {
    private static let (second, third) = (NodeID(2), NodeID(3))
    private static let full = LogError.noSpace(
        LogFileError(.allocate, file: "segment", code: 28, reason: "no space", isDiskFull: true))

    private func leader(others: [NodeID] = [], _ change: (inout Capacity) -> Void = { _ in }) -> CoreOfVoter {
        let node = CoreOfVoter()
        for id in others { change(&node.capacities[id, default: Capacity()]) }
        #expect(node.run(seconds: 3) == [] && node.core.raft.role == .leader)
        return node
    }

    private func rejection(of size: Int, by node: CoreOfVoter) -> ProposalRejection? {
        do { try node.propose(size: size) } catch { return error as? ProposalRejection }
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
        #expect(node.core.raft.spaceOnOthers == space)
    }
}
