/// A type that runs statements: a client, a connection, or a transaction.
///
/// To conform a wrapper, copy the signatures of the requirements, including each `nonisolated(nonsending)`.
public protocol DqliteQueryable: Sendable {
    /// Runs a statement and streams its rows.
    ///
    /// - Returns: A sequence of rows. The function returns as soon as the first rows arrive.
    /// - Throws: ``DqliteError``.
    func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence

    /// Runs one or more statements without returning rows.
    ///
    /// - Throws: ``DqliteError``. Its ``DqliteError/outcome-swift.property`` says whether the changes were committed.
    func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult

    /// Runs the statements of a batch, all or nothing.
    ///
    /// - Throws: ``DqliteError``.
    func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults

    /// Runs `body` in a transaction, or in a savepoint if this value is a transaction.
    ///
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    nonisolated(nonsending) func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String,
        line: Int, _ body: nonisolated(nonsending) (DqliteTransaction) async throws -> Value
    ) async throws -> Value

    /// Runs `body`, and then the writes that it has collected, as one transaction.
    ///
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    nonisolated(nonsending) func withOptimisticTransaction<Value>(
        repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: nonisolated(nonsending) (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults)
}

// With the label `file`, these functions would be default implementations of the requirements, and call themselves.
extension DqliteQueryable {
    /// Runs a statement and streams its rows.
    ///
    /// ```swift
    /// let rows = try await connection.query("SELECT name FROM authors WHERE id = \(id)")
    /// for try await name in rows.decode(String.self) { print(name) }
    /// ```
    /// - Parameters:
    ///   - query: The statement. Interpolated values become its parameters.
    ///   - options: Overrides for this call.
    ///   - fileID: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Returns: A sequence of rows. The function returns as soon as the first rows arrive.
    /// - Throws: ``DqliteError``.
    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, fileID: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.query(query, options: options, file: fileID, line: line)
    }

    /// Runs one or more statements without returning rows.
    ///
    /// ```swift
    /// try await connection.execute("INSERT INTO authors (name) VALUES (\(name))")
    /// ```
    /// - Parameters:
    ///   - query: One statement, or several separated by semicolons. Interpolated values become the parameters.
    ///     Outside of a transaction, each statement is committed alone. To commit all or none, use a ``DqliteBatch``.
    ///   - options: Overrides for this call.
    ///   - fileID: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``. Its ``DqliteError/outcome-swift.property`` says whether the changes were committed.
    @discardableResult
    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, fileID: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try await self.execute(query, options: options, file: fileID, line: line)
    }

    /// Runs `body` in a transaction. Commits the transaction if `body` returns, and rolls it back if `body` throws.
    ///
    /// Prefer ``write(repeatable:timeout:file:line:_:)``, which is faster with concurrent writers. Use this function
    /// for another mode, for options, or if `body` must see only committed rows.
    ///
    /// Run all statements in `body` on `transaction`, because no other session can write until the transaction ends. If
    /// you call `withTransaction` on `transaction`, it creates a savepoint. If the inner closure throws, the outer
    /// closure can catch the error and continue.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - repeatable: Whether a client may call `body` again after a temporary error, as in
    ///     ``write(repeatable:timeout:file:line:_:)``.
    ///   - options: Overrides for BEGIN and COMMIT. The timeout also limits the time for retries.
    ///   - fileID: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if the transaction cannot begin or be committed.
    @discardableResult
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode = .immediate, repeatable: Bool = false,
        options: DqliteCallOptions = .defaults, fileID: String = #fileID, line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.withTransaction(mode, repeatable: repeatable, options: options, file: fileID, line: line, body)
    }
}

/// The result of a statement.
public struct DqliteExecuteResult: Hashable, Sendable {
    /// The value of `sqlite3_last_insert_rowid` for the session: the row ID of its last INSERT. On a connection or in a
    /// transaction, an earlier call may have run that INSERT. Separate calls on a `DqliteDatabase` share no session, so
    /// the value is 0 if the call inserted no row.
    public var lastInsertRowID: Int64
    /// The value of `sqlite3_changes` for the session: the number of rows that its last INSERT, UPDATE, or DELETE
    /// changed. On a connection or in a transaction, an earlier call may have run that statement. On a
    /// `DqliteDatabase`, the value is 0 if the call ran no such statement.
    public var changes: Int64

    public init(lastInsertRowID: Int64, changes: Int64) {
        self.lastInsertRowID = lastInsertRowID
        self.changes = changes
    }
}
