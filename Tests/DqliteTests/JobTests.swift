import CoreMetrics
import Dqlite
import DqliteTesting
import Logging
import MetricsTestKit
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests `runJobs`, and runs its examples from docs/background.md.
@Suite(.exclusive, .timeLimit(.minutes(2)))
final class JobTests: Sendable {
    private struct Refused: Error { var text: String }
    private typealias Work = @Sendable (DqliteDatabase) async throws -> Void

    private static let schema = """
        CREATE TABLE outbox (id INTEGER PRIMARY KEY, text TEXT);
        CREATE TABLE tenant (id INTEGER);
        CREATE TABLE job (
            id INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL, due DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP
        );
        CREATE INDEX job_due ON job (due);
        """
    private let log = MessageLog()
    private let metrics = TestMetrics()
    private let attempts: Mutex<[(text: String, time: ContinuousClock.Instant)]> = Mutex([])

    private var sent: [String] { self.attempts.withLock { $0.map(\.text) } }

    private func times(of text: String) -> [ContinuousClock.Instant] {
        self.attempts.withLock { $0.filter { $0.text == text }.map(\.time) }
    }

    private func failures(_ cause: String) -> Int64 {
        (try? self.metrics.expectCounter("dqlite_client_jobs_failed", [("cause", cause)]).totalValue) ?? 0
    }

    private func send(_ text: String) async throws {
        self.attempts.withLock { $0.append((text, .now)) }
        if text.contains("slow") { try await Task.sleep(for: .seconds(2)) }
        if text.contains("secret") { throw Refused(text: text) }
        if text == "full" { throw DqliteError(.sqlite, server: .init(extendedResultCode: 13, message: "")) }
    }

    private func with(
        nodes: Int = 1, _ work: @escaping Work,
        _ body: @Sendable (DqliteTestCluster, DqliteDatabase) async throws -> Void
    ) async throws {
        try await withMetricsFactory(self.metrics) {
            try await DqliteTestCluster.withDatabases(
                nodes: nodes, migrations: DqliteMigrations([DqliteMigration("1", sql: Self.schema)]),
                logger: Logger(label: "test") { _ in self.log }, running: work
            ) { try await body($0, $0.database(UInt64(nodes))) }
        }
        #expect(self.log.count("secret") == 0)
    }

    private func sendOutbox(of database: DqliteDatabase) async throws {
        @Sendable func send(_ text: String) async throws { try await self.send(text) }
        try await database.runJobs { snapshot, limit in
            try await snapshot.query("SELECT id, text FROM outbox ORDER BY id LIMIT \(limit)")
                .decode((Int, String).self)
        } perform: { id, text in
            try await send(text)
            try await database.execute("DELETE FROM outbox WHERE id = \(id)")
        }
    }

    /// Returns work that only commits and retries can wake.
    private func work(
        _ query: DqliteQuery = "SELECT id, text FROM outbox ORDER BY id",
        _ perform: @escaping @Sendable (DqliteDatabase, Int, String) async throws -> Void
    ) -> Work {
        { database in
            try await database.runJobs(refreshingEvery: .seconds(Int64.max)) {
                try await $0.query("\(query) LIMIT \($1)").decode((Int, String).self)
            } perform: {
                try await perform(database, $0, $1)
            }
        }
    }

    private func finish(_ database: DqliteDatabase, _: Int, _ text: String) async throws {
        try await self.send(text)
        try await database.execute("DELETE FROM outbox WHERE text = \(text)")
    }

    @Test func badRowsAreRetriedWithBackoffWhileOthersGoOn() async throws {
        try await self.with(self.sendOutbox) { _, database in
            try await database.execute("INSERT INTO outbox (text) VALUES (CAST('secret' AS BLOB) || x'ff')")
            try await database.post(["secret", "a", "b"])
            try await eventually { self.failures("closure") == 4 }
            #expect(self.sent == ["secret", "a", "b", "secret", "secret", "secret"])
            #expect(self.times(of: "secret")[3] - self.times(of: "secret")[2] >= .seconds(2))
            #expect((3...4).contains(self.failures("decoding")))
            try await database.execute("UPDATE outbox SET text = 'corrected'")
            try await database.waitUntilOutboxIsEmpty()
        }
        #expect(self.log.count("A job has failed", "Refused", "JobTests.swift") == 4)
        #expect(self.log.count("Cannot decode a job", "column 1") == self.failures("decoding"))
    }

    @Test(.fullSizeOnly) func badRowsBlockTheOthersOnlyIfTheyFillTheLargestResult() async throws {
        let query: DqliteQuery = "SELECT id, nullif(text, ''), zeroblob(70000) FROM outbox ORDER BY id"
        try await self.with(self.work(query, self.finish)) { _, database in
            try await database.post(Array(repeating: "", count: 999) + ["a", "", "b"])
            try await eventually { self.log.messages.withLock { $0.contains { $0.hasPrefix("Too many jobs") } } }
            #expect(self.sent == ["a"])
            try await database.execute("DELETE FROM outbox WHERE id = 1")
            try await eventually { self.sent == ["a", "b"] }
        }
    }

