internal import CSQLite
internal import DqliteProtocol

/// Runs a session's operations on its connections. For reads, the session borrows a connection on the committed view
/// for the duration of a request. Everything else runs on the session's own connection on the overlay.
///
/// @unchecked: only the thread that runs the session's slice uses this object. ``SessionStateMachine`` allows one slice
/// at a time, and the lock around the state machine synchronizes each slice with the next one.
final class StatementRunner: @unchecked Sendable {
    /// How a slice ends, and what the session has to do before the next one.
    enum SliceEnd {
        /// Send the response with ``send(_:)``.
        case finished(Execution.Response)
        /// Wait until the sink accepts more data. See ``ResumeCount``.
        case paused(resumes: Int)
        case waitsForWriteLock(WriterQueue.Ticket)
        /// Continue the operation in another place.
        case moves(SlicePlace)
        /// Wait until this transaction is applied.
        case awaitsCommit(OverlayTransaction)
        /// Wait until this node is known to be the leader.
        case awaitsLeadership
    }

    /// The number of the session, by which the database knows it.
    let number: UInt64
    let database: Database
    let mode: DatabaseName.Mode
    let encoding: WireEncoding
    let isStateless: Bool
    let configuration: EngineConfiguration
    let stopFlag: StopFlag
    let resumes: ResumeCount
    /// The snapshot for requests that hold one. Any thread may use it.
    let snapshot: HeldSnapshot
    let statementText = StatementText()

    /// The borrowed connection on the committed view, while a request uses it.
    var reader: Reader?
    /// The session's own connection.
    var overlay: Writer?
    /// The last inserted rowid of the previous overlay connection.
    var lastInsertRowID: Int64 = 0
    /// The numbers of changed rows of the previous overlay connection.
    var counts = Connection.ChangeCounts()
    var registry = StatementRegistry()
    /// How long the session waits for the write lock.
    var writeTimeout: Duration
    /// Whether this session holds the write lock of the database.
    var holdsWriteLock = false
    /// Why the last transaction ended, unless a statement ended it as requested.
    var transactionEnd: String?
    /// The error for a transaction, or for TEMP objects and settings, that the session has lost between requests. The
    /// next request reports it.
    var abort: EngineError?
    /// The newest transaction that an early response may have shown, until another response has waited for it.
    var shownEarly: OverlayTransaction?
    var execution: Execution?

    init(
        number: UInt64, database: Database, mode: DatabaseName.Mode, encoding: WireEncoding, isStateless: Bool,
        stopFlag: StopFlag, resumes: ResumeCount
    ) {
        let configuration = database.parts.configuration
        self.number = number
        self.database = database
        self.mode = mode
        self.encoding = encoding
        self.isStateless = isStateless
        self.configuration = configuration
        self.writeTimeout = configuration.writeTimeout
        self.stopFlag = stopFlag
        self.resumes = resumes
        self.snapshot = HeldSnapshot(of: number, in: database)
    }

    /// Whether the current operation reads ``snapshot``.
    var holdsSnapshot: Bool { self.execution?.context.holdsSnapshot ?? false }

    /// Whether BEGIN or SAVEPOINT has opened a transaction.
    var isInTransaction: Bool { self.overlay?.connection.isInAutocommit == false }

    /// Whether the operation has finished, and only its response has to wait until what it shows is committed.
    var isCommitting: Bool { if case .committing = self.execution?.stage { true } else { false } }

    /// Whether all requests of the session must run on its overlay connection.
    var isPinned: Bool { self.overlay?.hasOwnState ?? false || self.isInTransaction }

    /// The connection of the current statement.
    var connection: Connection? {
        switch self.execution?.run.view {
        case .overlay: self.overlay?.connection
        case .committed: self.reader?.connection
        case nil: nil
        }
    }

    /// The current operation. Use this only while there is one.
    var running: Execution {
        guard let execution = self.execution else { preconditionFailure("no operation is running") }
        return execution
    }

    // MARK: Slices

    func begin(_ execution: Execution) {
        self.execution = execution
        if execution.kind != .finalize { self.noteStatement(of: execution) }
        execution.wasInTransaction = self.isInTransaction
    }

    /// Throws if the request belongs to a transaction that has ended.
    func checkTransaction() throws(EngineError) {
        guard let execution, execution.context.requiresTransaction, !self.isInTransaction else { return }
        // The error below already tells the client about the rollback.
        self.abort = nil
        let reason = self.transactionEnd.map { ": \($0)" } ?? ""
        throw EngineError(
            code: FailureCode.abortRollback,
            message: "the request was not run because its transaction has ended\(reason)",
            outcome: execution.effects.hasCommitted ? .committed : .notCommitted)
    }

