internal import DqliteRaft

/// Decides what a session does next, and which thread may use its connections.
///
/// A *slice* is a part of the session's work that runs on one thread. It ends when the operation ends, moves to another
/// thread, or has to wait for the write lock, a commit, or the client. There is one slice at a time, and only its
/// thread may use the connections.
///
/// `Operation` is the type of the session's requests.
struct SessionStateMachine<Operation: Sendable>: Sendable {
    /// The time limits of a session.
    struct Limits: Sendable {
        /// How long an operation may run, not counting the time while its result is paused.
        var statementDuration: Duration
        var transactionDuration: Duration
        var transactionIdle: Duration
        var pause: Duration
    }

    private enum State: Sendable {
        /// The session has nothing to do until the next request. It was last used at this time, if ever.
        case idle(since: Instant?)
        /// A thread was requested to roll back the transaction or to close the overlay connection of an idle session.
        case maintenance(Slice, next: Request?)
        case operating(Run)
        /// The operation has ended, and its sink is receiving the response. A session is also in this state while it
        /// rolls back a transaction or closes its overlay connection between two operations.
        ///
        /// `begin` is the time at which a transaction began if the operation has opened one.
        case delivering(begin: Instant?, next: Request?)
        /// The session closes, or waits for a thread that closes it.
        case closing(isScheduled: Bool)
        case closed
    }

    /// A request that has not begun.
    private struct Request: Sendable {
        let operation: Operation
        let kind: JobKind
        let timeout: Duration?
        let arrival: Instant
        /// Why the operation has to end, although it has not begun.
        var stop: StopReason?
    }

    /// An operation, from its request to its response.
    private struct Run: Sendable {
        let timeout: Duration?
        let start: Instant
        /// Where the next slice runs, unless it only ends the operation.
        var place: SlicePlace
        /// Why the operation has to end, or `nil` if it may continue.
        var stop: StopReason?
        /// When the operation acquired the write lock.
        var writeStart: Instant?
        /// How long the operation had run when its result was last paused.
        var earlierDuration = Duration.zero
        /// When the operation began, or when its result was last resumed.
        var resumption: Instant
        /// When the limits were last checked.
        var lastCheck: Instant
        var phase: Phase

        /// Where the next slice runs.
        var nextPlace: SlicePlace { self.stop == nil || self.place == .lane ? self.place : .ending }
        /// When the operation times out.
        var deadline: Instant? { self.timeout.map { self.start + $0 } }
        /// When a transaction began if the operation has opened one.
        var transactionStart: Instant { self.writeStart ?? self.start }
    }

    private enum Phase: Sendable {
        /// A thread was requested to begin the operation.
        case begins(Operation)
        /// A thread was requested to continue the operation.
        case proceeds
        /// The event is the end of a wait for the write lock that the slice has not begun yet.
        case running(WriteLockEvent?)
        case waitsForWriteLock(WriterQueue.Ticket)
        /// The response, or one of its parts, waits for a commit or for proof that this node is still the leader.
        case awaitsCommit(ticket: UInt64, isDone: Bool)
        case paused(since: Instant)
    }

    /// The write lock was granted, or the request for it timed out for the given reason.
    private struct WriteLockEvent: Sendable {
        let ticket: WriterQueue.Ticket
        var timeout: StopReason?
    }

    private struct Transaction: Sendable {
        let start: Instant
        /// Whether the transaction has already read or written.
        var hasSnapshot: Bool
    }

    var limits: Limits
    private var state = State.idle(since: nil)
    private var transaction: Transaction?
    /// Why the session closes, or `nil` if it stays open.
    private var closingReason: StopReason?
    private var lastCommitTicket: UInt64 = 0

    init(limits: Limits) { self.limits = limits }

    /// Changes the current operation. Call this only on the thread that runs its slice.
    private mutating func changeRun<Result>(_ body: (inout Run) -> Result) -> Result {
        guard case .operating(var run) = self.state else { preconditionFailure("no operation is running") }
        defer { self.state = .operating(run) }
        return body(&run)
    }

