import Dqlite
import DqliteTesting
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(1))) struct LongMigrationTests {
    private static let endless: String =
        "WITH n (i) AS (SELECT 1 UNION ALL SELECT pause(20) FROM n) SELECT sum(i) FROM n"

    @Test(arguments: [true, false]) func migrationBeyondALimitFailsOnce(limitsTransaction: Bool) async throws {
        let runs: Mutex<Int> = Mutex(0)
        let pause = DqliteFunction("pause") { (milliseconds: Int) in
            if milliseconds == 0 { runs.withLock { $0 += 1 } }
            return Int(usleep(UInt32(milliseconds) * 1000))
        }
        let migrations = DqliteMigrations([DqliteMigration("slow", sql: "SELECT pause(0);" + Self.endless)])
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.node.functions = [pause]
            $0.node.storage.maximumTransactionDuration = .seconds(limitsTransaction ? 2 : 600)
            $0.node.storage.maximumStatementDuration = .seconds(limitsTransaction ? 600 : 2)
        } _: { cluster in
            let main: DqliteDatabase = try cluster.database(1)
            let opening = await #expect(throws: DqliteError.self) {
                try await main.database(named: "shop", migrations: migrations)
            }
            await #expect(throws: DqliteError.self) { try await main.database(named: "shop", migrations: migrations) }
            let starting = await #expect(throws: DqliteError.self) {
                try await DqliteDatabase("shop", on: main, migrations: migrations).run()
            }
            for error in [opening, starting] {
                #expect(error?.description.contains("\"shop\": migration slow takes too long") == true)
                #expect(error?.description.contains("--maximum-transaction-duration") == true)
                #expect(error?.canBeRetried == false)
            }
            #expect(runs.withLock { $0 } == 2)
        }
    }

    @Test func waitForTheLockIsNoLongMigration() async throws {
        let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE t (n)")])
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.node.storage.maximumStatementDuration = .seconds(1)
        } _: { cluster in
            let main: DqliteDatabase = try cluster.database(1)
            let opening = try await main.database(named: "shop").write { transaction in
                try await transaction.execute("CREATE TABLE other (n)")
                let opening = Task.detached { try await main.database(named: "shop", migrations: migrations) }
                try await Task.sleep(for: .milliseconds(1500))
                return opening
            }
            try await opening.value.execute("INSERT INTO t VALUES (1)")
        }
    }

    @Test func reindexBeforeAMigrationFailsOnce() async throws {
        let all: [DqliteMigration] = [
            DqliteMigration("1", sql: "CREATE TABLE t (n UNIQUE COLLATE own); INSERT INTO t VALUES ('a'), ('b')"),
            DqliteMigration("2", sql: "INSERT INTO t VALUES ('c')"), DqliteMigration("3", sql: "REINDEX"),
        ]
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: DqliteMigrations([all[0]])) {
            $0.node.collations = [DqliteCollation("own", version: 1) { $0.lowercased() }]
        } _: { cluster in
            try await cluster.database(1).execute(
                "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) INSERT INTO t SELECT hex(i) FROM n")
            let slow = DqliteCollation("own", version: 2) { (text: String) -> String in
                usleep(2000)
                return text
            }
            try await cluster.deploy(configure: {
                ($0.node.collations, $0.node.storage.maximumTransactionDuration) = ([slow], .seconds(1))
            })
            let error = await #expect(throws: DqliteError.self) {
                try await cluster.database(1).migrate(DqliteMigrations(all))
            }
            #expect(error?.description.contains("REINDEX takes too long") == true)
        }
    }

    @Test func errorNamesTheTimeoutOfMigrate() async throws {
        try await Route.socket.with { client, _ in
            let slow = DqliteMigration("slow", schedule: .whenMissing, sql: Self.endless)
            let error = await #expect(throws: DqliteError.self) {
                try await client.migrate(DqliteMigrations([slow]), timeout: .seconds(2))
            }
            #expect(error?.code == .deadlineExceeded && error?.description.contains("timeout of migrate at") == true)
        }
    }
}
