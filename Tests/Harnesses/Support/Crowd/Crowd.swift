package import DqliteClient

/// Offers a database more writes than it can run, as the users of a web server do, who do not wait for each other.
///
/// Each write holds the lock for a time without computing, so the overload is the same on every machine.
package struct Crowd: Sendable {
    /// A call and its end.
    package struct Call: Sendable {
        package let number: Int
        package let duration: Duration
        package let error: DqliteError?
    }

    package static let schema: DqliteQuery = "CREATE TABLE IF NOT EXISTS visit (number INTEGER PRIMARY KEY)"

    private let sources: [any DqliteQueryable]
    private let hold: Duration
    private let timeout: Duration
    private let sendsScripts: Bool

    /// - Parameters:
    ///   - sources: They make the calls in turn.
    ///   - hold: The time for which a call holds the write lock.
    ///   - sendsScripts: Whether every eighth call has two statements instead, each of which needs the lock.
    package init(
        _ sources: [any DqliteQueryable], hold: Duration = .milliseconds(20), timeout: Duration = .seconds(2),
        sendsScripts: Bool = false
    ) {
        (self.sources, self.hold, self.timeout, self.sendsScripts) = (sources, hold, timeout, sendsScripts)
    }

    /// Begins a call for each number, and returns them in that order when all have ended.
    package func run(_ numbers: Range<Int>, interval: Duration) async throws -> [Call] {
        let start = ContinuousClock.now
        return try await withThrowingTaskGroup(of: Call.self) { group in
            for (position, number) in numbers.enumerated() {
                if interval > .zero { try await Task.sleep(until: start + interval * position) }
                group.addTask { try await self.call(number) }
            }
            return try await group.reduce(into: []) { $0.append($1) }.sorted { $0.number < $1.number }
        }
    }

    private func call(_ number: Int) async throws -> Call {
        let start = ContinuousClock.now
        do {
            let source = self.sources[number % self.sources.count]
            if self.sendsScripts, number.isMultiple(of: 8) {
                let script = "INSERT INTO visit VALUES (\(number)); INSERT INTO visit VALUES (\(~number))"
                try await source.execute(DqliteQuery(unsafeSQL: script), options: .init(timeout: self.timeout))
            } else {
                try await source.write(timeout: self.timeout) { transaction in
                    try await transaction.execute("INSERT INTO visit VALUES (\(number))")
                    try await Task.sleep(for: self.hold)
                }
            }
            return Call(number: number, duration: .now - start, error: nil)
        } catch let error as DqliteError {
            return Call(number: number, duration: .now - start, error: error)
        }
    }

    /// Returns a description of the first call whose outcome the rows contradict, or `nil` if there is none.
    package func contradiction(of calls: [Call]) async throws -> String? {
        let rows = Set(try await self.sources[0].values("SELECT number FROM visit", as: Int.self).collect())
        let wrong = calls.first { call in
            let outcome = call.error?.outcome ?? .committed
            if call.error?.isOverload == true, outcome != .notCommitted { return true }
            return outcome != .unknown && rows.contains(call.number) != (outcome == .committed)
        }
        return wrong.map { "the rows contradict the end of call \($0.number): \($0.error?.description ?? "success")" }
    }
}
