import DqliteProtocol
import DqliteRaft
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct BackupScheduleTests {
    /// Runs a node that keeps two daily backups in `path/backups`.
    private static func withScheduledNode(
        in path: String, _ name: String = "node", joining: DqliteAddress? = nil, interval: Duration = .seconds(86400),
        _ body: @escaping @Sendable (RunningNode, RecordedLog) async throws -> Void
    ) async throws {
        let log = RecordedLog()
        try await withNode(in: path + "/" + name, logger: Logger(label: "test") { _ in log }) {
            $0.storage.logSegmentSize = 1 << 20
            ($0.backups.directory, $0.backups.interval, $0.backups.count) = (path + "/backups", interval, 2)
            if let joining { $0.start = .join([joining], role: .standby) }
        } _: { node in
            try await body(node, log)
        }
    }

    /// Runs statements in databases on a node without backups. Returns the folder for the backups of its cluster.
    @discardableResult
    private static func prepare(_ path: String, _ statements: [(database: String, sql: String)]) async throws -> String
    {
        try await withNode(in: path + "/node") {
            $0.storage.logSegmentSize = 1 << 20
        } _: { node in
            for (database, sql) in statements {
                try await node.connected { connection in
                    let _: DatabaseResponse = try await connection.call(OpenRequest(name: database))
                    try await connection.exec(sql)
                }
            }
        }
        let cluster = try #require(try DirectoryReport(dataDirectory: path + "/node").cluster)
        return "\(path)/backups/cluster-\(cluster)"
    }

    /// Waits for a message, and returns a value of its metadata.
    @discardableResult
    private static func wait(for message: String, in log: RecordedLog, key: String = "file.path") async throws -> String
    {
        while true {
            let metadata = log.events.withLock { $0.first { $0.message == message }?.metadata }
            if let metadata { return try #require(metadata[key]).description }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    private static func backups(in folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: folder).filter { $0.hasPrefix("0") }.sorted()
    }

    /// Renames the newest backup as if it had ended some hours ago.
    private static func age(in folder: String, hours: Int) throws {
        let old = try #require(try Self.backups(in: folder).last)
        var name = try #require(BackupName(old))
        name.time = Int(Date().timeIntervalSince1970) - hours * 3600
        try FileManager.default.moveItem(atPath: "\(folder)/\(old)", toPath: "\(folder)/\(name)")
    }

    @Test(.realSockets) func nodeSavesDatabasesOfAnyName() async throws {
        try await withTemporaryDirectoryAsync { path in
            let long = String(repeating: "x", count: 247)
            // The name of each database, and its spelling in the list.
            let names = [("shop", "shop"), ("Café #1", "Café #1"), ("a\n\t1%?", "a%0a%091%25?"), (long, long)]
            try await Self.prepare(path, names.enumerated().map { ($1.0, "CREATE TABLE t AS SELECT \($0) AS a") })
            try await Self.withScheduledNode(in: path) { _, log in
                let backup = try await Self.wait(for: "Saved a backup", in: log)
                let list = try String(contentsOfFile: backup + "/databases.txt", encoding: .utf8)
                    .split(separator: "\n").map { $0.split(separator: "\t") }
                #expect(list.count == names.count)
                for (position, name) in names.enumerated() {
                    let file = try #require(list.first { $0[1] == name.1 })[0]
                    #expect(try PlainSQLite.rows(in: "\(backup)/\(file)", "SELECT a FROM t") == ["\(position)"])
                }
            }
        }
    }

    @Test func restartsAndOtherMembersContinueTheSchedule() async throws {
        try await withTemporaryDirectoryAsync { path in
            let folder = try await Self.prepare(path, [("test", "CREATE TABLE t (a)")])
            for hours in [25, 25, 3] {
                try await Self.withScheduledNode(in: path) { node, log in
                    try await Self.wait(for: "Saved a backup", in: log)
                    #expect(try #require(node.node.schedule.lastAge) < .seconds(3600))
                }
                try Self.age(in: folder, hours: hours)
            }
            let before = try Self.backups(in: folder)
            #expect(before.map { $0.prefix(6) } == ["000002", "000003"])
            try await Self.withScheduledNode(in: path) { first, _ in
                try await Self.withScheduledNode(in: path, "second", joining: first.address) { second, _ in
                    for node in [first.node, second.node] {
                        try await RecordedCluster.wait { node.schedule.lastAge != nil }
                        #expect(try Int(#require(node.schedule.lastAge) / .seconds(3600)) == 3)
                    }
                }
            }
            #expect(try Self.backups(in: folder) == before)
        }
    }

    @Test func runningNodeRepeatsTheBackup() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await Self.withScheduledNode(in: path, interval: .seconds(1)) { node, log in
                #expect(node.node.schedule.lastAge == nil)
                _ = try await node.opened { try await $0.exec("CREATE TABLE t (a)") }
                try await RecordedCluster.wait {
                    log.events.withLock { $0.count { $0.message == "Saved a backup" } } > 1
                }
            }
        }
    }

    @Test func failureIsReportedAndDeletesNothing() async throws {
        try await withTemporaryDirectoryAsync { path in
            let schema = "CREATE TABLE t (a)"
            let folder = try await Self.prepare(path, [("bad", schema), ("good", schema)])
            for _ in 1...2 {
                try await Self.withScheduledNode(in: path) { try await Self.wait(for: "Saved a backup", in: $1) }
                try Self.age(in: folder, hours: 25)
            }
            let before = try Self.backups(in: folder).map { try RecordedCluster.files(in: folder + "/" + $0) }
            try FileManager.default.createDirectory(
                atPath: folder + "/incomplete-1/bad.db", withIntermediateDirectories: true)
            let insert = "INSERT INTO t VALUES ('Ada')"
            try await Self.prepare(path, [("bad", insert), ("good", insert)])
            try await Self.withScheduledNode(in: path) { node, log in
                let error = try await Self.wait(for: "Cannot save a backup; retrying later", in: log, key: "error")
                #expect(error.hasPrefix("cannot save 1 of 2 databases, such as \"bad\"") && error.contains("directory"))
                #expect(try #require(node.node.schedule.lastAge) >= .seconds(24 * 3600))
            }
            #expect(try Self.backups(in: folder).map { try RecordedCluster.files(in: folder + "/" + $0) } == before)
            #expect(try PlainSQLite.rows(in: folder + "/incomplete-1/good.db", "SELECT a FROM t") == ["Ada"])
        }
    }

    @Test(arguments: [
        ("DQLITE_BACKUP_COUNT", "0", "DQLITE_BACKUP_COUNT is 0, but must be at least 1"),
        ("DQLITE_BACKUP_INTERVAL", "0s", "DQLITE_BACKUP_INTERVAL is 0ms, but must be at least 1s"),
    ])
    func invalidScheduleStopsTheStart(variable: String, value: String, message: String) throws {
        let variables = ["DQLITE_DATA": "data", "DQLITE_BACKUP_DIR": "backups", variable: value]
        let settings = try NodeSettings.program(flags: [:], variables: variables)
        #expect(throws: DqliteNodeError(.invalidConfiguration, message)) { try settings.node.validate() }
    }
}
