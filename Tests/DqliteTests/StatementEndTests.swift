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
                try await client.withTransaction(repeatable: true) { transaction in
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
                try await client.withTransaction(repeatable: true) { transaction in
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
                try await client.withTransaction(repeatable: true) { transaction in
                    runs += 1
                    _ = try? await transaction.execute("INSERT INTO t (b) VALUES (1), (1)")
                }
            }
            #expect(runs == 1 && error?.outcome == .notCommitted && error?.canBeRetried == false)
        }
    }

    @Test(arguments: [Encoding.protobuf, .dqlite]) func keptRowsAreNotDenied(_ encoding: Encoding) async throws {
        let statements: [(sql: String, rows: Int, constraint: String?)] = [
            ("INSERT OR FAIL INTO f (a) VALUES (1), (2), (1)", 2, "f.a"),
            ("INSERT INTO f (b) VALUES (1), (1)", 1, "f.b"), ("INSERT INTO f (a) VALUES (1), (9)", 1, nil),
            ("INSERT INTO f (a) VALUES (1), (1)", 0, "f.a"), ("INSERT OR FAIL INTO f (a) VALUES (9), (1)", 0, nil),
        ]
        let kept: DqliteError.Outcome = encoding == .dqlite ? .unknown : .committed
        try await self.with(encoding) { client throws in
            try await client.execute(
                """
                CREATE TABLE f (a UNIQUE, b UNIQUE ON CONFLICT FAIL);
                CREATE TRIGGER nine BEFORE INSERT ON f WHEN new.a = 9 BEGIN SELECT RAISE(FAIL, 'nine'); END
                """)
            for (sql, rows, constraint) in statements {
                let error: DqliteError? = await #expect(throws: DqliteError.self) {
                    try await client.execute(DqliteQuery(unsafeSQL: sql))
                }
                let message: String = constraint.map { "UNIQUE constraint failed: \($0)" } ?? "nine"
                #expect(error?.outcome == (rows > 0 ? kept : DqliteError.Outcome.notCommitted), "\(sql)")
                #expect(error?.server?.message == message)
                #expect(try await client.value("SELECT count(*) FROM f", as: Int.self) == rows)
                try await client.execute("DELETE FROM f")
            }
        }
    }
}
