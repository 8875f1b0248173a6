import DqliteClient
import DqliteFiles
import Foundation
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests what a node does after a failure, and what it says while it waits (rule 79).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct OutageTests {
    private let cluster = LostDataTests()

    @Test func everyPairOfFailuresHasOneReaction() {
        let causes: [DqliteNodeError.Cause] = [.noSpace, .database, .other, .damage("log"), .newerFormat]
        let (wait, stop, replace) = (
            DqliteNodeError.Reaction.waitForSpace, DqliteNodeError.Reaction.stop,
            DqliteNodeError.Reaction.replaceData(problem: "log")
        )
        let errors = causes.map { DqliteNodeError(.engine, "", cause: $0) }
        #expect(
            errors.map { first in errors.map { $0.after(first).reaction } } == [
                [wait, stop, stop, replace, stop],
                [stop, stop, stop, replace, stop],
                [stop, stop, stop, replace, stop],
                [replace, replace, replace, replace, stop],
                [stop, stop, stop, stop, stop],
            ])
    }

    private func page(_ path: String, at port: Int) async throws -> String {
        try await PrintedCluster.http(port: port, "GET \(path) HTTP/1.1")
    }

    @Test func nodesThatWaitForSpaceSaySo() async throws {
        try await self.cluster.withMembers { nodes in
            let port = LoopbackPort.unassigned()
            try await nodes[0].restart { $0.httpAddress = .hostname("127.0.0.1", port: port) }
            try await self.cluster.waitForVoters(nodes)
            let full = DqliteNodeError(.engine, FileError(.write, file: "segment", code: ENOSPC))
            var (status, readiness, metrics) = (try await self.cluster.status(nodes), "", "")
            try await BackupSite.wait {
                for node in nodes { node.node.member.withLock { $0 }?.state.fail(full) }
                status = (try? await self.cluster.status(nodes)) ?? status
                (readiness, metrics) = try await (self.page("/readyz", at: port), self.page("/metrics", at: port))
                return status.members.allSatisfy { $0.problem?.contains("waits for disk space") == true }
                    && nodes[0].node.status == nil
            }
            #expect(status.members.allSatisfy { $0.health == .failing && $0.freeDiskSpace != nil })
            #expect(
                status.summary.contains("Free some disk space")
                    && status.members.allSatisfy { status.summary.contains($0.address) })
            #expect(readiness.contains(" 503 ") && readiness.contains("waits for disk space"))
            #expect(
                metrics.contains("\ndqlite_node_has_problem 1\n") && metrics.contains("\ndqlite_node_disk_free_bytes "))
            #expect(!metrics.contains("\ndqlite_node_databases "))
            try await self.cluster.withClient(nodes) { try await $0.execute("CREATE TABLE t (n)") }
        }
    }

    @Test func nodeThatWaitsForARepairSaysSo() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.cluster.waitForVoters(nodes)
            for node in nodes.prefix(2) { await node.stop() }
            // The last node may just have got the leadership, and not serve yet. The first one would then be repaired.
            try await BackupSite.wait { nodes[2].node.status.map { $0.leader == nil } == true }
            try Data("damaged".utf8).write(to: URL(filePath: nodes[0].configuration.dataDirectory + "/identity"))
            try await nodes[0].restart()
            try await BackupSite.wait {
                try await self.cluster.status(nodes).members.contains {
                    $0.problem?.contains("identity is damaged") == true
                }
            }
            let error = await #expect(throws: DqliteError.self) { try await self.cluster.status([nodes[0]]) }
            #expect(error?.message?.contains("it waits for a leader") == true)
        }
    }
}
