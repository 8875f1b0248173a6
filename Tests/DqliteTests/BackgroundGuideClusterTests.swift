import Dqlite
import DqliteTesting
import Logging
import TestSupport
import TestTraits
import Testing

// swift-format-ignore
/// Runs the examples of docs/background.md. They are not formatted, because their lines must be those of the page.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct BackgroundGuideClusterTests {
    private let outbox = Outbox { try await Task.sleep(for: .milliseconds(20)) }

    @Sendable private func sendOutbox(of database: DqliteDatabase) async throws {
        try await self.outbox.sendOutbox(of: database)
    }

    @Test func pageShowsOnlyExamplesOfTheTests() throws {
        let page = try DocumentationPage("docs/background.md")
        let files = ["Tests/DqliteTests/JobTests.swift", "Tests/DqliteTests/BackgroundGuideClusterTests.swift"]
        #expect(try page.examples(missingFrom: files) == [])
    }

    @Test func outboxSurvivesKill() async throws {
        let migrations = Outbox.migrations
        try await DqliteTestCluster.withDatabases(migrations: migrations, running: sendOutbox) { cluster in
            try await cluster.database(1).execute("INSERT INTO outbox (text) VALUES ('hello')")
            try await cluster.kill(cluster.leader())
            let instance = try await cluster.database(cluster.leader())
            for try await rows in instance.observe("SELECT id FROM outbox") where rows.isEmpty { break }
        }
        #expect(Set(self.outbox.sent) == ["hello"])
    }

    @Test func errorOfTheWorkEndsTheStartOfTheCluster() async throws {
        let log = MessageLog()
        let error = await #expect(throws: DqliteError.self) {
            try await DqliteTestCluster.withDatabases(logger: Logger(label: "test") { _ in log }, running: sendOutbox) {
                try await $0.waitUntil { _ in false }
            }
        }
        #expect(log.count("An error has ended the work on the leader", "no such table: outbox") > 0)
        #expect(error?.message == "no such table: outbox")
    }

    @Sendable private func sendOutboxes(of database: DqliteDatabase) async throws {
        let migrations = Outbox.migrations
        try await database.whileLeading {
            try await withThrowingDiscardingTaskGroup { group in
                var newest = 0
                for try await rows in database.observe("SELECT id FROM tenant ORDER BY id") {
                    for id in try rows.map({ try $0.decode(Int.self) }) where id > newest {
                        newest = id
                        group.addTask {
                            do {
                                let tenant = try await database.database(named: "tenant-\(id)", migrations: migrations)
                                try await sendOutbox(of: tenant)
                            } catch {
                                // The work for a deleted tenant ends with an error, because its table is gone.
                                let rest = try await database.query("SELECT 1 FROM tenant WHERE id = \(id)").collect()
                                if !rest.isEmpty { throw error }
                            }
                        }
                    }
                }
            }
        }
    }

    @Test func tenantsComeAndGoThroughPlannedChanges() async throws {
        let tenants = DqliteMigration("1", sql: "CREATE TABLE tenant (id INTEGER PRIMARY KEY AUTOINCREMENT)")
        try await DqliteTestCluster.withDatabases(migrations: DqliteMigrations([tenants])) {
            $0.makePatient()
        } running: {
            try await self.sendOutboxes(of: $0)
        } _: { cluster in
            let database = try cluster.database(3)
            var expected: [String] = []
            for id in 1...4 {
                let tenant = try await database.database(named: "tenant-\(id)", migrations: Outbox.migrations)
                let texts = (0..<10).map { "\(id)-\($0)" }
                expected += texts
                try await tenant.post(texts)
                try await database.execute("INSERT INTO tenant DEFAULT VALUES")
                try await eventually { self.outbox.sent.contains(texts[0]) }
                if id == 1 {
                    try await tenant.waitUntilOutboxIsEmpty()
                    try await database.execute("DELETE FROM tenant WHERE id = 1")
                    try await database.deleteDatabase(named: "tenant-1")
                }
                if id == 3 { try await database.cluster.transferLeadership(to: 2) }
                if id == 4 { await cluster.stop(2) }
            }
            for id in 2...4 { try await database.database(named: "tenant-\(id)").waitUntilOutboxIsEmpty() }
            #expect(self.outbox.sent.sorted() == expected)
        }
    }
}
