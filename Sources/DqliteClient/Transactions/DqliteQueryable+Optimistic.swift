extension DqliteQueryable {
    /// Runs a transaction whose closure holds no lock. It reads from a nearby replica, and adds its writes to a batch.
    /// In one round trip, the leader then checks that the reads still have the same results, and commits the writes.
    ///
    /// ```swift
    /// try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
    ///     let stock: Int = try await snapshot.value("SELECT stock FROM item WHERE id = \(item)")
    ///     guard stock > 0 else { throw SoldOut() }
    ///     writes.add("UPDATE item SET stock = \(stock - 1) WHERE id = \(item)")
    /// }
    /// ```
    /// A read that has changed is a *conflict*. The reads are also checked if the closure throws or writes nothing. In
    /// a transaction, on a ``DqliteConnection``, and with the dqlite encoding, the closure holds the write lock, and
    /// has no conflicts.
    ///
    /// The closure cannot read its own writes, so a query after the first write fails, even in a child task. Calls on
    /// the database itself fail too. Generated functions work on both parameters of the closure.
    ///
    /// The transaction is serializable. Select only what you need, because a change of any selected value is a
    /// conflict, and other writers wait while the leader repeats your queries. A query that returns `random()` always
    /// conflicts.
    ///
    /// - Parameters:
    ///   - repeatable: Whether `body` can start over, as in ``write(repeatable:timeout:file:line:_:)``. If `true`, it
    ///     runs again with the write lock after a conflict or a failed query. If `false`, it runs at most once, and the
    ///     call stores nothing in these cases. A conflict then throws an error for which ``DqliteError/canBeRetried``
    ///     is `true`, and a failed query throws its error, even if `body` has caught it.
    ///   - options: Overrides for the call. The timeout applies to each query, the batch, and a run with the lock.
    ///   - fileID: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: Runs queries on its first parameter, and then adds statements to its second.
    /// - Returns: The result of `body`, and those of its writes.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @discardableResult
    public func withOptimisticTransaction<Value>(
        repeatable: Bool, options: DqliteCallOptions = .defaults, fileID: String = #fileID, line: Int = #line,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        try await self.withOptimisticTransaction(
            repeatable: repeatable, options: options, file: fileID, line: line, body)
    }

    /// Runs the closure of an optimistic transaction with the write lock.
    public func withOptimisticTransaction<Value>(
        repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        try await self.withLock(repeatable: repeatable, options, file, line, body)
    }

    func withLock<Value>(
        repeatable: Bool, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        var (sharing, own) = (options, DqliteCallOptions(timeout: options.timeout))
        sharing.sharesCommits = true
        own.sendsSQLUnchanged = options.sendsSQLUnchanged
        var (value, outputs) = try await self.withTransaction(
            .immediate, repeatable: repeatable, options: sharing, file: file, line: line
        ) { transaction -> (Value, [DqliteBatchOutput]) in
            let snapshot = DqliteSnapshot(in: transaction, options: own)
            defer { _ = snapshot.end() }
            let (value, batch) = try await snapshot.collectWrites(of: body)
            guard !batch.elements.isEmpty else { return (value, []) }
            return (value, try await transaction.execute(batch, options: own, file: file, line: line).outputs)
        }
        if !(self is DqliteTransaction) { for index in outputs.indices { outputs[index].outcome = .committed } }
        return (value, DqliteBatchResults(outputs: outputs))
    }
}

extension DqliteSnapshot {
    /// Runs the closure of an optimistic transaction.
    func collectWrites<Value>(
        of body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (Value, DqliteBatch) {
        var batch = DqliteBatch()
        batch.snapshot = self
        let value = try await body(self, &batch)
        batch.snapshot = nil
        return (value, batch)
    }
}
