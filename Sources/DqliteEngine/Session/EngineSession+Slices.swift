internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// Performs the actions of the state machine.
extension EngineSession {
    /// Passes an event to the state machine, and performs the action that it returns.
    ///
    /// - Parameter thread: The current thread, for an action that runs a slice on it.
    func act(at thread: SliceThread = .caller, _ event: (inout Machine) -> Machine.Action) {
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
        if !state.machine.isClosing, let own = state.tenure.endCheck ?? state.slowTime { next = min(next ?? own, own) }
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

    var owner: JobOwner {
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
            self.responder.begin(operation)
            guard case .caller = thread, Placement(of: operation, in: self.runner).isDirect, self.database.lane.enter()
            else { return self.advance(after: nil, at: thread) }
            defer { self.database.lane.leave() }
            return self.advance(after: nil, at: .lentToLane)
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
            guard self.database.lane.isWoken else { return next }
            self.schedule(at: self.change { $0.putBack(next, at: .lane) })
            return nil
        default:
            self.putBack(next)
            return nil
        }
    }

    private func advance(after outcome: CommitOutcome?, at thread: SliceThread) -> Machine.Slice? {
        switch self.responder.advance(after: outcome, at: thread) {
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
            if case .caller = thread, place == .lane,
                let role = Placement(of: self.runner.running, in: self.runner).callerInLane, self.database.lane.enter()
            {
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
            self.responder.send(response)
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
