import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the commands that follow the loss of a cluster.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(3))) struct LastResortTests {
    private static let table: String = "CREATE TABLE t AS SELECT 4711 AS n"

    private func sql(_ sql: String, in database: String, on node: ChildProcess) async throws -> String {
        let result = try await Tool.run(["sql", "--members", "\(node.address)", database, sql])
        try #require(result.status == 0, "\(result)")
        return result.output
    }

    @Test func recoveryNamesDamageBeforeItChangesAnything() async throws {
        try await StoppedNode.with(imported: Self.table, logged: []) { node in
            try await Tool.withNode(in: node.path) { _ = try await self.sql(Self.table, in: "other", on: $0) }
            try node.flip(page: 2)
            let before = try RecordedCluster.files(in: node.directory)
            let command: [String] = ["recover", "--data-dir", node.directory]
            let refused = try await Tool.run(command)
            #expect(refused.status == 1 && refused.errors.contains(node.file), "\(refused)")
            let isUnchanged: Bool = try RecordedCluster.files(in: node.directory) == before
            #expect(isUnchanged)
            let accepted = try await Tool.run(command + ["--accept-damage"])
            #expect(accepted.status == 0 && accepted.errors.contains(node.file), "\(accepted)")
            try await Tool.withNode(in: node.path) { process async throws in
                #expect(
                    try await self.sql("UPDATE t SET n = n + 1 RETURNING n", in: "other", on: process).contains("4712"))
            }
        }
    }
}
