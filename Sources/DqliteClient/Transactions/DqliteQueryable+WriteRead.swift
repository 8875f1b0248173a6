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
    /// This function calls `body` at most once, as soon as the transaction has begun. If the transaction is then lost,
    /// for example because the leader crashes, the call stores nothing, and throws an error for which
    /// ``DqliteError/canBeRetried`` is `true`. It does so even if `body` has caught that error or thrown another one. A
    /// planned restart lets a transaction of up to two seconds finish.
    ///
    /// Concurrent transactions share their commits, so `body` can read rows that a crash then discards. Its result or
    /// its error reaches you only after everything that it has read is durable.
    ///
    /// An error of `body` rolls the transaction back. In a transaction, this function creates a savepoint.
    ///
    /// A `DqliteDatabase` on a follower runs `body` on its own replica, which saves a round trip for each statement.
    /// The closure continues on the leader, without starting over, if it uses `random()`, `printf()`, or a custom
    /// function, collation, or extension, also through a default, an index, or a trigger. The same holds for a PRAGMA,
    /// a change of the schema, a TEMP table, a nested `read`, a batch, a prepared statement, and large or slow work.
    /// The follower stops using its replica for a while if that has cost more time than it has saved, for example
    /// because the closures have only one statement, or a commit takes longer than their round trips.
    ///
    /// On a replica, SQL's `now` is behind the leader's clock by about half a round trip. If the leader gets another
    /// result than the replica, the call fails with a temporary error unless it is repeatable, and only repeatable
    /// closures use the replica until the leader changes.
    ///
    /// The closure runs on task executors that the whole process shares, with a thread for each processor, unless its
    /// task already prefers one. If a remote client's process freezes, it loses the write lock within 3 seconds.
    ///
    /// The timeout is not a deadline for `body`. With a timeout of one second, the call waits only a second for the
    /// lock, but still commits a closure that takes 4 seconds. To enforce a deadline, cancel the task.
    ///
    /// - Parameters:
    ///   - repeatable: Your promise that `body` can start over. If the transaction is lost, the client then calls it
    ///     again until the timeout, instead of failing. Such a closure must have no side effects: it must not consume a
    ///     stream or an iterator, call other services, or change variables outside it. A nested call and a
    ///     ``DqliteConnection`` ignore this argument, so the promise covers all closures within `body`.
    ///   - timeout: The time limit for beginning, for committing, and for all repetitions together. `nil` means the
    ///     configuration's `callTimeout`. Each statement may take `timeout` or `callTimeout`, whichever is longer.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: A closure that runs statements on the `transaction` that it receives. It must not run BEGIN, COMMIT,
    ///     or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @_disfavoredOverload @discardableResult
    public func write<Value>(
        repeatable: Bool = false, timeout: Duration? = nil, file: String = #fileID, line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var options = DqliteCallOptions.sharingCommits
        options.timeout = timeout
        return try await self.withTransaction(
            .immediate, repeatable: repeatable, options: options, file: file, line: line, body)
    }

    /// Runs `body` in a transaction that only reads, so that all its queries see the database at the same moment.
    ///
    /// ```swift
    /// let (books, sales) = try await database.read { try await ($0.countBooks(), $0.countSales()) }
    /// ```
    /// The transaction blocks no writer. Like ``write(repeatable:timeout:file:line:_:)``, this function calls `body` at
    /// most once, and throws a temporary error if the transaction is lost. A statement that would write fails with
    /// SQLITE_READONLY, but `body` may use the database itself, for example to record its progress.
    ///
    /// It runs where a single query would, and all its queries share one round trip that proves the snapshot current. A
    /// statement that would change the session, such as SAVEPOINT or a PRAGMA with a new setting, fails with
    /// SQLITE_READONLY too, unless the closure is repeatable, and can start over in a transaction on the leader. Use
    /// `withTransaction(.deferred)` for these. In a live query, it reads the query's snapshot.
    ///
    /// - Parameters:
    ///   - repeatable: Whether the client may call `body` again, as in ``write(repeatable:timeout:file:line:_:)``.
    ///   - timeout: The time limit for beginning, and for all repetitions together. `nil` means the configuration's
    ///     `callTimeout`. Each statement may take `timeout` or `callTimeout`, whichever is longer.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: A closure that runs queries on the `transaction` that it receives.
    /// - Throws: The error that `body` throws, or ``DqliteError``.
    @_disfavoredOverload @discardableResult
    public func read<Value>(
        repeatable: Bool = false, timeout: Duration? = nil, file: String = #fileID, line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var options = DqliteCallOptions(timeout: timeout)
        options.context.kind = .read
        return try await self.withTransaction(
            .deferred, repeatable: repeatable, options: options, file: file, line: line
        ) { try await $0.withoutWrites(file, line, body) }
    }
}