    // MARK: Properties

    /// Whether the session has nothing to do until the next request.
    var isIdle: Bool { if case .idle = self.state { true } else { false } }

    var isClosing: Bool { self.closingReason != nil }

    var isClosed: Bool { if case .closed = self.state { true } else { false } }

    /// Why the current operation has to end, or `nil` if it may continue.
    var stop: StopReason? { if case .operating(let run) = self.state { run.stop } else { nil } }

    /// Where to run the scheduled slice, or `nil` if none is scheduled.
    var scheduledPlace: SlicePlace? {
        switch self.state {
        case .maintenance, .closing(isScheduled: true): return .ending
        case .operating(let run):
            switch run.phase {
            case .begins, .proceeds: return run.nextPlace
            case .running, .waitsForWriteLock, .awaitsCommit, .paused: return nil
            }
        case .idle, .delivering, .closing, .closed: return nil
        }
    }

    /// Whether the scheduled slice must run even if the lane admits no transactions. This is the case if the operation
    /// has to end or if a transaction is open.
    var cannotWait: Bool { self.stop != nil || self.isClosing || self.transaction != nil }

    /// When the session was last used, or `nil` if an operation is running or a transaction is open.
    var idleSince: Instant? {
        if case .idle(let since) = self.state, self.transaction == nil { since } else { nil }
    }

    /// A time before which the session cannot have opened its snapshot. It is `nil` if the session has no snapshot, or
    /// if the current request has opened it in the lane, because a writer starts with the newest snapshot.
    var snapshotStart: Instant? {
        if let transaction, transaction.hasSnapshot { return transaction.start }
        guard case .operating(let run) = self.state, run.place != .lane else { return nil }
        switch run.phase {
        case .running, .paused, .proceeds: return run.start
        case .begins, .waitsForWriteLock, .awaitsCommit: return nil
        }
    }

    var isInTransaction: Bool { self.transaction != nil }
    var transactionStart: Instant? { self.transaction?.start }

    /// When the current operation was requested, or `nil` if there is none.
    var operationStart: Instant? { if case .operating(let run) = self.state { run.start } else { nil } }

    /// When the last operation ended, or `nil` if there was none or the session is not idle.
    var lastUse: Instant? { if case .idle(let since) = self.state { since } else { nil } }

    /// The operation that waits for its first thread. No slice is running in the meantime.
    var unbegunOperation: Operation? {
        guard case .operating(let run) = self.state, case .begins(let operation) = run.phase else { return nil }
        return operation
    }

    /// Returns when the operation will have worked for `duration`. Returns `nil` while it waits for the write lock, or
    /// for its client to read the result.
    func time(afterWorking duration: Duration) -> Instant? {
        guard case .operating(let run) = self.state, run.stop == nil else { return nil }
        switch run.phase {
        case .waitsForWriteLock, .paused: return nil
        case .begins, .proceeds, .running, .awaitsCommit:
            return max(run.resumption + (duration - run.earlierDuration), run.transactionStart + duration)
        }
    }

    // MARK: Requests

    /// Requests an operation.
    ///
    /// - Parameters:
    ///   - kind: The kind of work that the first slice on a pool thread does.
    ///   - mayRun: Whether the first slice may run on the calling thread.
    mutating func run(
        _ operation: Operation, as kind: JobKind = .query, timeout: Duration?, now: Instant, mayRun: Bool = false
    ) -> Action {
        if let reason = self.closingReason { return .reject(operation, reason) }
        let request = Request(operation: operation, kind: kind, timeout: timeout, arrival: now)
        switch self.state {
        case .idle:
            self.start(request, phase: mayRun ? .running(nil) : .begins(operation))
            return mayRun ? .run(.begin(operation)) : .schedule(.pool(kind))
        case .maintenance(let slice, next: nil): self.state = .maintenance(slice, next: request)
        case .delivering(let begin, next: nil): self.state = .delivering(begin: begin, next: request)
        default: return .reject(operation, .overlapping)
        }
        return .none
    }

