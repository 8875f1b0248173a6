import DqliteClient
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A node in repair waits for the cluster to which its old files belong (rule 45).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(3))) struct FormerClusterTests {
    private typealias Node = LostDataTests.Member

    private let cluster = LostDataTests()

    /// Writes a row, and stops the nodes. The first node then loses its disk, and the others begin a repair.
    private func loseFirstNode(of nodes: [Node], damagesIdentity: Bool = false) async throws {
        for node in nodes { _ = try await node.node.waitUntilReady() }
        try await self.cluster.withClient(nodes) { _ = try await $0.execute("CREATE TABLE t AS SELECT 7 AS n") }
        try await self.cluster.waitForVoters(nodes)
        for node in nodes { await node.stop() }
        for node in nodes.dropFirst() {
            let directory = try DataDirectory(path: node.configuration.dataDirectory)
            if damagesIdentity { try Data().write(to: URL(filePath: directory.identityPath)) }
            try directory.setAside(Damage(problem: ""))
            directory.unlock()
        }
        for node in nodes {
            node.log.events.withLock { $0 = [] }
            try await node.restart(losesData: node === nodes[0])
        }
    }

    private static func hasLogged(_ text: String, _ log: RecordedLog) -> Bool {
        log.events.withLock { $0.contains { "\($0.message) \($0.metadata)".contains(text) } }
    }

    /// Waits until each node says that it waits because of a repair, and fails if one of them has joined a cluster.
    private func expectWaiting(_ nodes: [Node]) async throws {
        while !nodes.allSatisfy({ Self.hasLogged("is being repaired", $0.log) }) {
            try #require(nodes.allSatisfy { $0.node.status?.servers.isEmpty ?? true })
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    @Test(arguments: [false, true]) func nodesInRepairFormNoCluster(damagesIdentity: Bool) async throws {
        try await self.cluster.withMembers { nodes in
            try await self.loseFirstNode(of: nodes, damagesIdentity: damagesIdentity)
            try await self.expectWaiting(nodes)
        }
    }

    @Test(arguments: [false, true]) func nodeInRepairJoinsNoOtherCluster(damagesIdentity: Bool) async throws {
        try await self.cluster.withMembers(2) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]])
        } _: { nodes in
            try await self.loseFirstNode(of: nodes, damagesIdentity: damagesIdentity)
            try await self.expectWaiting([nodes[1]])
            #expect(nodes[0].node.status?.servers.count == 1)
        }
    }

    /// Release 0.3.0 lets a node in repair join any cluster. An import or a recovery also gives it another one.
    @Test(arguments: [[], ["identity"], ["log"], ["identity", "log"]])
    func filesOfAnotherClusterAreKept(missing: [String]) async throws {
        try await withTemporaryDirectoryAsync { path in
            let files = FileManager.default
            try await withNode(in: path + "/old") { node in
                _ = try await node.opened { try await $0.exec(RepairCluster.fill) }
            }
            try await withNode(in: path + "/new") { _ in }
            for name in missing { try files.removeItem(atPath: "\(path)/old/\(name)") }
            try files.moveItem(atPath: path + "/old", toPath: path + "/new/damaged")
            try await withNode(in: path + "/new") { _ in
                while files.fileExists(atPath: path + "/new/damaged") { try await Task.sleep(for: .milliseconds(10)) }
            }
            #expect(
                try PlainSQLite.rows(in: path + "/new/differing-1/databases/test", "SELECT count(*) FROM t") == ["2000"]
            )
        }
    }
}
