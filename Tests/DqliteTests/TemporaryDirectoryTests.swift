import DqliteTesting
import Foundation
import Logging
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct TemporaryDirectoryTests {
    private static let twelveMegabytes: DqliteQuery =
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 120) SELECT zeroblob(100000) FROM n"

    @Test(arguments: [DqliteConnectionConfiguration.Encoding.protobuf, .dqlite])
    func timeoutNamesTheMissingDirectory(_ encoding: DqliteConnectionConfiguration.Encoding) async throws {
        let table = DqliteMigration("1", sql: "CREATE TABLE t (a)")
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([table])) { cluster, _ in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.connection.encoding = encoding
            try await DqliteClient.withClient(configuration: configuration, logger: Logger(label: "test")) { client in
                try await self.insertWhileReading(client)
            }
        }
    }

    private func insertWhileReading(_ client: DqliteClient) async throws {
        let directory: String = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        setenv("TMPDIR", directory + "/missing", 1)
        defer { setenv("TMPDIR", directory, 1) }
        let error: DqliteError? = await #expect(throws: DqliteError.self) {
            try await client.withTransaction(repeatable: true) { transaction in
                for try await _ in try await transaction.query(Self.twelveMegabytes) {
                    try await transaction.execute("INSERT INTO t VALUES (1)")
                }
            }
        }
        let description: String = error?.description ?? ""
        #expect(description.contains(directory + "/missing/") && description.contains("set TMPDIR"))
        #expect(try await client.value("SELECT count(*) FROM t", as: Int.self) == 0)
    }
}