    private mutating func start(_ request: Request, phase: Phase) {
        self.state = .operating(
            Run(
                timeout: request.timeout, start: request.arrival, place: .pool(request.kind), stop: request.stop,
                resumption: request.arrival, lastCheck: request.arrival, phase: phase))
    }

    mutating func resume(now: Instant) -> Action {
        guard case .operating(var run) = self.state, case .paused = run.phase else { return .none }
        run.resumption = now
        return self.schedule(run)
    }

    /// Schedules the rest of an operation.
    private mutating func schedule(_ run: Run) -> Action {
        var run = run
        run.phase = .proceeds
        self.state = .operating(run)
        return .schedule(run.nextPlace)
    }

    mutating func interrupt() -> Action { self.stop(because: .interrupted) }

    /// Stops the operation, or closes the session if it is idle. An operation that waits for its commit continues, so
    /// that its client learns the outcome. Call this again until the session closes.
    mutating func end() -> Action { self.isIdle ? self.close(because: .ended) : self.stop(because: .ended) }

    /// Stops a running operation because other clients need its pool thread.
    mutating func stopForOthers(now: Instant) -> Action {
        guard case .operating(let run) = self.state, case .running = run.phase, run.place != .lane else {
            return .none
        }
        return self.stop(because: .threadNeeded(now - run.resumption))
    }

    private mutating func stop(because reason: StopReason) -> Action {
        switch self.state {
        case .operating(var run):
            if case .running = run.phase {
                run.stop = run.stop ?? reason
                self.state = .operating(run)
                return .stopRunning
            }
            if run.stop != nil { return .none }
            run.stop = reason
            switch run.phase {
            case .begins, .proceeds:
                self.state = .operating(run)
                // The job that is already scheduled may wait a long time for a thread. Schedule another one that only
                // ends the operation, because any pool thread may run that.
                return run.place == .lane ? .wakeLane : .schedule(.ending)
            case .awaitsCommit(_, isDone: true) where !reason.endsWaitForCommit: return .none
            case .awaitsCommit, .waitsForWriteLock: run.place = .ending
            case .paused, .running: break
            }
            return self.schedule(run)
        case .maintenance(let slice, next: var next?):
            next.stop = next.stop ?? reason
            self.state = .maintenance(slice, next: next)
        case .delivering(let begin, next: var next?):
            next.stop = next.stop ?? reason
            self.state = .delivering(begin: begin, next: next)
        case .idle, .maintenance, .delivering, .closing, .closed: break
        }
        return .none
    }

    /// Stops the running operation, and then closes the session.
    mutating func close(because reason: StopReason = .closing) -> Action {
        if self.isClosing { return .none }
        self.closingReason = reason
        guard self.isIdle else { return self.stop(because: reason) }
        self.state = .closing(isScheduled: true)
        return .schedule(.ending)
    }

    // MARK: Events

    mutating func writeLockGranted(_ ticket: WriterQueue.Ticket, now: Instant) -> Action {
        guard case .operating(var run) = self.state else { return .none }
        switch run.phase {
        case .waitsForWriteLock(ticket):
            run.place = .lane
            run.writeStart = run.writeStart ?? now
            return self.schedule(run)
        case .running(let earlier): self.record(WriteLockEvent(ticket: ticket), after: earlier)
        default: break
        }
        return .none
    }

    /// Handles the timeout of a request for the write lock.
    mutating func writeLockTimedOut(_ ticket: WriterQueue.Ticket, reason: StopReason) -> Action {
        guard case .operating(let run) = self.state else { return .none }
        switch run.phase {
        case .waitsForWriteLock(ticket): return self.stop(because: reason)
        case .running(let earlier): self.record(WriteLockEvent(ticket: ticket, timeout: reason), after: earlier)
        default: break
        }
        return .none
    }

