package import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// A client's session, with its connections, prepared statements, and transaction.
///
/// The caller must run at most one operation at a time.
///
/// This object passes events to a ``SessionStateMachine``, which decides when the ``StatementRunner`` continues, and on
/// which thread.
package final class EngineSession: Sendable {
    struct State: Sendable {
        var machine: Machine
        /// The time of the next alarm, or `nil` if none is set.
        var alarm: Instant?
        var completions: [@Sendable () -> Void] = []
        /// The number of calls of ``claim()`` that have not ended, or `nil` if there never was one. An owner that makes
        /// no claims cannot replace its session, so the engine must not close it.
        var claims: Int?
        /// Whether the engine has decided to close the idle session.
        var isRetired = false
        var client = SessionClient()
        /// When to try again to close a session that an administrator has ended, or `nil` if none has.
        var endCheck: Instant?
        var slowness: SlowStatement
        var resultCheck: ResultCheck?

        var isDispensable: Bool { self.claims == 0 && self.machine.isIdle }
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
    private let opening: Instant
    private let connection: ObjectIdentifier?
    private let stopFlag: StopFlag
    private let resumes: ResumeCount
    let state: Mutex<State>
    let runner: StatementRunner
    /// Called when the session has closed.
    private let closed: @Sendable (EngineSession) -> Void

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
        self.closed = closed
    }

    var lacksDatabase: Bool { self.runner.lacksDatabase }
    private var clock: AlarmClock { self.database.parts.clock }
    private var pool: WorkerPool { self.database.parts.pool }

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
        let followsTime: Bool = self.runner.snapshot.followsTime(accepting: context.staleness)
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
    package var isOver: Bool { self.state.withLock { $0.machine.isClosing || $0.endCheck != nil } }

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
        self.state.withLock { $0.isRetired = true }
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

    private func whenClosed(_ completion: @escaping @Sendable () -> Void) {
        let isClosed = self.state.withLock { state in
            if !state.machine.isClosed { state.completions.append(completion) }
            return state.machine.isClosed
        }
        if isClosed { self.clock.perform(completion) }
    }

    /// See ``SessionStateMachine/isIdle``.
    var isIdle: Bool { self.state.withLock { $0.machine.isIdle } }
}

// MARK: Administration

extension EngineSession {
    /// The time between two attempts to close an ended session that is still busy.
    private static let endInterval = Duration.milliseconds(10)

    var isStateless: Bool { self.runner.isStateless }

    /// Names the client in reports.
    package func identify(as client: SessionClient) { self.state.withLock { $0.client = client } }

    /// Whether the session is over because an administrator has ended it.
    package var isEnded: Bool { self.state.withLock { $0.endCheck != nil } }

    /// See ``Engine/endSession(_:completion:)``.
    func end(completion: @escaping @Sendable () -> Void) {
        self.whenClosed(completion)
        self.continueEnding(now: self.clock.now)
    }

    private func continueEnding(now: Instant) {
        self.state.withLock {
            $0.isRetired = true
            $0.endCheck = now + Self.endInterval
        }
        self.act { $0.end() }
        self.endWait(because: .ended)
    }

    func report(now: Instant, statement form: StatementText.Form?) -> SessionReport {
        var (hasJustRead, transactionStart) = (false, self.runner.snapshot.start)
        var report = self.state.withLock { state in
            if form != nil, let operation = state.machine.unbegunOperation, operation.kind != .finalize {
                self.runner.noteStatement(of: operation)
            }
            var report = SessionReport(
                number: self.number, clientName: state.client.name, clientAddress: state.client.address,
                database: self.database.name)
            let (start, isIdle) = (state.machine.operationStart, state.machine.isIdle)
            report.running = start != nil
            transactionStart = state.machine.transactionStart ?? transactionStart
            var since = start ?? (isIdle ? state.machine.lastUse ?? self.opening : now)
            if isIdle, let read = self.lastRead.end, read >= since { (since, hasJustRead) = (read, true) }
            report.stateAgeMilliseconds = (now - since).wholeMilliseconds
            return report
        }
        report.ageMilliseconds = (now - self.opening).wholeMilliseconds
        report.inTransaction = transactionStart != nil
        report.transactionAgeMilliseconds = transactionStart.map { max(1, (now - $0).wholeMilliseconds) } ?? 0
        if let form {
            report.statement = hasJustRead ? self.lastRead.text(form) : self.runner.statementText.text(form)
        }
        return report
    }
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
            return (isSlow, state.endCheck != nil)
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
            guard state.machine.isIdle, !state.machine.isClosing, !self.runner.isPinned, self.runner.abort == nil,
                self.runner.stateLoss == nil, !self.runner.goTransaction.isAbandoned
            else { return .impossible }
            return .possible(number.flatMap { self.runner.registry[$0] })
        }
    }
}

