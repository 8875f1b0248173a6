import DqliteProtocol

/// Transactions that read without the write lock (rule 69).
extension DqliteClient {
    /// The number of reads and writes that a node accepts in one request.
    private static let maximumStatements = 10_000

    public func withOptimisticTransaction<Value>(
        options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        // This call does not count as a write. The batch that commits it does, or else the run with the write lock.
        try await self.call(.transaction, sql: nil, writes: false, options, file, line) {
            options async throws -> (value: Value, results: DqliteBatchResults) in
            guard self.mayReadOnAnyNode(.local) else { return try await self.withLock(options, file, line, body) }
            return try await self.nearFirst(.deferredSession, .local, options, file, line) {
                (lease, freshness, _) async throws(DqliteError) in
                try await self.run(body, on: lease.connection, freshness, options)
            } then: { (run, _) async throws -> (value: Value, results: DqliteBatchResults) in
                if let run, let results = try await self.commit(run.batch, options, file, line) {
                    return (try run.end.get(), results)
                }
                return try await self.withLock(options, file, line, body)
            }.get()
        }
    }

    /// Runs the closure on a snapshot. Returns its end with its reads and writes, or `nil` if they allow no check.
    /// Throws if the member has failed, even if the closure has caught that error.
    private func run<Value>(
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value, on session: DqliteConnection,
        _ freshness: ReadFreshness, _ options: DqliteCallOptions
    ) async throws(DqliteError) -> (end: Result<Value, any Error>, batch: DqliteBatch)? {
        var own = DqliteCallOptions(timeout: options.timeout, readConsistency: .local)
        own.context.minimumIndex = freshness.minimumIndex
        own.context.wantsDigest = true
        own.sendsSQLUnchanged = options.sendsSQLUnchanged
        let snapshot = DqliteSnapshot(on: session, options: own)
        // Register an open transaction, so that a call that would deadlock in the run with the write lock already fails
        // in this run. Otherwise, the mistake would show only after a conflict.
        let state = TransactionState(on: session.link)
        let open = OpenTransaction.current + [OpenTransaction(client: self, state: state)]
        let end = await CallSemaphore.holding {
            try await OpenTransaction.$current.bind(open) { try await snapshot.collectWrites(of: body) }
        }
        state.finish()
        let summary = snapshot.end()
        if let interruption = summary.interruption { throw interruption }
        guard let reads = summary.reads else { return nil }
        // If the closure has thrown, still check its reads, without any writes. It may have thrown only because it read
        // outdated rows, and must then run again.
        var batch = (try? end.get().1) ?? DqliteBatch()
        batch.reads = reads
        return (end.map { $0.0 }, batch)
    }

    /// Returns `nil` if the reads of the batch have changed, or cannot be checked.
    private func commit(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteBatchResults? {
        let count = batch.elements.count + (batch.reads?.count ?? 0)
        guard count <= Self.maximumStatements, !batch.needsSplit else { return nil }
        guard count > 0 else { return DqliteBatchResults(outputs: []) }
        do throws(DqliteError) {
            return try await self.execute(batch, options: options, file: file, line: line)
        } catch {
            guard error.server?.extendedResultCode == FailureCode.changedRead else { throw error }
            return nil
        }
    }
}