    /// Keeps an event for a slice that does not wait for the write lock yet. Keeps the event with the highest ticket,
    /// because a late event for an earlier operation may arrive after the one for this operation.
    private mutating func record(_ event: WriteLockEvent, after earlier: WriteLockEvent?) {
        if let earlier, earlier.ticket > event.ticket { return }
        self.changeRun { $0.phase = .running(event) }
    }

    /// Continues the operation on the current thread after the wait that ``awaitCommit(isDone:)`` began has ended.
    mutating func commitReached(_ ticket: UInt64, _ outcome: CommitOutcome) -> Action {
        guard case .operating(var run) = self.state, case .awaitsCommit(ticket, _) = run.phase else { return .none }
        run.place = .pool(.query)
        run.phase = .running(nil)
        self.state = .operating(run)
        return .run(.proceed(outcome))
    }

    /// Continues an operation that has called ``awaitCommit(isDone:)`` to wait for a transfer or an entry.
    mutating func transferEnded(_ ticket: UInt64) -> Action {
        guard case .operating(var run) = self.state, case .awaitsCommit(ticket, _) = run.phase else { return .none }
        run.place = .pool(.preparation)
        return self.schedule(run)
    }

    /// Ends an open transaction, for example because its overlay was discarded or its snapshot has to be closed.
    ///
    /// - Parameter includingAutocommit: Whether to stop the running operation even if no transaction is open.
    mutating func abortTransaction(because reason: StopReason, includingAutocommit: Bool) -> Action {
        if self.isClosing || (!includingAutocommit && self.transaction == nil) { return .none }
        return self.isIdle ? self.rollBack(because: reason) : self.stop(because: reason)
    }

    /// Rolls back the transaction of an idle session.
    private mutating func rollBack(because reason: StopReason) -> Action {
        if self.transaction.take() == nil { return .none }
        self.state = .maintenance(.rollBack(reason), next: nil)
        return .schedule(.ending)
    }

    /// Closes the overlay connection of an idle session to make space for others.
    mutating func release() -> Action {
        guard self.isIdle, self.transaction == nil else { return .none }
        self.state = .maintenance(.release, next: nil)
        return .schedule(.ending)
    }

    /// Ends the scheduled operation if it has not begun, because no thread is available for it.
    mutating func cannotSchedule() -> Action {
        guard case .operating(let run) = self.state, case .begins(let operation) = run.phase else { return .none }
        self.state = .delivering(begin: nil, next: nil)
        return .fail(operation, .overloaded)
    }

    // MARK: Limits

    /// Handles an alarm. It may be one that ``nextAlarm`` requested earlier and that is no longer needed.
    mutating func alarm(now: Instant) -> Action {
        if self.isClosing { return .none }
        switch self.state {
        case .idle(let since): return self.exceededLimit(since, now).map { self.rollBack(because: $0) } ?? .none
        case .operating(var run):
            run.lastCheck = now
            self.state = .operating(run)
            if run.stop != nil { return .none }
            guard let timeout = run.timeout, run.start + timeout <= now else {
                return self.exceededLimit(run, now).map { self.stop(because: $0) } ?? .none
            }
            guard case .begins(let operation) = run.phase else { return self.stop(because: .timedOut(timeout)) }
            self.state = .delivering(begin: nil, next: nil)
            return .fail(operation, .timedOut(timeout))
        // The limits of an operation that has ended must not stop the next one.
        case .maintenance, .delivering, .closing, .closed: return .none
        }
    }

    /// Returns the limit that the transaction of an idle session has exceeded.
    private func exceededLimit(_ since: Instant?, _ now: Instant) -> StopReason? {
        guard let transaction, let since else { return nil }
        if transaction.start + self.limits.transactionDuration <= now {
            return .transactionTooLong(self.limits.transactionDuration)
        }
        return since + self.limits.transactionIdle <= now ? .transactionIdle(self.limits.transactionIdle) : nil
    }

