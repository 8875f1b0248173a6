import DqliteTesting
import Foundation
import Logging
import TestTraits
import Testing

/// The node says whether a statement has ended its transaction. With the dqlite encoding, the tokens of the SQL do.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct StatementEndTests {
    typealias Encoding = DqliteConnectionConfiguration.Encoding

    private struct Mine: Error {}

    private static let trigger = "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE 1 WHEN 1 THEN 1 END; END"
    private static let table = DqliteMigration("1", sql: "CREATE TABLE t (a UNIQUE, b UNIQUE ON CONFLICT ROLLBACK)")

    private func with(_ encoding: Encoding, _ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([Self.table])) { cluster, _ in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.connection.encoding = encoding
            try await DqliteClient.withClient(configuration: configuration, logger: Logger(label: "test"), body)
        }
    }

    @Test(arguments: [Encoding.protobuf, .dqlite]) func triggerCommitsNothing(_ encoding: Encoding) async throws {
        try await self.with(encoding) { client throws in
            await #expect(throws: Mine.self) {
                try await client.withTransaction(retry: .ifNotCommitted) { transaction in
                    try await transaction.execute(DqliteQuery(unsafeSQL: Self.trigger))
                    throw Mine()
                }
            }
            let failing = DqliteMigration("2", sql: Self.trigger + "; INSERT INTO t (a) VALUES (1), (1)")
            let error = await #expect(throws: DqliteError.self) {
                try await client.migrate(DqliteMigrations([Self.table, failing]))
            }
            #expect(error?.outcome == .notCommitted && String(reflecting: error).contains("UNIQUE constraint failed"))
            #expect(try await client.value("SELECT count(*) FROM sqlite_schema WHERE name = 'g'", as: Int.self) == 0)
        }
    }

    @Test(arguments: [Encoding.protobuf, .dqlite]) func ownCommitLeavesDoubt(_ encoding: Encoding) async throws {
        try await self.with(encoding) { client throws in
            let error = await #expect(throws: DqliteError.self) {
                try await client.withTransaction(retry: .ifNotCommitted) { transaction in
                    try await transaction.execute(DqliteQuery(unsafeSQL: Self.trigger + "; END"))
                    throw Mine()
                }
            }
            #expect(error?.outcome == .unknown)
        }
    }

    @Test func rollbackByAConstraintIsNotRetried() async throws {
        try await self.with(.protobuf) { client throws in
            var runs = 0
            let error = await #expect(throws: DqliteError.self) {
                try await client.withTransaction(retry: .ifNotCommitted) { transaction in
                    runs += 1
                    _ = try? await transaction.execute("INSERT INTO t (b) VALUES (1), (1)")
                }
            }
            #expect(runs == 1 && error?.outcome == .notCommitted && error?.canBeRetried == false)
        }
    }
}
