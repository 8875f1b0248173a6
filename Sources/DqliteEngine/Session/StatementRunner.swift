internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft

/// Runs a session's statements on its connections. For reads, the session borrows a connection on the committed view
/// for the duration of a request. Everything else runs on the session's own connection on the overlay.
///
/// ``Placement`` says whether the current thread may run a statement, and the ``Responder`` when its client may see the
/// result.
///
/// @unchecked: only the thread that runs the session's slice uses this object. ``SessionStateMachine`` allows one slice
/// at a time, and the lock around the state machine synchronizes each slice with the next one.
final class StatementRunner: @unchecked Sendable {
    /// The number of the session, by which the database knows it.
    let number: UInt64
    let database: Database
    let mode: DatabaseName.Mode
    let encoding: WireEncoding
    let isStateless: Bool
    /// The socket of the session, or `nil` if it shares none with other sessions.
    let client: ObjectIdentifier?
    let configuration: EngineConfiguration
    let stopFlag: StopFlag
    let resumes: ResumeCount
    /// The snapshot for requests that hold one. Any thread may use it.
    let snapshot: HeldSnapshot
    let statementText = StatementText()
    let lastRead = LastRead()

    /// The borrowed connection on the committed view, while a request uses it.
    var reader: Reader?
    /// The session's own connection.
    var overlay: Writer?
    /// The last inserted rowid of the previous overlay connection.
    var lastInsertRowID: Int64 = 0
    /// The numbers of changed rows of the previous overlay connection.
    var counts = Connection.ChangeCounts()
    /// The version of the session's state, without the part that the authorizer of ``overlay`` has counted.
    var stateChanges: UInt64 = 0
    var known = KnownContents()
    var goTransaction = GoTransaction.agreed
    var registry = StatementRegistry()
    /// How long the session waits for the write lock.
    var writeTimeout: Duration
    /// Whether this session holds the write lock of the database.
    var holdsWriteLock = false
    /// Whether the ``Admission`` of the database lists this session as open.
    var isAdmitted = false
    var transactionEnd = TransactionEnd.asRequested
    /// Why the session has lost its TEMP objects and settings, or `nil` if it has not. All later requests fail.
    var stateLoss: OverlayLoss?
    /// Whether the client has results from a private copy that this leader has not reproduced yet (rule 86).
    var awaitsReplay = false
    var execution: Execution?
    var meter = Meter()
    /// The check for which the engine has opened the session, or `nil` if a client has.
    var indexCheck: IndexCheck?

    init(
        number: UInt64, database: Database, mode: DatabaseName.Mode, encoding: WireEncoding, isStateless: Bool,
        client: ObjectIdentifier?, stopFlag: StopFlag, resumes: ResumeCount
    ) {
        let configuration = database.parts.configuration
        self.number = number
        self.database = database
        self.mode = mode
        self.encoding = encoding
        self.isStateless = isStateless
        self.client = client
        self.configuration = configuration
        self.writeTimeout = configuration.writeTimeout
        self.stopFlag = stopFlag
        self.resumes = resumes
        self.snapshot = HeldSnapshot(of: number, in: database)
    }

    /// Whether the current operation reads ``snapshot``.
    var holdsSnapshot: Bool { self.execution?.context.holdsSnapshot ?? false }

