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
    /// committed. With the protobuf encoding, the node enforces this. With the dqlite encoding, the client infers the
    /// rollback from the result code and the SQL, so it does not notice a rollback that only the schema defines:
    /// RAISE(ROLLBACK) in a trigger or ON CONFLICT ROLLBACK in a table.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - retry: Ignored, because a connection ends with its node.
    ///   - options: Overrides for BEGIN and COMMIT.
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if BEGIN or COMMIT fails. If a statement of the
    ///   transaction caused the error, its ``DqliteError/outcome-swift.property`` is that of the whole transaction. If
    ///   `body` throws another error although its changes may be committed, that error is the
    ///   ``DqliteError/underlyingError`` of a ``DqliteError`` with the outcome `unknown`.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if let telemetry = self.link.telemetry, !options.context.isMeasured {
            return try await telemetry.measure(.transaction, sql: nil, in: self.database, file, line) {
                try await self.withTransaction(
                    mode, retry: retry, options: options.measured, file: file, line: line, body)
            }
        }
        guard self.transactionSlot.reserve() else {
            throw DqliteError(
                .transactionInProgress,
                message: "the connection already has an open transaction; use the transaction's own withTransaction, "
                    + "or openSession()", file: file, line: line)
        }
        defer { self.transactionSlot.free() }
        if let interval = self.heartbeatInterval { self.link.heartbeats.begin(every: interval) }
        defer { if self.heartbeatInterval != nil { self.link.heartbeats.end() } }
        do throws(DqliteError) {
            var options = options
            (options.context.write, options.context.beginsTransaction) = (nil, true)
            if let deadline = options.context.beginDeadline { options.timeout = deadline.timeout(from: self.link.now) }
            _ = try await self.send(DqliteQuery(unsafeSQL: mode.rawValue), options: options, file: file, line: line)
        } catch {
            // The node may have run BEGIN even though no response arrived.
            if error.server == nil, error.outcome != .notCommitted { await self.rollBack(file: file, line: line) }
            throw error.with(outcome: .notCommitted)
        }
        let state = TransactionState(encoding: self.link.encoding)
        self.transactionSlot.current = state
        let result: Value
        do {
            result = try await body(
                DqliteTransaction(connection: self, state: state, ownsSession: options.context.beginDeadline != nil))
            if Task.isCancelled { throw DqliteError(.cancelled, file: file, line: line).within(state) }
        } catch {
            let cause = self.finish(state)
            state.cancelResults()
            let wasOpen = await self.rollBack(file: file, line: line)
            // If the transaction ended unnoticed, later statements may have been committed separately. The protobuf
            // encoding prevents this.
            let endedUnnoticed = !wasOpen && cause == nil && self.link.encoding == .dqlite
            throw Self.error(error, of: state, isInDoubt: state.isInDoubt || endedUnnoticed, file: file, line: line)
        }
        do throws(DqliteError) {
            if let cause = self.finish(state) {
                throw DqliteError(
                    .transactionEnded, outcome: state.isInDoubt ? .unknown : .notCommitted,
                    message: "the transaction ended when one of its statements failed", underlyingError: cause)
            }
            state.bufferResults()
            _ = try await self.send(
                "COMMIT", options: options, inTransaction: true, ignoringCancellation: true, file: file, line: line)
        } catch {
            // After some errors, SQLite keeps the transaction open.
            state.cancelResults()
            await self.rollBack(file: file, line: line)
            throw self.commitError(error, state).at(file: file, line: line).within(state)
        }
        return result
    }

    /// The time between heartbeats, or `nil` if the node ignores them.
    private var heartbeatInterval: TimeAmount? {
        let milliseconds = Int64(min(self.opened.heartbeatIntervalMilliseconds, 60_000))
        return milliseconds > 0 ? .milliseconds(max(10, milliseconds)) : nil
    }

    /// Starts heartbeats if a statement may begin a transaction. Responses do not say when that ends, so they continue.
    func expectTransaction(in sql: String) {
        guard self.sessionID != 0, !self.hasOwnHeartbeats.load(ordering: .relaxed),
            let interval = self.heartbeatInterval,
            SQLScanner.contains("BEGIN", in: sql) || SQLScanner.contains("SAVEPOINT", in: sql),
            !self.hasOwnHeartbeats.exchange(true, ordering: .relaxed)
        else { return }
        self.link.heartbeats.begin(every: interval)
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
            message: "the transaction's closure threw an error, but its changes may already be committed",
            underlyingError: error, file: file, line: line
        ).within(state)
    }

    private func finish(_ state: TransactionState) -> DqliteError? {
        self.transactionSlot.current = nil
        return state.finish()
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
    /// - Returns: `false` if the transaction had already ended.
    @discardableResult
    private func rollBack(file: String, line: Int) async -> Bool {
        do throws(DqliteError) {
            _ = try await self.send("ROLLBACK", options: .defaults, ignoringCancellation: true, file: file, line: line)
            return true
        } catch {
            // For ROLLBACK, these codes mean that no transaction is open, because SQLite has already rolled it back.
            switch error.server?.extendedResultCode {
            case FailureCode.error, FailureCode.abortRollback: return false
            default: break
            }
            if error.code != .connectionClosed {
                self.logger.debug("Closing the connection, because ROLLBACK failed", metadata: ["error": "\(error)"])
                await self.close()
            }
            return true
        }
    }
}
