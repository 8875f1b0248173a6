import DqliteClient
import DqliteRaft
import DqliteTesting
import Foundation
import NodeProcess
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Damage to one node reaches no client and no other node, and the node repairs itself (rule 45).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(4))) struct RepairClusterTests {
    private enum Change: CaseIterable {
        case changedByte, vacuum, olderFile, swappedFiles, missingFile, missingSegment, missingLog, emptyIdentity
        case onlyDatabases, otherIdentity

        /// Applies the change, and returns the name of the file that the error must contain.
        func apply(to directory: String, older: Data) throws -> String {
            let (files, test) = (FileManager.default, directory + "/databases/test")
            switch self {
            case .changedByte: try RepairCluster.changeValue(in: test)
            case .vacuum: try PlainSQLite.rows(in: test, "VACUUM")
            case .olderFile: try older.write(to: URL(filePath: test))
            case .swappedFiles:
                try files.moveItem(atPath: test, toPath: directory + "/swap")
                try files.moveItem(atPath: directory + "/databases/other", toPath: test)
                try files.moveItem(atPath: directory + "/swap", toPath: directory + "/databases/other")
                return "databases/"
            case .missingFile: try files.removeItem(atPath: test)
            case .missingSegment:
                let names = try files.contentsOfDirectory(atPath: directory + "/log")
                let last = try #require(names.filter { $0.hasPrefix("segment-0") }.max())
                try files.removeItem(atPath: directory + "/log/" + last)
                return "segment-0"
            case .missingLog:
                for name in ["log", "databases"] { try files.removeItem(atPath: directory + "/" + name) }
                return "/log is missing"
            case .onlyDatabases:
                for name in ["log", "identity"] { try files.removeItem(atPath: directory + "/" + name) }
                return "/identity is missing"
            case .otherIdentity:
                try Data(contentsOf: URL(filePath: directory + "/../2/identity"))
                    .write(to: URL(filePath: directory + "/identity"))
                return "/identity belongs to node 2"
            case .emptyIdentity:
                try Data().write(to: URL(filePath: directory + "/identity"))
                return "/identity is damaged"
            }
            return "databases/test"
        }
    }

    private static let check = """
        PRAGMA integrity_check;
        SELECT count(*) FROM t WHERE v = printf('%d owes 100 %.80c', id, '.');
        SELECT count(*) FROM t WHERE v = 'paid'
        """

    @Test func stoppedNodeGetsFreshCopy() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3)
            let older = try Data(contentsOf: URL(filePath: cluster.directory(3) + "/databases/test"))
            // Reading a file is harmless.
            #expect(
                try PlainSQLite.rows(in: cluster.directory(3) + "/databases/test", Self.check) == ["ok", "2000", "0"])
            try await cluster.nodes.start(3)
            try await cluster.waitUntilHealthy()
            #expect(cluster.logged("A file is damaged").isEmpty)

            for (round, change) in Change.allCases.enumerated() {
                let id = UInt64(round % 3 + 1)
                try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = \(1501 + round)")
                try await cluster.stop(id)
                let name = try change.apply(to: cluster.directory(id), older: older)
                cluster.log.events.withLock { $0 = [] }
                try await cluster.nodes.start(id)
                try await cluster.waitForRepair()
                try await cluster.waitUntilHealthy()
                #expect(cluster.logged("A file is damaged").first?.contains(name) == true, "\(change)")
                let replacesNode = !name.hasPrefix("databases/")
                #expect(cluster.logged("Moved this node's data").isEmpty != replacesNode, "\(change)")
                #expect(!FileManager.default.fileExists(atPath: cluster.directory(id) + "/damaged"))
            }
            try await cluster.stop(1, 2, 3)
            for id: UInt64 in 1...3 {
                #expect(
                    try PlainSQLite.rows(in: cluster.directory(id) + "/databases/test", Self.check) == [
                        "ok", "1990", "10",
                    ])
            }
        }
    }

    @Test(.realSockets) func leaderHandsOverWithoutFailingTheWrite() async throws {
        try await RepairCluster.with { cluster in
            // After a restart, the node has none of the pages in memory.
            try await cluster.stop(3)
            try await cluster.nodes.start(3)
            try await cluster.waitUntilHealthy()
            try await cluster.makeLeader(3)
            try RepairCluster.changeValue(in: cluster.directory(3) + "/databases/test")
            try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1501")
            let value = try await cluster.client.value(
                "SELECT substr(v, 1, 13) FROM t WHERE id = 1500", as: String.self)
            #expect(value == "1500 owes 100")
            try await cluster.waitForRepair()
        }
    }

    /// The repair replaces the node's member.
    @Test func streamOfLeadershipChangesOutlivesReplacementOfData() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.makeLeader(3)
            var changes = try #require(cluster.nodes.node(3)).leadershipChanges().makeAsyncIterator()
            try FileManager.default.removeItem(atPath: cluster.directory(3) + "/identity")
            _ = try await ClusterVerification(members: [cluster.addresses[2]])
            try await cluster.waitForRepair()
            try await cluster.waitUntilHealthy()
            #expect(!cluster.logged("Moved this node's data").isEmpty)
            _ = await changes.next()
            try await cluster.makeLeader(3)
            #expect(await changes.next() != nil)
        }
    }

    @Test func verificationFindsDamageThatNothingReads() async throws {
        try await RepairCluster.with { cluster in
            let file = cluster.directory(2) + "/databases/test"
            try await cluster.stop(2)
            try await cluster.nodes.start(2)
            try await cluster.waitUntilHealthy()
            let command = ["verify", "--members", cluster.addresses[0]]
            let intact = try await Tool.run(command)
            #expect(intact.status == 0 && intact.output.hasPrefix("2 databases are intact and equal on 3 nodes"))
            // The node could otherwise repair itself before the command asks for its report, which is then clean.
            cluster.nodes.disconnect(2)
            try RepairCluster.changeValue(in: file)
            let damaged = try await Tool.run(command)
            #expect(damaged.status == 1 && damaged.output.hasPrefix("node 2 at \(cluster.addresses[1]) "), "\(damaged)")
            cluster.nodes.reconnect(2)
            try await cluster.waitForRepair()
            try await cluster.waitUntilHealthy()
        }
    }

    @Test func liveQueryLeavesDamagedFollower() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3)
            try await cluster.nodes.start(3)
            try await cluster.makeLeader(1)
            await cluster.nodes.stop(2)
            var configuration = DqliteClientConfiguration(seeds: cluster.nodes.addresses, database: "test")
            (configuration.preferredReader, configuration.callTimeout) = (cluster.nodes.addresses.last, .seconds(60))
            try await DqliteClient.withClient(configuration: configuration, logger: RecordedCluster.logger) { client in
                // The client checks a node with this statement. Once it is compiled, it needs no page.
                _ = try await client.value("SELECT 1", as: Int.self, options: .init(readConsistency: .local))
                var results = client.observe {
                    try await $0.value("SELECT count(*) FROM t WHERE id = 1 AND v = 'paid'", as: Int.self)
                }.makeAsyncIterator()
                #expect(try await results.next() == 0)
                try RepairCluster.changeValue(in: cluster.directory(3) + "/databases/test")
                _ = try await ClusterVerification(members: [cluster.addresses[2]])
                try #require(!cluster.logged("A file is damaged").isEmpty)
                try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1")
                #expect(try await results.next() == 1)
            }
        }
    }

    @Test(arguments: sampled([false, true]))
    func copyThatDiffersAtTheUpgradeIsKept(startsLate: Bool) async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3, 1, 2)
            // If another node leads, its write can replace the page of row 1500 before any comparison.
            for row in [1200, 1500] {
                try RepairCluster.changeValue(in: cluster.directory(3) + "/databases/test", row: row)
            }
            for id: UInt64 in 1...3 { try cluster.forgetDigests(of: id) }
            // Node 3 is the quickest to start an election, so the write usually goes to it, unless it starts late.
            func start(_ id: UInt64) async throws {
                try await cluster.nodes.start(id) { $0.consensus.electionTimeout = .milliseconds(id == 3 ? 400 : 800) }
            }
            for id: UInt64 in startsLate ? [1, 2] : [1, 2, 3] { try await start(id) }
            try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1501")
            if startsLate { try await start(3) }
            let sql = "SELECT substr(v, 1, 13) FROM t WHERE id = 1500"
            let value = try await cluster.client.value(DqliteQuery(unsafeSQL: sql), as: String.self)
            try #require(value == "1500 owes 100")
            try await cluster.waitForRepair()
            try await cluster.waitUntilHealthy()
            #expect(cluster.logged("A database differs from most").first?.contains("3/databases/test") == true)
            let names = try FileManager.default.contentsOfDirectory(atPath: cluster.directory(3))
            let kept = cluster.directory(3) + "/" + (try #require(names.first { $0.hasPrefix("differing-") }))
            #expect(
                try PlainSQLite.rows(in: kept + "/databases/test", sql.replacing("1500", with: "1200")) == [
                    "1200 owes 900"
                ])
        }
    }

    @Test func nothingIsChosenWithoutMajority() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(2, 3)
            for id: UInt64 in 2...3 {
                try RepairCluster.changeValue(in: cluster.directory(id) + "/databases/test", to: 100 * Int(id))
                try cluster.forgetDigests(of: id)
            }
            for id: UInt64 in 2...3 { try await cluster.nodes.start(id) }
            try await cluster.wait { cluster.logged("One copy of a database differs").count >= 2 }
            let problems = try await ClusterVerification(members: cluster.addresses).problems
            #expect(problems == ["the copies of \"test\" differ; these agree: node 1; node 2; node 3"])
            #expect(cluster.logged("Moved this node's data").isEmpty)
            // A snapshot would give its sender a majority.
            let member = try #require(cluster.nodes.node(2)?.member.withLock { $0 })
            try await cluster.wait { member.state.current.isDisputed }
            member.snapshots.needed(by: NodeID(3))
            try await cluster.wait { cluster.logged("Cannot send a snapshot").contains { $0.contains("differs") } }
        }
    }

    @Test func nothingIsDiscardedWithoutHealthyCopy() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(1, 2, 3)
            for id: UInt64 in 1...3 {
                try FileManager.default.removeItem(atPath: cluster.directory(id) + "/databases/other")
                try await cluster.nodes.start(id)
            }
            #expect(try await cluster.client.value("SELECT count(*) FROM t", as: Int.self) == 2000)
            try await cluster.client.execute("DELETE FROM t")
            let problems = try await ClusterVerification(members: cluster.addresses).problems
            #expect(problems.count { $0.contains("databases/other is missing") } == 3)
            #expect(cluster.logged("Moved this node's data").isEmpty)
        }
    }
}