    /// Runs the operation until it ends or has to wait.
    ///
    /// - Parameter outcome: The outcome of the commit for which the operation has waited, or `nil` if it has not waited
    ///   for one, or if the wait ended early.
    func advance(after outcome: CommitOutcome?, at thread: SliceThread) -> SliceEnd {
        let execution = self.running
        // A session that holds the write lock must not wait for others.
        if case .pool(let query) = thread, !self.holdsWriteLock { self.stopFlag.query = query }
        defer { self.stopFlag.query = nil }
        switch execution.stage {
        case .committing(let response): return self.finishCommitting(response, outcome)
        case .replay(let held, let part): return self.replay(held, from: part)
        case .begin:
            guard let write = execution.context.write, let floor = execution.context.resolvesAfter else { break }
            // The search can read megabytes.
            if case .caller = thread { return .moves(.pool(.preparation)) }
            do { return self.finish(try self.resolve(write, after: floor)) } catch { return .finished(.failure(error)) }
        default: break
        }
        let end: SliceEnd
        do throws(EngineError) {
            if self.stopFlag.isSet { throw self.stopped() }
            try self.continueWithoutOverlay()
            switch outcome {
            case nil: break
            case .committed: self.noteCommittedSnapshot()
            case .dropped(let loss), .unknown(let loss): throw loss.error(outcome: .notCommitted)
            }
            end = try self.run(at: thread)
        } catch {
            end = .finished(.failure(error))
        }
        // Return the reader only now, because its statements were still in use until here.
        if execution.run.view == .overlay {
            self.returnReader()
        } else if case .moves = end, !execution.run.stream.hasStepped {
            // Return the shared connection before waiting for a thread. The next thread finds the statement again.
            execution.run.statement = nil
            execution.stage = .compile
            self.returnReader()
        }
        guard case .finished(let response) = end else {
            self.endWrite(with: nil)
            return end
        }
        return self.settle(response)
    }

    /// Cleans up the connections after the operation's statements have ended. Releases the write lock unless an open
    /// transaction still needs it.
    ///
    /// - Returns: The response, or the event that the response must wait for.
    private func settle(_ response: Execution.Response) -> SliceEnd {
        let execution = self.running
        var response = response
        // If the overlay was discarded, report the reason for that instead of the error that it caused here.
        let voidReason = self.overlayIsVoid ? self.database.lastLoss : nil
        let reason = self.stopFlag.take()
        if case .failure(var error) = response {
            if let reason { self.reportStop(reason) }
            self.abandonStatement(execution)
            if self.hasCommittedDespiteFailure() { error.outcome = .committed }
            if case .awaitsWriteLock = execution.stage {
                self.database.releaseWriteLock(self.number)
                if let statement = execution.run.statement { self.overlay?.connection.resetChanges(of: statement) }
            }
            self.abandonBatch(after: &error, isOfStatement: reason == nil && voidReason == nil)
            if let reason, self.rollsBack(reason) { self.overlay?.connection.rollBack() }
            if let voidReason, execution.effects.sawOverlay {
                error = voidReason.error(outcome: execution.effects.hasCommitted ? .unknown : .notCommitted)
            }
            response = .failure(error)
            if execution.wasInTransaction, !self.isInTransaction || voidReason != nil {
                self.transactionEnd = error.message
            }
        } else if !self.isInTransaction {
            self.transactionEnd = nil
        }
        if self.isInTransaction, voidReason == nil { self.transactionEnd = nil }
        self.endWrite(with: response)
        self.allowChanges()
        let gate = self.gate(of: execution, isFailure: { if case .failure = response { true } else { false } }())
        if !self.isInTransaction { self.overlay?.snapshotIsCommitted = false }
        execution.run.statement = nil
        self.returnReader()
        self.releaseWriteLockUnlessWriting()
        self.checkOverlay()
        // This response already reports the loss.
        if voidReason != nil, execution.effects.sawOverlay, case .failure = response { self.abort = nil }
        switch gate {
        case .none:
            guard !execution.effects.isEarly, self.needsProof(response, execution) else { return self.finish(response) }
            self.execution?.stage = .committing(response)
            return .awaitsLeadership
        case .commit(let transaction):
            // If the response has to wait for a commit, that commit also proves that this node is the leader.
            let isKnown = self.database.isApplied(transaction.sequence)
            self.execution?.stage = .committing(response)
            return isKnown && self.needsProof(response, execution) ? .awaitsLeadership : .awaitsCommit(transaction)
        case .void:
            self.abort = nil
            let loss = self.database.lastLoss
            return self.finish(.failure(loss.error(outcome: execution.effects.hasCommitted ? .unknown : .notCommitted)))
        }
    }

    /// Ends an operation that has waited for its commit. Replaces the response with an error if the changes were
    /// dropped, if their outcome is unknown, or if the operation was stopped during the wait.
    private func finishCommitting(_ response: Execution.Response, _ outcome: CommitOutcome?) -> SliceEnd {
        let hasWritten = self.execution?.effects.hasCommitted ?? false
        switch outcome {
        case .committed:
            self.noteCommittedSnapshot()
            if self.running.effects.confirmsEarlyResponses { self.shownEarly = nil }
            return self.finish(response)
        case .dropped(let loss):
            // The newest changes that the response shows were dropped, but an earlier commit of the request may have
            // succeeded.
            let first = self.execution?.effects.firstCommit.map {
                self.database.outcome(of: $0.sequence, in: $0.generation)
            }
            return self.lost(loss, outcome: first ?? (hasWritten ? .unknown : .notCommitted))
        case .unknown(let loss): return self.lost(loss, outcome: hasWritten ? .unknown : .notCommitted)
        case nil:
            var error = EngineError(self.stopFlag.reason ?? .interrupted)
            error.message += "; it was waiting for its commit"
            error.outcome = hasWritten ? .unknown : .notCommitted
            return self.finish(.failure(error))
        }
    }

