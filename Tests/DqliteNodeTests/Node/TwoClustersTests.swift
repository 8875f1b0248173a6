import DqliteClient
import DqliteProtocol
import DqliteTransport
import Foundation
import Logging
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Two clusters at the addresses of one list or one name (rule 39).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(1))) struct TwoClustersTests {
    private typealias Node = LostDataTests.Member

    private let cluster = LostDataTests()

    private func fill(_ nodes: [Node]) async throws {
        try await self.cluster.waitForVoters(nodes)
        try await self.cluster.withClient(nodes) { try await $0.execute("CREATE TABLE t AS SELECT 7 AS n") }
        try await self.cluster.waitForVoters(nodes)
    }

    private func recover(_ node: Node) async throws {
        await node.stop()
        try await DqliteNode(configuration: node.configuration, logger: BackupSite.logger).recover()
    }

    private func expectToGiveWay(_ nodes: [Node], to recovered: Node) async throws {
        try await within(.seconds(20)) { nodes.allSatisfy(\.hasFailed) || recovered.hasFailed }
        try #require(!recovered.hasFailed)
        for node in nodes {
            let message = try #require(await node.failure()?.message)
            #expect(message.contains("was recovered from") && message.contains("keep the data directories"))
        }
        try await self.cluster.withClient([recovered]) { try await $0.execute("INSERT INTO t VALUES (8)") }
        #expect(!recovered.hasFailed)
    }

    private func expectRefusal(of node: Node) async throws {
        let error = await #expect(throws: DqliteNodeError.self) { try await node.node.waitUntilReady() }
        try #require(error?.message.contains("was recovered, but its old cluster still runs at") == true)
    }

    enum Mistake: CaseIterable {
        case usualCommand
        /// A fourth machine starts from the image of a member, and the members have yet to restart with its address.
        case image
        /// The cluster has replaced another voter since the node has stopped.
        case changedMembers
        case otherList, noList, twoRecoveries
    }

    @Test(arguments: Mistake.allCases.prefix(sized(2, full: 6)))
    func recoveredNodeRefusesBesideAWorkingCluster(mistake: Mistake) async throws {
        try await self.cluster.withMembers(4, running: 3) { _, addresses in
            .members(Array(addresses[..<3]))
        } _: { nodes in
            let addresses = nodes.map(\.configuration.address)
            try await self.fill(Array(nodes[..<3]))
            await nodes[0].stop()
            var (recovered, healthy) = (nodes[0], Array(nodes[1..<3]))
            if mistake == .image {
                try nodes[3].copyData(of: nodes[0])
                recovered = nodes[3]
            } else if mistake == .changedMembers {
                let cluster = DqliteCluster(members: [addresses[1]], logger: BackupSite.logger)
                try await cluster.remove(Founders.id(for: "\(addresses[0])"))
                try await nodes[3].restart { $0.start = .join([addresses[1]]) }
                try await self.cluster.waitForVoters(Array(nodes[1...]))
                await nodes[2].stop()
                healthy = [nodes[1], nodes[3]]
            }
            try await self.cluster.withClient(healthy) { try await $0.execute("INSERT INTO t VALUES (8)") }
            for _ in 0..<(mistake == .twoRecoveries ? 2 : 1) { try await self.recover(recovered) }
            try await recovered.restart {
                if mistake == .otherList { $0.start = .members([$0.address]) }
                if mistake == .noList { $0.start = .automatic }
                if mistake == .image { $0.start = .members(addresses) }
            }
            try await self.expectRefusal(of: recovered)

            // A supervisor starts it again while one of the others restarts.
            await healthy[1].stop()
            try await recovered.restart()
            try await self.expectRefusal(of: recovered)
            try await healthy[1].restart()
            try await self.cluster.withClient(healthy) { client async throws in
                #expect(try await self.cluster.rows(client) == [7, 8])
            }
            #expect(!healthy.contains { $0.hasFailed })

            for node in healthy { await node.stop() }
            try await recovered.restart()
            try await self.cluster.withClient([recovered]) { client async throws in
                #expect(try await self.cluster.rows(client) == [7])
            }
        }
    }

    @Test(.fullSizeOnly) func recoveredNodeBeginsBesideAMinority() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.fill(nodes)
            await nodes[2].stop()
            try await self.recover(nodes[0])
            try await nodes[0].restart()
            try await self.expectToGiveWay([nodes[1]], to: nodes[0])
        }
    }

    /// Without the file, the directory is one that release 0.9.0 has recovered.
    @Test(arguments: [(3, true), (3, false), (5, true)].prefix(sized(2, full: 3)))
    func runningClusterGivesWayToANodeThatHasServed(count: Int, hasFile: Bool) async throws {
        try await self.cluster.withMembers(count) { nodes in
            try await self.fill(nodes)
            let old = Array(nodes[1...])
            try await self.recover(nodes[0])
            if hasFile {
                for node in old { await node.stop() }
                try await nodes[0].restart()
                try await self.cluster.withClient([nodes[0]]) { try await $0.execute("UPDATE t SET n = 7") }
                await nodes[0].stop()
                for node in old { try await node.restart() }
            } else {
                try FileManager.default.removeItem(atPath: nodes[0].configuration.dataDirectory + "/recovered-from")
            }
            try await self.cluster.withClient(old) { try await $0.execute("INSERT INTO t VALUES (1)") }
            try await nodes[0].restart()
            try await self.expectToGiveWay(old, to: nodes[0])
            for node in old { try await node.restart(losesData: true) }
            try await self.cluster.waitForVoters(nodes)
            try await within(.seconds(20)) { try await !self.cluster.status(nodes).needsAttention }
            try await self.cluster.withClient(nodes) { client async throws in
                #expect(try await self.cluster.rows(client) == [7, 8])
            }
        }
    }

    @Test(arguments: sampled([false, true])) func oldNodesThatStartGiveWay(hasOtherList: Bool) async throws {
        try await self.cluster.withMembers { nodes in
            try await self.fill(nodes)
            for node in nodes { await node.stop() }
            try await self.recover(nodes[0])
            try await nodes[0].restart { if hasOtherList { $0.start = .members([$0.address]) } }
            _ = try await nodes[0].node.waitUntilReady()
            for node in nodes[1...] { try await node.restart() }
            try await self.expectToGiveWay(Array(nodes[1...]), to: nodes[0])
        }
    }

    /// The clone has a list of its own, and the address of a member that is down, but not its directory.
    @Test(.fullSizeOnly, arguments: [1, 3]) func cloneOnlyCausesAWarning(members: Int) async throws {
        try await self.cluster.withMembers(4, running: members) { index, addresses in
            members == 1 ? .bootstrap : .members(Array(addresses[..<3]))
        } _: { nodes in
            try await self.fill(Array(nodes[..<members]))
            let addresses = nodes.map(\.configuration.address)
            let (originals, clone) = (Array(nodes[..<min(members, 2)]), nodes[2])
            for node in [nodes[0], clone] { await node.stop() }
            if members > 1 { try FileManager.default.removeItem(atPath: clone.configuration.dataDirectory) }
            try clone.copyData(of: nodes[0])
            try await nodes[0].restart { $0.start = .members(Array(addresses[..<3])) }
            var configuration = clone.configuration
            configuration.id = nil
            try await DqliteNode(configuration: configuration, logger: BackupSite.logger).recover()
            try await clone.restart { ($0.start, $0.id) = (.members(Array(addresses[2...])), nil) }
            for restarts in [false, true] {
                for node in originals where restarts { try await node.restart() }
                try await within(.seconds(20)) {
                    let warnings = (try? await self.cluster.status(originals))?.members.flatMap(\.warnings) ?? []
                    return warnings.contains { $0.contains("another cluster runs at \(addresses[2])") }
                }
                try await Task.sleep(for: .seconds(5))
                #expect(!nodes.contains { $0.hasFailed })
            }
            #expect(originals.contains { $0.hasLogged("Rejected another node") })
            await clone.stop()
            for node in originals { try await within(.seconds(10)) { await node.node.report()?.foreignNodes == [] } }
        }
    }

    /// Two recoveries of one cluster, either from two members or from two copies of one directory. The nodes that
    /// serve have the smaller number. A recovery of their own cluster then still replaces them.
    @Test(arguments: [false, true].prefix(sized(1, full: 2)))
    func otherRecoveryOfTheSameClusterOnlyCausesAWarning(isCopy: Bool) async throws {
        try await self.cluster.withMembers { nodes in
            try await self.fill(nodes)
            for node in nodes { await node.stop() }
            if isCopy {
                try FileManager.default.removeItem(atPath: nodes[1].configuration.dataDirectory)
                try nodes[1].copyData(of: nodes[0])
            }
            var numbers: [UInt64] = []
            for node in nodes[..<2] {
                try await self.recover(node)
                try await node.restart()
                _ = try await node.node.waitUntilReady()
                numbers.append(try #require(await node.node.report()).clusterNumber)
                await node.stop()
            }
            let (stale, live) = numbers[0] > numbers[1] ? (nodes[0], nodes[1]) : (nodes[1], nodes[0])
            try await live.restart()
            try await nodes[2].restart(losesData: true)
            try await self.cluster.waitForVoters([live, nodes[2]])
            try await stale.restart()
            try await within(.seconds(20)) {
                await live.node.report()?.foreignNodes == ["\(stale.configuration.address)"] || live.hasFailed
            }
            try await Task.sleep(for: .seconds(3))
            try #require(!nodes.contains { $0.hasFailed })

            await stale.stop()
            try await self.recover(nodes[2])
            try await nodes[2].restart()
            try await self.expectToGiveWay([live], to: nodes[2])
        }
    }

    /// The old nodes have the address of the recovered one in their list, but it calls itself by another name.
    @Test func bothSidesWarnIfReplacedMachinesReturn() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.fill(nodes)
            for node in nodes { await node.stop() }
            try await self.recover(nodes[0])
            try await nodes[0].restart {
                let name = DqliteAddress.hostname("localhost", port: $0.address.port!)
                $0.advertisedAddress = name
                $0.start = .members([name])
            }
            _ = try await nodes[0].node.waitUntilReady()
            for node in nodes[1...] { try await node.restart() }
            for side in [[nodes[0]], Array(nodes[1...])] {
                try await within(.seconds(10)) {
                    let warnings = (try? await self.cluster.status(side))?.members.flatMap(\.warnings) ?? []
                    return warnings.contains { $0.contains("another cluster runs at") }
                }
            }
            #expect(await nodes[0].node.report()?.foreignNodes.isEmpty == false && !nodes.contains { $0.hasFailed })
            for node in nodes[1...] { await node.stop() }
            try await within(.seconds(20)) { try await !self.cluster.status([nodes[0]]).needsAttention }
        }
    }

    /// Its directory can have the only copy of the writes since the restore.
    @Test(.fullSizeOnly) func importedNodeStopsAndKeepsItsData() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.fill(nodes)
            for node in nodes { await node.stop() }
            let (directory, file) = (nodes[0].configuration.dataDirectory, nodes[0].configuration.dataDirectory + ".db")
            _ = try PlainSQLite.rows(in: file, "CREATE TABLE t (n)")
            try FileManager.default.removeItem(atPath: directory)
            _ = try await DqliteNode(configuration: nodes[0].configuration, logger: BackupSite.logger)
                .importDatabases([("test", file)])
            try await nodes[0].restart()
            _ = try await nodes[0].node.waitUntilReady()
            for node in nodes[1...] { try await node.restart() }
            let message = try #require(await nodes[0].failure()?.message)
            #expect(message.contains("keep the data directories of both") && !message.contains("away"))
        }
    }

    #if os(Linux)
        /// Runs nodes with one port at 127.0.0.1, 127.0.0.2, and so on.
        private func withNodes(
            _ count: Int, configure: (Int, inout DqliteNodeConfiguration) -> Void, _ body: ([Node]) async throws -> Void
        ) async throws {
            let port = LoopbackPort.unassigned()
            try await self.cluster.withMembers(count, running: 0) { nodes in
                for (index, node) in nodes.enumerated() {
                    try await node.restart {
                        ($0.address, $0.id) = (.hostname("127.0.0.\(index + 1)", port: port), UInt64(index + 1))
                        configure(index, &$0)
                    }
                }
                try await body(nodes)
            }
        }

        /// DNS first names an earlier address of the recovered node. With a count of 4, one node never gets an address.
        @Test(arguments: [4, 3].prefix(sized(1, full: 2)))
        func oldClusterGivesWayWhenDNSNamesTheRecoveredNode(count: Int) async throws {
            let hosts = Mutex(["127.0.0.1", "127.0.0.2", "127.0.0.3"])
            try await self.withNodes(3) { _, configuration in
                configuration.start = .membersNamed([.hostname("db", port: configuration.address.port!)], count: 3)
                configuration.discovery = DiscoverySettings(
                    resolve: { _ in hosts.withLock { $0 } }, settlingTime: .seconds(1))
            } _: { nodes in
                try await self.fill(nodes)
                for node in nodes { await node.stop() }
                try await self.recover(nodes[0])
                let port = try #require(nodes[0].configuration.address.port)
                for node in nodes {
                    try await node.restart {
                        if node === nodes[0] { $0.address = .hostname("127.0.0.4", port: port) }
                        $0.start = .membersNamed([.hostname("db", port: port)], count: count)
                    }
                    _ = try await node.node.waitUntilReady()
                }
                try await self.cluster.withClient(Array(nodes[1...])) { try await $0.execute("DELETE FROM t") }
                hosts.withLock { $0[0] = "127.0.0.4" }
                try await self.expectToGiveWay(Array(nodes[1...]), to: nodes[0])
            }
        }

        /// A single node has a new address. Its DNS still returns the old one, which a clone has taken.
        @Test(.fullSizeOnly) func outdatedAnswerOfDNSIsNotTheSameList() async throws {
            try await self.withNodes(1) { _, configuration in
                configuration.start = .membersNamed([.hostname("db", port: configuration.address.port!)], count: 1)
                configuration.discovery = DiscoverySettings(resolve: { _ in ["127.0.0.1"] }, settlingTime: .seconds(1))
            } _: { nodes in
                try await self.fill(nodes)
                await nodes[0].stop()
                var configuration = nodes[0].configuration
                configuration.dataDirectory += "-clone"
                let clone = Node(configuration)
                try clone.copyData(of: nodes[0])
                try await self.recover(clone)
                clone.start()
                _ = try? await clone.node.waitUntilReady()
                try? await nodes[0].restart { $0.address = .hostname("127.0.0.2", port: configuration.address.port!) }
                try? await Task.sleep(for: .seconds(5))
                #expect(await nodes[0].node.report()?.foreignNodes == ["\(configuration.address)"])
                #expect(!nodes[0].hasFailed && !clone.hasFailed)
                await clone.stop()
            }
        }

        /// The clone has the same names in its own DNS. It has the second name, and the third IP address.
        @Test func cloneWithTheSameNamesOnlyCausesAWarning() async throws {
            for host in 1...3 {
                HostResolver.shared.replaceLookup(of: "n\(host).invalid") { _ in
                    [try SocketAddress(ipAddress: "127.0.0.\(host)", port: 0)]
                }
            }
            try await self.withNodes(3) { index, configuration in
                let names = (1...3).map { DqliteAddress.hostname("n\($0).invalid", port: configuration.address.port!) }
                (configuration.start, configuration.advertisedAddress) = (.members(names), names[index])
            } _: { nodes in
                try await self.fill(nodes)
                try await self.recover(nodes[2])
                try await nodes[2].restart { $0.advertisedAddress = nodes[1].configuration.advertisedAddress }
                try await Task.sleep(for: .seconds(6))
                try #require(!nodes.contains { $0.hasFailed })
                let warnings = try await self.cluster.status([nodes[0]]).members.flatMap(\.warnings)
                #expect(warnings.contains { $0.contains("another cluster runs at n3.invalid") })
            }
        }

        /// The third node first waits to be added, and then has a cluster of its own.
        @Test func statusAsksEveryAddressOfAName() async throws {
            HostResolver.shared.replaceLookup(of: "all.invalid") { _ in
                try (1...4).map { try SocketAddress(ipAddress: "127.0.0.\($0)", port: 0) }
            }
            try await self.withNodes(3) { index, configuration in
                let first = DqliteAddress.hostname("127.0.0.1", port: configuration.address.port!)
                configuration.start = [.bootstrap, .join([first]), .wait][index]
            } _: { nodes in
                try await self.cluster.waitForVoters(Array(nodes[..<2]))
                let port = try #require(nodes[0].configuration.address.port)
                let named = DqliteCluster(members: [.hostname("all.invalid", port: port)], logger: BackupSite.logger)
                _ = try await nodes[2].node.waitUntilReady()
                let status = try await named.statusWithLeader()
                #expect(status.isHealthy && status.needsAttention && status.unjoinedNodes == ["127.0.0.3:\(port)"])
                try await nodes[2].restart(losesData: true) { $0.start = .bootstrap }
                _ = try await nodes[2].node.waitUntilReady()
                let error = await #expect(throws: DqliteError.self) { try await named.status() }
                #expect(error?.message?.contains("127.0.0.1:\(port) and 127.0.0.3:\(port) belong to different") == true)
                await nodes[2].stop()
                #expect(try await !named.status().needsAttention)
            }
        }
    #endif
}

extension LostDataTests.Member {
    func hasLogged(_ text: String) -> Bool { self.log.events.withLock { $0.contains { $0.message.hasPrefix(text) } } }

    var hasFailed: Bool { self.hasLogged("The node has failed") }
}

/// Waits until a condition holds, and fails the test if that takes too long.
func within(
    _ limit: Duration, sourceLocation: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool
) async throws {
    let end = ContinuousClock.now + limit
    while try await !condition() {
        try #require(ContinuousClock.now < end, "the condition does not hold in time", sourceLocation: sourceLocation)
        try await Task.sleep(for: .milliseconds(200))
    }
}
