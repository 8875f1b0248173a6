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
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    ///   - body: The transaction's queries.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @discardableResult
    public func withReadOnlyTransaction<Value>(
        retry: DqliteTransactionRetry = .never, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var readOnly = options
        readOnly.context.isReadOnly = true
        return try await self.withTransaction(.deferred, retry: retry, options: readOnly, file: file, line: line) {
            try await $0.withoutWrites(options.measured, file, line, body)
        }
    }
}

extension DqliteTransaction {
    fileprivate func withoutWrites<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if self.snapshot != nil { return try await body(self) }
        var restores = false
        if !self.ownsSession {
            restores = try await !self.value(
                "PRAGMA query_only", as: Bool.self, options: options, file: file, line: line)
        }
        let result: Result<Value, any Error>
        do {
            _ = try await self.execute("PRAGMA query_only = ON", options: options, file: file, line: line)
            result = .success(try await body(self))
        } catch {
            result = .failure(error)
        }
        if restores {
            self.state.bufferResults()
            do throws(DqliteError) {
                _ = try await self.connection.send(
                    "PRAGMA query_only = OFF", options: options, ignoringCancellation: true, file: file, line: line)
            } catch {
                // The session must not stay in use without the right to write.
                await self.connection.close()
            }
        }
        return try result.get()
    }
}