    @Test(arguments: [
        "SELECT 0, text FROM outbox ORDER BY id", "SELECT id, text, random() FROM outbox ORDER BY id",
        "SELECT id, text FROM outbox ORDER BY id DESC",
    ])
    func failedRowKeepsItsBackoff(sql: String) async throws {
        try await self.with(self.work(DqliteQuery(unsafeSQL: sql), self.finish)) { _, database in
            try await database.post(["secret"])
            try await eventually { self.sent.count == 1 }
            try await database.post(["a", "b", "c", "d", "e"])
            try await eventually { self.sent.count >= 7 }
            try #require(self.times(of: "secret").count == 2)
            #expect(self.times(of: "secret")[1] - self.times(of: "secret")[0] >= .milliseconds(500))
        }
    }

    @Test func slowRetriesLeaveTimeForNewRows() async throws {
        try await self.with(self.sendOutbox) { _, database in
            try await database.post(["slow secret", "slow secret", "a", "b"])
            try await eventually { self.sent.count >= 5 }
            #expect(self.sent[3...4] == ["a", "b"])
        }
    }

    @Test func fullDiskPausesAllJobs() async throws {
        try await self.with(self.sendOutbox) { _, database in
            try await database.post(["full", "a"])
            for try await rows in database.observe("SELECT id FROM outbox") where rows.count == 1 { break }
            #expect(self.times(of: "a")[0] - self.times(of: "full")[0] >= .seconds(60))
        }
    }

    @Test func jobsSeeTheChangesOfEarlierOnes() async throws {
        let work: Work = self.work { database, id, text in
            if text == "unchanged" { return try await self.send(text) }
            try await self.finish(database, id, text)
            guard self.sent == ["unchanged", "a"] else { return }
            try await database.execute("DELETE FROM outbox WHERE text = 'b'; UPDATE outbox SET text = 'd' WHERE id = 4")
            try await database.execute("INSERT INTO outbox VALUES (\(id), 'a')")
        }
        try await self.with(work) { _, database in
            try await database.post(["unchanged", "a", "b", "c"])
            try await eventually { self.failures("unchanged") == 2 }
            #expect(self.sent.sorted() == ["a", "a", "d", "unchanged", "unchanged"])
        }
    }

    @Test func jobRunsWhenItIsDueAndItsQueryWorksAgain() async throws {
        let work: Work = { database in
            try await database.runJobs { snapshot, limit in
                var query = DqliteQuery(
                    unsafeSQL: """
                        -- name: dueJobs :many
                        SELECT * FROM job WHERE due <= CURRENT_TIMESTAMP ORDER BY due LIMIT :limit;
                        """)
                query.bindings.append(limit)
                return try await snapshot.values(query, as: Int.self).converted { String($0) }
            } perform: { id in
                try await self.send(id)
                try await database.execute("UPDATE job SET due = datetime(due, '+1 hour')")
            }
        }
        try await self.with(work) { _, database in
            try await database.execute("ALTER TABLE job RENAME due TO time")
            try await eventually { self.failures("query") == 1 }
            let start: ContinuousClock.Instant = .now
            try await database.execute(
                "ALTER TABLE job RENAME time TO due; INSERT INTO job VALUES (7, '', datetime('now', '+4 seconds'))")
            try await eventually { self.sent == ["7"] }
            #expect(self.times(of: "7")[0] - start >= .seconds(3))
        }
    }

    @Test func handoverWaitsForTheWholeJobAndKillRepeatsOne() async throws {
        let work: Work = self.work { database, id, text in
            try await self.send(text)
            for try await _ in database.observe("SELECT 1") { break }
            try await database.execute("DELETE FROM job")
            try await database.write { try await $0.execute("DELETE FROM outbox WHERE id = \(id)") }
        }
        try await self.with(nodes: 3, work) { cluster, database in
            try await database.post(["slow 1", "slow 2", "slow 3", "4"])
            try await eventually { self.sent.count == 1 }
            try await database.cluster.transferLeadership(to: 2)
            try await eventually { self.sent.count == 2 }
            await cluster.stop(2)
            try await cluster.start(2)
            try await eventually { self.sent.count == 3 }
            try await cluster.kill(cluster.leader())
            try await cluster.database(2).waitUntilOutboxIsEmpty()
        }
        #expect(self.sent == ["slow 1", "slow 2", "slow 3", "slow 3", "4"] && self.failures("closure") == 0)
    }