    /// Ends the operation after the overlay was discarded with the changes that the response shows. An open transaction
    /// is lost too.
    private func lost(_ loss: OverlayLoss, outcome: WriteOutcome) -> SliceEnd {
        self.checkOverlay()
        self.abort = nil
        return self.finish(.failure(loss.error(outcome: outcome)))
    }

    private func finish(_ response: Execution.Response) -> SliceEnd {
        if case .heldRows(let held) = response {
            self.execution?.stage = .replay(held, 0)
            // A switch of threads would cost more than the copy.
            return held.size <= SessionMemory.harmless ? self.replay(held, from: 0) : .moves(.pool(.query))
        }
        return .finished(response)
    }

    /// Sends the held parts, as fast as the sink accepts them.
    private func replay(_ held: HeldResult, from start: Int) -> SliceEnd {
        let sink = self.running.sink
        var part = start
        while true {
            if let reason = self.stopFlag.reason {
                self.reportStop(reason)
                var error = EngineError(reason)
                error.code = FailureCode.interrupted
                // Only the rows of a batch are held in an open transaction.
                let isOpen = self.isInTransaction
                error.message +=
                    "; the statement had finished and is \(isOpen ? "part of the transaction" : "committed")"
                error.outcome = isOpen ? .unspecified : .committed
                return .finished(.failure(error))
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
        let sink = self.running.sink
        self.execution = nil
        switch response {
        case .failure(let error): sink.failure(error)
        case .rows: _ = sink.endPart(more: false)
        case .result(let response): sink.result(response)
        case .statement(let response): sink.statement(response)
        case .empty: sink.empty()
        case .heldRows: preconditionFailure("held rows are sent before the operation ends")
        }
    }

    func rollsBack(_ reason: StopReason) -> Bool {
        if case .resultNotRead = reason { return self.holdsWriteLock }
        return reason.endsTransaction
    }

    /// Allows changes again. They are denied while a statement runs without the write lock.
    private func allowChanges() {
        self.reader?.connection.authorizer.deniesChanges = false
        self.overlay?.connection.authorizer.deniesChanges = false
    }

    /// Undoes a statement that has not ended.
    func abandonStatement(_ execution: Execution) {
        self.allowChanges()
        guard !execution.run.hasEnded, let statement = execution.run.statement, let connection = self.connection else {
            return
        }
        let isActive = sqlite3_stmt_busy(statement.handle) != 0
        if isActive, statement.traits.contains(.writes), connection.isInAutocommit {
            // Resetting the statement would commit its changes. Interrupting it rolls them back.
            sqlite3_interrupt(connection.handle)
            while statement.step() == SQLITE_ROW {}
        }
        statement.reset()
        if statement.traits.contains(.changesRows) { connection.rowsHaveChanged() }
        if execution.run.hasSavepoint, !connection.isInAutocommit {
            // If the statement itself has failed, SQLite has undone its changes, except those that OR FAIL keeps.
            // If the following command fails, the savepoint and its changes are already gone.
            try? connection.execute("\(isActive ? "ROLLBACK TO \(Self.savepoint); " : "")RELEASE \(Self.savepoint)")
        }
    }

    /// Rolls back a transaction between two requests.
    func rollBack(because reason: StopReason) {
        self.reportStop(reason)
        self.overlay?.connection.rollBack()
        self.abort = EngineError(reason)
        self.transactionEnd = self.abort?.message
        self.overlay?.snapshotIsCommitted = false
        self.releaseWriteLockUnlessWriting()
        self.checkOverlay()
    }

    func close() {
        // An operation that has not ended may still own statements.
        let isIdle = self.execution.take() == nil
        self.registry.removeAll()
        self.overlay?.connection.rollBack()
        self.database.releaseWriteLock(self.number)
        self.holdsWriteLock = false
        // Do not return the reader for other sessions, because a statement may still be active on it.
        self.snapshot.close()
        self.reader = nil
        self.dropOverlay(reusing: isIdle)
    }

    /// Rolls back the transaction if a statement has locked the database for writing although the session does not hold
    /// the write lock. This is a safeguard against statements that write unexpectedly.
    func checkWriteLock() throws(EngineError) {
        guard !self.holdsWriteLock, let overlay = self.overlay?.connection, overlay.isWriting else { return }
        overlay.rollBack()
        throw EngineError(
            code: FailureCode.abortRollback,
            message: "the transaction was rolled back because a statement unexpectedly changed the database; "
                + "start the transaction with BEGIN IMMEDIATE")
    }

    func releaseWriteLockUnlessWriting() {
        guard self.holdsWriteLock, self.overlayIsVoid || !(self.overlay?.connection.isWriting ?? false) else { return }
        self.holdsWriteLock = false
        self.database.releaseWriteLock(self.number)
    }
}
