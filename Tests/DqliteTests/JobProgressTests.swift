import Dqlite
import DqliteTesting
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests when `runJobs` runs a row again, and what its failing rows cost.
@Suite(.exclusive, .timeLimit(.minutes(10)))
final class JobProgressTests: Sendable {
    private struct Refused: Error {}
    private final class Counter: Sendable {
        private let value = Atomic(0)

        var count: Int { self.value.load(ordering: .relaxed) }

        func next() -> Int { self.value.add(1, ordering: .relaxed).newValue }
    }

    private typealias Work = @Sendable (DqliteDatabase) async throws -> Void

    /// The ways in which a job can run a statement.
    enum Way: CaseIterable {
        case execute, script, write, scriptInWrite, batch, batchInWrite, returning, returningInWrite, optimistic
        case childTask, task, connection, prepared

        func run(_ sql: String, on database: DqliteDatabase) async throws {
            let query = DqliteQuery(unsafeSQL: sql)
            let script = DqliteQuery(unsafeSQL: sql + "; DELETE FROM log WHERE 0")
            let returning = DqliteQuery(unsafeSQL: sql + " RETURNING zeroblob(100000)")
            var batch = DqliteBatch()
            batch.add(query)
            switch self {
            case .execute: try await database.execute(query)
            case .script: try await database.execute(script)
            case .write: _ = try await database.write { try await $0.execute(query) }
            case .scriptInWrite: _ = try await database.write { try await $0.execute(script) }
            case .batch: _ = try await database.execute(batch)
            case .batchInWrite: _ = try await database.write { [batch] in try await $0.execute(batch) }
            case .returning: _ = try await database.query(returning)
            case .returningInWrite: _ = try await database.write { try await $0.query(returning).collect() }
            case .optimistic:
                _ = try await database.withOptimisticTransaction(repeatable: true) { _, batch in batch.add(query) }
            case .childTask:
                async let result = database.execute(query)
                _ = try await result
            case .task: _ = try await Task { try await database.execute(query) }.value
            case .connection: _ = try await database.client.withConnection { try await $0.execute(query) }
            case .prepared:
                _ = try await database.client.withConnection { try await $0.prepare(sql).execute() }
            }
        }
    }

    private static let migrations = DqliteMigrations([
        DqliteMigration(
            "1",
            sql: """
                CREATE TABLE job (id INTEGER PRIMARY KEY, text TEXT NOT NULL DEFAULT '', due DEFAULT 0);
                CREATE TABLE log (id);
                CREATE VIEW jobs AS SELECT * FROM job;
                CREATE TRIGGER move INSTEAD OF UPDATE ON jobs BEGIN UPDATE job SET due = new.due WHERE id = old.id; END;
                """)
    ])
    private let log = MessageLog()
    private let runs = Counter()
    private let rowsRead = Atomic(0)
    private let hasQueried = Atomic(false)
    private let readAtStart = Atomic(0)
    private let mayWrite = Atomic(false)
    private let times = Mutex<[ContinuousClock.Instant]>([])

    private func noteTime() { self.times.withLock { $0.append(.now) } }
    private var noted: [ContinuousClock.Instant] { self.times.withLock { $0 } }

    private func with(
        nodes: Int = 1, _ work: @escaping Work,
        _ body: @Sendable (DqliteTestCluster, DqliteDatabase) async throws -> Void
    ) async throws {
        try await DqliteTestCluster.withDatabases(
            nodes: nodes, migrations: Self.migrations, logger: Logger(label: "test") { _ in self.log }, running: work
        ) { try await body($0, $0.database(UInt64(nodes))) }
    }

    /// Returns work for the jobs whose `due` is below 10, which counts the rows that it reads.
    private func work(_ perform: @escaping @Sendable (DqliteDatabase, Int, String) async throws -> Void) -> Work {
        { database in
            try await database.runJobs(refreshingEvery: .seconds(3600)) { snapshot, limit in
                let query: DqliteQuery = "SELECT id, text FROM job WHERE due < 10 ORDER BY id LIMIT \(limit)"
                let count = try await snapshot.value("SELECT count(*) FROM (\(query))", as: Int.self)
                self.rowsRead.add(count, ordering: .relaxed)
                self.hasQueried.store(true, ordering: .relaxed)
                return try await snapshot.query(query).decode((Int, String).self)
            } perform: {
                try await perform(database, $0, $1)
            }
        }
    }

    private func insert(_ count: Int, text: String, into database: DqliteDatabase) async throws {
        try await database.execute(
            """
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count))
            INSERT INTO job (text) SELECT \(text) FROM n
            """)
    }

