import DqliteProtocol
import DqliteRaft
import Foundation
import NodeProcess
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Starts and recovers the data directories of earlier releases.
@Suite(.exclusive, .blocking, .serialized, .timeLimit(.minutes(2)))
struct ReleasedClusterTests {
    @Test(
        arguments: RecordedCluster.releases,
        ["cluster-killed"] + sized([], full: ["single-stopped", "single-killed", "cluster-stopped", "snapshot"]))
    func nodesStartWithAllRows(release: String, name: String) async throws {
        try await RecordedCluster.with(release, name) { cluster in
            try await cluster.run(cluster.ids.reversed()) { try await cluster.checkRows(on: $0) }
            try await cluster.run(cluster.ids) { try await cluster.checkRows(on: $0) }
        }
    }

    /// Only node 1 has a transaction and a new member that were not committed. The first leader decides about them.
    @Test(arguments: sampled(RecordedCluster.releases), [1, 2] as [UInt64])
    func nodesStartInAnyOrder(release: String, leader: UInt64) async throws {
        try await RecordedCluster.with(release, "cluster-killed") { cluster in
            try await cluster.run([3, leader]) { first in
                try await cluster.checkRows(on: first)
                try await cluster.run([5, 4, 3 - leader]) { others in
                    let nodes = first + others
                    try await cluster.checkRows(on: nodes)
                    let rows = try await cluster.query("SELECT value FROM scratch", on: nodes)
                    #expect(rows == (leader == 1 ? [.text("uncommitted")] : []))
                    let roles: [DqliteRole] =
                        [.voter, .voter, .voter, .standby, .spare] + (leader == 1 ? [.spare] : [])
                    for node in nodes where node.status?.id != 5 { #expect(node.status?.servers.map(\.role) == roles) }
                }
            }
        }
    }

    @Test(arguments: sampled(RecordedCluster.releases))
    func memberReturnsAfterLosingItsData(release: String) async throws {
        try await RecordedCluster.with(release, "cluster-stopped") { cluster in
            try FileManager.default.removeItem(atPath: cluster.directory(3))
            try await cluster.run(cluster.ids) { try await cluster.checkRows(on: $0) }
        }
    }

    @Test(arguments: sampled(RecordedCluster.releases), ["cluster-killed", "snapshot"])
    func inspectionChangesNothing(release: String, name: String) async throws {
        try await RecordedCluster.with(release, name) { cluster in
            let before = try RecordedCluster.files(in: cluster.path)
            #expect(before.keys.contains("3/installing/record") == (name == "snapshot"))
            for (id, address) in cluster.addresses {
                let result = try await Tool.run(["inspect", "--data-dir", cluster.directory(id)])
                #expect(result.output.hasPrefix("node:        \(id) at \(address)\n"), "\(result.errors)")
                #expect(result.output.contains("\n  1 at ") == (id != 5))
            }
            let isUnchanged = try RecordedCluster.files(in: cluster.path) == before
            #expect(isUnchanged)
        }
    }

    @Test(arguments: sampled(RecordedCluster.releases), [false, true])
    func programRecoversOneNode(release: String, listsCluster: Bool) async throws {
        try await RecordedCluster.with(release, "cluster-killed") { cluster in
            var cluster = cluster
            cluster.joins = false
            let (path, own) = (cluster.directory(2), "2@\(try #require(cluster.addresses[2]))")
            let recover = ["recover", "--data-dir", path]
            #expect(try await Tool.run(recover + ["--id", "1"]).errors.contains("belongs to node 2"))
            let missing = try await Tool.run(recover + ["--id", "2", "--cluster", "1@127.0.0.1:1"])
            #expect(missing.status == 64 && missing.errors.contains("do not include this node"))
            let result = try await Tool.run(recover + (listsCluster ? ["--cluster", own] : []))
            let line = listsCluster ? "a member of the cluster \(own).\n" : "the only member of a new cluster.\n"
            #expect(result.output.hasPrefix("Node 2 in \(path) is now " + line), "\(result.errors)")
            try await cluster.run([2]) { try await cluster.checkRows(on: $0) }
        }
    }

    enum OtherDirectory: CaseIterable { case empty, copy, recoveredCopy }

    /// A member of the first recovered cluster must not be accepted by the second, whose entries differ.
    @Test func eachRecoveryCreatesAnotherCluster() async throws {
        try await RecordedCluster.with("5f52dc9", "cluster-stopped") { cluster in
            let servers = try [1, 2].map { DqliteServer(id: $0, address: try #require(cluster.addresses[$0])) }
            let (path, backup) = (cluster.directory(1), cluster.path + "/backup")
            try FileManager.default.copyItem(atPath: path, toPath: backup)
            try await cluster.node(1).recover(servers: servers)
            let first = try DirectoryReport(dataDirectory: path).cluster
            try FileManager.default.removeItem(atPath: path)
            try FileManager.default.moveItem(atPath: backup, toPath: path)
            try await cluster.node(1).recover(servers: servers)
            #expect(try DirectoryReport(dataDirectory: path).cluster != first)
        }
    }

    @Test(arguments: OtherDirectory.allCases)
    func recoveredClusterHasTheGivenServers(other: OtherDirectory) async throws {
        try await RecordedCluster.with("0c15650", "cluster-stopped") { cluster in
            var cluster = cluster
            cluster.joins = false
            let servers = try [1, 2].map { DqliteServer(id: $0, address: try #require(cluster.addresses[$0])) }
            try await cluster.node(1).recover(servers: servers)
            try FileManager.default.removeItem(atPath: cluster.directory(2))
            if other == .copy || other == .recoveredCopy {
                try FileManager.default.copyItem(atPath: cluster.directory(1), toPath: cluster.directory(2))
                try FileManager.default.removeItem(atPath: cluster.directory(2) + "/identity")
            }
            if other == .recoveredCopy { try await cluster.node(2).recover(servers: servers) }
            try await cluster.run([1, 2]) { nodes in
                try await cluster.checkRows(on: nodes)
                #expect(nodes.allSatisfy { $0.status?.servers == servers })
                // Once the voters are bound, a lost directory can no longer vote.
                let members = nodes.compactMap { node in node.member.withLock { $0 } }
                let directories: [DirectoryID?] = members.map { $0.greeter.node.directory }
                #expect(directories.count == 2)
                try await RecordedCluster.wait {
                    members.allSatisfy { $0.driver.view.configuration.servers.map(\.directory) == directories }
                }
            }
        }
    }
}
