import DqliteClient
import Foundation
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// No node guesses that it should create a cluster (rule 39).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(1))) struct FirstStartTests {
    private typealias Node = LostDataTests.Member

    private let cluster = LostDataTests()

    /// The node listens on the loopback interface, and only advertises the address. Nothing connects to it.
    @Test(arguments: ["node.invalid", "192.0.2.1"]) func newNodeOnANetworkNeedsAList(host: String) async throws {
        try await self.cluster.withMembers(1, running: 0) { nodes in
            let (node, address) = (nodes[0], DqliteAddress.hostname(host, port: 9001))
            try await node.restart {
                $0.start = .automatic
                $0.advertisedAddress = address
                $0.dial = { $1.makeFailedFuture(BackupSite.Fault()) }
            }
            let error = await #expect(throws: DqliteNodeError.self) { try await node.node.waitUntilReady() }
            #expect(error?.message.contains("does not guess whether to create a cluster") == true)
            #expect(!FileManager.default.fileExists(atPath: node.configuration.dataDirectory))
            try await node.restart { $0.id = 1 }
            _ = try await node.node.waitUntilReady()
            // An existing directory needs no setting.
            try await node.restart { $0.id = nil }
            _ = try await node.node.waitUntilReady()
            try await node.restart(losesData: true) { $0.start = .members([address]) }
            _ = try await node.node.waitUntilReady()
            #expect(node.node.status?.isServing == true)
        }
    }

    @Test(arguments: [false, true]) func nodeThatRanAloneCannotJoinAnotherCluster(isOtherLate: Bool) async throws {
        try await self.cluster.withMembers(2) { _, _ in
            .bootstrap
        } _: { nodes in
            for node in nodes { _ = try await node.node.waitUntilReady() }
            if isOtherLate { await nodes[0].stop() }
            try await nodes[1].restart { $0.start = .join([nodes[0].configuration.address]) }
            if isOtherLate {
                _ = try await nodes[1].node.waitUntilReady()
                try await nodes[0].restart()
            }
            try await within(.seconds(10)) { nodes[1].hasFailed }
            #expect(await nodes[1].failure()?.message.contains("belong to different clusters") == true)
            #expect(!nodes[0].hasFailed)
        }
    }

    private func expectToWait(_ nodes: [Node], saying text: String) async throws {
        try await within(.seconds(10)) {
            do { _ = try await self.cluster.status(nodes) } catch { return "\(error)".contains(text) }
            return false
        }
        // Forming a cluster takes less time.
        try await Task.sleep(for: .seconds(2))
        #expect(nodes.allSatisfy { $0.node.status?.servers == [] })
        #expect(nodes.contains { $0.hasLogged("This node creates no cluster") })
    }

    /// A scheduled backup is only on the machine of the last node.
    @Test(arguments: [(0, true), (3, false), (3, true), (0, false)].prefix(sized(2, full: 4)))
    func emptyNodesWaitBesideABackup(members: Int, isContinuous: Bool) async throws {
        try await BackupSite.with { site in
            try await self.cluster.withMembers(max(1, members), running: 0) { _, addresses in
                members == 0 ? .automatic : .members(addresses)
            } _: { nodes in
                func start(with folder: String, losesData: Bool = false) async throws {
                    for node in nodes { await node.stop() }
                    for node in nodes {
                        try await node.restart(losesData: losesData) {
                            if isContinuous { site.configure(&$0) }
                            guard !isContinuous, node === nodes.last else { return }
                            ($0.backups.directory, $0.backups.interval) = (site.path + folder, .seconds(1))
                        }
                    }
                }
                // A cluster that has never had a database leaves nothing behind.
                for losesData in [false, true] {
                    try await start(with: "/scheduled", losesData: losesData)
                    try await self.cluster.waitForVoters(nodes)
                }
                try await self.cluster.withClient(nodes) { try await $0.execute("CREATE TABLE t AS SELECT 7 AS n") }
                try await within(.seconds(20)) {
                    isContinuous ? try await !site.objects(in: "rounds").isEmpty : nodes.last!.hasLogged("Saved a")
                }
                let id = try #require(try await self.cluster.status(nodes).clusterID)
                if members > 0 {
                    // The backup of its own cluster does not keep a node from returning.
                    try await nodes[2].restart(losesData: true)
                    _ = try await nodes[2].node.waitUntilReady()
                    try await self.cluster.waitForVoters(nodes)
                    #expect(!nodes[2].hasLogged("This node creates no cluster"))
                }
                let disks: [String] = nodes.map(\.configuration.dataDirectory)
                for node in nodes { await node.stop() }
                for node in nodes { try await node.restart { $0.dataDirectory += "-empty" } }
                try await self.expectToWait(nodes, saying: "has a backup of cluster \(id);")

                for node in nodes { await node.stop() }
                for (node, disk) in zip(nodes, disks) { try await node.restart { $0.dataDirectory = disk } }
                try await self.cluster.withClient(nodes) { client async throws in
                    #expect(try await self.cluster.rows(client) == [7])
                }
            }
        }
    }

    @Test func newNodeWaitsUntilItCanListItsBackupLocation() async throws {
        try await BackupSite.with { site in
            try await self.cluster.withMembers(1, running: 0) { nodes in
                site.state.withLock { $0.failing = ["list"] }
                try await nodes[0].restart {
                    $0.start = .automatic
                    site.configure(&$0)
                }
                try await self.expectToWait(nodes, saying: "cannot tell whether")
                site.state.withLock { $0.failing = [] }
                _ = try await nodes[0].node.waitUntilReady()
                #expect(try await self.cluster.status(nodes).members.map(\.warnings) == [[]])
            }
        }
    }
}
