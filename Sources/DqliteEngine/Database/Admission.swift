internal import DequeModule
internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// The transactions that have begun, and those that wait for the end of a leadership transfer.
///
/// A client repeats a BEGIN or a single statement on the next leader, but nothing that follows it. So a transfer holds
/// back whatever has not begun, and lets the rest finish (rule 30). Each session has at most one entry.
struct Admission {
    /// The kinds of work that may begin.
    enum Stage: Comparable {
        case open
        /// Only what takes the write lock at once, because the function of an open transaction may be waiting for it.
        case writers
        case closed
        /// The node refuses new requests. A single statement may still run, but a transaction could never commit.
        case ended
    }

    /// How a session begins its work.
    enum Start {
        /// With BEGIN DEFERRED or SAVEPOINT, which do not take the write lock.
        case deferredTransaction
        case lockingTransaction
        case statement
    }

    var stage = Stage.open
    /// The sessions that have begun a transaction, or a request that writes.
    var open: [UInt64: Start] = [:]
    /// The tickets of the sessions that wait.
    var waiting: [UInt64: UInt64] = [:]
}

extension EngineError {
    /// With this code, clients look for another member.
    static var isLeaving: EngineError {
        EngineError(
            code: FailureCode.notLeader, message: "not leader: the node is shutting down", outcome: .notCommitted)
    }
}

extension Database {
    /// Returns `true` if a session may begin. Call ``endAdmission(of:)`` after its transaction or request.
    func admit(_ session: UInt64, to start: Admission.Start) throws(EngineError) -> Bool {
        try self.state.withLock { state throws(EngineError) in
            // The function of a transaction in a turn may already have run on its follower.
            let isInTurn: Bool = start != .deferredTransaction && state.queue.isHolderInTurn
            // A script is not cut between two of its transactions.
            switch state.admission.open[session] == nil ? state.admissionStage : .open {
            case .open: break
            case .writers: if start == .deferredTransaction { return false }
            case .closed: if !isInTurn { return false }
            case .ended: if start != .statement { throw .isLeaving }
            }
            state.admission.open[session] = start
            return true
        }
    }

    func endAdmission(of session: UInt64) { self.state.withLock { $0.admission.open[session] = nil } }

    /// Calls ``DatabaseSession/transferEnded(_:)`` when the transfer has succeeded or failed.
    func awaitTransfer(for session: any DatabaseSession, _ ticket: UInt64) {
        let waits = self.state.withLock { state in
            let waits: Bool = state.admissionStage == .writers || state.admissionStage == .closed
            if waits { state.admission.waiting[session.number] = ticket }
            return waits
        }
        if !waits { session.transferEnded(ticket) }
    }

    /// Holds back more, unless the database already does.
    func restrictAdmission(to stage: Admission.Stage) {
        self.state.withLock { $0.admission.stage = max($0.admission.stage, stage) }
    }

    /// Lets the waiting sessions continue in another stage.
    func releaseAdmission(to stage: Admission.Stage = .open) {
        let waiting = self.state.withLock { state in
            state.admission.stage = stage
            return exchange(&state.admission.waiting, with: [:]).sorted { $0.key < $1.key }
                .map { (state.sessions[$0.key], $0.value) }
        }
        for (session, ticket) in waiting { session?.transferEnded(ticket) }
    }

    /// Whether a transaction that has begun without the write lock is still open.
    var hasDeferredTransaction: Bool { self.state.withLock { $0.admission.open.values.contains(.deferredTransaction) } }

    /// Returns `true` if such a transaction is open, and was used within `time`.
    func hasDeferredTransaction(usedWithin time: Duration) -> Bool {
        self.state.withLock { state in
            state.admission.open.compactMap { $0.value == .deferredTransaction ? state.sessions[$0.key] : nil }
        }.contains { $0.wasUsed(within: time) }
    }

    /// Returns `true` if any transaction or writing request is open, and was used within `time`.
    func hasTransaction(usedWithin time: Duration) -> Bool {
        // A member of a turn has the write lock for a moment before it is admitted.
        let (sessions, hasTurn) = self.state.withLock { state in
            (
                (Array(state.admission.open.keys) + [state.queue.holder?.owner].compactMap { $0 })
                    .compactMap { state.sessions[$0] }, state.queue.waiters.first?.isInTurn == true
            )
        }
        return hasTurn || sessions.contains { $0.wasUsed(within: time) }
    }

    /// Returns `true` if a session holds a snapshot between its requests, and was used within `time`.
    func hasSnapshot(usedWithin time: Duration) -> Bool {
        self.state.withLock { Array($0.sessions.values) }.contains { $0.holdsSnapshot && $0.wasUsed(within: time) }
    }

    /// How long the holder of the write lock has had it, or `nil` if it is free.
    var lockAge: Duration? {
        self.state.withLock { $0.queue.holder?.since }.map { self.parts.clock.now - $0 }
    }

    /// Whether a transaction that has already begun waits for the write lock.
    var hasAdmittedWaiter: Bool {
        self.state.withLock { state in
            state.queue.waiters.contains { $0.isInTurn || state.admission.open[$0.owner] != nil }
        }
    }

    /// Rolls back the transaction with the write lock, if it has had the lock for this time, and keeps another one
    /// waiting that has already begun.
    ///
    /// - Parameter onlyIfIdle: Whether to spare a transaction that was used within `time`.
    func abortHolder(after time: Duration, onlyIfIdle: Bool) {
        let now: Instant = self.parts.clock.now
        let session = self.state.withLock { state in
            state.queue.holder.flatMap { $0.since + time <= now ? state.sessions[$0.owner] : nil }
        }
        guard let session, self.hasAdmittedWaiter, !(onlyIfIdle && session.wasUsed(within: time)) else { return }
        session.abortTransaction(because: .overlayLost(.leadershipLost), includingAutocommit: false)
    }
}

extension Database.State {
    /// A node that does not lead holds nothing back, so that its clients look for the leader.
    fileprivate var admissionStage: Admission.Stage { self.term == nil ? .open : self.admission.stage }
}
