import DqliteProtocol
import Logging
import NIOCore
import Synchronization

extension DqliteConnection {
    /// Runs `body` in a transaction. Commits the transaction if `body` returns, and rolls it back if `body` throws or
    /// the task is canceled. Once COMMIT is sent, the function waits for its result even if the task is canceled.
    ///
    /// A connection has at most one open transaction. Starting another one fails with
    /// ``DqliteError/Code-swift.struct/transactionInProgress``. Statements that other tasks run on the same connection
    /// become part of the transaction, so give each task its own connection or session. See
    /// ``openSession(database:file:line:)``.
    ///
    /// After some errors, SQLite rolls back the transaction by itself. Later statements in `body` then fail with
    /// ``DqliteError/Code-swift.struct/transactionEnded``, even if `body` caught the error, and the transaction is not
    /// committed. With the protobuf encoding, the node enforces this. With a node of C dqlite, the client infers the
    /// rollback from the result code and the SQL, so it does not notice a rollback that only the schema defines:
    /// RAISE(ROLLBACK) in a trigger or ON CONFLICT ROLLBACK in a table.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - repeatable: Ignored, because a connection ends with its node.
    ///   - options: Overrides for BEGIN and COMMIT. Each statement has at least their timeout.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if BEGIN or COMMIT fails. If a statement of the
    ///   transaction caused the error, its ``DqliteError/outcome-swift.property`` is that of the whole transaction. If
    ///   `body` throws another error although its changes may be committed, that error is the
    ///   ``DqliteError/underlyingError`` of a ``DqliteError`` with the outcome `unknown`.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.link.telemetry.measure(
            .transaction, sql: nil, in: self.database, self.logger, options, file, line
        ) {
            options async throws -> Value in
            // A transaction of the program only has to reserve the connection. Its closure's calls pass the gate too.
            let isExclusive: Bool = options.context.excludesOtherTasks
            try await self.enterGate(exclusive: isExclusive, options, file, line)
            let isReserved: Bool = self.transactionSlot.reserve()
            if !isExclusive { self.gate.leave() }
            defer { if isExclusive { self.gate.leave() } }
            guard isReserved else {
                throw DqliteError(
                    .transactionInProgress,
                    reason: "the connection already has an open transaction; use the transaction's own "
                        + "withTransaction, or openSession()", file: file, line: line)
            }
            return try await self.transact(mode, options, for: nil, file, line, body)
        }
    }

    /// How a client begins a transaction in a session that exists only for it.
    struct Start {
        let deadline: NIODeadline
        /// Whether the closure begins without waiting for BEGIN, because it is repeatable.
        let overlapsBegin: Bool
    }

    /// Runs a transaction once. Without `start`, reserve the ``transactionSlot`` first.
    func transact<Value>(
        _ mode: DqliteTransaction.Mode, _ options: DqliteCallOptions, for start: Start?, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        guard options.context.kind == .write else {
            return try await self.beginRunAndEnd(mode, options, start, file, line, body)
        }
        // The lock also waits for this task between the grant and the closure, and before COMMIT or ROLLBACK.
        return try await ClosureExecutor.run { try await self.beginRunAndEnd(mode, options, start, file, line, body) }
    }

    private func beginRunAndEnd<Value>(
        _ mode: DqliteTransaction.Mode, _ options: DqliteCallOptions, _ start: Start?, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        // No other transaction can have reserved a session that exists only for this one.
        if start != nil { _ = self.transactionSlot.reserve() }
        defer { self.transactionSlot.free() }
        if let interval = self.heartbeatInterval { self.link.heartbeats.begin(every: interval) }
        defer { if self.heartbeatInterval != nil { self.link.heartbeats.end() } }
        let beginning = try await self.begin(mode, options, start, file, line)
        let state = TransactionState(on: self.link, options: options)
        let end = await DqliteTransaction(connection: self, state: state, ownsSession: start != nil)
            .runClosure(holdingWriteLock: options.context.kind == .write, file, line, body)
        let cause = state.ending
        do throws(DqliteError) {
            try await beginning?.end()
        } catch {
            state.hasFailedToBegin.store(true, ordering: .relaxed)
            await self.abandon(state, file, line)
            throw error.with(outcome: .notCommitted).at(file: file, line: line, sql: mode.rawValue)
        }
        if case .failure(let error) = end {
            let failure = await self.abandon(state, file, line)
            try Self.requireConfirmation(of: state, by: failure)
            // Reads under the write lock rest on the lease, until the leader has confirmed ROLLBACK (rule 28).
            if options.context.kind == .write, cause == nil, let failure,
                failure.server == nil || failure.code == .notLeader || failure.code == .leadershipLost
            {
                throw failure.with(outcome: state.isInDoubt ? .unknown : .notCommitted).within(state)
            }
            // If the transaction ended unnoticed, later statements may have been committed separately. The protobuf
            // encoding prevents this.
            let endedUnnoticed =
                failure?.findsNoTransaction == true && cause == nil && self.link.encoding == .dqlite
                && options.context.kind == .write
            throw Self.error(error, of: state, isInDoubt: state.isInDoubt || endedUnnoticed, file: file, line: line)
        }
        do throws(DqliteError) {
            if let cause { throw cause.with(outcome: state.isInDoubt ? .unknown : .notCommitted) }
            try await self.endTransaction(with: .commit, options: state.commit(options, self.configuration.callTimeout))
        } catch {
            // After some errors, SQLite keeps the transaction open.
            let failure = await self.abandon(state, file, line)
            if cause != nil { try Self.requireConfirmation(of: state, by: failure) }
            throw state.explained(self.commitError(error, state)).at(file: file, line: line, sql: "COMMIT")
        }
        return try end.get()
    }

    /// Sends BEGIN. Returns the request if the closure does not wait for it. If it fails, the node rejects the
    /// closure's statements.
    private func begin(
        _ mode: DqliteTransaction.Mode, _ options: DqliteCallOptions, _ start: Start?, _ file: String, _ line: Int
    ) async throws(DqliteError) -> (any PendingRequest)? {
        var options = options
        options.context.beginsTransaction = true
        // BEGIN names the exactly-once session too, so that the transaction fails now instead of at its COMMIT if the
        // leader has ended that session. BEGIN leaves no receipt.
        if options.context.write != nil {
            options.context.write = self.opened.has(.namedSessions) ? self.makeWrite() : nil
        }
        if let start { options.timeout = start.deadline.timeout(from: self.link.now) }
        do throws(DqliteError) {
            if start?.overlapsBegin == true, self.link.encoding == .protobuf, !Task.isCancelled {
                return try self.requester.send(ExecSQLRequest(sql: mode.rawValue), options: options)
            }
            _ = try await self.send(DqliteQuery(unsafeSQL: mode.rawValue), with: self.requester, options: options)
            return nil
        } catch {
            // The node may have run BEGIN even though it was stopped, or no response arrived.
            if error.wasStoppedOnNode || (error.server == nil && error.outcome != .notCommitted) {
                // Undo that BEGIN. If the program may have a transaction open that it began with its own SQL, close the
                // connection instead. A ROLLBACK would end that transaction unnoticed, and the program's next
                // statements would be committed one by one.
                if self.mayHaveManualTransaction {
                    await self.close()
                } else {
                    await self.rollBack(file: file, line: line)
                }
            }
            throw error.with(outcome: .notCommitted).at(file: file, line: line, sql: mode.rawValue)
        }
    }

    /// Sends COMMIT or ROLLBACK, and waits for its response even if the task is canceled.
    private func endTransaction(
        with ending: OutgoingRequest.Ending, options: DqliteCallOptions
    ) async throws(DqliteError) {
        var requester: Requester = self.requester(inTransaction: ending == .commit)
        requester.ending = ending
        _ = try await self.send(
            DqliteQuery(unsafeSQL: ending.rawValue), with: requester, options: options, ignoringCancellation: true)
    }

    /// Stops the results of a transaction, and rolls it back. Returns the error of ROLLBACK, if any.
    @discardableResult
    private func abandon(_ state: TransactionState, _ file: String, _ line: Int) async -> DqliteError? {
        state.scheduler.stopAll()
        return await self.rollBack(file: file, line: line)
    }

    /// Throws the error of ROLLBACK if the closure may have read rows that are not committed, so that nothing that
    /// depends on them reaches its caller (rule 6). With shared commits, a statement can show the changes of an earlier
    /// transaction that is still being replicated. Only the response to COMMIT or ROLLBACK confirms them.
    private static func requireConfirmation(of state: TransactionState, by failure: DqliteError?) throws(DqliteError) {
        guard state.sharesCommits, let failure, failure.server?.extendedResultCode != FailureCode.error else { return }
        throw failure.with(outcome: state.isInDoubt ? .unknown : .notCommitted).within(state)
    }

    /// The time between heartbeats, or `nil` if the node ignores them.
    var heartbeatInterval: TimeAmount? {
        let milliseconds = Int64(min(self.opened.heartbeatIntervalMilliseconds, 60_000))
        return milliseconds > 0 ? .milliseconds(max(10, milliseconds)) : nil
    }

    /// Returns the error to throw after the closure of a transaction has thrown `error`.
    ///
    /// - Parameter isInDoubt: Whether part of the transaction may be committed, for example because the closure sent a
    ///   COMMIT.
    private static func error(
        _ error: any Error, of state: TransactionState, isInDoubt: Bool, file: String, line: Int
    ) -> any Error {
        if let error = error as? DqliteError, error.transactionID == state.id {
            return error.with(outcome: isInDoubt ? .unknown : .notCommitted)
        }
        guard isInDoubt else { return error }
        return DqliteError(
            .transactionEnded, outcome: .unknown,
            reason: "the transaction's closure threw an error, but its changes may already be committed",
            underlyingError: error, file: file, line: line
        ).within(state)
    }

    /// Returns the error of a failed COMMIT with the correct outcome.
    private func commitError(_ error: DqliteError, _ state: TransactionState) -> DqliteError {
        switch error.server?.extendedResultCode {
        case FailureCode.abortRollback:
            // The node rolled back the transaction and rejected all its later statements, unless `body` sent a COMMIT.
            error.with(outcome: state.isInDoubt ? .unknown : .notCommitted)
        case FailureCode.error:
            // SQLite returns this code for COMMIT only if no transaction is open. The transaction has already ended,
            // but the client does not know whether it was committed.
            error.with(outcome: .unknown)
        default: error
        }
    }

    /// Rolls back the transaction, even if the task is canceled. If ROLLBACK fails, closes the connection, which also
    /// rolls back the transaction.
    ///
    /// - Returns: The error of ROLLBACK, if any.
    @discardableResult
    func rollBack(file: String, line: Int) async -> DqliteError? {
        do throws(DqliteError) {
            try await self.endTransaction(with: .rollback, options: .defaults)
            return nil
        } catch {
            if !error.findsNoTransaction, error.code != .connectionClosed {
                self.logger.debug("Closing the connection, because ROLLBACK failed", metadata: ["error": "\(error)"])
                await self.close()
            }
            return error.at(file: file, line: line, sql: "ROLLBACK")
        }
    }
}

extension DqliteError {
    /// Whether this error of ROLLBACK means that SQLite or the node has already rolled back the transaction.
    fileprivate var findsNoTransaction: Bool {
        [FailureCode.error, FailureCode.abortRollback].contains(self.server?.extendedResultCode)
    }
}
