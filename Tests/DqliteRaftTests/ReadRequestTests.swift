import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// A voter's request replaces a round of heartbeats if that voter and the leader are a majority (rule 28).
@Suite(.exclusive) struct ReadRequestTests {
    private func cluster(voters: UInt64 = 3) -> TestCluster {
        let cluster = TestCluster(voters: .init(voters), settings: RaftSettings())
        cluster.elect(1)
        cluster.run(ticks: 4)
        return cluster
    }

    private func result(in cluster: TestCluster, _ change: (inout ReadRequest) -> Void = { _ in }) -> ReadResult? {
        var request = cluster[2].raft.readRequest(5)
        change(&request)
        return cluster[1].raft.answer(request, from: NodeID(2))
    }

    @Test(arguments: 2...5 as ClosedRange<UInt64>) func twoVotersAreEnoughOnlyOfThree(voters: UInt64) {
        let cluster = self.cluster(voters: voters)
        #expect(self.result(in: cluster)?.index == (voters <= 3 ? cluster[1].raft.commitIndex : nil))
    }

    @Test func senderMustBeInTheLeadersTermWithAllItsData() {
        let cluster = self.cluster()
        #expect(self.result(in: cluster) { $0.term = Term($0.term.rawValue + 1) } == nil)
        #expect(self.result(in: cluster) { $0.term = .zero } == nil)
        #expect(self.result(in: cluster) { $0.directory = DirectoryID(rawValue: 12345) } == nil)
        #expect(self.result(in: cluster) { $0.report.isRestored = true } == nil)
        #expect(self.result(in: cluster) { $0.lastIndex = $0.lastIndex.previous } == nil)
        #expect(cluster[1].raft.answer(cluster[2].raft.readRequest(5), from: NodeID(9)) == nil)
    }

    @Test func followerThatTheResultExposesDoesNotUseIt() throws {
        let cluster = self.cluster()
        var result = try #require(self.result(in: cluster))
        #expect(!cluster[2].raft.isExposed(by: result.report) && cluster[2].raft.mayUse(result))
        let position = try #require(result.report.sightings.firstIndex { $0.node == NodeID(2) })
        result.report.sightings[position].pulse += 5
        #expect(cluster[2].raft.isExposed(by: result.report))
        cluster[2].raft.received(result.report)
        #expect(!cluster[2].raft.mayUse(result))
    }
}
