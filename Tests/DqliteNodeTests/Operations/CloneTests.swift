import DqliteClient
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests copies of data directories, and nodes that have really moved (rule 75).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct CloneTests {
    private typealias Nodes = [LostDataTests.Member]
    private let cluster = LostDataTests()

    /// Runs a cluster with one row, and copies its directories to as many nodes with other addresses.
    private func withCopies(_ count: Int, _ body: (_ originals: Nodes, _ copies: Nodes) async throws -> Void)
        async throws
    {
        try await self.cluster.withMembers(2 * count, running: 0) { index, addresses in
            .members(Array(index < count ? addresses[..<count] : addresses[count...]))
        } _: { nodes in
            let (originals, copies) = (Array(nodes[..<count]), Array(nodes[count...]))
            for node in originals { try await node.restart { $0.storage.logSegmentSize = 1 << 20 } }
            try await self.cluster.withClient(originals) { try await $0.execute("CREATE TABLE t AS SELECT 7 AS n") }
            try await self.cluster.waitForVoters(originals)
            for (copy, original) in zip(copies, originals) { try copy.copyData(of: original) }
            try await body(originals, copies)
        }
    }

    private func expectRefusal(of copy: LostDataTests.Member, naming original: LostDataTests.Member) async {
        let message = await copy.failure()?.message ?? ""
        #expect(
            message.contains("beside its original at \(original.configuration.address)") && message.contains("recover"))
    }

    @Test func copyNeverTakesThePlaceOfItsOriginal() async throws {
        try await self.withCopies(3) { originals, copies in
            // Neither a new ID of the directory nor a repair makes the copy another node.
            try FileManager.default.removeItem(atPath: copies[2].configuration.dataDirectory + "/log")
            for (position, (copy, original)) in zip(copies, originals).enumerated() {
                try await copy.restart { $0.isRestored = position == 1 }
                await self.expectRefusal(of: copy, naming: original)
            }
            let warnings = try await self.cluster.status(originals).members.flatMap(\.warnings).joined()
            #expect(copies.prefix(2).allSatisfy { warnings.contains("has run at \($0.configuration.address)") })
            for (copy, original) in zip(copies, originals) {
                await original.stop()
                try await copy.restart()
                await self.expectRefusal(of: copy, naming: original)
                try await original.restart()
            }

            try await DqliteNode(configuration: copies[0].configuration, logger: BackupSite.logger).recover()
            for copy in copies { try await copy.restart(losesData: copy !== copies[0]) { $0.isRestored = false } }
            try await self.cluster.waitForVoters(copies)
            try await self.cluster.withClient(copies) { client async throws in
                #expect(try await client.value("DELETE FROM t RETURNING n", as: Int.self) == 7)
            }
            try await self.cluster.withClient(originals) { client async throws in
                #expect(try await self.cluster.rows(client) == [7])
            }
            #expect(try await self.cluster.status(originals).members.flatMap(\.warnings) == [])
        }
    }

    @Test func copyWithAnotherSecretIsNotToldToChangeIt() async throws {
        try await self.withCopies(1) { originals, copies in
            try await copies[0].restart { $0.secret = Array("the secret of another cluster".utf8) }
            await self.expectRefusal(of: copies[0], naming: originals[0])
        }
    }

    @Test func copyEndsWhenItsOriginalReturnsToItsPlace() async throws {
        try await self.withCopies(3) { originals, copies in
            for node in originals { await node.stop() }
            try await copies[0].restart()
            try await BackupSite.wait { copies[0].node.status != nil }
            try await originals[0].restart()
            await self.expectRefusal(of: copies[0], naming: originals[0])
        }
    }

    @Test func bothWarnIfTheCopyHasStartedFirst() async throws {
        try await self.withCopies(1) { originals, copies in
            await originals[0].stop()
            try await copies[0].restart()
            try await BackupSite.wait {
                copies[0].node.status?.servers.first?.address == copies[0].configuration.address
            }
            try await originals[0].restart()
            for nodes in [originals, copies] {
                try await BackupSite.wait { (try? await self.cluster.status(nodes))?.members[0].warnings.count == 1 }
            }
        }
    }

    @Test(arguments: [nil, "the secret of another cluster"])
    func movedClusterIgnoresAnotherOneAtItsOldAddresses(secret: String?) async throws {
        try await self.withCopies(3) { old, moved in
            for node in old { await node.stop() }
            for node in old { try await node.restart(losesData: true) { $0.secret = secret.map { Array($0.utf8) } } }
            try await self.cluster.waitForVoters(old)
            for node in moved { try await node.restart() }
            try await BackupSite.wait {
                moved.allSatisfy {
                    Set($0.node.status?.servers.map(\.address) ?? []) == Set(moved.map(\.configuration.address))
                }
            }
            try await self.cluster.withClient(moved) { client async throws in
                #expect(try await self.cluster.rows(client) == [7])
            }
            #expect(try await self.cluster.status(old).isHealthy)
        }
    }

    @Test(arguments: [
        ("metadata1", "C dqlite"), ("databases.txt", "dqlite import --all"), ("history-1-a", "continuous"),
        ("shop.db", ""),
    ])
    func newNodeNoticesOtherData(file: String, advice: String) async throws {
        try await self.cluster.withMembers(1, running: 0) { nodes in
            let path = nodes[0].configuration.dataDirectory
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
            try Data([1]).write(to: URL(filePath: path + "/" + file))
            nodes[0].start()
            if advice.isEmpty {
                _ = try await nodes[0].node.waitUntilReady()
                #expect(nodes[0].log.events.withLock { $0.contains { $0.metadata["files"]?.description == file } })
            } else {
                #expect(await nodes[0].failure()?.message.contains(advice) == true)
                #expect(try FileManager.default.contentsOfDirectory(atPath: path) == [file])
            }
        }
    }
}
