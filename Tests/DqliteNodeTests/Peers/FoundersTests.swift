import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the rules by which nodes with the same list of members form a cluster.
@Suite(.exclusive) struct FoundersTests {
    private static let founders = Founders(["b:1", "a:1", "c:1"].map { Founders.Founder(address: $0, role: .voter) })
    private static let cluster = ClusterID(created: 1, number: 5)

    private func node(_ address: String, id: UInt64? = nil, cluster: ClusterID? = nil) -> PeerHello {
        var hello = PeerHello()
        hello.serverID = id ?? Founders.id(for: address)
        hello.address = address
        hello.directoryID = hello.serverID + 1
        hello.listChecksum = Self.founders.checksum
        hello.cluster = cluster
        return hello
    }

    private func step(_ own: PeerHello, _ others: PeerHello...) -> Founders.Step {
        Self.founders.nextStep(
            own: own, responses: Dictionary(uniqueKeysWithValues: others.map { ($0.address, $0) }))
    }

    @Test func nodeWithFirstAddressCreatesCluster() throws {
        let (a, b, c) = (self.node("a:1"), self.node("b:1"), self.node("c:1"))
        guard case .form(let configuration) = self.step(a, b, c) else {
            Issue.record("the first node does not create the cluster")
            return
        }
        #expect(configuration.servers.map(\.address) == ["a:1", "b:1", "c:1"])
        #expect(configuration.servers.map(\.directory) == [a, b, c].map { DirectoryID(rawValue: $0.directoryID) })
        #expect(configuration.voters.count == 3)
        for own in [b, c] {
            guard case .wait = self.step(own, a, own == b ? c : b) else {
                Issue.record("a second node creates the cluster")
                return
            }
        }
    }

    /// A node without a vote cannot become the leader, so it must not create the cluster.
    @Test func voterCreatesCluster() {
        let founders = Founders([
            Founders.Founder(address: "a:1", role: .spare), Founders.Founder(address: "b:1", role: .voter),
        ])
        var nodes = [self.node("a:1"), self.node("b:1")]
        for index in nodes.indices { nodes[index].listChecksum = founders.checksum }
        #expect(
            founders.nextStep(own: nodes[0], responses: ["b:1": nodes[1]])
                == .wait("b:1 has not created the cluster yet"))
        guard case .form = founders.nextStep(own: nodes[1], responses: ["a:1": nodes[0]]) else {
            Issue.record("the voter does not create the cluster")
            return
        }
    }

    /// Nodes agree even if their lists have the same members in different orders.
    @Test func orderOfListDoesNotMatter() {
        let other = Founders(["c:1", "b:1", "a:1"].map { Founders.Founder(address: $0, role: .voter) })
        #expect(other.checksum == Self.founders.checksum)
        #expect(other.list == Self.founders.list)
        #expect(Founders.id(for: "a:1") != Founders.id(for: "b:1"))
    }

    /// If this node has lost its data, a node that does not respond may still be a member of this node's old cluster.
    @Test func allNodesMustRespondWithSameList() {
        let a = self.node("a:1")
        #expect(self.step(a, self.node("b:1")) == .wait("c:1 does not respond"))
        var c = self.node("c:1")
        c.listChecksum = 7
        #expect(
            self.step(a, self.node("b:1"), c)
                == .wait(
                    "c:1 has a different list of members or none, is being repaired, or has found no empty backup "
                        + "location yet"))
    }

    @Test func nodeJoinsExistingCluster() {
        #expect(self.step(self.node("a:1"), self.node("c:1", cluster: Self.cluster)) == .join)
        #expect(self.step(self.node("a:1", cluster: Self.cluster)) == .join)
    }

    @Test func differentClustersAreRejected() {
        let other = self.node("c:1", cluster: ClusterID(created: 1, number: 6))
        for own in [self.node("a:1"), self.node("a:1", cluster: Self.cluster)] {
            guard case .refuse = self.step(own, self.node("b:1", cluster: Self.cluster), other) else {
                Issue.record("the node accepts members of different clusters")
                return
            }
        }
    }

    @Test func idsMustBeUnique() {
        let (a, b, c) = (self.node("a:1", id: 1), self.node("b:1", id: 2), self.node("c:1", id: 1))
        #expect(self.step(a, b, c) == .refuse("two nodes in the list of members have the same ID"))
    }
}
