package import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// A client's session, with its connections, prepared statements, and transaction.
///
/// The caller must run at most one operation at a time.
///
/// This object only connects its parts with the threads and the database. ``SessionStateMachine`` decides when the
/// session continues, and ``Placement`` on which thread. ``StatementRunner`` runs the statements, and ``Responder``
/// answers the requests.
package final class EngineSession: Sendable {
    struct State: Sendable {
        var machine: Machine
        /// The time of the next alarm, or `nil` if none is set.
        var alarm: Instant?
        var completions: [@Sendable () -> Void] = []
        var tenure = SessionTenure.unclaimed
        var client = SessionClient()
        var slowness: SlowStatement
        var resultCheck: ResultCheck?

        var isDispensable: Bool { self.tenure == .claimed(times: 0) && self.machine.isIdle }
        /// When the running operation has to be reported as slow, or `nil` if it never has to be.
        var slowTime: Instant? {
            self.slowness.limit(ofOperationSince: self.machine.operationStart).flatMap {
                self.machine.time(afterWorking: $0)
            }
        }
    }

    typealias Machine = SessionStateMachine<Execution>

    /// The number of the session in the engine, which is never reused.
    let number: UInt64
    let database: Database
    let opening: Instant
    let connection: ObjectIdentifier?
    let stopFlag: StopFlag
    let resumes: ResumeCount
    let state: Mutex<State>
    let runner: StatementRunner
    let responder: Responder
    /// Called when the session has closed.
    let closed: @Sendable (EngineSession) -> Void

    init(
        number: UInt64, database: Database, mode: DatabaseName.Mode, encoding: WireEncoding, isStateless: Bool,
        connection: ObjectIdentifier?, closed: @escaping @Sendable (EngineSession) -> Void
    ) {
        let configuration = database.parts.configuration
        let limits = Machine.Limits(
            statementDuration: configuration.maximumStatementDuration,
            transactionDuration: configuration.maximumTransactionDuration,
            transactionIdle: configuration.transactionIdleLimit, pause: configuration.maximumResultPause)
        let (stopFlag, resumes) = (StopFlag(), ResumeCount())
        self.number = number
        self.database = database
        self.connection = connection
        self.stopFlag = stopFlag
        self.resumes = resumes
        self.opening = database.parts.clock.now
        self.state = Mutex(
            State(machine: Machine(limits: limits), slowness: SlowStatement(limit: configuration.slowStatement)))
        self.runner = StatementRunner(
            number: number, database: database, mode: mode, encoding: encoding, isStateless: isStateless,
            client: connection, stopFlag: stopFlag, resumes: resumes)
        self.responder = Responder(runner: self.runner)
        self.closed = closed
    }

    var lacksDatabase: Bool { self.runner.lacksDatabase }
    var clock: AlarmClock { self.database.parts.clock }
    var pool: WorkerPool { self.database.parts.pool }

    /// Runs Prepare, Exec, Query, Finalize, ExecSQL, or QuerySQL, and reports to `sink`.
    ///
    /// - Parameters:
    ///   - kind: The kind of the request.
    ///   - revision: The revision of the request in the dqlite encoding, which determines the layout of the request. It
    ///     also determines how Prepare treats SQL after the first statement.
    ///   - request: The body, in the session's encoding.
    ///   - timeout: The time after which the request fails with SQLITE_INTERRUPT (9), whatever it is doing. If it is
    ///     waiting for its write to be committed, the outcome is unknown.
    ///   - requiresTransaction: Whether each statement, and Prepare, may run only while the session has an open
    ///     transaction. If it has none, the request fails with SQLITE_ABORT_ROLLBACK (516).
    ///   - isCurrent: Whether this node's data is known to be recent enough for the request, so that the node need not
    ///     prove that it is still the leader.
    ///   - sink: Receives the response.
    package func run(
        _ kind: RequestKind, revision: UInt8, request: any RequestBytes, timeout: Duration?,
        requiresTransaction: Bool = false, isCurrent: Bool = false, sink: any ResponseSink
    ) {
        var context = RequestContext()
        context.timeout = timeout
        context.requiresTransaction = requiresTransaction
        context.isCurrent = isCurrent
        self.run(kind, revision: revision, request: request, context: context, sink: sink)
    }

    package func run(
        _ kind: RequestKind, revision: UInt8, request: any RequestBytes, context: RequestContext, sink: any ResponseSink
    ) {
        if context.awaitsChange {
            let check = ResultCheck(of: self, request, context, sink)
            guard let check else { return self.awaitChange(context, sink) }
            self.state.withLock { $0.resultCheck = check }
            return check.wait()
        }
        if context.turn == .replays {
            return Replay(session: self, request: request, context: context, sink: sink).run()
        }
        self.run(timeout: context.timeout, sink) { () throws(EngineError) in
            try Execution(
                kind, revision: revision, request: request, encoding: self.runner.encoding, context: context, sink: sink
            )
        }
    }

    /// Closes the held snapshot, and responds when a commit or the time may have changed what was read from it.
    func awaitChange(_ context: RequestContext, _ sink: any ResponseSink) {
        let followsTime = !context.hasOwnTimer && self.runner.snapshot.hasReadTime
        guard let pages = self.runner.snapshot.end(),
            self.database.watchers.withLock({ $0.wait(self.number, for: pages, sink) })
        else { return sink.changed() }
        if self.isOver { self.endWait(because: .closing) }
        if followsTime { self.runner.snapshot.endWaitAfterTimeStep() }
    }

    /// Runs the reads of a ``ResultCheck``. The caller may be the thread that applies entries.
    func runOnPool(_ request: any RequestBytes, _ context: RequestContext, sink: ResultCheck) {
        self.run(timeout: nil, sink, mayUseCaller: false) { () throws(EngineError) in
            try Execution(.querySQL, revision: 0, request: request, encoding: .protobuf, context: context, sink: sink)
        }
    }

    func endResultCheck() {
        self.state.withLock { $0.resultCheck = nil }
        _ = self.runner.snapshot.end()
        self.database.watchers.withLock { $0.endReading(self.number) }
    }

    func endWait(because reason: StopReason) {
        self.state.withLock { $0.resultCheck }?.stop(because: reason)
        guard let sink = self.database.watchers.withLock({ $0.endWait(self.number) }) else { return }
        self.clock.perform { sink.failure(EngineError(reason)) }
    }

    /// Whether the session holds the write lock or waits for it.
    package var wantsWriteLock: Bool { self.database.state.withLock { $0.queue.contains(self.number) } }

    /// Replaces the content of the database, and reports the result to `sink` like that of ExecSQL.
    func replaceDatabase(with replacement: Replacement, sink: any ResponseSink) {
        self.run(timeout: nil, sink) { () throws(EngineError) in
            try Execution(
                .execSQL, revision: 0, request: EncodedRequest(ExecSQLRequest(sql: "VACUUM")), encoding: .protobuf,
                replacement: replacement, sink: sink)
        }
    }

    /// Runs a step of a check. The session must be the check's own.
    func run(_ sql: String, for check: IndexCheck, sink: any ResponseSink) {
        if self.runner.indexCheck == nil { self.runner.indexCheck = check }
        // With the limits for clients, the indexes of a large table would never become usable.
        let year = Duration.seconds(365 * 86_400)
        self.state.withLock { $0.machine.limits.statementDuration = year }
        self.state.withLock { $0.machine.limits.transactionDuration = year }
        self.run(timeout: nil, sink, mayUseCaller: false) { () throws(EngineError) in
            try Execution(
                .execSQL, revision: 0, request: EncodedRequest(ExecSQLRequest(sql: sql)), encoding: .protobuf,
                sink: sink)
        }
    }

    private func run(
        timeout: Duration?, _ sink: any ResponseSink, mayUseCaller: Bool = true,
        decode: () throws(EngineError) -> Execution
    ) {
        let operation: Execution
        do { operation = try decode() } catch { return sink.failure(error) }
        let mayRun = mayUseCaller && operation.kind != .prepare && self.runner.configuration.callerMayRunSQL()
        self.act {
            $0.run(operation, as: operation.firstSlice, timeout: timeout, now: self.clock.now, mayRun: mayRun)
        }
    }

    /// Whether the session was closed and accepts no more requests.
    package var isOver: Bool { self.state.withLock { $0.machine.isClosing || $0.tenure.endCheck != nil } }

    /// The error for requests if the session is over because its database was damaged, or `nil` if it was not. Even
    /// after the repair, the client has to open another session.
    package var damage: EngineError? {
        guard self.database.isDamaged else { return nil }
        return self.database.parts.damaged.error(of: DatabaseKey(self.database.name))
            ?? EngineError(code: FailureCode.notLeader, message: "the node has repaired the database; connect again")
    }

    /// Closes the session, whatever it is doing, because its database is damaged. Clients continue as after a change
    /// of the leader.
    func closeBecauseDamaged() {
        self.state.withLock { $0.tenure.retire() }
        self.close(because: .overlayLost(.leadershipLost)) {}
    }

    /// Continues a result that its sink has paused. Does nothing if no result is paused. May be called from any thread.
    package func resume() {
        self.act {
            // Count under the lock. Otherwise, one call could prevent a pause, and also end the next one.
            self.resumes.increment()
            return $0.resume(now: self.clock.now)
        }
    }

    /// Ends the running operation soon with SQLITE_INTERRUPT (9), even if it is waiting or paused. An operation that
    /// only waits for its commit continues. If no operation is running, this does nothing, and the next one is not
    /// affected. May be called from any thread.
    package func interrupt() {
        self.act { $0.interrupt() }
        self.endWait(because: .interrupted)
    }

    /// Interrupts the running operation, rolls back, and closes the session. `completion` is called on a thread of the
    /// engine when this is done. After that, the sink is no longer called. May be called repeatedly.
    package func close(completion: @escaping @Sendable () -> Void) { self.close(because: .closing, completion) }

    func close(because reason: StopReason, _ completion: @escaping @Sendable () -> Void) {
        self.whenClosed(completion)
        self.act { $0.close(because: reason) }
        self.endWait(because: reason)
    }

    func whenClosed(_ completion: @escaping @Sendable () -> Void) {
        let isClosed = self.state.withLock { state in
            if !state.machine.isClosed { state.completions.append(completion) }
            return state.machine.isClosed
        }
        if isClosed { self.clock.perform(completion) }
    }

    /// See ``SessionStateMachine/isIdle``.
    var isIdle: Bool { self.state.withLock { $0.machine.isIdle } }
}

