public import DqliteClient

extension DqliteDatabase {
    /// Runs a closure for each row of a query, one row at a time, while this instance is the leader.
    ///
    /// ```swift
    /// try await database.runJobs { snapshot, limit in
    ///     try await snapshot.dueMails(limit: limit)
    /// } perform: { mail in
    ///     try await send(mail)
    ///     try await database.deleteMail(id: mail.id)
    /// }
    /// ```
    /// If a row cannot be decoded, or a closure throws, that is logged, counted, and retried with backoff. The other
    /// rows go on, unless more than 64 MiB of failed rows precede them.
    ///
    /// The metric `dqlite_client_jobs_failed` has one of these causes:
    ///
    /// - `closure`: `perform` threw an error.
    /// - `decoding`: the row does not fit its type, for example a new enum case after a rollback.
    /// - `unchanged`: `perform` returned without changing what the query reads, and the query has its row again.
    /// - `query`: the query failed, or a tenant's database could not be opened or migrated. All its rows wait.
    ///
    /// A failed row waits for its pause even if you correct it, but a new leader retries all rows at once. The query
    /// runs again after each commit that changes what it reads, so a job can change or cancel others. If a job commits
    /// changes and its row is still due, it runs again at once, and alternates with the others after 16 runs. If the
    /// selected values stay the same for 16 runs, each further one waits for a quarter of a second.
    ///
    /// **Return only if the row is done, and throw otherwise.** A job that records a failure and returns can run again
    /// at once. A row that is still due after 16 runs in a row logs one warning.
    ///
    /// A job's writes wait up to 10 minutes for the write lock, unless their options have a timeout, because a failed
    /// write would repeat the job. Outside a transaction, they also wait for disk space, and for a custom function or
    /// collation that the leader lacks. If a job still fails because the disk is full, the other rows wait for a
    /// minute.
    ///
    /// A planned change of the leader waits up to ``DqliteConfiguration/handoverTimeout`` for the current job. After a
    /// failure, a job can run twice, so make it safe to repeat. `docs/background.md` has the details.
    ///
    /// Returns when the task is canceled, a graceful shutdown begins, or the database stops.
    ///
    /// - Parameters:
    ///   - interval: The time after which the query runs again without a commit, to find rows that have become due.
    ///   - file: The caller's file, for the log.
    ///   - line: The caller's line, for the log.
    ///   - query: Selects the rows that are due, with their ID as the first column, and with the given `LIMIT`.
    ///   - perform: Does a job, and then deletes its row or changes it so that it is no longer due.
    /// - Throws: The error of ``run()`` if the database cannot start, or an error if the interval is not positive.
    public func runJobs<Job>(
        refreshingEvery interval: Duration = .seconds(1), file: String = #fileID, line: Int = #line,
        _ query: @escaping @Sendable (DqliteSnapshot, _ limit: Int) async throws -> DqliteDecodedRowSequence<Job>,
        perform: @escaping @Sendable (Job) async throws -> Void
    ) async throws {
        let runner: JobRunner<Job> = try JobRunner(
            on: self.client, interval: interval, file: file, line: line, query: query)
        try await self.whileLeading { await runner.run(perform) }
    }

    /// Runs the jobs of several databases, such as one for each tenant. The databases run concurrently, and one that
    /// cannot be opened or migrated is retried with backoff. See ``runJobs(refreshingEvery:file:line:_:perform:)``.
    ///
    /// The leader migrates up to 16 databases at a time. A failed migration pauses for ten times as long as it ran.
    /// This function never creates a database, and looks for a missing one every 5 seconds.
    ///
    /// - Parameters:
    ///   - names: A live query on this database for the names of the others. If a name disappears, its job is canceled.
    ///   - migrations: The migrations of the other databases.
    ///   - interval: The time after which the query runs again without a commit, in each database.
    ///   - file: The caller's file, for the log.
    ///   - line: The caller's line, for the log.
    ///   - query: Selects the rows that are due, with their ID as the first column, and with the given `LIMIT`.
    ///   - perform: Does a job, and then deletes or changes its row in the given database, whose ``name`` tells
    ///     the tenant.
    public func runJobs<Job>(
        inDatabases names: DqliteQuery, migrations: DqliteMigrations,
        refreshingEvery interval: Duration = .seconds(60), file: String = #fileID, line: Int = #line,
        _ query: @escaping @Sendable (DqliteSnapshot, _ limit: Int) async throws -> DqliteDecodedRowSequence<Job>,
        perform: @escaping @Sendable (Job, DqliteDatabase) async throws -> Void
    ) async throws {
        let runner: JobRunner<Job> = try JobRunner(
            on: self.client, interval: interval, file: file, line: line, query: query)
        try await self.whileLeading {
            await runner.run(inDatabases: names, migrations: migrations) { name in
                let other: DqliteDatabase = try await self.existingDatabase(
                    named: name, migrations: migrations, file: file, line: line)
                let performInOther: @Sendable (Job) async throws -> Void = { try await perform($0, other) }
                return (other.client, performInOther)
            }
        }
    }
}
