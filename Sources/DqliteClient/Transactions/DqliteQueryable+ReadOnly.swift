import DqliteProtocol
import Synchronization

extension DqliteQueryable {
    /// Runs `body` on the leader, in a transaction that cannot write. Prefer ``read(timeout:file:line:_:)``, unless
    /// `body` must run at most once.
    ///
    /// All its queries see the database as it was at the first of them. The transaction neither takes the write lock
    /// nor holds up writers. A statement that would write fails with SQLITE_READONLY. The closure may also use
    /// the database itself, for example to record its progress. In a live query, it reads the query's snapshot.
    ///
    /// - Parameters:
    ///   - retry: When to run `body` again. Connections and transactions ignore this, because they belong to one node.
    ///   - options: Overrides for the statements that begin and end the transaction.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The transaction's queries.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @discardableResult
    public func withReadOnlyTransaction<Value>(
        retry: DqliteTransactionRetry = .never, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var readOnly = options
        if options.context.kind == .write { readOnly.context.kind = .readOnly }
        return try await self.withTransaction(.deferred, retry: retry, options: readOnly, file: file, line: line) {
            try await $0.withoutWrites(file, line, body)
        }
    }
}

extension DqliteTransaction {
    fileprivate func withoutWrites<Value>(
        _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        guard self.snapshot == nil, self.state.snapshot == nil else { return try await body(self) }
        if !self.ownsSession, self.state.readOnlyClosures.load(ordering: .relaxed) == 0 {
            let query = DqliteQuery(unsafeSQL: "PRAGMA query_only", isReadOnly: true)
            let isOn: Bool = try await self.value(query, options: .defaults.measured, file: file, line: line)
            if isOn { return try await body(self) }
        }
        self.state.readOnlyClosures.add(1, ordering: .relaxed)
        let result: Result<Value, any Error> = await Result.of {
            try await self.setQueryOnly(true, file, line)
            return try await body(self)
        }
        if !self.ownsSession, self.state.readOnlyClosures.subtract(1, ordering: .relaxed).newValue == 0 {
            // The session must not stay in use without the right to write.
            do { try await self.setQueryOnly(false, file, line) } catch { await self.connection.close() }
        }
        return try result.get()
    }

    private func setQueryOnly(_ isOn: Bool, _ file: String, _ line: Int) async throws(DqliteError) {
        let query = DqliteQuery(unsafeSQL: "PRAGMA query_only = \(isOn ? "ON" : "OFF")", isReadOnly: true)
        _ = try await self.connection.run(nil, query, in: self, as: isOn ? [] : .cleanup, .defaults, file, line) {
            requester async throws(DqliteError) in
            try await self.connection.send(
                query, with: isOn ? requester : requester.forSession, ignoringCancellation: !isOn)
        }
    }
}