// MARK: Events from the database

extension EngineSession: DatabaseSession {
    var cannotWait: Bool { self.state.withLock { $0.machine.cannotWait } }
    var idleSince: Instant? { self.state.withLock { $0.machine.idleSince } }
    var snapshotStart: Instant? { self.runner.snapshot.start ?? self.state.withLock { $0.machine.snapshotStart } }
    var holdsSnapshot: Bool { self.runner.snapshot.start != nil }

    func wasUsed(within time: Duration) -> Bool {
        let now: Instant = self.clock.now
        if (self.lastRead.end ?? self.opening) + time > now, self.holdsSnapshot { return true }
        return self.state.withLock { !$0.machine.isIdle || $0.machine.lastUse.map { $0 + time > now } == true }
    }

    func writeLockGranted(_ ticket: WriterQueue.Ticket) {
        self.act { $0.writeLockGranted(ticket, now: self.clock.now) }
    }

    func writeLockDenied(_ ticket: WriterQueue.Ticket, because reason: StopReason) {
        self.act { $0.writeLockTimedOut(ticket, reason: reason) }
    }

    func commitReached(_ ticket: UInt64, _ outcome: CommitOutcome) {
        self.act(at: .completion) { $0.commitReached(ticket, outcome) }
    }

    func abortTransaction(because reason: StopReason, includingAutocommit: Bool) {
        if case .snapshotTooOld = reason { self.runner.snapshot.lose(because: reason) }
        self.act { $0.abortTransaction(because: reason, includingAutocommit: includingAutocommit) }
    }