// MARK: Actions of the state machine

extension EngineSession {
    /// Passes an event to the state machine, and performs the action that it returns.
    ///
    /// - Parameter thread: The current thread, for an action that runs a slice on it.
    private func act(at thread: SliceThread = .caller, _ event: (inout Machine) -> Machine.Action) {
        let (action, alarm) = self.state.withLock { state in
            let action = event(&state.machine)
            // Set the flag under the lock, so that it cannot stop the next operation.
            if case .stopRunning = action { self.stopFlag.set(state.machine.stop) }
            return (action, Self.updateAlarm(&state))
        }
        if let alarm { self.database.setAlarm(for: self.number, at: alarm) }
        switch action {
        case .none, .stopRunning: break
        case .run(let slice): self.run(slice, at: thread)
        case .schedule(let place): self.schedule(at: place)
        case .wakeLane: self.database.lane.wake()
        case .fail(let operation, let reason): self.fail(operation, reason)
        case .reject(let operation, let reason):
            self.clock.perform { operation.sink.failure(EngineError(reason)) }
        }
    }

    /// Changes the state machine on the thread that runs the slice.
    private func change<Result: Sendable>(_ body: (inout Machine) -> Result) -> Result {
        let (result, alarm) = self.state.withLock { state in
            let result = body(&state.machine)
            self.stopFlag.set(state.machine.stop)
            return (result, Self.updateAlarm(&state))
        }
        if let alarm { self.database.setAlarm(for: self.number, at: alarm) }
        return result
    }

    private static func updateAlarm(_ state: inout State) -> Instant? {
        var next = state.machine.nextAlarm
        if !state.machine.isClosing, let own = state.endCheck ?? state.slowTime { next = min(next ?? own, own) }
        guard let next else { return nil }
        // An alarm that fires too early is harmless, because it sets the next one.
        if let alarm = state.alarm, alarm <= next { return nil }
        state.alarm = next
        return next
    }

    private func schedule(at place: SlicePlace) {
        if place == .lane { return self.database.lane.enqueue(self) }
        if self.submit(at: place, isOptional: true) { return }
        let action = self.state.withLock { $0.machine.cannotSchedule() }
        if case .fail(let operation, let reason) = action {
            self.clock.perform { self.fail(operation, reason) }
        } else {
            // An operation that has begun must be able to end. `submit` fails only after the pool has stopped.
            _ = self.submit(at: place, isOptional: false)
        }
    }

    private func submit(at place: SlicePlace, isOptional: Bool) -> Bool {
        guard case .pool(let kind) = place else { return self.pool.submit(self, isOptional: false) }
        return self.pool.submit(self, isOptional: isOptional, for: self.owner, kind: kind)
    }

    private var owner: JobOwner {
        JobOwner(connection: self.connection ?? ObjectIdentifier(self), database: ObjectIdentifier(self.database))
    }

    /// Fails an operation that has not begun.
    private func fail(_ operation: Execution, _ reason: StopReason) {
        var error = EngineError(reason)
        error.awaitedWriteLock = self.runner.isLockedOut(operation)
        let isAbandoned = self.runner.abandonsTransactionInGo(operation)
        operation.sink.failure(error)
        // Pass `nil`, because the failure itself does not affect an open transaction.
        if let slice = self.delivered(isInTransaction: nil) { return self.putBack(slice) }
        if isAbandoned { self.abortTransaction(because: reason, includingAutocommit: false) }
    }

    /// Passes a slice to a pool thread.
    private func putBack(_ slice: Machine.Slice) {
        _ = self.submit(at: self.change { $0.putBack(slice) }, isOptional: false)
    }

    private func delivered(isInTransaction: Bool?, hasSnapshot: Bool = false) -> Machine.Slice? {
        if isInTransaction == false { self.runner.endAdmission() }
        return self.change {
            $0.delivered(now: self.clock.now, isInTransaction: isInTransaction, hasSnapshot: hasSnapshot)
        }
    }
}

// MARK: Slices

extension EngineSession: Job {
    // Without threads, all jobs run here.
    func runJob() { self.runSlice(for: self.database.parts.configuration.time == nil ? .ending : nil, at: .ending) }

    func runJob(as query: RunningQuery?) {
        if let query {
            self.runSlice(for: .pool(.query), at: .pool(query))
        } else {
            self.runSlice(for: .pool(.preparation), at: .preparation)
        }
    }

    func stopJob() { self.act { $0.stopForOthers(now: self.clock.now) } }

