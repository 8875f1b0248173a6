public import DqliteClient
import DqliteNode
import ServiceLifecycle

extension DqliteDatabase {
    /// Returns a live query, which runs on this instance.
    ///
    /// ```swift
    /// for try await bookmarks in database.observe({ try await $0.recentBookmarks(since: date).collect() }) { … }
    /// ```
    /// The sequence yields the current result, and a new one whenever a commit on any instance changes the rows that
    /// the closure reads. `DqliteObservation` describes its guarantees.
    ///
    /// - Parameters:
    ///   - options: The timeout for each query, and for finding a node that can run the queries.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: Runs queries on its parameter, which is one snapshot. It can run often, so it should do nothing else.
    public func observe<Value>(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line,
        _ body: @escaping @Sendable (DqliteSnapshot) async throws -> Value
    ) -> DqliteObservation<Value> {
        self.afterMigrations(self.client.observe(options: options, file: file, line: line, body), options, file, line)
    }

    /// Returns the rows of a query, and new ones whenever a commit on any instance changes them.
    public func observe(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) -> DqliteObservation<[DqliteRow]> {
        self.afterMigrations(self.client.observe(query, options: options, file: file, line: line), options, file, line)
    }

    /// Returns a live query that also runs when `interval` has passed since its last run, even without a commit.
    ///
    /// Use this if the closure reads a clock in Swift. For a query that gets the time in SQL, the interval replaces the
    /// default of one second. It must be positive.
    public func observe<Value>(
        refreshingEvery interval: Duration, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line, _ body: @escaping @Sendable (DqliteSnapshot) async throws -> Value
    ) -> DqliteObservation<Value> {
        self.observe(options: options, file: file, line: line, body).refreshing(every: interval)
    }

    /// Returns the rows of a query, and new ones whenever a commit or the time changes them.
    ///
    /// The query also runs when `interval` has passed since its last run. Its parameters stay the same, so get the time
    /// in SQL, as in `due <= CURRENT_TIMESTAMP`. The interval must be positive.
    public func observe(
        _ query: DqliteQuery, refreshingEvery interval: Duration, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) -> DqliteObservation<[DqliteRow]> {
        self.observe(query, options: options, file: file, line: line).refreshing(every: interval)
    }

    private func afterMigrations<Value>(
        _ observation: DqliteObservation<Value>, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) -> DqliteObservation<Value> {
        var observation = observation
        observation.prepare = {
            guard self.isMigrating else { return }
            let standIn = self.client.observe("SELECT 1", options: options, file: file, line: line)
            try await self.awaitMigrations(during: standIn)
        }
        return observation
    }

    /// Waits for the migrations, which can outlast any timeout, for example during a deployment. A live query that
    /// needs no table runs meanwhile, so the wait fails exactly when a live query would.
    private func awaitMigrations(during standIn: DqliteObservation<[DqliteRow]>) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { _ = await self.awaitEndOfStart() }
            group.addTask { for try await _ in standIn {} }
            defer { group.cancelAll() }
            try await group.next()
        }
        try Task.checkCancellation()
    }
}