    @Test(arguments: Way.allCases, sampled(["job", "jobs"]))
    func jobThatChangesAnUnselectedColumnCatchesUp(way: Way, table: String) async throws {
        let work = self.work { database, _, _ in
            try await way.run("UPDATE \(table) SET due = due + 1", on: database)
            self.noteTime()
        }
        try await self.with(work) { _, database in
            try await self.insert(1, text: "", into: database)
            try await eventually { self.noted.count == 10 || self.log.count("neither deleted") > 0 }
            #expect(self.log.count("neither deleted") == 0 && self.log.count("A job has failed") == 0)
        }
    }

    /// During each job, another task changes the page of its row.
    @Test(arguments: Way.allCases + [nil])
    func jobThatChangesNothingBacksOffBesideOtherWrites(way: Way?) async throws {
        let work = self.work { database, _, _ in
            self.noteTime()
            try await way?.run("UPDATE job SET due = 10 WHERE 0", on: database)
            try? await database.write { transaction in
                try await transaction.execute("DELETE FROM job")
                throw Refused()
            }
            _ = try await Task.detached { try await database.execute("INSERT INTO job (due) VALUES (10)") }.value
        }
        try await self.with(work) { _, database in
            try await self.insert(1, text: "", into: database)
            try await eventually { self.noted.count >= 3 }
            #expect(self.noted[1] - self.noted[0] >= .milliseconds(500) && self.noted[2] - self.noted[1] >= .seconds(1))
            #expect(self.log.count("neither deleted") >= 2)
        }
    }

    @Test func jobThatOnlyWritesToAnotherTableBacksOff() async throws {
        let work = self.work { database, id, _ in
            self.noteTime()
            try await database.execute("INSERT INTO log VALUES (\(id))")
        }
        try await self.with(work) { _, database in
            // If the insert commits just as the query begins, the node reports it as a change although the result
            // already has the row. The first job would then count as progress, and run again at once.
            try await eventually { self.hasQueried.load(ordering: .relaxed) }
            try await self.insert(1, text: "", into: database)
            try await eventually { self.noted.count >= 3 }
            #expect(self.noted[2] - self.noted[1] >= .seconds(1))
        }
    }

