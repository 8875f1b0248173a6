public import DqliteClient
import DqliteNode
import ServiceLifecycle

extension DqliteDatabase {
    /// Returns a live query, which runs on this copy.
    ///
    /// ```swift
    /// for try await bookmarks in database.observe({ try await $0.recentBookmarks(since: date).collect() }) { … }
    /// ```
    /// The sequence yields the current result, and a new one whenever a commit on any copy changes the rows that the
    /// closure reads. `DqliteObservation` describes its guarantees.
    ///
    /// - Parameters:
    ///   - options: The timeout for each query, and for finding a node that can run the queries.
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    ///   - body: Runs queries on its parameter, which is one snapshot. It can run often, so it should do nothing else.
    public func observe<Value>(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line,
        _ body: @escaping @Sendable (DqliteSnapshot) async throws -> Value
    ) -> DqliteObservation<Value> {
        self.afterMigrations(self.client.observe(options: options, file: file, line: line, body), options, file, line)
    }

    /// Returns the rows of a query, and new ones whenever a commit on any copy changes them.
    public func observe(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) -> DqliteObservation<[DqliteRow]> {
        self.afterMigrations(self.client.observe(query, options: options, file: file, line: line), options, file, line)
    }

    private func afterMigrations<Value>(
        _ observation: DqliteObservation<Value>, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) -> DqliteObservation<Value> {
        var observation = observation
        observation.prepare = {
            // A migration can outlast any timeout, for example while it waits for the rest of a deployment.
            while self.isMigrating {
                do throws(DqliteError) { return try await self.awaitMigrations(options, file, line) } catch {
                    if Task.isCancelled { throw error }
                    if await self.lacksLeader(), self.isMigrating { throw error }
                }
            }
        }
        return observation
    }

    /// Returns `true` if no leader serves this database within the time that a failover can take.
    private func lacksLeader() async -> Bool {
        do {
            let options = DqliteCallOptions(timeout: .seconds(4))
            _ = try await self.client.onLeader.value("SELECT 1", as: Int.self, options: options)
            return false
        } catch {
            return error.code != .cancelled && error.code != .clientIsShutDown
        }
    }
}