    /// Whether the current operation runs on a private copy.
    var isOnCopy: Bool { self.execution?.context.turn?.isOnCopy ?? false }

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
        self.noteTurn(of: execution)
        execution.wasInTransaction = self.isInTransaction
        execution.effects.expectsTransaction = execution.wasInTransaction
        self.beginSessionState()
        if execution.context.isFromGo { execution.hadSettings = self.hasSettings }
    }

    /// Throws if the request belongs to a transaction that has ended.
    func checkTransaction() throws(EngineError) {
        guard self.running.context.requiresTransaction, !self.isInTransaction else { return }
        #if PlantedDefects
            if self.directHas(.directIgnoresRollback) || self.directHas(.directIgnoresLostOverlay) {
                self.transactionEnd = .asRequested
                return
            }
        #endif
        // The error below already tells the client about the rollback.
        _ = self.transactionEnd.report()
        let reason = self.transactionEnd.cause.map { ": \($0.message)" } ?? ""
        var error = EngineError(
            code: FailureCode.abortRollback,
            message: "the request was not run because its transaction has ended\(reason)")
        error.mayQuote = self.transactionEnd.cause?.mayQuote ?? false
        throw error
    }

    /// Throws if the session has lost something since its last request. A lost transaction is reported once.
    func checkSession() throws(EngineError) {
        try self.checkTransaction()
        let abort = self.transactionEnd.report()
        if abort != nil { self.running.effects.expectsTransaction = true }
        if let error = self.stateLoss?.errorOfLaterRequests(in: self.encoding) ?? abort { throw error }
        try self.checkWriteSession()
    }

    /// Runs the statements of the request until they have ended or have to wait. If they have ended, call
    /// ``settle(_:of:gate:)``.
    ///
    /// - Parameters:
    ///   - loss: Why the rows so far may never be sent, if a wait has found that.
    ///   - gate: Returns what the rows so far have to wait for.
    func runSlice(
        of execution: Execution, after loss: OverlayLoss?, at thread: SliceThread, gate: () -> Wait?
    ) -> SliceEnd {
        // A long query pauses to let other long queries run. A session that holds the write lock must not pause,
        // because all writers would wait with it.
        if case .pool(let query) = thread, !self.holdsWriteLock { self.stopFlag.query = query }
        defer { self.stopFlag.query = nil }
        let time: Int64? = execution.context.turn?.time
        if let time { rp_fix_time(time) }
        defer { if time != nil { rp_fix_time(0) } }
        let end: SliceEnd
        let clockReads: UInt64? = execution.context.holdsSnapshot ? rp_clock_reads() : nil
        self.startMeter()
        do throws(EngineError) {
            if self.stopFlag.isSet { throw self.stopped() }
            end =
                if let loss = self.continueWithoutOverlay() ?? loss { .finished(.lost(loss)) } else {
                    try self.run(execution, at: thread, gate: gate)
                }
        } catch {
            end = .finished(.failure(error))
        }
        self.readMeter()
        // Only the lane's own thread proposes commits.
        if case .lentToLane = thread, !self.isInTransaction { self.database.lane.wake() }
        if let clockReads, clockReads != rp_clock_reads() { self.snapshot.noteReadOfTime() }
        // Return the reader only now, because its statements were still in use until here.
        if execution.run.view == .overlay {
            self.returnReader()
        } else if end.givesUpThread, !execution.run.stream.hasStepped {
            // Return the shared connection before waiting for a thread. The next thread finds the statement again.
            execution.run.statement = nil
            execution.stage = .compile
            self.returnReader()
        }
        if case .finished = end { return end }
        self.noteCommits()
        self.endWrite(with: nil)
        return end
    }

    /// Returns an entry that has to be applied before a request may read the committed view (rule 28).
    func waitOfSnapshot() -> Wait? {
        let execution = self.running
        // The overlay has all of this leader's entries. If any node may run the request, that node has waited.
        guard !execution.context.isCurrent, !execution.context.isBatch, !self.isPinned,
            execution.kind != .exec, execution.kind != .execSQL,
            !exchange(&execution.gate.hasAwaitedEntry, with: true)
        else { return nil }
        return self.database.unappliedCommit.map(Wait.entry)
    }

    func rollsBack(_ reason: StopReason) -> Bool {
        if case .resultNotRead = reason { return self.holdsWriteLock }
        return reason.endsTransaction
    }

    /// Allows changes again. They are denied while a statement runs without the write lock.
    func allowChanges() {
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
        let code = statement.reset()
        if !isActive, let total = execution.run.earlierTotal,
            connection.mayHaveKeptRows(of: statement, after: code, since: total)
        {
            self.noteChanges(of: statement)
        }
        if execution.run.hasSavepoint, !connection.isInAutocommit {
            // If the statement itself has failed, SQLite has decided which of its changes remain.
            // If the following command fails, the savepoint and its changes are already gone.
            try? connection.execute("\(isActive ? "ROLLBACK TO \(Self.savepoint); " : "")RELEASE \(Self.savepoint)")
        }
        if execution.run.hasOwnTransaction {
            self.stopFlag.attach(nil)
            connection.rollBack()
        }
    }

    /// Rolls back a transaction between two requests.
    func rollBack(because reason: StopReason) {
        self.reportStop(reason)
        self.overlay?.connection.rollBack()
        let error = EngineError(reason)
        self.transactionEnd = self.goTransaction.isAbandoned ? .reported(error) : .unreported(error)
        self.releaseWriteLockUnlessWriting()
        self.checkOverlay()
    }

    /// Call this when the session has no transaction, and its client has the last response.
    func endAdmission() {
        if exchange(&self.isAdmitted, with: false) { self.database.endAdmission(of: self.number) }
    }

    func close() {
        // An operation that has not ended may still own statements.
        let isIdle = self.execution.take() == nil
        self.registry.removeAll()
        self.overlay?.connection.rollBack()
        self.endAdmission()
        self.noteHangUp()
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

    /// Checks in debug builds that the session holds the write lock and runs in the lane. Only then can no commit group
    /// be cut between two of its steps.
    func assertMayWrite(file: StaticString = #fileID, line: UInt = #line) {
        assert(self.holdsWriteLock, "this needs the write lock", file: file, line: line)
        self.database.lane.assertIsRunning(file: file, line: line)
    }

    func releaseWriteLockUnlessWriting() {
        guard self.holdsWriteLock, self.overlayIsVoid || !(self.overlay?.connection.isWriting ?? false) else { return }
        self.holdsWriteLock = false
        self.database.releaseWriteLock(self.number)
    }
}

#if PlantedDefects
    extension StatementRunner {
        func has(_ defect: EngineDefects) -> Bool { self.configuration.defects.contains(defect) }

        /// Returns `true` if the current statement may be direct (rule 96), and the engine has a defect.
        func directHas(_ defect: EngineDefects) -> Bool { self.running.context.lendsThread && self.has(defect) }
    }
#endif
