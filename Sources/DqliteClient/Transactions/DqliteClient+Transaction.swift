import DqliteProtocol
import Synchronization

extension DqliteClient {
    /// Runs `body` in a transaction on its own session.
    ///
    /// The client retries connecting and BEGIN if the leader fails, and asks for the outcome of a COMMIT whose response
    /// is lost. Even with `repeatable`, it does not call `body` again after the call's timeout, if the outcome is
    /// unknown, or if `body` threw an error of its own.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - repeatable: Whether the client may call `body` again after a temporary error.
    ///   - options: Overrides for BEGIN and COMMIT. The timeout also limits the time for retries.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if the transaction cannot begin or be committed.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        let kind: TransactionKind = options.context.kind
        return try await self.call(.transaction, sql: nil, writes: kind == .write, options, file, line) {
            options async throws -> Value in
            if kind == .read, let consistency = self.consistencyNearby(self.readConsistency) {
                return try await self.readAnyNode(consistency, repeatable: repeatable, options, file, line, body)
            }
            return try await self.transactOnLeader(mode, repeatable: repeatable, options, file, line, body)
        }
    }

    /// Runs a transaction until it needs no further attempt.
    ///
    /// - Parameter needsSession: Whether a `read` has a statement that a held snapshot cannot run.
    func transactOnLeader<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, needsSession: Bool = false, _ options: DqliteCallOptions,
        _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        let kind: TransactionKind = options.context.kind
        var needsSession: Bool = needsSession
        let end: Result<Value, any Error>
        do throws(DqliteError) {
            var attempts = try self.begin(options, onlyReads: kind != .write)
            let number = kind == .write ? self.readers.writes.begin() : nil
            defer { if let number { self.readers.writes.end(number, in: self.configuration.database) } }
            end = try await self.retryInSession(&attempts, for: mode == .deferred ? .deferredSession : .lockingSession)
            { (session, attempts) async throws -> Value? in
                if kind == .read, !needsSession, session.leader.servesFollowerReads {
                    return try await self.readOnLeader(
                        in: session, repeatable: repeatable, &needsSession, &attempts, options, file, line, body)
                }
                if kind == .write, mode == .immediate, options.sharesCommits, !session.connection.link.isLocal {
                    self.lockTurns?.adopt(session.connection, repeatable: repeatable, &attempts)
                }
                return try await self.transact(
                    mode, repeatable: repeatable, options, in: session, &attempts, file, line, body)
            }
        } catch {
            throw error.at(file: file, line: line)
        }
        return try end.get()
    }

    /// Runs a transaction once, and closes its session. Returns `nil` after a pause if it needs another attempt.
    private func transact<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, _ options: DqliteCallOptions,
        in session: MemberConnection.Lease, _ attempts: inout Attempts, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value? {
        var state: TransactionState?
        var result: Value?
        var commit = options
        commit.context.write = session.connection.makeWrite()
        let overlapsBegin = options.sharesCommits && repeatable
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
            // transaction turns out to be committed, or there is another attempt. The last one is safe only if this
            // run is known not to be committed (rule 35), and its closure has not started or is repeatable (rule 82).
            //
            // `state` is `nil` if no transaction has begun, and `result` is set if the closure has returned. A
            // repeatable closure can start before the response to its BEGIN, and a read still has to forbid writes, so
            // a failure of these steps takes back both.
            if state?.hasFailedToBegin.load(ordering: .relaxed) == true { (state, result) = (nil, nil) }

            // First find the reason. An error of this transaction is one. An error of the application, or of another
            // database that the closure uses, says nothing about this transaction, and goes to the caller unchanged.
            // The exception is a transaction that was lost, as in a failover: the closure may have caught that error
            // and thrown its own, or have failed only because it saw changes that were then rolled back. That
            // exception is only for reads, and for writes that share commits.
            let own = (error as? DqliteError).flatMap { state == nil || $0.transactionID == state?.id ? $0 : nil }
            let loss = options.sharesCommits || options.context.kind == .read ? state?.loss : nil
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
                var fresh = try self.begin(state?.commit(options, self.configuration.callTimeout) ?? options)
                let send = self.executing("COMMIT", file, line)
                if try await self.resolve(write, after: reason, options, &fresh, send: send) != nil { return result }
                reason = reason.with(outcome: .notCommitted)
            }

            // Without a transaction, nothing has happened, so the attempt can be repeated like any idempotent call.
            if state == nil {
                if await attempts.pause(after: reason, isIdempotent: true) { return nil }
                throw attempts.lastError(reason).at(file: reason.file, line: reason.line)
            }

            attempts.wasBusy = nil
            if (loss ?? reason).server?.extendedResultCode == FailureCode.abortRollback, !(loss ?? reason).isTooLong {
                session.connection.turn.withLock { $0 }?.noteRollback()
            }

            // Run the closure again if the caller allows it, the run had no effect, and the reason can go away. An
            // overload ends the call, because repetitions would prolong it; only background work waits for its end.
            guard repeatable else { throw reason.asLossOfTransaction }
            guard reason.outcome == .notCommitted, reason.reaction(of: .transaction) != .fail,
                !reason.isOverload || attempts.run != nil, await attempts.pause()
            else { throw reason }
            return nil
        }
    }
}
