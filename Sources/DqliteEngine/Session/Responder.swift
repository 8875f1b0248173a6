internal import DqliteProtocol

/// Answers the requests of a session. It lets the ``StatementRunner`` run their statements, holds each response back
/// until it may leave (rule 6), gives it its outcome (rule 35), and passes it to the request's sink.
///
/// @unchecked: only the thread that runs the session's slice uses this object.
final class Responder: @unchecked Sendable {
    let runner: StatementRunner
    let database: Database

    /// The newest transaction that an early response may have shown, until another response has waited for it.
    var shownEarly: OverlayTransaction?
    /// Whether a round of heartbeats has confirmed the snapshot of the open transaction.
    var isSnapshotConfirmed = false
    /// The round that the BEGIN of the open transaction has started, if any.
    var proofOfBegin: TransactionProof?
    /// Whether a response under the write lock has left without a proof, which the end of its transaction must bring.
    var owesProof = false

    init(runner: StatementRunner) {
        self.runner = runner
        self.database = runner.database
    }

    func begin(_ execution: Execution) {
        self.runner.begin(execution)
        // The node may have rolled back the transaction since the last request.
        if !execution.wasInTransaction { self.dropProofOfBegin() }
        execution.gate.term = self.database.newestTerm
        execution.gate.isProven = execution.context.isCurrent
    }

    /// Continues the request until its response may leave, or until it has to wait.
    ///
    /// - Parameter outcome: The outcome of the commit for which the request has waited, or `nil` if it has not waited
    ///   for one, or if the wait ended early.
    func advance(after outcome: CommitOutcome?, at thread: SliceThread) -> SliceEnd {
        let execution: Execution = self.runner.running
        let loss: OverlayLoss? = outcome.flatMap { self.endWait(of: execution, $0) }
        switch execution.stage {
        case .committing(let response):
            if outcome == nil {
                return self.finish(execution, with: .stopped(self.runner.stopFlag.reason ?? .interrupted, .waiting))
            }
            guard let loss else { return self.release(response, of: execution) }
            if execution.run.view == .overlay { self.runner.loseOverlay(loss) }
            return self.finish(execution, with: .lost(loss))
        case .replay(let held, let part): return self.replay(held, of: execution, from: part)
        case .begin:
            guard let write = execution.context.write, let floor = execution.context.resolvesAfter else { break }
            // The search for the write's receipt can read megabytes, which is too much for the caller's thread.
            if case .caller = thread { return .moves(.pool(.preparation)) }
            do { return self.finish(execution, with: try self.runner.resolve(write, after: floor)) } catch {
                return .finished(.failure(error))
            }
        default: break
        }
        let end: SliceEnd = self.runner.runSlice(of: execution, after: loss, at: thread) {
            self.waitOfPart(of: execution)
        }
        guard case .finished(let result) = end else { return end }
        let response: Execution.Response = self.runner.settle(result, of: execution) { self.gate($0, of: execution) }
        return self.release(response, of: execution)
    }

    /// Ends the operation if its response has passed the gate.
    private func release(_ response: Execution.Response, of execution: Execution) -> SliceEnd {
        if let wait = self.nextWait(of: execution) {
            execution.stage = .committing(response)
            return .waits(wait)
        }
        if execution.gate.confirmsEarlyResponses { self.shownEarly = nil }
        return self.finish(execution, with: response)
    }

    private func finish(_ execution: Execution, with response: Execution.Response) -> SliceEnd {
        if let error = self.error(for: response, of: execution) { return .finished(.failure(error)) }
        guard case .heldRows(let held) = response else { return .finished(response) }
        execution.stage = .replay(held, 0)
        // A switch of threads would cost more than the copy.
        return held.size <= SessionMemory.harmless ? self.replay(held, of: execution, from: 0) : .moves(.pool(.query))
    }

    /// Sends the held parts, as fast as the sink accepts them.
    private func replay(_ held: HeldResult, of execution: Execution, from start: Int) -> SliceEnd {
        let sink = execution.sink
        var part = start
        while true {
            if let reason = self.runner.stopFlag.reason {
                self.runner.reportStop(reason)
                return self.finish(execution, with: .stopped(reason, .finished))
            }
            let resumes = self.runner.resumes.value
            let limit = sink.partLimit
            let bytes = held.parts[part]
            guard bytes.count <= limit else {
                sink.blocked(bytesNeeded: bytes.count)
                execution.stage = .replay(held, part)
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
            let resumesBeforeEnd = self.runner.resumes.value
            guard sink.endPart(more: true) else {
                execution.stage = .replay(held, part)
                return .paused(resumes: resumesBeforeEnd)
            }
        }
    }

    /// Sends the response and ends the operation.
    func send(_ response: Execution.Response) {
        let execution: Execution = self.runner.running
        let (sink, end) = (execution.sink, self.runner.end)
        let role: TurnRole? = execution.context.turn
        self.runner.chargeCall(endingWith: response)
        self.runner.execution = nil
        switch response {
        case .failure(var error):
            error.end = end ?? error.end
            sink.failure(error)
        case .rows: _ = sink.endPart(more: false)
        case .result(let response):
            if case .begins = role { sink.turn(self.runner.beginTurn()) } else { sink.result(response) }
        case .statement(var response):
            if end?.session != nil { response.end = end }
            sink.statement(response)
        case .empty: sink.empty()
        case .heldRows, .rejection, .stopped, .lost: preconditionFailure("`finish` replaces this response")
        }
    }
}
