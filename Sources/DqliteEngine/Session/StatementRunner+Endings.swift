internal import CDqliteSQLite
internal import DqliteProtocol
internal import Synchronization

/// Cleans up after the statements of a request, whether they have succeeded or not.
extension StatementRunner {
    /// Cleans up the connections after the operation's statements have ended. Releases the write lock unless an open
    /// transaction still needs it.
    ///
    /// - Parameter gate: Gets the response while the request still has its statement and its connection.
    /// - Returns: The result of `gate`.
    func settle(
        _ result: Execution.Response, of execution: Execution, gate: (Execution.Response) -> Execution.Response
    ) -> Execution.Response {
        let reason = self.stopFlag.take()
        if reason == .closing || reason == .interrupted, execution.context.timeout == nil { self.noteHangUp() }
        let result = self.mayDifferFromLeader() ? .failure(Self.notOnCopy) : result
        var response = result.isError ? self.abandonRequest(result, stoppedBy: reason) : result
        self.noteCommits()
        self.updateContents()
        // This is a part of the receipt.
        if case .result(var result) = response, let end = self.end {
            result.end = end
            response = .result(result)
        }
        // On a discarded overlay, reads fail in many ways. Only a commit shows that they came before.
        if execution.run.view == .overlay, self.overlay?.seen.isDiscarded == true,
            response.isError || execution.effects.commits == nil
        {
            response = .lost(self.database.lastLoss)
        }
        self.endWrite(with: response)
        self.allowChanges()
        response = gate(response)
        execution.run.statement = nil
        self.returnReader()
        self.releaseWriteLockUnlessWriting()
        if !response.isError { self.handOverWriter() }
        if case .lost(let loss) = result, execution.run.view == .overlay { self.loseOverlay(loss) }
        self.checkOverlay()
        return response
    }

    /// Tells the queue of writers that the client has given up, possibly at a deadline that the node does not know.
    func noteHangUp() { self.database.state.withLock { $0.queue.noteHangUp(of: self.number) } }

    /// Undoes what a request that has failed cannot keep.
    ///
    /// - Returns: Its response.
    private func abandonRequest(_ error: Execution.Response, stoppedBy reason: StopReason?) -> Execution.Response {
        let execution = self.running
        self.recordFailure(stoppedBy: reason)
        let losesShownWrite: Bool = self.isShowingWrite && !self.keepShownWrite(stoppedBy: reason)
        var moment: Execution.Moment = execution.run.hasEnded ? .finished : .running
        if reason != nil, self.isLockedOut(execution) { moment = .lockedOut }
        if let reason { self.reportStop(reason) }
        self.abandonStatement(execution)
        if case .awaitsWriteLock = execution.stage {
            self.database.releaseWriteLock(self.number)
            if let statement = execution.run.statement { self.overlay?.connection.resetChanges(of: statement) }
        }
        let isChecking = execution.batch?.isChecking == true
        let position = self.abandonBatch()
        if losesShownWrite || reason.map(self.rollsBack) == true { self.overlay?.connection.rollBack() }
        if execution.context.isFromGo { self.abandonRequestInGo(execution) }
        switch (error, reason) {
        case (.lost(let loss), _), (_, .overlayLost(let loss)?): return .lost(loss)
        case (_, let reason?): return .stopped(reason, moment)
        case (.failure(var error), nil):
            error.failedStatement = position ?? 0
            return .failure(isChecking && error.code != FailureCode.changedRead ? Self.failureOfCheck(error) : error)
        default: return error
        }
    }

    /// Whether the client has received rows of a write that has not ended, and so takes it for a success (rule 70).
    private var isShowingWrite: Bool {
        let run: Execution.Run = self.running.run
        return run.stream.hasMadeChanges && run.parts.ended > 0 && run.held == nil && !run.hasEnded
    }

    /// Ends such a write without its remaining rows. Returns `false` if it has to end its transaction instead.
    private func keepShownWrite(stoppedBy reason: StopReason?) -> Bool {
        // Outside of a transaction, only a write to a TEMP table gets here.
        guard reason == .interrupted || !self.isInTransaction, let statement = self.running.run.statement,
            sqlite3_stmt_busy(statement.handle) != 0, statement.reset() == SQLITE_OK
        else { return false }
        return (try? self.endStatement()) != nil
    }
}
