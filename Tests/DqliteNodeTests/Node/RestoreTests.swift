import DqliteClient
import DqliteNode
import Foundation
import Logging
import NIOCore
import Synchronization
import TestTraits
import Testing

/// Whether a node is disconnected from the others.
private final class Partition: Sendable {
    let isActive = Atomic(false)
}

/// Closes an accepted connection when it receives bytes during a partition.
private final class PartitionHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let partition: Partition

    init(_ partition: Partition) { self.partition = partition }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if self.partition.isActive.load(ordering: .relaxed) { return context.close(promise: nil) }
        context.fireChannelRead(data)
    }
}

/// Tests real nodes whose data directory is restored from an old copy.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct RestoreTests {
    private typealias Member = LostDataTests.Member
    private let nodes = LostDataTests()

    /// Repeats a statement until it succeeds, because a change of the leader can leave its outcome unknown.
    private func execute(_ sql: DqliteQuery, _ client: DqliteClient) async throws {
        while (try? await client.execute(sql)) == nil { try await Task.sleep(for: .milliseconds(10)) }
    }

    private func hasReportedRestore(_ member: Member, of id: UInt64) -> Bool {
        member.log.events.withLock { events in
            events.contains {
                $0.message.contains("restored from an old copy") && $0.metadata["dqlite.peer"] == "\(id)"
            }
        }
    }

    /// Only two nodes have row 2. One of them is down, and the other one is restored. If the third node has been
    /// running, it exposes the restored one. Otherwise, only the setting does.
    @Test(arguments: sampled([false, true])) func restoredNodeDoesNotElectLaggingVoter(usesSetting: Bool) async throws {
        try await self.nodes.withMembers { members in
            let (absent, restored, lagging) = (members[0], members[1], members[2])
            let path = restored.configuration.dataDirectory
            try await self.nodes.withClient(members) { client in
                try await self.execute("CREATE TABLE IF NOT EXISTS t (n INTEGER PRIMARY KEY)", client)
                try await self.nodes.waitForVoters(members)
                let id = try #require(restored.node.status?.id)
                await restored.stop()
                try FileManager.default.copyItem(atPath: path, toPath: path + ".copy")
                try await restored.restart()
                // Without the third node, the leader knows that both others have stored row 1.
                await lagging.stop()
                try await self.execute("INSERT OR IGNORE INTO t VALUES (1)", client)
                let partition = Partition()
                try await lagging.restart { configuration in
                    configuration.acceptedChannelInitializer = {
                        try $0.pipeline.syncOperations.addHandler(PartitionHandler(partition))
                    }
                }
                try await self.nodes.waitForVoters(members)
                partition.isActive.store(true, ordering: .relaxed)
                try await self.execute("INSERT OR IGNORE INTO t VALUES (2)", client)
                #expect(members.allSatisfy { !self.hasReportedRestore($0, of: id) })

                await absent.stop()
                await restored.stop()
                try FileManager.default.removeItem(atPath: path)
                try FileManager.default.moveItem(atPath: path + ".copy", toPath: path)
                partition.isActive.store(false, ordering: .relaxed)
                if usesSetting { try await lagging.restart() }
                try await restored.restart { $0.isRestored = usesSetting }
                if usesSetting {
                    // The lagging node starts an election within two election timeouts.
                    let start = ContinuousClock.now
                    while ContinuousClock.now - start < lagging.configuration.consensus.electionTimeout * 3 {
                        try #require(lagging.node.status?.isServing != true)
                        try await Task.sleep(for: .milliseconds(20))
                    }
                } else {
                    while ![restored, lagging].allSatisfy({ self.hasReportedRestore($0, of: id) }) {
                        try #require(lagging.node.status?.isServing != true)
                        try await Task.sleep(for: .milliseconds(10))
                    }
                }
                try await absent.restart()
                #expect(try await self.nodes.rows(client) == [1, 2])
                try await self.nodes.waitForVoters(members)
            }
        }
    }

    @Test(.realSockets) func onlyVoterKeepsItsVote() async throws {
        try await self.nodes.withMembers(2, running: 1) { _, _ in
            .bootstrap
        } _: { members in
            let (member, addresses) = (members[0], members.map(\.configuration.address))
            try await self.nodes.withClient([member]) { client in
                try await self.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 7 AS n", client)
                // The cluster may have grown since the copy was made.
                try await member.restart { configuration in
                    configuration.isRestored = true
                    configuration.start = .members(addresses)
                }
                #expect(await member.failure()?.message.contains("this node is the only voter") == true)
                try await member.restart { $0.start = .automatic }
                _ = try await member.node.waitUntilReady()
                #expect(try await self.nodes.rows(client) == [7])
            }
        }
    }
}
