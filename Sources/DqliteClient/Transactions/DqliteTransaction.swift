/// A transaction on a connection. Use it only inside the closure of `withTransaction`. Afterwards, all its functions
/// throw.
public struct DqliteTransaction: DqliteQueryable {
    /// How a transaction begins.
    public enum Mode: String, Hashable, Sendable {
        /// Acquires the write lock immediately, and waits for it if necessary. No other transaction can write until
        /// this one ends.
        case immediate = "BEGIN IMMEDIATE"
        /// Acquires the write lock with the first write, which fails if another transaction has written since the first
        /// read.
        case deferred = "BEGIN DEFERRED"
        /// The same as ``immediate``, because all dqlite databases are in WAL mode.
        case exclusive = "BEGIN EXCLUSIVE"
    }

    /// The connection on which the transaction runs. In a live query, it is closed, because its queries would not be
    /// observed.
    public let connection: DqliteConnection
    let state: TransactionState
    /// Whether the session ends with the outermost transaction, which is this one.
    var ownsSession = false
    /// The snapshot that runs the queries if this is a read-only transaction in a live query.
    var snapshot: DqliteSnapshot?

    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        if let snapshot { return try await snapshot.query(query, options: options, file: file, line: line) }
        return try await self.connection.query(query, options: options, in: self.state, file: file, line: line)
    }

    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if let snapshot { return try await snapshot.execute(query, options: options, file: file, line: line) }
        return try await self.connection.execute(query, options: options, in: self.state, file: file, line: line)
    }

    /// Runs `body` in a savepoint. If `body` throws or the task is canceled, only the changes of `body` are rolled
    /// back, and the transaction continues if its closure catches the error.
    ///
    /// Run one nested transaction at a time.
    ///
    /// - Parameters:
    ///   - mode: Ignored, because the transaction has already begun.
    ///   - retry: Ignored, because only the whole transaction can run again.
    ///   - options: Overrides for the statements that begin and end the savepoint.
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    ///   - body: The statements of the nested transaction.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    public func withTransaction<Value>(
        _ mode: Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if let snapshot {
            return try await snapshot.withTransaction(
                mode, retry: retry, options: options, file: file, line: line, body)
        }
        let name = self.state.makeSavepoint()
        _ = try await self.execute(
            DqliteQuery(unsafeSQL: "SAVEPOINT \(name)"), options: options, file: file, line: line)
        do {
            let result = try await body(DqliteTransaction(connection: self.connection, state: self.state))
            if Task.isCancelled { throw DqliteError(.cancelled, file: file, line: line).within(self.state) }
            _ = try await self.execute(
                DqliteQuery(unsafeSQL: "RELEASE \(name)"), options: options, file: file, line: line)
            return result
        } catch {
            await self.rollBack(to: name, options: options, file: file, line: line)
            throw error
        }
    }

    /// Undoes the changes since a savepoint, even if the task is canceled. If this fails, ends the whole transaction,
    /// so that the changes are not committed.
    private func rollBack(to name: String, options: DqliteCallOptions, file: String, line: Int) async {
        let query = DqliteQuery(unsafeSQL: "ROLLBACK TO \(name); RELEASE \(name)")
        do throws(DqliteError) {
            try self.state.check()
            self.state.bufferResults()
            _ = try await self.connection.send(
                query, options: options, inTransaction: true, ignoringCancellation: true, file: file, line: line)
        } catch {
            self.state.end(error)
        }
    }
}
