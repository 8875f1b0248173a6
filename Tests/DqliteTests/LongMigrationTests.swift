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
        let pause: DqliteFunction = DqliteFunction("pause") { (milliseconds: Int) in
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

    @Test func errorNamesTheTimeoutOfMigrate() async throws {
        try await Route.socket.with { client, _ in
            let slow: DqliteMigration = DqliteMigration("slow", schedule: .whenMissing, sql: Self.endless)
            let error = await #expect(throws: DqliteError.self) {
                try await client.migrate(DqliteMigrations([slow]), timeout: .seconds(2))
            }
            #expect(error?.code == .deadlineExceeded && error?.description.contains("timeout of migrate at") == true)
        }
    }
}
