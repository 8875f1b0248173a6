import DqliteProtocol

/// Transactions that read without the write lock (rule 69).
extension DqliteClient {
    /// The number of reads and writes that a node accepts in one request.
    private static let maximumStatements = 10_000

    /// A run of the closure on a snapshot.
    private enum Run<Value> {
        /// How the closure has ended, with its reads and writes.
        case checkable(Result<Value, any Error>, DqliteBatch)
        /// The leader cannot check the reads, because of this error.
        case failed(DqliteError)
    }

    /// The leader's response to the reads and writes of a run.
    private enum Commit {
        case committed(DqliteBatchResults)
        case conflict(reason: String)
    }

    public func withOptimisticTransaction<Value>(
        repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        // This call does not count as a write. The batch that commits it does, or else the run with the write lock.
        try await self.call(.transaction, sql: nil, writes: false, options, file, line) {
            options async throws -> (value: Value, results: DqliteBatchResults) in
            guard self.hasConsistencies else {
                return try await self.withLock(repeatable: repeatable, options, file, line, body)
            }
            var run: Run<Value>?
            return try await self.nearFirst(.local, isOptimistic: true, options, file, line) {
                (member, freshness, deadline) async throws(DqliteError) in
                let lease = try await member.lease(for: .deferredSession, in: self.openedDatabase, until: deadline)
                defer { lease.end() }
                if !repeatable { try await lease.connection.openSnapshot(freshness, until: deadline) }
                try await self.run(
                    body, on: lease.connection, repeatable ? freshness : freshness.confirmed, options, &run)
            } then: { (_, _) async throws -> (value: Value, results: DqliteBatchResults) in
                switch run {
                case .checkable(let end, let batch):
                    switch try await self.commit(batch, options, file, line) {
                    case .committed(let results): return (try end.get(), results)
                    case .conflict(let reason):
                        guard repeatable else { throw DqliteError.conflict(reason).at(file: file, line: line) }
                    }
                case .failed(let error):
                    // A member that lacks a function would also fail the next attempt of the program.
                    if !repeatable, error.code == .notLeader { self.readers.pause() }
                    guard repeatable else { throw error.with(outcome: .notCommitted) }
                case nil: break
                }
                return try await self.withLock(repeatable: repeatable, options, file, line, body)
            }.get()
        }
    }

    /// Runs the closure on a snapshot. Throws if the member has failed, even if the closure has caught that error.
    private func run<Value>(
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value, on session: DqliteConnection,
        _ freshness: ReadFreshness, _ options: DqliteCallOptions, _ run: inout Run<Value>?
    ) async throws(DqliteError) {
        var own = DqliteCallOptions(timeout: options.timeout, readConsistency: .local(maximumLag: freshness.maximumLag))
        own.context.minimumIndex = freshness.minimumIndex
        own.context.wantsDigest = true
        own.context.awaitsNoChange = true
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
        guard let reads = summary.reads else {
            run = .failed(summary.interruption ?? summary.failure ?? .conflict("the leader cannot check a read"))
            if let interruption = summary.interruption { throw interruption }
            return
        }
        // If the closure has thrown, still check its reads, without any writes. It may have thrown only because it read
        // outdated rows, which is a conflict.
        var batch = (try? end.get().1) ?? DqliteBatch()
        batch.reads = reads
        run = .checkable(end.map { $0.0 }, batch)
    }

    private func commit(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> Commit {
        let count = batch.elements.count + (batch.reads?.count ?? 0)
        guard count > 0 else { return .committed(DqliteBatchResults(outputs: [])) }
        do throws(DqliteError) {
            guard count <= Self.maximumStatements, !batch.needsSplit else {
                return .committed(try await self.commitInParts(batch, options, file, line))
            }
            return .committed(try await self.execute(batch, options: options, file: file, line: line))
        } catch {
            guard let failure = error.server, failure.extendedResultCode == FailureCode.changedRead else { throw error }
            return .conflict(reason: failure.message)
        }
    }

    /// Checks the reads and runs the writes of a batch that is too large for one request, with the write lock.
    private func commitInParts(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        var writes: DqliteBatch = batch
        let reads: [CheckedRead] = writes.reads.take() ?? []
        var outputs: [DqliteBatchOutput] = try await self.allOrNothing(options, file, line) { transaction in
            for start in stride(from: 0, to: reads.count, by: Self.maximumStatements) {
                var check = DqliteBatch()
                check.reads = Array(reads[start...].prefix(Self.maximumStatements))
                _ = try await transaction.execute(check, options: options, file: file, line: line)
            }
            guard !writes.elements.isEmpty else { return [] }
            return try await transaction.execute(writes, options: options, file: file, line: line).outputs
        }
        for index in outputs.indices { outputs[index].outcome = .committed }
        return DqliteBatchResults(outputs: outputs)
    }
}

extension DqliteError {
    /// The error of an optimistic transaction that cannot run again. SQLite has the same code for a deferred
    /// transaction whose reads are outdated.
    fileprivate static func conflict(_ reason: String) -> DqliteError {
        let message = "database is locked: \(reason); run the optimistic transaction again, or pass repeatable: true"
        return DqliteError(
            .sqlite, reason: message, server: ServerInfo(extendedResultCode: FailureCode.busySnapshot, message: message)
        )
    }
}
