import DqliteClient
import DqliteProtocol
import DqliteRaft
import DqliteTesting
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests whole nodes of which one returns from a disk snapshot without `--restored` (rule 47).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct RestoreWithoutFlagTests {
    private struct Scene {
        let cluster: DqliteTestCluster
        let client: DqliteClient
        let administration: DqliteCluster
        let addresses: [DqliteAddress]
        let log: RecordedLog
        let directories: [String]

        var rows: [Int] {
            get async throws { try await self.client.query("SELECT n FROM t ORDER BY n").decode(Int.self).collect() }
        }

        func hasLogged(_ text: String) -> Bool {
            self.log.events.withLock { $0.contains { "\($0.message) \($0.metadata)".contains(text) } }
        }
    }

    private static let migrations = DqliteMigrations([
        DqliteMigration("0001_t", sql: "CREATE TABLE t (n INTEGER PRIMARY KEY)")
    ])

    /// Restarts node 2, and copies its directory meanwhile. Returns the path of the original.
    private static func copyOfSecondNode(in cluster: DqliteTestCluster) async throws -> String {
        await cluster.stop(2)
        var directory = ""
        try await cluster.start(2) {
            directory = $0.dataDirectory
            #expect(throws: Never.self) {
                try FileManager.default.copyItem(atPath: directory, toPath: directory + ".copy")
            }
        }
        return directory
    }

    private static func restoreSecondNode(in cluster: DqliteTestCluster, at directory: String) async throws {
        try FileManager.default.removeItem(atPath: directory)
        try FileManager.default.moveItem(atPath: directory + ".copy", toPath: directory)
        try await cluster.start(2)
    }

    /// Node 3 stops. Nodes 1 and 2 store row 2 and fail. Node 2 is restored, and starts beside node 3.
    private func withWait(copiesFirst: Bool, _ body: (Scene) async throws -> Void) async throws {
        let log = RecordedLog()
        let logger = Logger(label: "test") { _ in log }
        let paths = Mutex<[UInt64?: String]>([:])
        try await DqliteTestCluster.with(migrations: Self.migrations, logger: logger) { configuration in
            paths.withLock { [configuration] in $0[configuration.id] = configuration.dataDirectory }
        } _: { cluster, client in
            let directories = try [1, 2, 3].map { (id: UInt64) in try #require(paths.withLock { $0[id] }) }
            let (files, directory, addresses) = (FileManager.default, directories[1], cluster.addresses)
            try await client.execute("INSERT INTO t VALUES (1)")
            try await cluster.waitUntilEqual()
            if copiesFirst {
                await cluster.stop(2)
            } else {
                await cluster.stop(3)
                // After a clean stop, the copy would be from a shutdown of the cluster, which nothing exposes.
                cluster.kill(2)
                try await eventually { (try? DataDirectory(reading: directory)) != nil }
            }
            try files.copyItem(atPath: directory, toPath: directory + ".copy")
            try await cluster.start(2)
            if copiesFirst {
                try await client.execute("INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE SET n = 1")
                try await cluster.waitUntilEqual()
                await cluster.stop(3)
            }
            try await client.execute("INSERT INTO t VALUES (2)")
            try await cluster.waitUntilEqual()
            cluster.kill(1)
            await cluster.stop(2)
            try await Self.restoreSecondNode(in: cluster, at: directory)
            try await cluster.start(3)

            let administration = DqliteCluster(members: addresses, logger: logger)
            let scene = Scene(
                cluster: cluster, client: client, administration: administration, addresses: addresses, log: log,
                directories: directories)
            let advice =
                "for node 1 at \(addresses[0]), which may have newer data; start it; if it cannot return, or cannot "
                + #"read its log, run "dqlite resume", which loses "#
                + (copiesFirst ? "the writes that only it has" : "nothing unless a data directory was restored")
            try await eventually {
                try #require(cluster.ids.allSatisfy { cluster.node($0)?.status?.isServing != true })
                return scene.hasLogged("Waiting " + advice)
            }
            #expect(try await administration.status().summary.contains(advice))
            try await body(scene)
        }
    }

    @Test(arguments: [false, true]) func clusterWaitsForVoterWithAllRows(copiesFirst: Bool) async throws {
        try await self.withWait(copiesFirst: copiesFirst) { scene in
            let report = try #require(await scene.cluster.node(2)?.report())
            let samples = try #require(Figure.all.first { $0.label == "dqlite_member_awaited" }).samples(report)
            #expect(samples.filter { $0.value == 1 }.map(\.member) == [scene.addresses[0].description])
            try await scene.cluster.start(1)
            #expect(try await scene.rows == [1, 2])
            #expect(try await scene.administration.resume().isEmpty)
        }
    }

    @Test func absentVoterKeepsTheRowsThatResumeGivesUp() async throws {
        try await self.withWait(copiesFirst: true) { scene in
            #expect(try await scene.administration.resume().map(\.id) == [1])
            try await scene.client.execute("INSERT INTO t VALUES (3)")
            // The node may stop before it is ready.
            try? await scene.cluster.start(1)
            try await eventually { scene.hasLogged("keep this node's data") }
            try await scene.client.execute("INSERT INTO t VALUES (4)")
            #expect(try await scene.rows == [1, 3, 4])
        }
    }

    /// The databases of node 1 have the only copy of row 2, and its repair would remove them.
    @Test func voterThatCannotReadItsLogIsAwaitedUntilResume() async throws {
        try await self.withWait(copiesFirst: false) { scene in
            try FileManager.default.removeItem(atPath: scene.directories[0] + "/log")
            async let start: Void = scene.cluster.start(1)
            try await eventually {
                try await scene.administration.status().member(named: "1")?.problem?.contains("waits for a leader")
                    == true
            }
            #expect(try await scene.administration.status().summary.contains("cannot read its log, run"))
            #expect(try await scene.administration.resume().map(\.id) == [1])
            try await start
            try await eventually { scene.hasLogged("This node is repaired") }
            #expect(try await scene.rows == [1])
        }
    }

    /// Node 2 returns from a copy that was made before node 3 joined.
    @Test(arguments: [false, true]) func voterWithUnknownAddressIsNamedByItsID(resumes: Bool) async throws {
        let log = RecordedLog()
        let logger = Logger(label: "test") { _ in log }
        try await DqliteTestCluster.with(nodes: 2, migrations: Self.migrations, logger: logger) { cluster, client in
            let directory = try await Self.copyOfSecondNode(in: cluster)
            try await cluster.start(3)
            try await client.execute("INSERT INTO t VALUES (1)")
            try await cluster.waitUntilEqual()
            let administration = DqliteCluster(members: cluster.addresses, logger: logger)
            await cluster.stop(3)
            await cluster.stop(2)
            try await cluster.waitUntil { !$0.isServing }
            try await Self.restoreSecondNode(in: cluster, at: directory)

            try await eventually {
                log.events.withLock { $0.contains { "\($0.message)".contains("for node 3, which") } }
            }
            let report = try #require(await cluster.node(2)?.report())
            let samples = try #require(Figure.all.first { $0.label == "dqlite_member_awaited" }).samples(report)
            #expect(samples.filter { $0.value == 1 }.map(\.member) == ["3"])
            let status = try await administration.status()
            #expect(status.summary.contains("for node 3, which") && status.members.allSatisfy(\.warnings.isEmpty))
            if resumes {
                #expect(try await administration.resume().map(\.id) == [3])
            } else {
                try await cluster.start(3)
            }
            #expect(try await client.value("SELECT n FROM t", as: Int.self) == 1)
        }
    }

    @Test func resumeGivesUpVoterThatWasRemovedAfterTheCopy() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, client in
            let directory = try await Self.copyOfSecondNode(in: cluster)
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let administration = DqliteCluster(members: Array(cluster.addresses.prefix(2)), logger: logger)
            await cluster.stop(3)
            try await administration.remove(3)
            try await client.execute("INSERT INTO t VALUES (1)")
            try await cluster.waitUntilEqual()
            await cluster.stop(2)
            // A leader would bring the copy up to date.
            try await cluster.waitUntil { !$0.isServing }
            try await Self.restoreSecondNode(in: cluster, at: directory)
            try await eventually { try await administration.status().summary.contains("for node 3 at") }
            #expect(try await administration.resume().map(\.id) == [3])
            #expect(try await client.value("SELECT n FROM t", as: Int.self) == 1)
        }
    }

    @Test func resumeRefusesWithoutMajority() async throws {
        try await DqliteTestCluster.with(migrations: DqliteMigrations([])) { cluster, _ in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let administration = DqliteCluster(members: cluster.addresses, logger: logger)
            cluster.kill(1)
            cluster.kill(2)
            let error = await #expect(throws: DqliteError.self) { try await administration.resume() }
            #expect(error?.message?.contains("no node waits for an absent voter") == true)
        }
    }
}
