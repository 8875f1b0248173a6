import CoreMetrics
import Dqlite
import DqliteTesting
import MetricsTestKit
import TestSupport
import TestTraits
import Testing

/// Tests databases that a server opens for each request.
@Suite(.exclusive, .timeLimit(.minutes(1)))
struct TenantClusterTests {
    /// The write lock is held during each request, so none of them can apply the migration itself.
    @Test func migrationOutlivesItsRequest() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.makePatient()
        } _: { cluster in
            let database = try cluster.database(1)
            let tenant = try await database.database(named: "big")
            try await eventually {
                try await tenant.withTransaction { transaction in
                    let request = Task.detached {
                        try await database.database(named: "big", migrations: Outbox.migrations)
                    }
                    try await Task.sleep(for: .milliseconds(50))
                    request.cancel()
                    _ = await request.result
                    return try await transaction.value("SELECT count(*) FROM sqlite_schema", as: Int.self) > 0
                }
            }
        }
    }

    @Test(.realSockets) func requestsShareMigrationAndItsError() async throws {
        let metrics = TestMetrics()
        let count = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000000) SELECT count(*) FROM n"
        let slow = DqliteMigration("1", sql: "CREATE TABLE t AS \(count)")
        try await withMetricsFactory(metrics) {
            try await DqliteTestCluster.withDatabases(nodes: 1) {
                $0.makePatient()
            } _: { cluster in
                let database = try cluster.database(1)
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for _ in 0..<40 {
                        group.addTask {
                            let tenant = try await database.database(named: "big", migrations: DqliteMigrations([slow]))
                            #expect(try await tenant.value("SELECT * FROM t", as: Int.self) == 1_000_000)
                        }
                    }
                    try await group.waitForAll()
                }
                #expect(
                    try metrics.expectCounter("dqlite_client_calls", [("operation", "transaction")]).totalValue < 20)
                let broken = DqliteMigrations([slow, DqliteMigration("2", sql: "DROP TABLE missing")])
                for _ in 0..<2 {
                    let error = await #expect(throws: DqliteError.self) {
                        try await database.database(named: "big", migrations: broken)
                    }
                    #expect(error?.message?.contains("no such table") == true && error?.file == #fileID)
                }
            }
        }
    }

    /// Node 1 leads, so its own copy needs no socket.
    @Test(arguments: sampled([1, 2] as [UInt64]))
    func idleSessionsDoNotUseUpTheLimitOfDatabases(copy: UInt64) async throws {
        try await DqliteTestCluster.withDatabases(nodes: 2, migrations: Outbox.migrations) {
            $0.makePatient()
            $0.node.limits.databases = 8
        } _: { cluster in
            let database = try cluster.database(copy)
            let kept = try await database.database(named: "kept", migrations: Outbox.migrations)
            var results = kept.observe("SELECT * FROM outbox").makeAsyncIterator()
            #expect(try await results.next()?.count == 0)
            for index in 0..<40 {
                let missing = try await database.database(named: "missing-\(index % 20)")
                #expect(try await missing.value("SELECT count(*) FROM sqlite_schema", as: Int.self) == 0)
            }
            for index in 0..<20 {
                try await database.database(named: "tenant-\(index)", migrations: Outbox.migrations).post(["a"])
                try await database.deleteDatabase(named: "tenant-\(index)")
            }
            try await kept.post(["a"])
            #expect(try await results.next()?.count == 1)

            // Databases that exist, or are in use, still count.
            let error = await #expect(throws: DqliteError.self) {
                for index in 0..<7 { _ = try await database.database(named: "\(index)", migrations: Outbox.migrations) }
            }
            #expect(error?.server?.resultCodeName == "SQLITE_FULL")
            #expect(try await database.databaseNames().count == 8)
        }
    }
}
