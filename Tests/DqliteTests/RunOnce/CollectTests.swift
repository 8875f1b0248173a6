import Dqlite
import DqliteTesting
import Foundation
import Synchronization
import TestTraits
import Testing

/// A call that returns all rows at once survives the failure of its node, and a loop can be repeated (rule 82).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct CollectTests {
    /// The result is much larger than its window, so most of it is still on the node when the query returns.
    private static let wide: DqliteQuery =
        "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 400) SELECT n, zeroblob(9000) FROM s"

    @Test(arguments: [false, true]) func collectStartsAgainButALoopFails(isPlanned: Bool) async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            try await turns.withClient { client async throws in
                let leader = try await turns.cluster.leader()
                let (rows, values) = (
                    try await client.query(Self.wide), try await client.values(Self.wide, as: Int.self)
                )
                let late = try await client.query(Self.wide, options: DqliteCallOptions(timeout: .seconds(1)))
                var loop = try await client.query(Self.wide).makeAsyncIterator()
                _ = try await loop.next()
                if isPlanned { await turns.cluster.stop(leader) } else { turns.cluster.kill(leader) }

                #expect(try await rows.collect().map { try $0.decode(Int.self) } == Array(1...400))
                #expect(try await values.collect() == Array(1...400))
                let error = await #expect(throws: DqliteError.self) { while try await loop.next() != nil {} }
                #expect(error?.outcome == .notCommitted && error?.canBeRetried == true, "\(error as Any)")
                // A timeout in the options covers all attempts.
                try await Task.sleep(for: .seconds(1))
                await #expect(throws: DqliteError.self) { try await late.collect() }
            }
        }
    }

    @Test func singleRowAndLocalReadStartAgain() async throws {
        let victim = Mutex<(@Sendable () -> Void)?>(nil)
        let crash = DqliteFunction("crash") { (_: Int) in
            usleep(50_000)
            victim.withLock { $0.take() }?()
            return 0
        }
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { $0.node.functions = [crash] }
        try await TurnCluster.with("CREATE TABLE t (n)", configure: configure) { turns in
            let (cluster, reader) = (turns.cluster, turns.followerIDs[0])
            var settings = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            settings.preferredReader = cluster.addresses[Int(reader) - 1]
            settings.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) { client in
                let values = try await client.reading(.local).values(Self.wide, as: Int.self)
                cluster.kill(reader)
                #expect(try await values.collect() == Array(1...400))
                try await cluster.start(reader)

                // The row fills a part of its own, so it arrives before the node knows that it is the only one.
                let leader = try await cluster.leader()
                victim.withLock { $0 = { cluster.kill(leader) } }
                let one: DqliteQuery = "SELECT 7, zeroblob(100000) UNION ALL SELECT 8, 0 WHERE crash(1)"
                #expect(try await client.value(one, as: Int.self) == 7)
                #expect(!cluster.ids.contains(leader))
            }
        }
    }

    @Test func writeThatReturnsRowsDoesNotStartAgain() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            let leader = try await turns.cluster.leader()
            let rows = try await turns.follower.query(
                "INSERT INTO t SELECT n FROM (\(Self.wide)) RETURNING n, zeroblob(9000)")
            turns.cluster.kill(leader)
            let error = await #expect(throws: DqliteError.self) { try await rows.collect() }
            #expect(error?.outcome == .committed)
            #expect(try await turns.follower.numbers() == Array(1...400))
        }
    }
}
