import DqliteEngine
import DqliteTesting
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A backup is checked with the definitions that have built its own indexes (rule 67).
@Suite(.exclusive, .timeLimit(.minutes(4))) struct DefinitionBackupTests {
    @Test func laterChangesOfTheRecordDoNotAffectTheCheck() async throws {
        try await SampleDefinitions.withNode { cluster in
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: SampleDefinitions.schema) == "")
            }
            try await cluster.restart(1, version: 2)
            let node = try #require(cluster.node(1))
            let member = try #require(node.member.withLock { $0 })
            let clients = try #require(node.clients.withLock { $0 })
            let storage = FakeStorage()
            let saver = DatabaseSaver(
                cluster: clients.cluster, dumps: clients.dumps, storage: storage, engines: member.engines,
                logger: BackupSite.logger)
            // Each change falls between the moment of a copy and its check.
            for (version, change) in [(1, "REINDEX"), (2, "DROP TABLE folded; DROP TABLE collated")] {
                try await clients.cluster.catchUp()
                let copy = try await withCheckedThrowingContinuation { continuation in
                    clients.storage.copy(database: "test") { continuation.resume(with: $0) }
                }
                #expect(copy.definitions.has(DefinitionKey(.function, "fold")) == (version == 2))
                storage.dump.withLock { $0 = .success(copy) }
                try await cluster.withClient { client throws in #expect(try await client.failure(of: change) == "") }
                try await withTemporaryDirectoryAsync { folder in
                    try await saver.save(database: "test", to: folder + "/copy")
                    let plain = try PlainDefinitions(path: folder + "/copy", version: version)
                    #expect(plain.run("PRAGMA integrity_check; SELECT count(*) FROM folded").rows == ["ok", "200"])
                }
            }
        }
    }
}
