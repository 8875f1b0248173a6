import Dqlite
import DqliteTesting
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

/// Live queries that also run at an interval.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct RefreshTests {
    private struct Refused: Error {}

    private static let schema = """
        CREATE TABLE job (
            id INTEGER PRIMARY KEY, text TEXT NOT NULL,
            due INTEGER NOT NULL DEFAULT (unixepoch()), failures INTEGER NOT NULL DEFAULT 0
        );
        CREATE INDEX job_due ON job (due);
        """
    private static let migrations = DqliteMigrations([DqliteMigration("1", sql: schema)])

    private func runJobs(_ database: DqliteDatabase, send: @escaping @Sendable (String) async throws -> Void)
        async throws
    {
        let jobs: DqliteQuery = "SELECT id, text FROM job WHERE due <= unixepoch() ORDER BY due LIMIT 1"
        try await database.whileLeading {
            for try await rows in database.observe(jobs, refreshingEvery: .seconds(1)) {
                guard let (id, text) = try rows.first?.decode((Int, String).self) else { continue }
                do {
                    try await send(text)
                } catch {
                    let due: DqliteQuery = "unixepoch() + (2 << min(failures, 10))"
                    try await database.execute("UPDATE job SET due = \(due), failures = failures + 1 WHERE id = \(id)")
                    continue
                }
                try await database.execute("DELETE FROM job WHERE id = \(id)")
            }
        }
    }

    @Test func failedJobRunsAgainAfterItsDelay() async throws {
        let attempts: Mutex<[ContinuousClock.Instant]> = Mutex([])
        let work: @Sendable (DqliteDatabase) async throws -> Void = { database in
            try await self.runJobs(database) { _ in
                attempts.withLock { $0.append(.now) }
                if attempts.withLock({ $0.count }) == 1 { throw Refused() }
            }
        }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Self.migrations, running: work) { cluster in
            try await cluster.database(1).execute("INSERT INTO job (text) VALUES ('hello')")
            for try await rows in try cluster.database(1).observe("SELECT id FROM job") where rows.isEmpty { break }
        }
        let times: [ContinuousClock.Instant] = attempts.withLock { $0 }
        try #require(times.count == 2)
        #expect(times[1] - times[0] > .milliseconds(900))
    }

    @Test(arguments: [false, true]) func queryThatReadsTheTimeNeedsNoInterval(isClosure: Bool) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Self.migrations) { _, client throws in
            try await client.execute("CREATE VIEW due AS SELECT id FROM job WHERE due <= unixepoch()")
            try await client.execute("INSERT INTO job (text, due) VALUES ('', unixepoch() + 3)")
            let query: DqliteQuery = "SELECT id FROM due"
            let live: DqliteObservation<[DqliteRow]> =
                isClosure ? client.observe { try await $0.query(query).collect() } : client.observe(query)
            var results: DqliteObservation<[DqliteRow]>.AsyncIterator = live.makeAsyncIterator()
            for expected in 0...1 { #expect(try await results.next()?.count == expected) }
        }
    }

    @Test func timeWakesNeitherOtherQueriesNorThoseWithAnInterval() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Self.migrations) { _, client throws in
            let runs: Atomic<Int> = Atomic(0)
            let count: @Sendable (DqliteSnapshot, DqliteQuery) async throws -> Int = { snapshot, query in
                runs.add(1, ordering: .relaxed)
                return try await snapshot.value(query)
            }
            let idle: [DqliteObservation<Int>] = [
                client.observe { try await count($0, "SELECT count(*) FROM job") },
                client.observe(refreshingEvery: .seconds(3600)) { try await count($0, "SELECT unixepoch()") },
            ]
            try await withThrowingTaskGroup(of: Void.self) { group in
                for live in idle { group.addTask { for try await _ in live {} } }
                for try await _ in client.observe("SELECT unixepoch()").prefix(4) {}
                group.cancelAll()
            }
            #expect(runs.load(ordering: .relaxed) == 2)
        }
    }

    @Test func refreshYieldsOnlyNewResultsAndLeavesNoSessions() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Self.migrations) { _, client throws in
            let runs: Atomic<Int> = Atomic(0)
            let live: DqliteObservation<Int> = client.observe(refreshingEvery: .milliseconds(5)) {
                try await $0.value("SELECT \(runs.add(1, ordering: .relaxed).newValue / 20)")
            }
            var results: DqliteObservation<Int>.AsyncIterator = live.makeAsyncIterator()
            for expected in 0...2 { #expect(try await results.next() == expected) }
            let sessions: Int = client.readers.state.withLock { $0.observing }.map(\.link.sessionCount).reduce(0, +)
            #expect(sessions < 10)
        }
    }

    @Test func commitAndCancellationDoNotWaitForTheInterval() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Self.migrations) { _, client throws in
            let task: Task<[Int], any Error> = Task {
                var counts: [Int] = []
                for try await rows in client.observe("SELECT id FROM job", refreshingEvery: .seconds(Int64.max)) {
                    counts.append(rows.count)
                    if rows.isEmpty {
                        try await client.execute("INSERT INTO job (text) VALUES ('')")
                    } else {
                        withUnsafeCurrentTask { $0?.cancel() }
                    }
                }
                return counts
            }
            #expect(try await task.value == [0, 1])
            let error: DqliteError? = await #expect(throws: DqliteError.self) {
                for try await _ in client.observe("SELECT 1", refreshingEvery: .zero) { break }
            }
            #expect(error?.code == .invalidConfiguration)
        }
    }
}
