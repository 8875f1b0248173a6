import BenchmarkSupport
import Dqlite

/// Measures new jobs in an outbox, with and without rows before them whose jobs keep failing.
struct JobBenchmark {
    private struct Refused: Error {}
    private struct Ended: Error {}
    private typealias Starts = (
        stream: AsyncStream<ContinuousClock.Instant>, continuation: AsyncStream<ContinuousClock.Instant>.Continuation
    )

    /// The figures of one new job in milliseconds.
    private struct Cost {
        /// The median time from the start of its insert to the start of its closure.
        var wait: Double
        /// The mean CPU time of all three copies, with the insert, the deletion, and all retries in the meantime.
        var processor: Double
        /// The same, less the CPU time of an equally long period without a new job.
        var ownProcessor: Double
    }

    private static let failingRows = 10_000
    private static let jobs = 20

    let leader: DqliteDatabase

    func run(_ rounds: Rounds) async throws {
        let database: DqliteDatabase = try await self.leader.database(named: "jobs")
        try await database.execute("CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL)")
        let results: [(Cost, Cost)] = try await rounds.run(
            { try await self.measure(in: database, behind: Self.failingRows) },
            { try await self.measure(in: database, behind: 0) })
        Rounds.showTitles("A new job, \(Self.failingRows) failing ones", "with", "without")
        Rounds.show("ms until it starts", results.map { ($0.wait, $1.wait) }, digits: 1)
        Rounds.show("CPU ms of the job", results.map { ($0.ownProcessor, $1.ownProcessor) }, digits: 1)
        Rounds.show("with the retries in the meantime", results.map { ($0.processor, $1.processor) }, digits: 1)
    }

    private func measure(in database: DqliteDatabase, behind count: Int) async throws -> Cost {
        try await database.execute("DELETE FROM outbox")
        try await database.execute(
            """
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count))
            INSERT INTO outbox (text) SELECT hex(randomblob(100)) FROM n WHERE i <= \(count)
            """)
        let starts: Starts = AsyncStream.makeStream()
        return try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                defer { starts.continuation.finish() }
                try await database.runJobs { snapshot, limit in
                    try await snapshot.query("SELECT id, text FROM outbox ORDER BY id LIMIT \(limit)")
                        .decode((Int, String).self)
                } perform: { id, text in
                    guard text == "good" else { throw Refused() }
                    let start: ContinuousClock.Instant = .now
                    try await database.execute("DELETE FROM outbox WHERE id = \(id)")
                    starts.continuation.yield(start)
                }
            }
            /// Returns the wait of a new job in milliseconds.
            func runJob() async throws -> Double {
                let start: ContinuousClock.Instant = .now
                try await database.execute("INSERT INTO outbox (text) VALUES ('good')")
                guard let time = await starts.stream.first(where: { _ in true }) else { throw Ended() }
                // Let the query run once more, so that two jobs do not share that run.
                try await Task.sleep(for: max(.milliseconds(10), (time - start) * 2))
                return (time - start).inSeconds * 1e3
            }
            _ = try await runJob()
            // The first retries follow each other within seconds. Measure when the rows mostly wait.
            if count > 0 { try await Task.sleep(for: .seconds(16)) }
            var waits: [Double] = []
            var (busy, idle): (Double, Double) = (0, 0)
            for _ in 0..<Self.jobs {
                let start: ContinuousClock.Instant = .now
                let before: Double = ProcessFigures.ownProcessorTime()
                waits.append(try await runJob())
                let between: Double = ProcessFigures.ownProcessorTime()
                try await Task.sleep(for: start.duration(to: .now))
                busy += between - before
                idle += ProcessFigures.ownProcessorTime() - between
            }
            let scale: Double = 1e3 / Double(Self.jobs)
            return Cost(wait: median(waits), processor: busy * scale, ownProcessor: (busy - idle) * scale)
        }
    }
}
