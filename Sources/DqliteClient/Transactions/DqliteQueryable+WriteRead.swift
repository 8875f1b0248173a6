// Programs have their own functions with these names, so those of the library are disfavored.
extension DqliteQueryable {
    /// Runs `body` in a transaction, and returns its result when the changes are committed.
    ///
    /// ```swift
    /// try await database.write { transaction in
    ///     try await transaction.execute("UPDATE account SET balance = balance - \(amount) WHERE id = \(from)")
    ///     try await transaction.execute("UPDATE account SET balance = balance + \(amount) WHERE id = \(to)")
    /// }
    /// ```
    /// **The closure can run again, so keep it free of side effects.** Return what you need, and act on it afterward.
    /// The closure runs again if the transaction was certainly not committed, for example because the leader has
    /// failed. Concurrent transactions share their commits, so a run that is repeated may have read rows that never
    /// became durable.
    ///
    /// An error of `body` rolls the transaction back. In a transaction, this function creates a savepoint. There, and
    /// on a ``DqliteConnection``, `body` runs only once.
    ///
    /// A `DqliteDatabase` on a follower runs `body` on its own replica, which saves a round trip for each statement.
    /// The closure continues on the leader, without starting over, if it uses `random()` or a custom function,
    /// collation, or extension, also through a default, an index, or a trigger. The same holds for a PRAGMA, a change
    /// of the schema, a TEMP table, a nested `read`, a batch, a prepared statement, and large or slow work. The
    /// follower stops using its replica for a while if that has cost more time than it has saved, for example because
    /// the closures have only one statement, or a commit takes longer than their round trips.
    ///
    /// The timeout is not a deadline for `body`. With a timeout of one second, the call waits only a second for the
    /// lock, but still commits a closure that takes 4 seconds. If no time is left to run `body` again, the call throws
    /// the last failure. To enforce a deadline, cancel the task.
    ///
    /// - Parameters:
    ///   - timeout: The time limit for beginning, for committing, and for all repetitions together. `nil` means the
    ///     configuration's `callTimeout`. Each statement may take `timeout` or `callTimeout`, whichever is longer.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: A closure that runs statements on the `transaction` that it receives. It must not run BEGIN, COMMIT,
    ///     or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @_disfavoredOverload @discardableResult
    public func write<Value>(
        timeout: Duration? = nil, file: String = #fileID, line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var options = DqliteCallOptions.sharingCommits
        options.timeout = timeout
        return try await self.withTransaction(
            .immediate, retry: .ifNotCommitted, options: options, file: file, line: line, body)
    }

    /// Runs `body` in a transaction that only reads, so that all its queries see the database at the same moment.
    ///
    /// ```swift
    /// let (books, sales) = try await database.read { try await ($0.countBooks(), $0.countSales()) }
    /// ```
    /// **The closure can run again, so keep it free of side effects.** Return what you need, and act on it afterward.
    /// The transaction blocks no writer.
    ///
    /// It runs where a single query would: on the leader, or with `reading(.local)` on a nearby node. If it does
    /// something there that needs a session, such as `execute` or a batch, it runs again on the leader.
    ///
    /// - Parameters:
    ///   - timeout: The time limit for beginning, and for all repetitions together. `nil` means the configuration's
    ///     `callTimeout`. Each statement may take `timeout` or `callTimeout`, whichever is longer.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: A closure that runs queries on the `transaction` that it receives.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @_disfavoredOverload @discardableResult
    public func read<Value>(
        timeout: Duration? = nil, file: String = #fileID, line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var options = DqliteCallOptions(timeout: timeout)
        options.context.kind = .read
        return try await self.withReadOnlyTransaction(
            retry: .ifNotCommitted, options: options, file: file, line: line, body)
    }
}
