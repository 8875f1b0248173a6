import DqliteClient
import DqliteProtocol
import DqliteTesting
import Foundation
import TestTraits
import Testing

@testable import DqliteNode

/// Each node has a symbolic link for its backup directory, so a test can let them share one or not.
@Suite(.exclusive, .timeLimit(.minutes(10))) struct SharedDirectoryTests {
    private func failures(in cluster: DqliteTestCluster) async throws -> [Bool] {
        let status = try await DqliteCluster(members: cluster.addresses, logger: BackupSite.logger).status()
        var failures: [Bool] = []
        for (id, member) in zip(cluster.ids, status.members) {
            let report = try #require(await cluster.node(id)?.report())
            failures.append(report.continuousBackup?.error.contains("all nodes must share it") == true)
            #expect(member.warnings.contains { $0.contains("all nodes must share it") } == failures.last)
        }
        #expect(status.needsAttention == failures.contains(true))
        return failures
    }

    @Test(.enabled(if: isTimeSimulated, "it waits for minutes"))
    func directoryThatIsNotSharedCountsAsFailed() async throws {
        try await BackupSite.with { site in
            let files = FileManager.default
            for folder in ["/shared", "/local"] {
                try files.createDirectory(atPath: site.path + folder, withIntermediateDirectories: false)
            }
            for id in 1...3 {
                try files.createSymbolicLink(
                    atPath: site.path + "/\(id)", withDestinationPath: id == 3 ? "local" : "shared")
            }
            try await site.withCluster { node in
                node.continuousBackup.storage = DqliteBackupDirectory(site.path + "/\(node.id ?? 0)")
            } _: { cluster, client in
                try #require(try await cluster.leader() == 1)
                try await client.write(1...1)
                try await Task.sleep(for: .seconds(50))
                #expect(try await self.failures(in: cluster) == [false, false, false])
                try await Task.sleep(for: .seconds(25))
                #expect(try await self.failures(in: cluster) == [false, false, true])

                // This leader has nothing to store.
                try await cluster.node(1)?.transferLeadership(to: 2)
                try files.removeItem(atPath: site.path + "/3")
                try files.createSymbolicLink(atPath: site.path + "/3", withDestinationPath: "shared")
                try await Task.sleep(for: .seconds(75))
                #expect(try await self.failures(in: cluster) == [false, false, false])
            }
        }
    }
}
