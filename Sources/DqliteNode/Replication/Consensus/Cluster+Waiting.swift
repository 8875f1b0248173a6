import DqliteEngine

extension Cluster {
    /// Makes a change. If the task is canceled first, the outcome is unknown.
    func make(_ change: ClusterChange) async throws(EngineError) {
        let (results, continuation) = AsyncStream.makeStream(of: Result<Void, EngineError>.self)
        self.change(change) { continuation.yield($0) }
        for await result in results { return try result.get() }
        throw .leadershipLost
    }

    /// Waits for up to 10 seconds until a leader confirms that this node has all committed changes.
    func catchUp() async throws { try await self.waitUntilCurrent(atMost: .seconds(10), retries: true) }

    /// Waits until this node has applied all changes that were committed more than `bound` before the call.
    ///
    /// - Parameter retries: Whether to ask again until `limit` has passed, for example if there is no leader.
    /// - Throws: The last `EngineError`, or `CancellationError`.
    func waitUntilCurrent(within bound: Duration = .zero, atMost limit: Duration, retries: Bool) async throws {
        let end = ContinuousClock.now + limit
        try await Backoff(longest: .milliseconds(200)).retry {
            let outcome = Watchers<Result<Bool, EngineError>?>(nil)
            self.confirm(FreshnessDemand(within: bound).including(self.unappliedCommit)) { result in
                outcome.change { $0 = result.map { true } }
            }
            // A node that stops does not respond at all.
            try await outcome.wait(until: { $0 != nil }, atMost: end - .now)
            guard case .failure(let error) = outcome.current ?? .failure(.noFreshness) else { return true }
            guard retries, ContinuousClock.now < end else { throw error }
            return false
        }
    }
}