    /// Returns the limit that an operation has exceeded.
    private func exceededLimit(_ run: Run, _ now: Instant) -> StopReason? {
        // These limits do not end a wait for a commit. See `StopReason.endsWaitForCommit`.
        if case .awaitsCommit = run.phase { return nil }
        let isTooLong = self.endOfTransaction(run).map { $0 <= now } ?? false
        if case .paused(let since) = run.phase {
            let limit = self.pauseLimit(run)
            if !isTooLong { return since + limit <= now ? .resultNotRead(limit) : nil }
        } else if self.endOfStatement(run) <= now, !isTooLong || self.transaction == nil {
            return .statementTooLong(self.limits.statementDuration)
        }
        return isTooLong ? .transactionTooLong(self.limits.transactionDuration) : nil
    }

    /// When the open transaction reaches its time limit. The session in the lane holds the write lock, so the limit
    /// applies to it even in autocommit mode.
    private func endOfTransaction(_ run: Run) -> Instant? {
        let start = self.transaction?.start ?? (run.place == .lane ? run.writeStart : nil)
        return start.map { $0 + self.limits.transactionDuration }
    }

    private func endOfStatement(_ run: Run) -> Instant {
        run.resumption + (self.limits.statementDuration - run.earlierDuration)
    }

    private func pauseLimit(_ run: Run) -> Duration {
        run.place == .lane ? self.limits.transactionIdle : self.limits.pause
    }

    /// The time between two checks of a running operation. An alarm keeps its entry in the clock even if the session
    /// has closed, so alarms are not set for the distant end of each operation.
    private static var checkInterval: Duration { .seconds(5) }

    /// The next time at which ``alarm(now:)`` may have something to do, or `nil` if there is none.
    var nextAlarm: Instant? {
        if self.isClosing { return nil }
        switch self.state {
        case .idle(let since):
            guard let transaction, let since else { return nil }
            return min(since + self.limits.transactionIdle, transaction.start + self.limits.transactionDuration)
        case .operating(let run):
            if run.stop != nil { return nil }
            var next: Instant
            switch run.phase {
            case .awaitsCommit: return run.deadline
            case .paused(let since): next = since + self.pauseLimit(run)
            case .begins, .proceeds, .running, .waitsForWriteLock:
                next = min(run.lastCheck + Self.checkInterval, self.endOfStatement(run))
            }
            if let end = self.endOfTransaction(run) { next = min(next, end) }
            return min(next, run.deadline ?? next)
        case .maintenance, .delivering, .closing, .closed: return nil
        }
    }

    // MARK: Progress of the slice

    /// Begins the scheduled slice.
    ///
    /// - Parameter place: Where the calling thread runs slices, or `nil` if it can run any.
    /// - Returns: The slice, or `nil` if another thread has already begun it, or if it needs another thread.
    mutating func beginSlice(for place: SlicePlace? = nil) -> Slice? {
        // Any pool thread can end an operation.
        guard let scheduled = self.scheduledPlace,
            place == nil || place == scheduled || (scheduled == .ending && place != .lane)
        else { return nil }
        switch self.state {
        case .maintenance(let slice, let next):
            // No operation is running that could be stopped, but the client may already request the next one.
            self.state = .delivering(begin: nil, next: next)
            return slice
        case .operating(var run):
            let slice: Slice? =
                switch run.phase {
                case .begins(let operation): .begin(operation)
                case .proceeds: .proceed(nil)
                default: nil
                }
            run.phase = .running(nil)
            self.state = .operating(run)
            return slice
        case .closing:
            self.state = .closing(isScheduled: false)
            return .close
        case .idle, .delivering, .closed: return nil
        }
    }

    /// Pauses the result until its sink accepts more data.
    ///
    /// - Parameter isResumed: Whether the sink already accepts more data.
    /// - Returns: `true` if the slice ends here, or `false` if it continues immediately.
    mutating func pause(now: Instant, holdsWriteLock: Bool, isResumed: Bool = false) -> Bool {
        self.changeRun { run in
            run.place = holdsWriteLock ? .lane : .pool(.query)
            if holdsWriteLock { run.writeStart = run.writeStart ?? now }
            if isResumed || run.stop != nil { return false }
            run.earlierDuration += now - run.resumption
            run.resumption = now
            run.phase = .paused(since: now)
            return true
        }
    }

