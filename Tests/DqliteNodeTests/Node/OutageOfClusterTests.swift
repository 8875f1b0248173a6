import DqliteClient
import DqliteTesting
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests whole nodes after an outage of all voters in which no directory is restored (rule 47).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct OutageOfClusterTests {
    private struct Scene {
        let cluster: DqliteTestCluster
        let client: DqliteClient
        let administration: DqliteCluster
        let addresses: [DqliteAddress]
        let directories: [UInt64?: String]

        var rows: [Int] {
            get async throws { try await self.client.values("SELECT n FROM t ORDER BY n", as: Int.self).collect() }
        }

        func start(_ ids: UInt64...) async throws { for id in ids { try await self.cluster.start(id) } }

        /// Waits until a node has opened its log.
        func waitForReport(of id: UInt64) async throws {
            try await eventually {
                let member = try? await self.administration.status().member(named: "\(id)")
                return member != nil && member?.health != .down
            }
        }
    }

    /// Node 3 stops, and the others store row 2.
    private func withStoppedVoter(_ body: (Scene) async throws -> Void) async throws {
        let migrations = DqliteMigrations([DqliteMigration("0001_t", sql: "CREATE TABLE t (n INTEGER PRIMARY KEY)")])
        let paths = Mutex<[UInt64?: String]>([:])
        try await DqliteTestCluster.with(migrations: migrations) { configuration in
            paths.withLock { [configuration] in $0[configuration.id] = configuration.dataDirectory }
        } _: { cluster, client in
            let (addresses, logger) = (cluster.addresses, Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            try await client.execute("INSERT INTO t VALUES (1)")
            try await cluster.waitUntilEqual()
            await cluster.stop(3)
            try await client.execute("INSERT INTO t VALUES (2)")
            try await cluster.waitUntilEqual()
            try await body(
                Scene(
                    cluster: cluster, client: client, administration: DqliteCluster(members: addresses, logger: logger),
                    addresses: addresses, directories: paths.withLock { $0 }))
        }
    }

    @Test(arguments: sized([2], full: [1, 2]) as [UInt64]) func majorityReturnsAfterShutdown(with id: UInt64)
        async throws
    {
        try await self.withStoppedVoter { scene in
            await scene.cluster.stop(1)
            await scene.cluster.stop(2)
            try await scene.start(id, 3)
            #expect(try await scene.rows == [1, 2])
        }
    }

    @Test(arguments: sized(["segment"], full: ["segment", "identity"]))
    func damagedVoterIsRepairedIfAllRun(file: String) async throws {
        try await self.withStoppedVoter { scene in
            scene.cluster.kill(1)
            scene.cluster.kill(2)
            let directory = try #require(scene.directories[2])
            // This waits until the node has closed its files.
            try await eventually { (try? DataDirectory(reading: directory)) != nil }
            let segments = try FileManager.default.contentsOfDirectory(atPath: directory + "/log")
                .filter { $0.hasPrefix("segment-0") }
            let path = file == "segment" ? "/log/" + (try #require(segments.max())) : "/identity"
            try #require(truncate(directory + path, 20) == 0)
            try await scene.start(1, 3, 2)
            #expect(try await scene.rows == [1, 2])
            try await eventually { try await scene.administration.status().tolerableFailures == 1 }
        }
    }

    @Test func probeAndClientNameTheAwaitedVoter() async throws {
        try await self.withStoppedVoter { scene in
            scene.cluster.kill(1)
            scene.cluster.kill(2)
            try await scene.start(2, 3)
            let advice =
                "waits for node 1 at \(scene.addresses[0]), which may have newer data; start it; if it cannot return, "
                + #"or cannot read its log, run "dqlite resume", which loses nothing unless a data directory was "#
                + "restored"
            let reporter = try #require(scene.cluster.node(2)?.member.withLock { $0 }?.reporter)
            try await eventually { await reporter.obstacleToReadiness() == "this node " + advice }
            #expect(try await scene.administration.status().summary.contains(advice))
            let error = await #expect(throws: DqliteError.self) {
                try await scene.client.execute("DELETE FROM t", options: .init(timeout: .seconds(1)))
            }
            #expect("\(try #require(error))".contains(advice))
            #expect(try await scene.administration.resume().map(\.id) == [1])
            #expect(try await scene.rows == [1, 2])
        }
    }

    /// The renewed voters then wait for the third one, which runs, but cannot answer as a voter.
    @Test func resumeNeedsNoVoterThatHasLostItsSeat() async throws {
        try await self.withStoppedVoter { scene in
            scene.cluster.kill(1)
            scene.cluster.kill(2)
            try FileManager.default.removeItem(atPath: try #require(scene.directories[3]))
            try await withThrowingTaskGroup(of: Void.self) { group in
                for id: UInt64 in 1...3 {
                    group.addTask { try await scene.cluster.start(id) { $0.isRestored = id != 3 } }
                    try await scene.waitForReport(of: id)
                }
                try await scene.administration.resume()
                try await group.waitForAll()
            }
            #expect(try await scene.rows == [1, 2])
        }
    }

    @Test(arguments: sized([[1, 2]], full: [[1, 2], [2, 3], [1, 2, 3]]) as [[UInt64]])
    func forgottenSettingStopsNoClusterForGood(restored: [UInt64]) async throws {
        try await self.withStoppedVoter { scene in
            scene.cluster.kill(1)
            scene.cluster.kill(2)
            try await withThrowingTaskGroup(of: Void.self) { group in
                // A node without a vote is ready only when it has a leader.
                for id: UInt64 in [2, 3, 1] {
                    if id == 1 {
                        await #expect(throws: DqliteError.self) { try await scene.administration.resume() }
                    }
                    group.addTask { try await scene.cluster.start(id) { $0.isRestored = restored.contains(id) } }
                    try await scene.waitForReport(of: id)
                }
                try await eventually {
                    try await scene.administration.status().summary.contains("A start with --restored has taken it")
                }
                #expect(try await scene.administration.resume().isEmpty)
                try await group.waitForAll()
            }
            #expect(try await scene.rows == [1, 2])

            try await eventually { try await scene.administration.status().isHealthy }
            let warned = try await scene.administration.status().members.filter { !$0.warnings.isEmpty }
            #expect(
                warned.map(\.id).sorted() == restored && warned.allSatisfy { $0.warnings[0].contains("isRestored") })
            for id in restored {
                await scene.cluster.stop(id)
                try await scene.start(id)
                try await eventually { try await scene.administration.status().isHealthy }
            }
            #expect(try await !scene.administration.status().needsAttention)
        }
    }
}
