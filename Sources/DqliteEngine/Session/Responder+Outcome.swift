internal import DqliteProtocol

/// Derives the outcome of a request, and its error, from what it has done (rule 35).
extension Responder {
    /// Whether changes of the request are part of the open transaction.
    private func hasChangesInTransaction(_ execution: Execution) -> Bool {
        execution.effects.hasChangedTransaction && self.runner.isInTransaction
    }

    /// The fate of the request's changes, as far as this node knows now.
    private func outcome(of execution: Execution) -> WriteOutcome {
        // Only a committed write has a receipt.
        if execution.context.resolvesAfter != nil { return .committed }
        if execution.effects.repeatsWrite { return .unknown }
        guard let (first, last) = execution.effects.commits else {
            #if PlantedDefects
                if self.runner.has(.deniesStatementThatRan), self.runner.isCommitting { return .notCommitted }
            #endif
            // The client must not repeat a request whose changes its session still has.
            let remains =
                self.hasChangesInTransaction(execution)
                || (execution.effects.hasChangedSession && self.runner.overlay != nil)
            return remains ? .unknown : .notCommitted
        }
        // The request has added the transactions from `first` to `last` to the overlay, as a script in autocommit mode
        // can. They commit in order. If the gate waits for nothing anymore, all of them are committed. If the last one
        // is lost, the request is *not committed* only if the first one is lost too. Otherwise, the client could repeat
        // statements that have already had their effect.
        if execution.gate.transaction == nil { return .committed }
        let outcome = last == execution.effects.dropped ? .notCommitted : self.database.outcome(of: last)
        return outcome == .notCommitted && first != last ? self.database.outcome(of: first) : outcome
    }

    /// Returns the error that the client gets for a response, or `nil` if the request has succeeded.
    func error(for response: Execution.Response, of execution: Execution) -> EngineError? {
        var error: EngineError
        switch response {
        case .result, .statement, .empty, .rows, .heldRows: return nil
        case .failure(let failure), .rejection(let failure): error = failure
        case .stopped(let reason, let moment): error = self.error(for: reason, at: moment, of: execution)
        case .lost(let loss):
            error =
                execution.effects.commits == nil
                ? loss.errorOfBystander : loss.error(outcome: self.outcome(of: execution))
            if self.runner.stateLoss != nil { error.message += "; \(OverlayLoss.lostState)" }
            _ = self.runner.transactionEnd.report()
        }
        error.outcome = self.outcome(of: execution)
        // Clients repeat requests that a node has rejected as not being the leader.
        if error.code == FailureCode.notLeader, error.outcome != .notCommitted {
            error.code = FailureCode.leadershipLost
        }
        if self.runner.encoding == .dqlite, error.outcome != .notCommitted {
            self.showOutcome(of: execution, in: &error)
        }
        if execution.effects.expectsTransaction, !self.runner.isInTransaction {
            if error.code != FailureCode.abortRollback { error.message += "; the transaction was rolled back" }
            if self.runner.transactionEnd.cause == nil { self.runner.transactionEnd = .reported(error) }
            if execution.context.isFromGo { self.runner.noteRollbackInGo() }
            // With the dqlite encoding, a client that has stopped reading the rows skips this error. Its next statement
            // would be committed alone.
            if self.runner.encoding == .dqlite, execution.run.parts.ended > 0 {
                self.runner.transactionEnd = .unreported(error)
            }
        }
        return error
    }

    /// Says with the code or the message that a request may have had effects. The dqlite encoding has no outcome.
    private func showOutcome(of execution: Execution, in error: inout EngineError) {
        // Drivers may repeat a request that is only COMMIT, because the second attempt finds no transaction and fails.
        // So it keeps the usual code, which drivers know.
        let isOnlyCommit: Bool = execution.isAtFirstStatement && execution.effects.hasEndedWithCommit
        if execution.effects.commits != nil, !isOnlyCommit {
            // go-dqlite turns these codes into ErrBadConn, after which database/sql repeats the call.
            switch error.code {
            case FailureCode.leadershipLost: error.code = FailureCode.writeInDoubt
            case FailureCode.emptyStatement, FailureCode.notFound, FailureCode.legacyNotLeader,
                FailureCode.legacyLeadershipLost:
                error.code = FailureCode.inputOutput
            default: break
            }
        }
        // Add a note about remaining changes to the message only where a client would not expect them. It already
        // treats an I/O error as uncertain, and knows that an error does not undo the earlier statements of a script.
        error.mentionsChanges = execution.isAtFirstStatement && error.code & 0xff != FailureCode.inputOutput
    }

    private func error(for reason: StopReason, at moment: Execution.Moment, of execution: Execution) -> EngineError {
        var error = EngineError(reason)
        switch moment {
        case .running: break
        case .lockedOut: error.awaitedWriteLock = true
        case .waiting:
            error.message += "; it was waiting for its commit"
            if self.hasChangesInTransaction(execution) {
                error.message += ", and its changes are part of the transaction"
            }
        case .finished where self.hasChangesInTransaction(execution):
            error.code = FailureCode.interrupted
            error.message += "; the statement had finished, and its changes are part of the transaction"
        case .finished where self.outcome(of: execution) == .committed:
            error.code = FailureCode.interrupted
            error.message += "; the statement had finished and is committed"
        // Other codes would say that the transaction has ended.
        case .finished: if self.runner.isInTransaction { error.code = FailureCode.interrupted }
        }
        return error
    }
}
