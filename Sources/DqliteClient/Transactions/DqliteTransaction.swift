/// A transaction on a connection. Use it only inside the closure that receives it, for example from `write`, `read`, or
/// `withTransaction`. Afterwards, all its functions throw.
///
/// You can run statements while you loop over rows, and you can leave the loop early. A write with RETURNING still
/// keeps all its changes. If that statement later fails, for example because it times out, the whole transaction fails.
///
/// ### Tasks that share a transaction
///
/// Any number of tasks can share a transaction. While one task is in a nested `write` or `read`, the other tasks wait,
/// so that a rollback does not undo their changes too. Tasks that the nested closure starts do not wait. Their writes
/// belong to its savepoint, even if they use the outer transaction.
///
/// A nested closure must therefore not wait for a statement of a task that was started outside of it. That statement
/// fails at its timeout.
///
/// ### Failures that end a transaction
///
/// After these failures, the transaction commits nothing, and does not run again even if it is repeatable. If you catch
/// the error and continue, it fails with ``DqliteError/Code-swift.struct/transactionEnded``:
///
/// - A write statement is interrupted, which makes SQLite roll back everything. This happens if the statement times
///   out, or is still running a second after its task was canceled. With the dqlite encoding, it happens as soon as any
///   statement times out or is canceled before its first rows.
/// - The SQL or the schema asks for it, as with `INSERT OR ROLLBACK`.
/// - The outer closure returns, or a nested one throws, while a `Task` that it has started is still in a nested
///   `write`.
public struct DqliteTransaction: DqliteQueryable {
    /// How a transaction begins.
    public enum Mode: String, Hashable, Sendable {
        /// Acquires the write lock immediately, and waits for it if necessary. No other transaction can write until
        /// this one ends.
        case immediate = "BEGIN IMMEDIATE"
        /// Acquires the write lock with the first write, which fails if another transaction has changed the result of
        /// an earlier query. "Deferred transactions" in docs/sql.md has the other conditions.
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
    /// The nested transactions whose closure has received this value, or is within one that has.
    var scopes: [TransactionQueue.ScopeID] = []
    /// The longest timeout of these nested transactions.
    var timeout: Duration = .zero

    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        if let snapshot { return try await snapshot.query(query, options: options, file: file, line: line) }
        if let parts = RowParts(query) { return try await self.query(parts, options, file, line) }
        return try await self.connection.query(query, options: options, in: self, file: file, line: line)
    }

    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if let snapshot { return try await snapshot.execute(query, options: options, file: file, line: line) }
        if let parts = RowParts(query) { return try await self.execute(parts, options, file, line) }
        return try await self.connection.execute(query, options: options, in: self, file: file, line: line)
    }

    /// Runs `body` in a savepoint. If `body` throws or the task is canceled, only the changes of `body` are rolled
    /// back, and the transaction continues if its closure catches the error.
    ///
    /// The statements of other tasks wait until `body` has ended. If a write is interrupted, the whole transaction
    /// ends.
    ///
    /// - Parameters:
    ///   - mode: Ignored, because the transaction has already begun.
    ///   - repeatable: Ignored, because only the outermost call decides whether its closure runs again.
    ///   - options: Each statement of `body` has at least the timeout of these options.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The statements of the nested transaction.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    public func withTransaction<Value>(
        _ mode: Mode, repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if let snapshot {
            return try await snapshot.withTransaction(
                mode, repeatable: repeatable, options: options, file: file, line: line, body)
        }
        return try await self.nest(options, file, line, body)
    }
}
