import DqliteProtocol

/// Transactions that read without the write lock (rule 69).
extension DqliteClient {
    /// The number of reads and writes that a node accepts in one request.
    private static let maximumStatements = 10_000

    public func withOptimisticTransaction<Value>(
        options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        if let telemetry = self.dialer.telemetry, !options.context.isMeasured {
            return try await telemetry.measure(.transaction, sql: nil, in: self.configuration.database, file, line) {
                try await self.withOptimisticTransaction(options: options.measured, file: file, line: line, body)
            }
        }
        var hasMemberFailed = false
        let run: (end: Result<(Value, DqliteBatch), any Error>, reads: [CheckedRead]?)?
        do throws(DqliteError) {
            run = try await self.runOnMember(options, body)
        } catch {
            guard error.reaction(of: .readOnMember) != .fail else { throw error.at(file: file, line: line) }
            (run, hasMemberFailed) = (nil, true)
        }
        if let run, let reads = run.reads {
            // The error of a closure can come from old rows too.
            var batch = (try? run.end.get().1) ?? DqliteBatch()
            batch.reads = reads
            if let results = try await self.commit(batch, options, file, line) { return (try run.end.get().0, results) }
        }
        let end = try await self.withLock(options, file, line, body)
        if hasMemberFailed { self.readers.pause() }
        return end
    }

    /// Returns `nil` if there is no member that can run the closure.
    private func runOnMember<Value>(
        _ options: DqliteCallOptions, _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws(DqliteError) -> (end: Result<(Value, DqliteBatch), any Error>, reads: [CheckedRead]?)? {
        let deadline = try self.begin(options).deadline
        guard self.mayReadOnAnyNode(.local) else { return nil }
        // The closure must not do in this run what would fail in one with the lock.
        let state = TransactionState(encoding: .protobuf)
        defer { _ = state.finish() }
        return try await self.readMember(.local, options, until: deadline, recordsReads: true) { snapshot in
            let open = OpenTransaction.current + [OpenTransaction(client: self, state: state)]
            return try await OpenTransaction.$current.withValue(open) { try await snapshot.collectWrites(of: body) }
        }
    }

    /// Returns `nil` if the reads of the batch have changed, or cannot be checked.
    private func commit(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteBatchResults? {
        let count = batch.elements.count + (batch.reads?.count ?? 0)
        guard count <= Self.maximumStatements else { return nil }
        guard count > 0 else { return DqliteBatchResults(outputs: []) }
        do throws(DqliteError) {
            return try await self.execute(batch, options: options, file: file, line: line)
        } catch {
            guard error.server?.extendedResultCode == FailureCode.changedRead else { throw error }
            return nil
        }
    }
}

extension DqliteError {
    /// The error of a batch whose reads the leader is too old to check.
    static var uncheckedReads: DqliteError {
        DqliteError(.sqlite, server: ServerInfo(extendedResultCode: FailureCode.changedRead, message: ""))
    }
}
