internal import CDqliteSQLite
internal import DqliteProtocol
internal import Synchronization

/// Takes a response from the end of its statements to the sink.
extension StatementRunner {
    /// Cleans up the connections after the operation's statements have ended. Releases the write lock unless an open
    /// transaction still needs it.
    ///
    /// - Returns: The response, or the event that the response must wait for.
    func settle(_ result: Execution.Response) -> SliceEnd {
        let execution = self.running
        let reason = self.stopFlag.take()
        if reason == .closing || reason == .interrupted, execution.context.timeout == nil { self.noteHangUp() }
        let result = self.mayDifferFromLeader() ? .failure(Self.notOnCopy) : result
        var response = result.isError ? self.abandonRequest(result, stoppedBy: reason) : result
        self.noteCommits()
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
        response = self.gate(response)
        execution.run.statement = nil
        self.returnReader()
        self.releaseWriteLockUnlessWriting()
        if case .lost(let loss) = result, execution.run.view == .overlay { self.loseOverlay(loss) }
        self.checkOverlay()
        return self.release(response)
    }

    /// Tells the queue of writers that the client has given up, possibly at a deadline that the node does not know.
    func noteHangUp() { self.database.state.withLock { $0.queue.noteHangUp(of: self.number) } }

    /// Undoes what a request that has failed cannot keep.
    ///
    /// - Returns: Its response.
    private func abandonRequest(_ error: Execution.Response, stoppedBy reason: StopReason?) -> Execution.Response {
        let execution = self.running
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

    /// Ends the operation if its response has passed the gate.
    func release(_ response: Execution.Response) -> SliceEnd {
        let execution = self.running
        if let wait = self.nextWait() {
            execution.stage = .committing(response)
            return .waits(wait)
        }
        if execution.gate.confirmsEarlyResponses { self.shownEarly = nil }
        return self.finish(response)
    }

    func finish(_ response: Execution.Response) -> SliceEnd {
        if let error = self.error(for: response) { return .finished(.failure(error)) }
        guard case .heldRows(let held) = response else { return .finished(response) }
        self.execution?.stage = .replay(held, 0)
        // A switch of threads would cost more than the copy.
        return held.size <= SessionMemory.harmless ? self.replay(held, from: 0) : .moves(.pool(.query))
    }

    /// Sends the held parts, as fast as the sink accepts them.
    func replay(_ held: HeldResult, from start: Int) -> SliceEnd {
        let sink = self.running.sink
        var part = start
        while true {
            if let reason = self.stopFlag.reason {
                self.reportStop(reason)
                return self.finish(.stopped(reason, .finished))
            }
            let resumes = self.resumes.value
            let limit = sink.partLimit
            let bytes = held.parts[part]
            guard bytes.count <= limit else {
                sink.blocked(bytesNeeded: bytes.count)
                self.execution?.stage = .replay(held, part)
                return .paused(resumes: resumes)
            }
            if !bytes.isEmpty {
                sink.write(atLeast: bytes.count) { memory in
                    memory.copyBytes(from: bytes)
                    return bytes.count
                }
            }
            part += 1
            if part == held.parts.count { return .finished(.rows) }
            let resumesBeforeEnd = self.resumes.value
            guard sink.endPart(more: true) else {
                self.execution?.stage = .replay(held, part)
                return .paused(resumes: resumesBeforeEnd)
            }
        }
    }

    /// Sends the response and ends the operation.
    func send(_ response: Execution.Response) {
        let (sink, end) = (self.running.sink, self.end)
        let role: TurnRole? = self.running.context.turn
        self.chargeCall(endingWith: response)
        self.execution = nil
        switch response {
        case .failure(var error):
            error.end = end ?? error.end
            sink.failure(error)
        case .rows: _ = sink.endPart(more: false)
        case .result(let response):
            if case .begins = role { sink.turn(self.beginTurn()) } else { sink.result(response) }
        case .statement(var response):
            if end?.session != nil { response.end = end }
            sink.statement(response)
        case .empty: sink.empty()
        case .heldRows, .rejection, .stopped, .lost: preconditionFailure("`finish` replaces this response")
        }
    }
}
