import DqliteClient
import DqliteEngine
import DqliteRaft
import DqliteTesting
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Tests members whose log is complete, but which have much of it left to apply (rule 51).
@Suite(.exclusive, .timeLimit(.minutes(2))) struct UnappliedEntriesTests {
    private static let (second, third): (NodeID, NodeID) = (NodeID(2), NodeID(3))

    /// Returns a follower of node 2 that has got its entries at once, and has applied one in each tick since.
    private func follower(entries: UInt64 = 100, ticks: UInt64 = 20) -> CoreOfVoter {
        let node = CoreOfVoter()
        node.applies = false
        var request = AppendEntries(
            term: Term(1), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: LogIndex(entries),
            entries: (2...entries).map { Entry(index: LogIndex($0), term: Term(1), data: [0]) })
        for tick in 1...ticks {
            node.handle(.message(.appendEntries(request), from: Self.second))
            #expect(node.run(ticks: 1) == [])
            node.handle(.applied(LogIndex(tick)))
            (request.previousIndex, request.entries) = (LogIndex(entries), [])
        }
        return node
    }

    @Test func followerReportsABacklogThatIsOldOrLong() {
        func reports(_ node: CoreOfVoter) -> Bool? { node.sent.last?.report.capacity.cannotApply }
        #expect(reports(self.follower(entries: 100, ticks: 5)) == false)
        #expect(reports(self.follower(entries: 100, ticks: 15)) == true)
        #expect(reports(self.follower(entries: 1100, ticks: 2)) == true)
        #expect(reports(self.follower(entries: 15, ticks: 17)) == false)
    }

    @Test func currentVoterCampaignsFirstButSlowOneStillLeads() {
        let ticks: [Int] = [self.follower(entries: 2), self.follower()].map { node in
            for tick in 0..<100 {
                if node.core.raft.role == .leader { return tick }
                _ = node.run(ticks: 1)
            }
            return .max
        }
        #expect(ticks[0] < ticks[1] && ticks[1] <= 24, "\(ticks)")
    }

    @Test func slowVoterWaitsForOneHeartbeatIfItsLeaderRefusesConnections() throws {
        let (current, slow): (CoreOfVoter, CoreOfVoter) = (self.follower(entries: 2), self.follower())
        for node in [current, slow] { node.handle(.unreachable(Self.second)) }
        let first: MonotonicInstant = try #require(current.core.raft.nextCampaign)
        let expected: MonotonicInstant = first + Duration.milliseconds(100)
        #expect(slow.core.raft.nextCampaign == expected)
        _ = slow.run(ticks: 3)
        #expect(slow.core.raft.role == .leader)
    }

    @Test(arguments: [false, true]) func slowWinnerHandsOverOnlyToACurrentVoter(isCurrent: Bool) {
        let node: CoreOfVoter = self.follower()
        node.responding = [Self.third]
        node.capacities[Self.third, default: Capacity()].cannotApply = !isCurrent
        for _ in 0..<30 where node.core.raft.role != .leader { _ = node.run(ticks: 1) }
        _ = node.run(ticks: 2)
        #expect(node.core.raft.role == .leader && node.core.raft.transferTarget == (isCurrent ? Self.third : nil))
    }

    @Test func promotionWaitsUntilEntriesAreApplied() {
        let node = CoreOfVoter()
        node.capacities[Self.third, default: Capacity()].cannotApply = true
        _ = node.run(seconds: 3)
        for role in [Configuration.Role.standBy, .voter] {
            node.handle(.change(.member(.assign(Self.third, role)), { _ in }))
            _ = node.run(seconds: 2)
            #expect(!node.core.raft.configuration.isVoter(Self.third))
        }
        node.capacities = [:]
        _ = node.run(ticks: 3)
        #expect(node.core.raft.configuration.isVoter(Self.third))
    }

    @Test func transferWaitsForItsTargetWhileTheLeaderServes() async throws {
        try await DqliteTestCluster.with(logger: RecordedCluster.logger) { _ in
        } _: { nodes in
            let id: UInt64 = try await nodes.leader()
            let (leader, target): (DqliteNode, UInt64) = (try #require(nodes.node(id)), id % 3 + 1)
            let slow: Member = try #require(nodes.node(target)?.member.withLock { $0 })
            let driver: RaftDriver = try #require(leader.member.withLock { $0?.driver })
            let settings: DqliteClientConfiguration = .init(seeds: nodes.addresses, database: "test")
            try await DqliteClient.withClient(configuration: settings, logger: RecordedCluster.logger) { client in
                try await client.execute("CREATE TABLE t (a)")
                try await nodes.waitUntilEqual()
                slow.driver.applier.release()
                for _ in 0..<5 { try await client.execute("INSERT INTO t VALUES (1)") }
                try await nodes.waitUntil { _ in
                    driver.inspect { $0.raft.capacities.contains { $0.capacity.cannotApply } }
                }
                let status: DqliteClusterStatus = try await client.cluster.status()
                #expect(status.members.first { $0.id == target }?.lag ?? 0 >= 5)
                let error: DqliteNodeError? = await #expect(throws: DqliteNodeError.self) {
                    try await leader.transferLeadership(to: target)
                }
                #expect(error?.message.contains("has not applied") == true)
                try await client.execute("INSERT INTO t VALUES (2)")
                let engine: Engine = try #require(slow.data.engines.engine)
                slow.driver.applier.use(engine, applied: slow.driver.applier.applied)
                try await leader.transferLeadership(to: target)
            }
        }
    }
}
