import DqliteClient
import DqliteLog
import DqliteTesting
import Logging
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct LaggingFollowerTests {
    /// A nearly full disk has space for the log's next file, but not for a larger one.
    @Test(arguments: [60_000, 400_000])
    func catchesUpInFilesOfUsualSize(rowSize: Int) async throws {
        let (segmentSize, logger) = (1 << 20, RecordedCluster.logger)
        try await DqliteTestCluster.with(logger: logger) {
            $0.storage.logSegmentSize = segmentSize
        } _: { nodes in
            let follower = try await nodes.leader() % 3 + 1
            let log = try #require(nodes.node(follower)?.member.withLock { $0?.log })
            log.limitAllocations { $0 <= segmentSize }
            let configuration = DqliteClientConfiguration(seeds: nodes.addresses, database: "test")
            try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                try await client.execute("CREATE TABLE t (a)")
                nodes.pause(follower)
                for _ in 0..<6 * segmentSize / rowSize {
                    try await client.execute("INSERT INTO t VALUES (randomblob(\(rowSize)))")
                }
            }
            nodes.resume(follower)
            try await nodes.waitUntilEqual()
            #expect(log.space.failure == nil)
        }
    }
}