    func transferEnded(_ ticket: UInt64) { self.act { $0.transferEnded(ticket) } }
    func releaseOverlay() { self.act { $0.release() } }

    func alarm(now: Instant) {
        let (isSlow, isEnded) = self.state.withLock { state in
            if let alarm = state.alarm, alarm <= now { state.alarm = nil }
            let isSlow = state.slowTime.map { $0 <= now } ?? false
            if isSlow { state.slowness.reported(operationSince: state.machine.operationStart) }
            return (isSlow, state.tenure.endCheck != nil)
        }
        if isSlow { self.database.report(self.number) { .slow($0) } }
        if isEnded { self.continueEnding(now: now) }
        self.act { $0.alarm(now: now) }
        self.runner.snapshot.alarm(now: now)
        self.state.withLock { $0.resultCheck }?.alarm(now: now)
        if case .pool(let kind)? = self.state.withLock({ $0.machine.scheduledPlace }) {
            self.pool.makeSpace(for: self.owner, kind: kind)
        }
    }

    func runOnLane() { self.runSlice(for: .lane, at: .lane) }
}

extension EngineSession {
    enum ImmediateReads {
        /// The next read has to run in the session, because of its transaction, settings, or an error to report.
        case impossible
        case possible(StatementRegistry.Prepared?)
    }

    var encoding: WireEncoding { self.runner.encoding }
    var lastRead: LastRead { self.runner.lastRead }

    /// Returns whether a read can run outside of the session at the moment, and the prepared statement with the given
    /// number.
    func immediateReads(preparedStatement number: UInt32?) -> ImmediateReads {
        self.state.withLock { state in
            // Only an idle session's connections and statements may be used here.
            guard state.machine.isIdle, !state.machine.isClosing, !self.runner.isPinned,
                !self.runner.transactionEnd.isUnreported,
                self.runner.stateLoss == nil, !self.runner.goTransaction.isAbandoned
            else { return .impossible }
            return .possible(number.flatMap { self.runner.registry[$0] })
        }
    }
}
