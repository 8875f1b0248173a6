import DqliteRaft
import Logging
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct ClusterLogTests {
    private static func configuration(_ addresses: [String]) -> Configuration {
        Configuration(
            servers: addresses.enumerated().map { index, address in
                Configuration.Server(id: NodeID(UInt64(index + 1)), address: address, role: .voter)
            })
    }

    /// Returns the messages that a node logs for these views.
    private func messages(_ views: [ClusterView], after first: Configuration) -> [String] {
        let recorded = RecordedLog()
        let log = ClusterLog(first, logger: Logger(label: "test") { _ in recorded })
        for view in views { log.changed(view) }
        return recorded.events.withLock { events in
            events.map { event in "\(event.level): \(event.message) \(event.metadata["server.address"] ?? "")" }
        }
    }

    @Test(arguments: [RaftRole.follower, .leader]) func logsEachNewLeader(role: RaftRole) {
        let members = Self.configuration(["a:1", "b:1"])
        let views = [
            ClusterView(term: Term(1), configuration: members),
            ClusterView(term: Term(1), role: role, leader: NodeID(1), configuration: members),
            ClusterView(term: Term(1), role: role, leader: NodeID(1), configuration: members),
            ClusterView(term: Term(2), configuration: members),
            ClusterView(term: Term(3), role: role, leader: NodeID(2), configuration: members),
        ]
        #expect(
            self.messages(views, after: members) == [
                "notice: The cluster has a new leader a:1", "notice: The cluster has a new leader b:1",
            ])
    }

    @Test func logsNewAddressOnlyIfClusterHasOtherMembers() {
        func messages(_ old: [String], _ new: [String]) -> [String] {
            let leader = ClusterView(role: .leader, configuration: Self.configuration(new))
            return self.messages([leader], after: Self.configuration(old))
        }
        #expect(messages(["a:1"], ["a:2"]) == [])
        #expect(messages(["a:1", "b:1"], ["a:2", "b:1"]) == ["notice: A member has a new address a:2"])
        #expect(messages(["a:1", "b:1"], ["a:1"]) == ["notice: A member has left the cluster b:1"])
    }
}