    /// The second job counts as progress only because another task changes the page of its row.
    @Test(arguments: ["UPDATE job SET due = due - 1 WHERE id = 1", "INSERT INTO log VALUES (1)"])
    func jobThatKeepsWritingWithoutFinishingSlowsDown(sql: String) async throws {
        let work = self.work { database, _, _ in
            self.noteTime()
            try await database.execute(DqliteQuery(unsafeSQL: sql))
            _ = try await Task.detached { try await database.execute("INSERT INTO job (due) VALUES (10)") }.value
        }
        try await self.with(work) { _, database in
            try await self.insert(1, text: "", into: database)
            try await eventually { self.noted.count > 24 }
            let duration = self.noted[24] - self.noted[16]
            #expect(duration >= .seconds(2))
            // A recurring job with a period of a second must still catch up.
            if isTimeSimulated { #expect(duration < .seconds(4)) }
        }
    }

    /// Each of two rows is done after some runs. The query selects `text`, but not `due`.
    @Test(arguments: sampled(["text = text || 'x'", "due = due - 1"]), [(16, 0), (17, 2), (35, 2)])
    func rowThatKeepsRunningLogsOneWarning(change: String, expected: (runs: Int, warnings: Int)) async throws {
        let work = self.work { database, id, _ in
            try await database.execute("UPDATE job SET \(unescaped: change) WHERE id = \(id)")
            try await database.execute("DELETE FROM job WHERE length(text) - due = \(expected.runs)")
        }
        try await self.with(work) { _, database in
            try await self.insert(2, text: "", into: database)
            try await eventually { try await database.value("SELECT count(*) FROM job", as: Int.self) == 0 }
            #expect(self.log.count("16 times in a row") == expected.warnings)
        }
    }

    @Test func rowThatReturnsDuringItsJobRunsAgainAtOnce() async throws {
        let work = self.work { database, _, _ in
            try await database.execute("DELETE FROM job")
            guard self.runs.next() < 6 else { return }
            _ = try await Task.detached { try await database.execute("INSERT INTO job (id) VALUES (1)") }.value
        }
        try await self.with(work) { _, database in
            try await self.insert(1, text: "", into: database)
            try await eventually { self.runs.count == 6 }
            #expect(self.log.count("neither deleted") == 0)
        }
    }

    @Test func failingJobCanCancelTheNextOne() async throws {
        let work = self.work { database, id, _ in
            if id == 5 {
                _ = try await Task.detached { try await database.execute("DELETE FROM job WHERE id = 6") }.value
            }
            try await database.execute("INSERT INTO log VALUES (\(id))")
            throw Refused()
        }
        try await self.with(work) { _, database in
            try await self.insert(7, text: "", into: database)
            try await eventually { try await database.value("SELECT count(*) FROM log WHERE id = 7", as: Int.self) > 0 }
            #expect(try await database.value("SELECT count(*) FROM log WHERE id = 6", as: Int.self) == 0)
        }
    }

    @Test(.enabled(if: isTimeSimulated), arguments: [false, true])
    func failingRowsCostOnlyTheirNumber(throwing: Bool) async throws {
        try await self.checkCost(of: 200, throwing: throwing)
    }

    @Test(.fullSizeOnly, .enabled(if: isTimeSimulated)) func newJobPassesTenThousandFailingOnes() async throws {
        try await self.checkCost(of: 10_000, throwing: true)
    }

    private func checkCost(of count: Int, throwing: Bool) async throws {
        let work = self.work { database, id, text in
            if throwing, text != "good" { throw Refused() }
            guard text == "good" else { return }
            self.readAtStart.store(self.rowsRead.load(ordering: .relaxed), ordering: .relaxed)
            try await database.execute("DELETE FROM job WHERE id = \(id)")
            self.noteTime()
        }
        try await self.with(work) { _, database in
            try await self.insert(count, text: "bad", into: database)
            try await self.insert(1, text: "good", into: database)
            try await eventually { self.noted.count == 1 }
            try #require(self.readAtStart.load(ordering: .relaxed) <= 10 * count)
            let (start, before) = (ContinuousClock.now, self.rowsRead.load(ordering: .relaxed))
            try await self.insert(1, text: "good", into: database)
            try await eventually { self.noted.count == 2 }
            #expect(self.noted[1] - start < .seconds(1))
            // One run of the query follows the previous job, one finds the new row, and one may precede retries.
            #expect(self.readAtStart.load(ordering: .relaxed) - before <= 3 * (count + 1))
        }
    }

    @Test func jobOfATenantRunsWhenTheClockOfSQLReachesIt() async throws {
        let work: Work = { database in
            try await database.runJobs(inDatabases: "SELECT 'tenant-1'", migrations: Self.migrations) {
                try await $0.values("SELECT id FROM job WHERE due <= CURRENT_TIMESTAMP LIMIT \($1)", as: Int.self)
            } perform: { id, tenant in
                #expect(tenant.name == "tenant-1")
                try await tenant.execute("DELETE FROM job WHERE id = \(id)")
                self.noteTime()
            }
        }
        try await self.with(work) { _, database in
            let tenant = try await database.database(named: "tenant-1", migrations: Self.migrations)
            try await tenant.execute("INSERT INTO job (id) VALUES (1)")
            try await eventually { self.noted.count == 1 }
            for count in 2...4 {
                try await Task.sleep(for: .milliseconds(2300))
                let start = ContinuousClock.now
                try await tenant.execute("INSERT INTO job (due) VALUES (\(Date()))")
                try await eventually { self.noted.count == count }
                #expect(self.noted[count - 1] - start < .seconds(isTimeSimulated ? 1.1 : 30))
            }
        }
    }

    @Test(arguments: sampled([Way.execute, .batch, .returning, .write]))
    func formerLeaderCannotWriteInATaskOfItsJob(way: Way) async throws {
        let failures = Counter()
        let work = self.work { database, id, _ in
            guard self.runs.next() == 1 else { return try await way.run("DELETE FROM job", on: database) }
            await Task {
                try? await eventually { self.mayWrite.load(ordering: .relaxed) }
                do { try await way.run("DELETE FROM job WHERE id = \(id)", on: database) } catch { _ = failures.next() }
                self.noteTime()
            }.value
        }
        try await self.with(nodes: 3, work) { cluster, database in
            try await self.insert(1, text: "old", into: database)
            try await eventually { self.runs.count == 1 }
            try await database.cluster.transferLeadership(to: cluster.leader() == 2 ? 1 : 2)
            try await eventually { try await database.value("SELECT count(*) FROM job", as: Int.self) == 0 }
            try await database.execute("INSERT INTO job (text, due) VALUES ('new', 10)")
            let start = ContinuousClock.now
            self.mayWrite.store(true, ordering: .relaxed)
            try await eventually { self.noted.count == 1 }
            #expect(try await database.value("SELECT count(*) FROM job WHERE id = 1", as: Int.self) == 1)
            #expect(failures.count == 1 && self.noted[0] - start < .seconds(30))
        }
    }
}
