import Logging
import NIOCore
import Synchronization

/// Runs a closure for each row of a query, inside a ``WorkerRun``. No error of the application ends it (rule 56).
package struct JobRunner<Job>: Sendable {
    package typealias Query = @Sendable (DqliteSnapshot, Int) async throws -> DqliteDecodedRowSequence<Job>
    /// A database, and the closure for its rows.
    package typealias Target = (client: DqliteClient, perform: @Sendable (Job) async throws -> Void)
    private typealias Rows = (rows: [DqliteRow], sequence: DqliteDecodedRowSequence<Job>)

    enum Cause: String {
        case query, decoding, closure, unchanged
    }

    /// How long jobs are taken from one result of the query if no commit changes it. The query then runs again, because
    /// a condition such as `due <= unixepoch()` can select other rows without any commit.
    private static var lifeOfResult: TimeAmount { .seconds(1) }
    /// The resolution of SQL's coarsest clock, as in `unixepoch()`. A row that is due when it is committed can still
    /// look as if it were in the future, for up to this long.
    private static var clockStep: TimeAmount { .seconds(1) }

    let client: DqliteClient
    let file: String
    let line: Int
    private let interval: TimeAmount
    private let query: Query

    package init(on client: DqliteClient, interval: Duration, file: String, line: Int, query: @escaping Query) throws {
        guard interval > .zero else {
            throw DqliteError(
                .invalidConfiguration, reason: "refreshingEvery must be positive, not \(interval)", file: file,
                line: line)
        }
        self.client = client
        self.file = file
        self.line = line
        self.interval = TimeAmount(clamping: interval)
        self.query = query
    }

    /// Runs the jobs of the client's own database until the task is canceled.
    package func run(_ perform: @escaping @Sendable (Job) async throws -> Void) async {
        await self.run(in: self.client.configuration.database) { (self.client, perform) }
    }

    /// Runs the jobs of one database until the task is canceled. Calls `open` again after the query has failed.
    func run(in name: String, open: () async throws -> Target) async {
        var schedule = JobSchedule()
        await self.retrying(in: name) { backoff in
            let target: Target = try await open()
            let limit: Atomic<Int> = Atomic(schedule.limit)
            let observer: Observer<Rows> = Observer(
                target.client.observe(file: self.file, line: self.line) { snapshot in
                    let jobs: DqliteDecodedRowSequence<Job> = try await self.query(
                        snapshot, limit.load(ordering: .relaxed))
                    return (try await jobs.rows.collect(), jobs)
                })
            var (deadline, wasFull): (NIODeadline, Bool) = (.distantPast, false)
            var secondLook: NIODeadline = .distantFuture
            while !Task.isCancelled {
                limit.store(schedule.limit, ordering: .relaxed)
                let result: Rows = try await observer.current(afterChangeOr: deadline)
                backoff = .ofJobs
                // After each result that a commit has caused, read the rows once more when SQL's clock has advanced.
                // Otherwise, a row that the query misses only because of that clock would wait for the whole interval.
                if deadline >= secondLook { secondLook = .distantFuture }
                if !observer.wasRefreshed { secondLook = self.client.now + Self.clockStep }
                let unchanged: Int = schedule.update(result.rows, limit: schedule.limit, at: self.client.now)
                for _ in 0..<unchanged { self.report(.unchanged, nil, in: name) }
                // Such a job may be catching up, so it does not count as failed.
                for _ in 0..<schedule.newlyRepeatingRows {
                    self.client.logger.warning(
                        "A job has run 16 times in a row, and its row is still due; throw an error if it has failed",
                        metadata: self.metadata(name))
                }
                if !exchange(&wasFull, with: schedule.isFull), wasFull {
                    self.client.logger.error(
                        "Too many jobs have failed; the jobs behind them wait", metadata: self.metadata(name))
                }
                deadline = min(secondLook, try await self.runRows(of: &schedule, result.sequence, target, observer))
            }
        }
    }

    /// Runs jobs for as long as no commit changes their result. Returns the time at which to read the rows again.
    private func runRows(
        of schedule: inout JobSchedule, _ sequence: DqliteDecodedRowSequence<Job>, _ target: Target,
        _ observer: Observer<Rows>
    ) async throws -> NIODeadline {
        let expiry: NIODeadline = self.client.now + min(Self.lifeOfResult, self.interval)
        while !schedule.needsMoreRows {
            let start: NIODeadline = self.client.now
            guard let (position, row) = schedule.next(at: start) else {
                if schedule.hasFinishedRows { break }
                return min(max(schedule.nextRetry, start + JobSchedule.retryDelay), start + self.interval)
            }
            let job: Job
            do { job = try sequence.decode(row) } catch {
                self.report(.decoding, error, in: target.client.configuration.database)
                schedule.postpone(position, at: start)
                continue
            }
            let hasCommitted: Bool? = try await self.perform(job, in: target, loop: ObjectIdentifier(observer))
            let isOutdated: Bool = await observer.mayHaveChanged()
            let effect: JobSchedule.Effect? = hasCommitted.map {
                isOutdated ? $0 ? .progress : .changesOfOthers : .nothing
            }
            schedule.record(effect, of: position, from: start, to: self.client.now)
            if isOutdated || self.client.now >= expiry { break }
        }
        return self.client.now
    }

    /// Runs a job. Returns whether its statements have committed changes, or `nil` if it has failed.
    private func perform(_ job: Job, in target: Target, loop: ObjectIdentifier) async throws -> Bool? {
        do {
            let run: WorkerRun? = WorkerRun.current(for: self.client)
            await run?.beginJob(of: loop)
            defer { run?.endResult(of: loop) }
            try Task.checkCancellation()
            return try await RunningJob.perform { try await target.perform(job) }
        } catch {
            try Task.checkCancellation()
            self.report(.closure, error, in: target.client.configuration.database)
            // The disk is full, so pause all jobs. Each of them would otherwise have its side effects, such as sending
            // an email, and then fail to record that it is done.
            if (error as? DqliteError)?.reaction(of: .work) == .waitForSpace {
                await self.client.board.eventLoop.wait(for: WorkerRun.pauseWithoutSpace)
            }
            return nil
        }
    }

    /// Calls `body` until it returns, the task is canceled, or the client stops. `body` may reset the backoff.
    func retrying(in name: String, _ body: (inout Backoff) async throws -> Void) async {
        var backoff: Backoff = .ofJobs
        while !Task.isCancelled {
            do { return try await body(&backoff) } catch {
                if Task.isCancelled || (error as? DqliteError)?.code == .clientIsShutDown { return }
                self.report(.query, error, in: name)
                await self.client.board.eventLoop.wait(for: backoff.nextPause())
            }
        }
    }

    func report(_ cause: Cause, _ error: (any Error)?, in name: String) {
        self.client.dialer.telemetry?.countFailedJob(cause: cause.rawValue)
        var metadata: Logger.Metadata = self.metadata(name)
        metadata["error"] = error.map { .string(WorkerRun.describe($0)) }
        let message: Logger.Message =
            switch cause {
            case .query: "Cannot read the jobs of a database; trying again later"
            case .decoding: "Cannot decode a job; trying again later"
            case .closure: "A job has failed; trying again later"
            case .unchanged: "A job has neither deleted nor changed its row; running it again later"
            }
        self.client.logger.warning(message, metadata: metadata)
    }

    func metadata(_ name: String) -> Logger.Metadata {
        ["dqlite.database": "\(name)", "dqlite.caller": "\(self.file):\(self.line)"]
    }
}