    /// Runs the scheduled slice. Does nothing if the slice has already run, or if it now needs another kind of thread,
    /// for which another job was submitted.
    func runSlice(for place: SlicePlace?, at thread: SliceThread) {
        if let slice = self.change({ $0.beginSlice(for: place) }) { self.run(slice, at: thread) }
    }

    /// Runs a slice, and those that follow on the same thread.
    private func run(_ slice: Machine.Slice, at thread: SliceThread) {
        var next: Machine.Slice? = slice
        while let slice = next { next = self.runOnce(slice, at: thread) }
    }

    private func runOnce(_ slice: Machine.Slice, at thread: SliceThread) -> Machine.Slice? {
        switch slice {
        case .begin(let operation):
            self.runner.begin(operation)
            return self.advance(after: nil, at: thread)
        case .proceed(let outcome):
            return self.advance(after: outcome, at: thread)
        case .rollBack(let reason):
            self.runner.rollBack(because: reason)
            return self.keepOrPutBack(self.delivered(isInTransaction: false), at: thread)
        case .release:
            self.runner.releaseOverlay()
            return self.keepOrPutBack(self.delivered(isInTransaction: nil), at: thread)
        case .close:
            self.runner.close()
            self.closed(self)
            let completions = self.state.withLock { state in
                state.machine.closed()
                defer { state.completions = [] }
                return state.completions
            }
            for completion in completions { completion() }
            return nil
        }
    }

    /// Decides where to run the next slice. A pool thread runs it immediately, unless it begins a request and the
    /// thread is not in the client's share, has run a long query, or other jobs are waiting.
    private func keepOrPutBack(_ next: Machine.Slice?, at thread: SliceThread) -> Machine.Slice? {
        guard let next else { return nil }
        let isBeginning = if case .begin = next { true } else { false }
        switch thread {
        case .pool(let query) where !isBeginning || !(query.isLong || self.pool.isBusy): return next
        case .ending where !isBeginning: return next
        // The session holds the write lock, so other writers wait for its next request. Keep that request in the lane,
        // because a pool thread would only pass it back there.
        case .lane where isBeginning && self.runner.holdsWriteLock:
            self.schedule(at: self.change { $0.putBack(next, at: .lane) })
            return nil
        default:
            self.putBack(next)
            return nil
        }
    }

    private func advance(after outcome: CommitOutcome?, at thread: SliceThread) -> Machine.Slice? {
        switch self.runner.advance(after: outcome, at: thread) {
        case .paused(let resumes):
            let holdsWriteLock = self.runner.holdsWriteLock
            let isPaused = self.change {
                $0.pause(
                    now: self.clock.now, holdsWriteLock: holdsWriteLock, isResumed: self.resumes.value != resumes)
            }
            return isPaused ? nil : .proceed(nil)
        case .waitsForWriteLock(let ticket):
            return self.change { $0.waitForWriteLock(ticket) } ? nil : .proceed(nil)
        case .moves(let place):
            // A move to the lane's thread and back costs two thread switches, while all other writers wait for this
            // transaction. If the lane is idle, the calling thread therefore occupies it, and runs the statement
            // itself.
            if case .caller = thread, place == .lane, let role = self.runner.callerInLane, self.database.lane.enter() {
                defer { self.database.lane.leave() }
                return self.advance(after: nil, at: role)
            }
            self.schedule(at: self.change { $0.move(to: place, now: self.clock.now) })
            return nil
        case .waits(let wait):
            let isDone = self.runner.isCommitting
            guard let ticket = self.change({ $0.awaitCommit(isDone: isDone) }) else { return .proceed(nil) }
            // From here on, another thread may be running the session.
            self.begin(wait, ticket)
            return nil
        case .awaitsIndexes(let needed, let progress):
            guard let ticket = self.change({ $0.awaitCommit(isDone: false) }) else { return .proceed(nil) }
            self.database.awaitIndexes(needed, after: progress, for: self, ticket)
            return nil
        case .finished(let response):
            self.change { $0.finish() }
            self.runner.send(response)
            let (isInTransaction, generation) = (self.runner.isInTransaction, self.runner.overlay?.generation)
            let hasSnapshot = isInTransaction && self.runner.overlay?.connection.hasSnapshot ?? false
            let next = self.delivered(isInTransaction: isInTransaction, hasSnapshot: hasSnapshot)
            // If the overlay was discarded while the response was sent, the session was not notified.
            if next == nil, isInTransaction, generation != self.database.generation {
                self.abortTransaction(because: .overlayLost(self.database.lastLoss), includingAutocommit: false)
            }
            return self.keepOrPutBack(next, at: thread)
        }
    }
}
