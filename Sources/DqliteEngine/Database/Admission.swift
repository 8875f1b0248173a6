internal import DequeModule
internal import DqliteRaft
internal import Synchronization

/// The transactions that begin without the write lock, and those that wait for the end of a leadership transfer.
///
/// A client repeats a BEGIN on the next leader, but not a later statement. So a transfer holds back each BEGIN, and the
/// lane continues until the earlier transactions have had the write lock (rule 30). Each session has at most one entry.
struct Admission {
    /// Whether a transfer is in progress.
    var isClosed = false
    /// The sessions whose transactions have begun with BEGIN DEFERRED or SAVEPOINT.
    var open: Set<UInt64> = []
    /// The tickets of the sessions that wait.
    var waiting: [UInt64: UInt64] = [:]
}

extension Database {
    /// Returns `true` if a session may begin a transaction without the write lock. Call ``endAdmission(of:)`` after it.
    func admit(_ session: UInt64) -> Bool {
        self.state.withLock { state in
            if state.holdsBackTransactions {
                state.admission.open.remove(session)
                return false
            }
            state.admission.open.insert(session)
            return true
        }
    }

    func endAdmission(of session: UInt64) { self.state.withLock { _ = $0.admission.open.remove(session) } }

    /// Calls ``DatabaseSession/transferEnded(_:)`` when the transfer has succeeded or failed.
    func awaitTransfer(for session: any DatabaseSession, _ ticket: UInt64) {
        let waits = self.state.withLock { state in
            if state.holdsBackTransactions { state.admission.waiting[session.number] = ticket }
            return state.holdsBackTransactions
        }
        if !waits { session.transferEnded(ticket) }
    }

    func closeAdmission() { self.state.withLock { $0.admission.isClosed = true } }

    func openAdmission() {
        let waiting = self.state.withLock { state in
            state.admission.isClosed = false
            return exchange(&state.admission.waiting, with: [:]).sorted { $0.key < $1.key }
                .map { (state.sessions[$0.key], $0.value) }
        }
        for (session, ticket) in waiting { session?.transferEnded(ticket) }
    }

    /// Whether a transaction that has begun without the write lock is still open.
    var hasAdmittedTransaction: Bool { self.state.withLock { !$0.admission.open.isEmpty } }

    /// Whether such a transaction waits for the write lock.
    var hasAdmittedWaiter: Bool {
        self.state.withLock { state in
            state.queue.waiters.contains { state.admission.open.contains($0.owner) }
        }
    }

    /// Rolls back the transaction with the write lock, if it has had the lock for this long.
    func abortHolder(after limit: Duration) {
        let now = self.parts.clock.now
        let session = self.state.withLock { state in
            state.queue.holder.flatMap { $0.since + limit <= now ? state.sessions[$0.owner] : nil }
        }
        session?.abortTransaction(because: .overlayLost(.leadershipLost), includingAutocommit: false)
    }
}

extension Database.State {
    fileprivate var holdsBackTransactions: Bool { self.admission.isClosed && self.term != nil }
}
