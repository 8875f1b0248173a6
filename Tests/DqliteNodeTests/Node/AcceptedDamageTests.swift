import DqliteClient
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A recovery either leaves a directory that starts, or changes nothing (rule 77).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct AcceptedDamageTests {
    private static let table = "CREATE TABLE t AS SELECT 4711 AS n"

    /// Runs `body` with a node that has the databases "test" and "other".
    private func withStoppedNode(_ body: (StoppedNode) async throws -> Void) async throws {
        try await StoppedNode.with(imported: Self.table, logged: []) { node in
            try await self.run(node) {
                try await $0.database(named: "other").execute("CREATE TABLE t AS SELECT 1 AS n")
            }
            try await body(node)
        }
    }

    private func run(_ node: StoppedNode, _ body: @escaping @Sendable (DqliteClient) async throws -> Void) async throws
    {
        try await withNode(in: node.directory) {
            $0.storage.logSegmentSize = 1 << 20
        } _: { running in
            var configuration = DqliteClientConfiguration(seeds: [running.address], database: "test")
            configuration.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: configuration, logger: BackupSite.logger) {
                try await body($0)
            }
        }
    }

    private func recover(_ node: StoppedNode, as servers: [DqliteServer]? = nil, acceptsDamage: Bool) async throws {
        var configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: 0), dataDirectory: node.directory)
        configuration.storage.logSegmentSize = 1 << 20
        try await DqliteNode(configuration: configuration, logger: BackupSite.logger)
            .recover(as: servers, acceptsDamage: acceptsDamage)
    }

    private static func value(in client: DqliteClient) async throws -> [Int] {
        try await client.query("SELECT n FROM t").decode(Int.self).collect()
    }

    @Test(arguments: ["missing", "short", "page", "folder", "unsaved", "torn"])
    func nodeServesItsOtherDatabases(damage: String) async throws {
        try await self.withStoppedNode { node in
            if ["unsaved", "torn"].contains(damage) {
                try await node.runAndCrash(["CREATE TABLE u (a)"], isInterrupted: damage == "torn")
            }
            let intact: [UInt8] = try node.read("databases/test")
            switch damage {
            case "short": try node.write(Array(intact.prefix(4096)), to: "databases/test")
            case "page", "torn":
                try node.flip(page: 2)
                try node.remove("checksums")
            default: try node.remove("databases/test")
            }
            if damage == "folder" {
                try FileManager.default.createDirectory(atPath: node.file, withIntermediateDirectories: false)
            }
            let refusal = await #expect(throws: DqliteNodeError.self) {
                try await self.recover(node, acceptsDamage: false)
            }
            #expect(refusal?.message.contains("--accept-damage") == true)
            try await self.recover(node, acceptsDamage: true)
            for start in 1...2 {
                try await self.run(node) { client in
                    try await client.database(named: "other").execute("UPDATE t SET n = n + 1")
                    #expect(try await Self.value(in: client.database(named: "other")) == [1 + start])
                    let error = await #expect(throws: DqliteError.self) { try await Self.value(in: client) }
                    #expect(error?.message?.contains("databases/test") == true)
                }
            }
            // The recovery has given nothing up, so the file helps if the operator still finds it.
            try? node.remove("databases/test")
            try node.write(intact, to: "databases/test")
            try await self.run(node) { client async throws in #expect(try await Self.value(in: client) == [4711]) }
        }
    }

    @Test func acceptanceCoversNoLaterDamage() async throws {
        try await self.withStoppedNode { node in
            try node.remove("databases/test")
            try await self.recover(node, acceptsDamage: true)
            try await self.run(node) { client in
                try await BackupSite.wait { (try? await client.deleteDatabase(named: "test")) != nil }
                try await client.execute("CREATE TABLE t AS SELECT 2 AS n")
            }
            for name in ["databases/test", "databases/other"] {
                let intact: [UInt8] = try node.read(name)
                try node.remove(name)
                let error = await #expect(throws: DqliteNodeError.self) { try await self.run(node) { _ in } }
                #expect(error?.message.contains(name) == true)
                try node.write(intact, to: name)
            }
        }
    }

    @Test(arguments: ["segment", "log", "databases", "repair"])
    func recoveryRefusesOtherDamageBeforeItsFirstChange(damage: String) async throws {
        try await self.withStoppedNode { node in
            let files = FileManager.default
            switch damage {
            case "segment":
                let names: [String] = try files.contentsOfDirectory(atPath: node.directory + "/log")
                try node.flip("log/" + #require(names.filter { $0.hasPrefix("segment-") }.min()), at: 50)
            case "log":
                try node.remove("log")
                try files.createDirectory(atPath: node.directory + "/log", withIntermediateDirectories: false)
            case "databases":
                try node.remove("databases")
                try node.write([1], to: "databases")
            default:
                try files.createDirectory(
                    atPath: node.directory + "/damaged-moving", withIntermediateDirectories: false)
            }
            let before = try RecordedCluster.files(in: node.directory)
            for acceptsDamage in [false, true] {
                let error = await #expect(throws: DqliteNodeError.self) {
                    let server = DqliteServer(id: 1, address: .hostname("127.0.0.1", port: 1))
                    try await self.recover(node, as: [server], acceptsDamage: acceptsDamage)
                }
                #expect(error?.message.contains("dqlite salvage") == true)
                #expect(error?.message.contains("--accept-damage") == false)
                let isUnchanged: Bool = try RecordedCluster.files(in: node.directory) == before
                #expect(isUnchanged)
            }
        }
    }
}
