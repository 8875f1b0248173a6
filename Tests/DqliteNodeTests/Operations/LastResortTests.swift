import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the commands that follow the loss of a cluster.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(3))) struct LastResortTests {
    private static let table = "CREATE TABLE t AS SELECT 4711 AS n"

    private func sql(_ sql: String, in database: String, on node: ChildProcess) async throws -> String {
        let result = try await Tool.run(["sql", "--members", "\(node.address)", database, sql])
        try #require(result.status == 0, "\(result)")
        return result.output
    }

    @Test(.fullSizeOnly) func importAcceptsTheFolderOfASalvage() async throws {
        try await withTemporaryDirectoryAsync { path in
            let names: [String] = ["My Shop", "a\tb", "a\nb", "a\rb", "\u{FEFF}a", "50%41"]
            try await Tool.withNode(in: path) { node in
                for name in names { _ = try await self.sql(Self.table, in: name, on: node) }
            }
            try #require(try await Tool.run(["salvage", "--data-dir", path + "/node", path + "/out"]).status == 0)
            try FileManager.default.removeItem(atPath: path + "/node")
            let result = try await Tool.run(["import", "--data-dir", path + "/node", "--all", path + "/out"])
            try #require(result.status == 0, "\(result)")
            try await Tool.withNode(in: path) { node async throws in
                for name in names {
                    #expect(try await self.sql("SELECT n FROM t", in: name, on: node).contains("4711"))
                }
            }
        }
    }

    @Test func importRefusesTheFileOfANode() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await Tool.withNode(in: path) { _ = try await self.sql(Self.table, in: "shop", on: $0) }
            try await Tool.withNode(in: path) { node in
                _ = try await self.sql("INSERT INTO t VALUES (4712)", in: "shop", on: node)
                let file: String = path + "/node/databases/shop"
                let result = try await Tool.run(["import", "--members", "\(node.address)", "copy", file])
                #expect(result.status == 1 && result.errors.contains("dqlite backup"), "\(result)")
            }
        }
        try await StoppedNode.with(imported: Self.table, logged: ["INSERT INTO t VALUES (4712)"]) { node in
            try await node.runAndCrash(["INSERT INTO t VALUES (4713)"])
            let result = try await Tool.run(["import", "--data-dir", node.path + "/new", "copy", node.file])
            #expect(result.status == 1 && result.errors.contains("dqlite salvage"), "\(result)")
        }
    }

    @Test func checkCoversTheBackupsOfAllClusters() async throws {
        try await withTemporaryDirectoryAsync { path in
            for _ in 0..<2 {
                // No cluster forms beside the backup of another one.
                try await Tool.withNode(in: path, []) { _ in }
                try await Tool.withNode(in: path, ["--backup-to", path + "/backup"]) {
                    _ = try await self.sql(Self.table, in: "shop", on: $0)
                }
                try FileManager.default.removeItem(atPath: path + "/node")
            }
            let command: [String] = ["restore", "--from", path + "/backup", "--check"]
            let intact = try await Tool.run(command)
            #expect(intact.status == 0 && intact.output.ranges(of: "is intact").count == 2, "\(intact)")
            let names: [String] = try FileManager.default.subpathsOfDirectory(atPath: path)
            let newest: String = try #require(names.filter { $0.contains("/rounds/") }.max())
            try Data("damage".utf8).write(to: URL(filePath: path + "/" + newest))
            let damaged = try await Tool.run(command)
            #expect(damaged.status == 1 && damaged.errors.contains("not intact"), "\(damaged)")
        }
    }

    @Test func recoveryNamesDamageBeforeItChangesAnything() async throws {
        try await StoppedNode.with(imported: Self.table, logged: []) { node in
            try await Tool.withNode(in: node.path) { _ = try await self.sql(Self.table, in: "other", on: $0) }
            try node.flip(page: 2)
            let before = try RecordedCluster.files(in: node.directory)
            let command: [String] = ["recover", "--data-dir", node.directory]
            let refused = try await Tool.run(command)
            #expect(refused.status == 1 && refused.errors.contains(node.file), "\(refused)")
            let isUnchanged: Bool = try RecordedCluster.files(in: node.directory) == before
            #expect(isUnchanged)
            let accepted = try await Tool.run(command + ["--accept-damage"])
            #expect(accepted.status == 0 && accepted.errors.contains(node.file), "\(accepted)")
            try await Tool.withNode(in: node.path) { process async throws in
                #expect(
                    try await self.sql("UPDATE t SET n = n + 1 RETURNING n", in: "other", on: process).contains("4712"))
            }
        }
    }

    @Test(arguments: ["damaged-moving", "installing"])
    func importRefusesADirectoryWhoseDataTheNextStartReplaces(folder: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/file", Self.table)
            try FileManager.default.createDirectory(atPath: "\(path)/node/\(folder)", withIntermediateDirectories: true)
            let result = try await Tool.run(["import", "--data-dir", path + "/node", "shop", path + "/file"])
            #expect(result.status == 1 && result.errors.contains("already in use"), "\(result)")
            #expect(try FileManager.default.subpathsOfDirectory(atPath: path + "/node") == [folder])
        }
    }

    /// Docker kills a node after 10 seconds, which is as long as the node waits for requests.
    @Test(.realTime("an endless query"))
    func stoppingNodeStoresItsChangesBeforeItsRequestsHaveEnded() async throws {
        try await withTemporaryDirectoryAsync { path in
            let backup: [String] = ["--backup-to", path + "/backup", "--backup-to-interval", "1min"]
            let node = try Tool.start(ChildProcess.nodeArguments(in: path + "/node") + backup)
            defer { node.kill() }
            _ = try await node.ready()
            let members: [String] = ["--members", "\(node.address)"]
            let endless = "WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x FROM n) SELECT count(*) FROM n"
            let query = try Tool.start(["sql"] + members + ["other", endless])
            defer { query.kill() }
            try await BackupSite.wait {
                try await Tool.run(["session", "list"] + members).output.contains("RECURSIVE")
            }
            // Otherwise, this client would give up as soon as the node ignores its liveness check.
            query.signal(SIGSTOP)
            _ = try await self.sql(Self.table, in: "shop", on: node)
            let start: ContinuousClock.Instant = .now
            node.signal(SIGTERM)
            while try await Tool.run(["restore", "--from", path + "/backup", "shop", path + "/out"]).status != 0 {
                try #require(.now - start < .seconds(9))
            }
            #expect(node.isRunning)
            #expect(try PlainSQLite.rows(in: path + "/out", "SELECT n FROM t") == ["4711"])
        }
    }
}
