import CDqliteSQLite
import Dqlite
import DqliteTesting
import Foundation
import Logging
import TestTraits
import Testing

@testable import DqliteNode

/// Tests migrations and imports that do not fit into one entry of the log.
@Suite(.exclusive, .serialized, .timeLimit(.minutes(3)))
struct LargeTransactionClusterTests {
    private static func fill(rows: Int) -> String {
        """
        CREATE TABLE t (a INTEGER PRIMARY KEY, b TEXT);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT \(rows))
        INSERT INTO t SELECT i, printf('%d%.900c', i * 7919 % 100003, 'x') FROM n;
        """
    }

    private static let summary = "SELECT count(*) || ' ' || sum(a * length(b)) || ' ' || substr(max(b), 1, 9) FROM t"

    /// Runs statements in plain SQLite, and returns the summary.
    @discardableResult private func plain(_ sql: String, in path: String) throws -> String {
        var (handle, statement): (OpaquePointer?, OpaquePointer?)
        try #require(sqlite3_open(path, &handle) == SQLITE_OK)
        defer { sqlite3_close(handle) }
        try #require(sqlite3_exec(handle, sql, nil, nil, nil) == SQLITE_OK)
        sqlite3_prepare_v2(handle, Self.summary, -1, &statement, nil)
        defer { sqlite3_finalize(statement) }
        try #require(sqlite3_step(statement) == SQLITE_ROW)
        return String(cString: sqlite3_column_text(statement, 0))
    }

    private func withCluster(
        _ configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
        _ body: (DqliteTestCluster, DqliteClient, _ folder: String) async throws -> Void
    ) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("dqlite-large-\(UUID())").path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await DqliteTestCluster.with(configure: configure) { cluster in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.callTimeout = .seconds(120)
            try await DqliteClient.withClient(configuration: configuration, logger: .init(label: "test")) { client in
                try await body(cluster, client, folder)
            }
        }
    }

    private func summary(_ client: DqliteClient) async throws -> String {
        try await client.value(DqliteQuery(unsafeSQL: Self.summary), as: String.self)
    }

    @Test(.fullSizeOnly) func migrationsLargerThan64MiBSurviveFailover() async throws {
        let sql = Self.fill(rows: 40_000) + "CREATE INDEX by_b ON t (b);"
        try await self.withCluster { cluster, client, _ in
            try await client.migrate(DqliteMigrations([DqliteMigration("0001_fill", sql: sql)]))
            try await client.execute("VACUUM")
            try await cluster.kill(cluster.leader())
            #expect(try await self.summary(client) == self.plain(sql, in: ":memory:"))
            #expect(try await client.value("PRAGMA page_count", as: Int.self) * 4096 > 64 << 20)
            #expect(try await client.value("PRAGMA integrity_check", as: String.self) == "ok")
        }
    }

    @Test func importReplacesOnlyWhenAsked() async throws {
        try await self.withCluster { cluster, client, folder in
            let files = [
                Self.fill(rows: 5000), "PRAGMA journal_mode = WAL;" + Self.fill(rows: 3),
                "PRAGMA page_size = 1024; PRAGMA auto_vacuum = FULL;" + Self.fill(rows: 2000),
            ]
            var expected = ""
            for (number, sql) in files.enumerated() {
                let path = "\(folder)/\(number) ?#.db"
                let new = try self.plain(sql, in: path)
                if number > 0 {
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.importDatabase(named: "test", from: path)
                    }
                    #expect(error?.server?.message.contains("already exists") == true)
                    #expect(try await self.summary(client) == expected)
                }
                try await client.importDatabase(named: "test", from: path, replacing: number > 0)
                expected = new
                #expect(try await self.summary(client) == expected)
                try await client.execute("CREATE TABLE u (a)")
            }
            try await cluster.waitUntilEqual()
            try await cluster.kill(cluster.leader())
            #expect(try await self.summary(client) == expected)
        }
    }

    @Test func canceledImportTellsItsOutcome() async throws {
        try await self.withCluster { cluster, client, folder in
            let expected = try self.plain(Self.fill(rows: 20_000), in: folder + "/file")
            let uploads = try await #require(cluster.node(cluster.leader())).configuration.dataDirectory + "/uploads"
            let size = try Data(contentsOf: URL(filePath: folder + "/file")).count
            let task = Task { try await client.importDatabase(named: "test", from: folder + "/file") }
            func isReceived() -> Bool {
                let names = (try? FileManager.default.contentsOfDirectory(atPath: uploads)) ?? []
                return names.contains {
                    (try? FileManager.default.attributesOfItem(atPath: uploads + "/" + $0))?[.size] as? Int == size
                }
            }
            while !isReceived() { try await Task.sleep(for: .milliseconds(1)) }
            task.cancel()
            guard case .failure(let error) = await task.result else {
                return #expect(try await self.summary(client) == expected)
            }
            #expect((error as? DqliteError)?.outcome == .notCommitted)
            try await client.execute("CREATE TABLE t (a)")
        }
    }

    @Test func failedImportsChangeNothing() async throws {
        try await self.withCluster {
            $0.storage.maximumTransactionSize = 1 << 20
        } _: { _, client, folder in
            let expected = try self.plain(Self.fill(rows: 200), in: folder + "/good")
            try await client.importDatabase(named: "test", from: folder + "/good")
            try self.plain(Self.fill(rows: 2000), in: folder + "/large")
            let good = try Data(contentsOf: URL(filePath: folder + "/good"))
            let files = [
                "empty": Data(), "text": Data("CREATE TABLE t (a);".utf8), "short": good.prefix(10_000), "busy": good,
                "busy-wal": Data([0x37, 0x7f]),
                "damaged": good.prefix(8192) + Data(count: 4096) + good.dropFirst(12288),
            ]
            for (name, content) in files { try content.write(to: URL(filePath: folder + "/" + name)) }
            let causes = [
                "missing": "No such file", "": "not a regular file", "empty": "is empty",
                "text": "not a SQLite database",
                "short": "cannot import the file", "damaged": "cannot import the file",
                "busy": "has changes in its WAL",
                "large": "--maximum-transaction-size",
            ]
            for (name, cause) in causes {
                let error = await #expect(throws: DqliteError.self) {
                    try await client.importDatabase(named: "test", from: folder + "/" + name, replacing: true)
                }
                let message: String = error.flatMap { $0.server?.message ?? $0.message } ?? ""
                #expect(message.contains(cause), "\(name)")
                #expect(error?.outcome != .unknown)
                #expect(try await self.summary(client) == expected)
            }
        }
    }
}