    @Test func tenantsComeAndGoBesideABadOne() async throws {
        let migrations = DqliteMigrations(
            Outbox.migrations.migrations + [DqliteMigration("2", sql: "CREATE UNIQUE INDEX once ON outbox (text)")])
        @Sendable func send(_ text: String) async throws { try await self.send(text) }
        let work: Work = { database in
            let names: DqliteQuery = "SELECT 'tenant-' || id FROM tenant"
            try await database.runJobs(inDatabases: names, migrations: migrations) { snapshot, limit in
                try await snapshot.query("SELECT id, text FROM outbox ORDER BY id LIMIT \(limit)")
                    .decode((Int, String).self)
            } perform: { message, tenant in
                let (id, text) = message
                try await send(text)
                try await tenant.execute("DELETE FROM outbox WHERE id = \(id)")
            }
        }
        try await self.with(work) { _, database in
            let bad: DqliteDatabase = try await database.database(named: "tenant-1", migrations: Outbox.migrations)
            let good: DqliteDatabase = try await database.database(named: "tenant-2", migrations: Outbox.migrations)
            try await bad.post(["twice", "twice"])
            try await good.post(["a", "slow"])
            try await database.execute("INSERT INTO tenant VALUES (NULL), (1), (2), (2)")
            try await eventually { self.sent == ["a", "slow"] && self.log.count("Cannot read", "tenant-1") == 1 }

            try await database.execute("DELETE FROM tenant WHERE id = 2")
            try await eventually { self.log.count("Cannot read", "tenant-1") == 4 }
            #expect(try await good.value("SELECT text FROM outbox", as: String.self) == "slow")
            try await database.execute("INSERT INTO tenant VALUES (2)")
            try await eventually { self.sent.count == 3 }

            try await database.execute("DROP TABLE tenant")
            try await bad.execute("DELETE FROM outbox WHERE id = 1")
            for tenant in [good, bad] { try await tenant.waitUntilOutboxIsEmpty() }
            #expect(self.sent == ["a", "slow", "slow", "twice"])
        }
    }

    @Test(arguments: [0, 30]) func rowsThatKeepChangingLetOthersRun(milliseconds: Int) async throws {
        let work: Work = self.work { database, id, text in
            guard id <= 2, text.count < 50 else { return try await self.finish(database, id, text) }
            try await Task.sleep(for: .milliseconds(milliseconds))
            try await database.execute("UPDATE outbox SET text = text || '.' WHERE id = \(id)")
        }
        try await self.with(work) { _, database in
            try await database.post([".", ",", "a"])
            try await eventually { !self.sent.isEmpty }
            #expect(self.sent.first == "a")
        }
    }

    @Test func migratedTenantWaitsForNoOtherMigrations() async throws {
        let idle: Work = { _ in }
        try await self.with(idle) { _, database in
            _ = try await database.database(named: "ready", migrations: Outbox.migrations)
            try await database.post((1...16).map { "slow \($0)" })
            let runner: JobRunner<Int> = try JobRunner(on: database.client, interval: .seconds(1), file: "", line: 0) {
                try await $0.values("SELECT \($1)", as: Int.self)
            }
            async let _: Void = runner.run(inDatabases: "SELECT text FROM outbox", migrations: Outbox.migrations) {
                try await self.send($0)
                throw Refused(text: $0)
            }
            try await eventually { self.sent.count == 16 }
            try await database.post(["ready"])
            try await eventually { self.sent.contains("ready") }
            #expect(self.times(of: "ready")[0] - self.times(of: "slow 1")[0] < .seconds(1))
        }
    }

    @Test func fewTenantsOpenAtOnceAndSlowFailuresPauseLonger() async throws {
        let idle: Work = { _ in }
        try await self.with(idle) { _, database in
            try await database.post(["broken"] + (1...19).map { String($0) })
            let runner: JobRunner<Int> = try JobRunner(on: database.client, interval: .seconds(1), file: "", line: 0) {
                try await $0.values("SELECT \($1)", as: Int.self)
            }
            async let _: Void = runner.run(inDatabases: "SELECT text FROM outbox", migrations: .init([])) { name in
                try await self.send("slow \(name)")
                // The other databases do not exist.
                throw DqliteError(.sqlite, server: .init(extendedResultCode: name == "broken" ? 19 : 1002, message: ""))
            }
            try await eventually { self.times(of: "slow broken").count == 2 }
            let times: [ContinuousClock.Instant] = self.attempts.withLock { $0.map(\.time) }
            #expect(times[15] - times[0] < .seconds(2) && times[16] - times[0] >= .seconds(2))
            #expect(self.times(of: "slow broken")[1] - times[0] >= .seconds(22))
            #expect(self.times(of: "slow 1").count >= 3 && self.failures("query") == 1)
        }
    }

    @Test func intervalMustBePositive() async throws {
        await #expect(throws: DqliteError.self) {
            try await DqliteDatabase("test").runJobs(refreshingEvery: .zero) { snapshot, _ in
                try await snapshot.values("SELECT 1", as: Int.self)
            } perform: { _ in
            }
        }
    }
}
