import DqliteClient
import DqliteTransport
import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A node that restarts as the only voter of its configuration (rule 39).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(2))) struct OnlyVoterTests {
    private let cluster = LostDataTests()

    enum Situation: CaseIterable {
        /// The node has the list of the grown cluster.
        case hasList
        /// The node has no list, and advertises a name.
        case lacksList
        /// The other voters start at the same time, so they know neither a leader nor what is committed.
        case othersStartToo
    }

    @Test(arguments: Situation.allCases)
    func snapshotAcknowledgesNothingBesideTheGrownCluster(situation: Situation) async throws {
        HostResolver.shared.replaceLookup(of: "first.invalid") { _ in
            [try SocketAddress(ipAddress: "127.0.0.1", port: 0)]
        }
        try await self.cluster.withMembers(3, running: 0) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]])
        } _: { nodes in
            let (first, others, files) = (nodes[0], Array(nodes[1...]), FileManager.default)
            let directory: String = first.configuration.dataDirectory
            try await first.restart {
                if situation == .lacksList { $0.advertisedAddress = .hostname("first.invalid", port: $0.address.port!) }
            }
            try await self.cluster.withClient([first]) { try await $0.execute("CREATE TABLE t AS SELECT 1 AS n") }
            await first.stop()
            try files.copyItem(atPath: directory, toPath: directory + "-snapshot")
            for node in nodes { try await node.restart() }
            try await self.cluster.waitForVoters(nodes)
            await first.stop()
            try await self.cluster.withClient(others) { try await $0.execute("INSERT INTO t VALUES (2)") }

            try files.removeItem(atPath: directory)
            try files.moveItem(atPath: directory + "-snapshot", toPath: directory)
            if situation == .othersStartToo {
                for node in others { await node.stop() }
                for node in others { try await node.restart() }
                for node in others { _ = try await node.node.waitUntilReady() }
            }
            let addresses = nodes.map(\.configuration.address)
            try await first.restart { if situation != .lacksList { $0.start = .members(addresses) } }
            try await self.cluster.withClient([first]) { try await $0.execute("INSERT INTO t VALUES (3)") }
            try await self.cluster.withClient(others) { client async throws in
                try #require(try await self.cluster.rows(client) == [1, 2, 3])
            }
            try await self.cluster.waitForVoters(nodes)
            #expect(first.hasLogged("This node does not elect itself") && !first.hasFailed)
        }
    }

    /// The removed member has never learned of its removal, so it still reports two voters.
    @Test func formerMemberDoesNotKeepTheOnlyVoterFromLeading() async throws {
        try await self.cluster.withMembers(2) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]])
        } _: { nodes in
            try await self.cluster.waitForVoters(nodes)
            try await DqliteCluster(members: [nodes[0].configuration.address], logger: BackupSite.logger).remove(2)
            for node in nodes { await node.stop() }
            try await nodes[1].restart { $0.start = .wait }
            _ = try await nodes[1].node.waitUntilReady()
            try #require(nodes[1].node.status?.servers.count == 2)
            let addresses = nodes.map(\.configuration.address)
            try await nodes[0].restart { $0.start = .members(addresses) }
            try await within(.seconds(10)) { nodes[0].node.status?.isServing == true }
        }
    }
}