    /// Schedules the rest of the operation on another thread.
    ///
    /// - Returns: Where to run it. This is another place if the operation has to end.
    mutating func move(to place: SlicePlace, now: Instant) -> SlicePlace {
        self.changeRun { run in
            run.place = place
            if place == .lane { run.writeStart = run.writeStart ?? now }
            run.phase = .proceeds
            return run.nextPlace
        }
    }

    /// Holds the response until everything that it shows is committed, or until this node is known to be the leader.
    ///
    /// - Parameter isDone: Whether the operation has finished and only has to send its response.
    /// - Returns: A ticket for the wait, or `nil` if the operation has to end anyway and the slice continues
    ///   immediately.
    mutating func awaitCommit(isDone: Bool) -> UInt64? {
        let ticket = self.lastCommitTicket + 1
        let isWaiting = self.changeRun { run in
            if let stop = run.stop, !isDone || stop.endsWaitForCommit { return false }
            run.stop = nil
            run.phase = .awaitsCommit(ticket: ticket, isDone: isDone)
            return true
        }
        guard isWaiting else { return nil }
        self.lastCommitTicket = ticket
        return ticket
    }

    /// Waits for the write lock.
    ///
    /// - Returns: `true` if the slice ends here, or `false` if it continues immediately.
    mutating func waitForWriteLock(_ ticket: WriterQueue.Ticket) -> Bool {
        self.changeRun { run in
            // The slice requested the write lock before it called this, without holding the lock of the state machine.
            // Another thread may have granted or denied the request in between. No second event would follow, so the
            // slice must not wait in that case.
            if case .running(let event?) = run.phase, event.ticket == ticket {
                run.stop = run.stop ?? event.timeout
                return false
            }
            if run.stop != nil { return false }
            run.phase = .waitsForWriteLock(ticket)
            return true
        }
    }

    /// Ends the operation. From now on, nothing can stop it.
    mutating func finish() {
        let begin = self.changeRun { $0.transactionStart }
        self.state = .delivering(begin: begin, next: nil)
    }

    /// Records that the sink has received the response, or that there was none.
    ///
    /// - Parameters:
    ///   - isInTransaction: Whether a transaction is open on the connection, or `nil` if that has not changed.
    ///   - hasSnapshot: Whether the transaction has already read or written.
    /// - Returns: The next slice, which the caller runs or puts back, or `nil` if the session is now idle.
    mutating func delivered(now: Instant, isInTransaction: Bool?, hasSnapshot: Bool = false) -> Slice? {
        guard case .delivering(let begin, let next) = self.state else { preconditionFailure("no operation has ended") }
        if let isInTransaction {
            let start = self.transaction?.start ?? begin ?? now
            self.transaction = isInTransaction ? Transaction(start: start, hasSnapshot: hasSnapshot) : nil
        }
        if var next {
            // The previous operation may have ended the transaction that had to end.
            if let stop = next.stop, self.transaction == nil, stop.endsTransaction { next.stop = nil }
            next.stop = self.closingReason ?? next.stop
            self.start(next, phase: .running(nil))
            return .begin(next.operation)
        }
        if self.isClosing {
            self.state = .closing(isScheduled: false)
            return .close
        }
        self.state = .idle(since: now)
        return nil
    }

    /// Schedules a slice that cannot run on the current thread.
    ///
    /// - Parameter place: Where to begin an operation, or `nil` for a pool thread.
    /// - Returns: Where to run it.
    mutating func putBack(_ slice: Slice, at place: SlicePlace? = nil) -> SlicePlace {
        guard case .begin(let operation) = slice else {
            self.state = .closing(isScheduled: true)
            return .ending
        }
        return self.changeRun { run in
            run.phase = .begins(operation)
            run.place = place ?? run.place
            return run.nextPlace
        }
    }

    mutating func closed() { self.state = .closed }
}
