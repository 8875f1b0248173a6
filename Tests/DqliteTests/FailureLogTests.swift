import Dqlite
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2))) struct FailureLogTests {
    @Test func failedMigrationLogsNoValue() async throws {
        try await withTemporaryDirectoryAsync { path in
            let log = MessageLog()
            // Both the SQL and SQLite's message have the value.
            let migration = DqliteMigration("0001_seed", sql: "SELECT json_extract('{}', 'secret')")
            let database = DqliteDatabase(
                "shop", configuration: .init(dataDirectory: path + "/data"), migrations: DqliteMigrations([migration]),
                logger: Logger(label: "test") { _ in log })
            let error = await #expect(throws: DqliteError.self) { try await database.run() }
            #expect(String(reflecting: error).contains("secret"))
            let lines = log.lines.withLock { $0 }
            #expect(lines.contains { $0.contains("0001_seed") } && !lines.contains { $0.contains("secret") })
        }
    }
}
