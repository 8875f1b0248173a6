/// Read-only transactions that need not run on the leader.
extension DqliteClient {
    /// Runs `body` on a snapshot of the member for local reads, or on the leader if that member cannot run it.
    func readAnyNode<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var hasRun = false
        return try await self.nearFirst(.session, self.readConsistency ?? .local, options, file, line) {
            (lease, freshness, _) async throws(DqliteError) -> Result<Value, any Error>? in
            let end = try await lease.connection.readSnapshot(freshness, options, file, line, body)
            hasRun = true
            return end
        } then: { (end, onLeader) async throws -> Value in
            if let end { return try end.get() }
            var onLeader: DqliteCallOptions = onLeader
            // The closure needs the leader, where it would have had the whole timeout.
            if hasRun { onLeader.context.deadline = nil }
            return try await self.transactOnLeader(.deferred, .ifNotCommitted, onLeader, file, line, body)
        }.get()
    }
}

extension DqliteConnection {
    /// Runs the closure of a `read` on a snapshot that this connection holds, and closes the connection.
    ///
    /// - Returns: How `body` has ended, or `nil` if it needs a transaction on the leader.
    /// - Throws: The error of the node if that has failed, even if `body` has caught it.
    func readSnapshot<Value>(
        _ freshness: ReadFreshness, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws(DqliteError) -> Result<Value, any Error>? {
        defer { self.drop() }
        _ = self.transactionSlot.reserve()
        let state = TransactionState(on: self.link, options: options, snapshot: freshness)
        let end: Result<Value, any Error> = await DqliteTransaction(connection: self, state: state)
            .runClosure(holdingWriteLock: false, file, line, body)
        state.scheduler.stopAll()
        if let loss = state.loss { throw loss }
        return state.needsLeader ? nil : end
    }
}
