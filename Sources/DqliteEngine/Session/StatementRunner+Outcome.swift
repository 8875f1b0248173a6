internal import DqliteProtocol
internal import DqliteWire

/// Records what a request does, and derives its outcome and its error from that (rule 35).
extension StatementRunner {
    /// Asks the pager which transactions the session's connection has committed. Each slice that runs statements ends
    /// with this, because the next one may find the connection discarded.
    func noteCommits() {
        guard let commits = self.overlay?.takeCommits() else { return }
        let execution = self.running
        execution.effects.commits = (execution.effects.commits?.first ?? commits.first, commits.last)
        execution.effects.needsReceipt = true
    }

    /// Records that a statement has succeeded.
    func noteEnd(of statement: Statement) {
        let execution = self.running
        // BEGIN changes nothing, but RELEASE and ROLLBACK TO change the transaction.
        let isControl = statement.traits.contains(.isTransactionControl)
        if isControl ? execution.effects.expectsTransaction : statement.traits.contains(.writes) {
            self.noteChanges(of: statement)
        }
        if statement.traits.contains(.mayCommit), !self.isInTransaction { execution.effects.hasEndedWithCommit = true }
        if execution.context.isFromGo { self.noteEndInGo() }
        if !execution.context.isBatch { execution.effects.expectsTransaction = self.isInTransaction }
        self.transactionEnd = nil
    }

    /// Records the changes of a statement that the pager does not report.
    func noteChanges(of statement: Statement) {
        let execution = self.running
        execution.effects.hasChangedTransaction = self.isInTransaction
        guard !self.isInTransaction, statement.traits.contains(.changesTemporary) || execution.run.mayCommitTemporary
        else { return }
        execution.effects.hasChangedSession = true
    }

    /// The effects of the request so far, or `nil` if its client has not asked.
    var end: StatementEnd? {
        let execution = self.running
        guard execution.context.wantsEnd, execution.context.resolvesAfter == nil else { return nil }
        let hasCommitted = execution.effects.commits != nil || execution.effects.hasEndedWithCommit
        var end = StatementEnd(inTransaction: self.isInTransaction, hasCommitted: hasCommitted)
        end.session = self.sessionState
        return end
    }

    /// Returns the bytes that follow the rows of a statement that has ended.
    func trailer(of statement: Statement) -> [UInt8] {
        let execution = self.running
        if let digest = execution.run.stream.digest {
            var rows = RowsResponse()
            rows.digest = digest.bytes
            return rows.protobufBytes()
        }
        guard execution.context.wantsEnd, !execution.context.isBatch,
            execution.run.view == .overlay || self.hasNewSessionState
        else { return [] }
        return self.trailer(changesRows: statement.traits.contains(.changesRows))
    }

    /// Returns the field `end` of a RowsResponse.
    func trailer(changesRows: Bool) -> [UInt8] {
        self.noteCommits()
        guard var end = self.end else { return [] }
        if changesRows {
            let result = self.result
            end.changesRows = true
            end.lastInsertRowID = result.lastInsertRowID
            end.rowsAffected = result.rowsAffected
        }
        var rows = RowsResponse()
        rows.end = end
        return rows.protobufBytes()
    }

    /// Whether changes of the request are part of the open transaction.
    private var hasChangesInTransaction: Bool { self.running.effects.hasChangedTransaction && self.isInTransaction }

    /// The fate of the request's changes, as far as this node knows now.
    private var outcome: WriteOutcome {
        let execution = self.running
        // Only a committed write has a receipt.
        if execution.context.resolvesAfter != nil { return .committed }
        if execution.effects.repeatsWrite { return .unknown }
        guard let (first, last) = execution.effects.commits else {
            #if PlantedDefects
                if self.has(.deniesStatementThatRan), self.isCommitting { return .notCommitted }
            #endif
            // The client must not repeat a request whose changes its session still has.
            let remains = self.hasChangesInTransaction || (execution.effects.hasChangedSession && self.overlay != nil)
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
    func error(for response: Execution.Response) -> EngineError? {
        var error: EngineError
        switch response {
        case .result, .statement, .empty, .rows, .heldRows: return nil
        case .failure(let failure), .rejection(let failure): error = failure
        case .stopped(let reason, let moment): error = self.error(for: reason, at: moment)
        case .lost(let loss):
            error = self.running.effects.commits == nil ? loss.errorOfBystander : loss.error(outcome: self.outcome)
            if self.stateLoss != nil { error.message += "; \(OverlayLoss.lostState)" }
            self.abort = nil
        }
        error.outcome = self.outcome
        // Clients repeat requests that a node has rejected as not being the leader.
        if error.code == FailureCode.notLeader, error.outcome != .notCommitted {
            error.code = FailureCode.leadershipLost
        }
        if self.encoding == .dqlite, error.outcome != .notCommitted { self.showOutcome(in: &error) }
        if self.running.effects.expectsTransaction, !self.isInTransaction {
            if error.code != FailureCode.abortRollback { error.message += "; the transaction was rolled back" }
            self.transactionEnd = self.transactionEnd ?? error
            if self.running.context.isFromGo { self.noteRollbackInGo() }
            // With the dqlite encoding, a client that has stopped reading the rows skips this error. Its next statement
            // would be committed alone.
            if self.encoding == .dqlite, self.running.run.parts.ended > 0 { self.abort = error }
        }
        return error
    }

    /// Says with the code or the message that a request may have had effects. The dqlite encoding has no outcome.
    private func showOutcome(in error: inout EngineError) {
        let execution: Execution = self.running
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

    private func error(for reason: StopReason, at moment: Execution.Moment) -> EngineError {
        var error = EngineError(reason)
        switch moment {
        case .running: break
        case .lockedOut: error.awaitedWriteLock = true
        case .waiting:
            error.message += "; it was waiting for its commit"
            if self.hasChangesInTransaction { error.message += ", and its changes are part of the transaction" }
        case .finished where self.hasChangesInTransaction:
            error.code = FailureCode.interrupted
            error.message += "; the statement had finished, and its changes are part of the transaction"
        case .finished where self.outcome == .committed:
            error.code = FailureCode.interrupted
            error.message += "; the statement had finished and is committed"
        // Other codes would say that the transaction has ended.
        case .finished: if self.isInTransaction { error.code = FailureCode.interrupted }
        }
        return error
    }
}
