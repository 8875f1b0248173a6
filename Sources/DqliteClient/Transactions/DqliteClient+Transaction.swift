import DqliteProtocol
import Synchronization

/// When a client runs the closure of a failed transaction again.
public enum DqliteTransactionRetry: Hashable, Sendable {
    /// The client runs the closure at most once.
    case never
    /// The client runs the closure again if the transaction was certainly not committed and the error is temporary, for
    /// example because the leader failed or another session was writing.
    case ifNotCommitted
}

extension DqliteClient {
    /// Runs `body` in a transaction on its own session. If the transaction fails, `retry` says whether to run it again.
    ///
    /// The closure can run more than once, so make sure that everything it does outside of the transaction can be
    /// repeated. The client does not run it again after the call's timeout, if the outcome is unknown, or if the
    /// closure threw an error of its own. Regardless of `retry`, the client retries connecting and BEGIN if the leader
    /// fails, and asks for the outcome of a COMMIT whose response is lost.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - retry: When to run `body` again.
    ///   - options: Overrides for BEGIN and COMMIT. The timeout also limits the time for retries.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if the transaction cannot begin or be committed.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        let kind: TransactionKind = options.context.kind
        return try await self.call(.transaction, sql: nil, writes: kind == .write, options, file, line) {
            options async throws -> Value in
            if kind == .read, self.mayReadOnAnyNode(self.readConsistency) {
                return try await self.readAnyNode(options, file, line, body)
            }
            return try await self.transactOnLeader(mode, retry, options, file, line, body)
        }
    }

    /// Runs a transaction until it needs no further run.
    func transactOnLeader<Value>(
        _ mode: DqliteTransaction.Mode, _ retry: DqliteTransactionRetry, _ options: DqliteCallOptions, _ file: String,
        _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        let kind: TransactionKind = options.context.kind
        let end: Result<Value, any Error>
        do throws(DqliteError) {
            var attempts = try self.begin(options, onlyReads: kind != .write)
            let number = kind == .write ? self.readers.writes.begin() : nil
            defer { if let number { self.readers.writes.end(number, in: self.configuration.database) } }
            end = try await self.retryInSession(&attempts, for: mode == .deferred ? .deferredSession : .lockingSession)
            { (session, attempts) async throws -> Value? in
                // On a full disk, each refused write rolls back all transactions, but it leaves a held snapshot open.
                if exchange(&attempts.wasRolledBack, with: false), kind == .read, session.leader.servesLocalReads {
                    let current = ReadFreshness(maximumLag: .zero, minimumIndex: 0)
                    // If the snapshot fails too, the next transaction finds out why.
                    let end = try? await session.connection.readSnapshot(current, options, file, line, body)
                    return try end?.get()
                }
                let isWrite: Bool = mode == .immediate && options.sharesCommits && retry == .ifNotCommitted
                if kind == .write, isWrite, !session.connection.link.isLocal {
                    self.lockTurns?.adopt(session.connection, &attempts)
                }
                return try await self.transact(mode, retry, options, in: session, &attempts, file, line, body)
            }
        } catch {
            throw error.at(file: file, line: line)
        }
        return try end.get()
    }

    /// Runs a transaction once, and closes its session. Returns `nil` after a pause if it has to run again.
    private func transact<Value>(
        _ mode: DqliteTransaction.Mode, _ retry: DqliteTransactionRetry, _ options: DqliteCallOptions,
        in session: MemberConnection.Lease, _ attempts: inout Attempts, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value? {
        var state: TransactionState?
        var result: Value?
        var commit = options
        commit.context.write = session.connection.makeWrite()
        let overlapsBegin = options.sharesCommits && retry == .ifNotCommitted
        let start = DqliteConnection.Start(deadline: attempts.deadline, overlapsBegin: overlapsBegin)
        do {
            try await session.connection.transact(mode, commit, for: start, file, line) { transaction in
                if !overlapsBegin { session.endWait() }
                defer { if overlapsBegin { session.endWait() } }
                state = transaction.state
                var open = OpenTransaction.current
                if options.context.kind == .write {
                    open.append(OpenTransaction(client: self, state: transaction.state))
                }
                let value = try await OpenTransaction.$current.bind(open) { try await body(transaction) }
                result = value
                commit.context.write?.floor = transaction.connection.link.appliedIndex
            }
            session.connection.drop()
            return result
        } catch {
            // This block decides the fate of the transaction. It has three ends: the caller gets the error, the
            // transaction turns out to be committed, or the closure runs again. The last one is safe only if this run
            // is known not to be committed (rule 35).
            //
            // `state` is `nil` if no transaction has begun, and `result` is set if the closure has returned. A closure
            // can start before the response to its BEGIN, so a failed BEGIN takes back both.
            if state?.hasFailedToBegin.load(ordering: .relaxed) == true { (state, result) = (nil, nil) }

            // First find the reason. An error of this transaction is one. An error of the application, or of another
            // database that the closure uses, says nothing about this transaction, and goes to the caller unchanged.
            // The exception is a transaction that was lost, as in a failover: the closure may have caught that error
            // and thrown its own, or have failed only because it saw changes that were then rolled back. That
            // exception is only for reads, and for writes that share commits and may run again.
            let own = (error as? DqliteError).flatMap { state == nil || $0.transactionID == state?.id ? $0 : nil }
            let loss = overlapsBegin || options.context.kind == .read ? state?.loss : nil
            guard var reason = own ?? loss?.with(outcome: .notCommitted) else {
                await session.connection.close()
                throw error
            }
            self.noteLeadership(reason, session.leader)
            await session.connection.close()
            session.releasePermits()

            // If the response to COMMIT was lost, the leader's receipt says whether the transaction is committed.
            if let result, let write = commit.context.write, reason.reaction(of: .exactlyOnceWrite) == .resolve,
                state?.isInDoubt == false
            {
                // Asking ends the exactly-once session, which all calls on this connection share.
                self.board.forget(session.leader)
                // The closure may have used up the time of the call.
                var fresh = try self.begin(options)
                let send = self.executing("COMMIT", file, line)
                if try await self.resolve(write, after: reason, options, &fresh, send: send) != nil { return result }
                reason = reason.with(outcome: .notCommitted)
            }

            // Without a transaction, nothing has happened, so the attempt can be repeated like any idempotent call.
            if state == nil {
                if await attempts.pause(after: reason, isIdempotent: true) { return nil }
                throw attempts.lastError(reason).at(file: reason.file, line: reason.line)
            }

            // Run the closure again if the caller allows it, the run had no effect, and the reason can go away. An
            // overload ends the call, because repetitions would prolong it; only background work waits for its end.
            // If there is no further run, the caller gets the closure's own error, and not the loss behind it.
            attempts.wasBusy = nil
            attempts.wasRolledBack = (loss ?? reason).server?.extendedResultCode == FailureCode.abortRollback
            guard retry == .ifNotCommitted, reason.outcome == .notCommitted, reason.reaction(of: .transaction) != .fail,
                !reason.isOverload || attempts.run != nil, await attempts.pause()
            else { throw own == nil ? error : reason }
            return nil
        }
    }
}
