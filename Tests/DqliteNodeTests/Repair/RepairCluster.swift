import DqliteClient
import DqliteLog
import DqliteRaft
import DqliteTesting
import Foundation
import Logging
import NIOCore
import Synchronization
import Testing

@testable import DqliteNode

/// Three nodes whose files a test can change. The table `t` of the databases "test" and "other" has 2000 rows.
struct RepairCluster {
    static let fill = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, v);
        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 2000)
        INSERT INTO t (v) SELECT printf('%d owes 100 %.80c', x, '.') FROM c
        """

    let nodes: DqliteTestCluster
    let client: DqliteClient
    let log: RecordedLog
    let addresses: [String]
    private let root: String

    static func with(_ body: (RepairCluster) async throws -> Void) async throws {
        let log = RecordedLog()
        let root = Mutex("")
        try await DqliteTestCluster.with(logger: Logger(label: "test") { _ in log }) { configuration in
            configuration.storage.checkpointIdleLimit = .milliseconds(10)
            configuration.storage.logSegmentSize = 1 << 20
            configuration.storage.maximumLogSize = 128 << 20
            // Tests keep a transaction open during a repair, which takes long under the thread sanitizer.
            configuration.storage.transactionIdleLimit = .seconds(600)
            root.withLock { $0 = (configuration.dataDirectory as NSString).deletingLastPathComponent }
        } _: { nodes in
            func withClient(_ name: String, _ body: (DqliteClient) async throws -> Void) async throws {
                var configuration = DqliteClientConfiguration(seeds: nodes.addresses, database: name)
                configuration.callTimeout = .seconds(60)
                let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
                try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                    try await client.execute(DqliteQuery(unsafeSQL: Self.fill))
                    try await body(client)
                }
            }
            try await withClient("other") { try await $0.execute("UPDATE t SET v = upper(v)") }
            try await withClient("test") { client in
                try await body(
                    RepairCluster(
                        nodes: nodes, client: client, log: log, addresses: nodes.addresses.map(\.description),
                        root: root.withLock { $0 }))
            }
        }
    }

    func directory(_ id: UInt64) -> String { "\(self.root)/\(id)" }

    /// Stops nodes when their files contain all entries.
    func stop(_ ids: UInt64...) async throws {
        try await self.waitForFiles(of: ids)
        for id in ids { await self.nodes.stop(id) }
    }

    /// Waits until the files of these nodes contain all entries.
    func waitForFiles(of ids: [UInt64] = [1, 2, 3], names: [String] = ["test", "other"]) async throws {
        try await self.nodes.waitUntilEqual()
        for id in ids {
            for name in names {
                let bytes = try await #require(self.nodes.node(id)).pages(of: name)
                let file = URL(filePath: self.directory(id) + "/databases/" + name)
                try await self.wait { (try? Data(contentsOf: file)) == bytes }
            }
        }
    }

    func makeLeader(_ id: UInt64) async throws { try await self.nodes.makeLeader(id) }

    func wait(until condition: () throws -> Bool) async throws {
        while try !condition() { try await Task.sleep(for: .milliseconds(10)) }
    }

    /// Returns the `error` values of the messages with a prefix.
    func logged(_ prefix: String) -> [String] {
        self.log.events.withLock { events in
            events.filter { $0.message.hasPrefix(prefix) }.map { $0.metadata["error"]?.description ?? "" }
        }
    }

    /// Waits until a node has repaired itself or one of its databases.
    func waitForRepair() async throws {
        try await self.wait { !(self.logged("This node is repaired") + self.logged("Repaired a database")).isEmpty }
    }

    /// Runs SQL on a database, and returns the number in the first row, if there is one.
    @discardableResult
    func run(_ sql: String, on database: String) async throws -> Int? {
        var configuration = DqliteClientConfiguration(seeds: self.nodes.addresses, database: database)
        configuration.callTimeout = .seconds(60)
        return try await DqliteClient.withClient(configuration: configuration, logger: RecordedCluster.logger) {
            client in
            if sql.hasPrefix("SELECT") { return try await client.value(DqliteQuery(unsafeSQL: sql), as: Int.self) }
            try await client.execute(DqliteQuery(unsafeSQL: sql))
            return nil
        }
    }

    /// Waits until all nodes vote, and `dqlite verify` would find nothing.
    func waitUntilHealthy() async throws {
        try await self.nodes.waitUntil { $0.servers.count { $0.role == .voter } == 3 }
        while try await !ClusterVerification(members: self.addresses).problems.isEmpty {
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Changes what a row owes in a database file, without replacing the file.
    static func changeValue(in path: String, row: Int = 1500, to amount: Int = 900) throws {
        let content = try Data(contentsOf: URL(filePath: path))
        let file = try FileHandle(forWritingTo: URL(filePath: path))
        try file.seek(toOffset: UInt64(try #require(content.firstRange(of: Data("\(row) owes 100".utf8))).lowerBound))
        try file.write(contentsOf: Data("\(row) owes \(amount)".utf8))
        try file.close()
    }

    /// Changes a byte in the fifth page of a database file.
    func flip(_ name: String, on id: UInt64) throws { try Self.flip("\(self.directory(id))/databases/\(name)") }

    func flipOldestSegment(on id: UInt64) throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: self.directory(id) + "/log")
        try Self.flip("\(self.directory(id))/log/" + #require(names.filter { $0.hasPrefix("segment-0") }.min()))
    }

    private static func flip(_ path: String) throws {
        let file = try FileHandle(forUpdating: URL(filePath: path))
        try file.seek(toOffset: 20000)
        let byte = try #require(try file.read(upToCount: 1)?.first)
        try file.seek(toOffset: 20000)
        try file.write(contentsOf: [~byte])
        try file.close()
    }

    /// Lets all nodes read their files, and returns the problems.
    @discardableResult
    func verify() async throws -> [String] { try await ClusterVerification(members: self.addresses).problems }

    /// Removes the digests from the log of a stopped node, as if a release without them had written it.
    func forgetDigests(of id: UInt64) throws {
        let log = try Log(directory: self.directory(id) + "/log")
        defer { log.close() }
        for (key, progress) in log.status.checkpoints {
            try log.saveCheckpoint(of: key.name, CheckpointProgress(intent: progress.intent, done: progress.done))
        }
    }
}
