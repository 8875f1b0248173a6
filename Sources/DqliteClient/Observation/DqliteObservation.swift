/// A live query: the current result of a closure, and a new one whenever a commit changes the rows that it reads.
///
/// ```swift
/// let books = database.observe { try await $0.values("SELECT title FROM book", as: String.self).collect() }
/// for try await titles in books { print(titles) }
/// ```
/// The closure runs only when the program asks for the next result, so a slow loop skips results. Each loop over this
/// sequence begins with the current result, which includes every acknowledged write. Results never go backward.
///
/// A query for which SQLite reads the current time, as in `due <= CURRENT_TIMESTAMP`, also runs each second.
///
/// A result can equal the last one if the client has written while the loop was handling that one. For example, if the
/// loop deletes a job from a queue table, and an identical job is then inserted, the loop must see the new job although
/// the rows look the same.
///
/// The sequence continues through changes of the leader. It throws the errors of the closure, and
/// ``DqliteError/Code-swift.struct/noLeader`` if no node can confirm within the timeout that its data is current. It
/// ends when the task is canceled or the client stops.
///
/// A closure that times out is retried once. If the node finds the database damaged, the query moves to another node,
/// and throws if there is none. A remote client also leaves a frozen node, after about four seconds by default.
/// `noLeader` arrives within four seconds plus the timeout.
///
/// A result is skipped if its queries have the same rows and the same parameters as before. A closure that passes the
/// current time therefore yields a result after every run. Repeats after the client's own writes come with pauses that
/// grow to one second.
///
/// The client holds all rows of a result in memory. After each run, a live query pauses for as long as the run took, up
/// to a second. Only 16 closures run at a time. A new live query fails with
/// ``DqliteError/Code-swift.struct/deadlineExceeded`` if it cannot start within the timeout, and established ones wait.
public struct DqliteObservation<Element>: AsyncSequence, Sendable {
    let client: DqliteClient
    let options: DqliteCallOptions
    let file: String
    let line: Int
    let body: @Sendable (DqliteSnapshot) async throws -> Element
    /// Whether each run makes the same queries, so that the node can repeat them instead. A program's closure may use
    /// the time or any other state (rule 53).
    package var hasFixedQueries = false
    /// Runs before the first result.
    package var prepare: @Sendable () async throws -> Void = {}
    /// The time after which the query runs again without a commit, or `nil` if it waits for one.
    var refreshInterval: Duration?

    package func refreshing(every interval: Duration) -> DqliteObservation {
        var observation: DqliteObservation = self
        observation.refreshInterval = interval
        return observation
    }

    /// Waits for the results.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate var observer: Observer<Element>?

        /// Returns the next result, or `nil` if the task is canceled or the client has stopped.
        public mutating func next() async throws -> Element? {
            // Releasing the observer closes its session.
            guard let observer = self.observer.take() else { return nil }
            do {
                let result = try await observer.next()
                self.observer = observer
                return result
            } catch {
                if Task.isCancelled || (error as? DqliteError)?.code == .clientIsShutDown { return nil }
                throw error
            }
        }
    }

    /// Returns an iterator, which begins with the current result.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(observer: Observer(self)) }
}

@available(*, unavailable)
extension DqliteObservation.AsyncIterator: Sendable {}

extension DqliteClient {
    /// Returns a live query. See ``DqliteObservation``. This requires the protobuf encoding.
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
        DqliteObservation(client: self, options: options, file: file, line: line, body: body)
    }

    /// Returns the rows of a query, and new ones whenever a commit changes them. See ``DqliteObservation``.
    public func observe(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) -> DqliteObservation<[DqliteRow]> {
        var observation: DqliteObservation<[DqliteRow]> = self.observe(options: options, file: file, line: line) {
            try await $0.query(query, options: options, file: file, line: line).collect()
        }
        observation.hasFixedQueries = true
        return observation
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
}
