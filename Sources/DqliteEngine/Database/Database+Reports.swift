internal import DequeModule
internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// Describes the sessions of a database for operators.
extension Database {
    /// Describes sessions with their parts in the write lock at one moment, so at most one of them holds it.
    func reports(of sessions: [any DatabaseSession], statements form: StatementText.Form? = .withoutValues)
        -> [SessionReport]
    {
        let (holder, waits) = self.state.withLock { state in
            (state.queue.holder, Dictionary(state.queue.waiters.lazy.map { ($0.owner, $0.since) }) { $1 })
        }
        let now = self.parts.clock.now
        return sessions.map { session in
            var report = session.report(now: now, statement: form)
            if let holder, holder.owner == session.number {
                report.holdsWriteLock = true
                report.lockAgeMilliseconds = (now - holder.since).wholeMilliseconds
            } else if let since = waits[session.number] {
                report.awaitsWriteLock = true
                report.lockAgeMilliseconds = (now - since).wholeMilliseconds
            }
            return report
        }
    }

    /// Reports an event of a session, unless it has closed. Call this without a lock.
    func report(_ session: UInt64, as event: (SessionReport) -> SessionEvent) {
        guard let session = self.state.withLock({ $0.sessions[session] })
        else { return }
        self.parts.events(.session(event(self.reports(of: [session])[0])))
    }

    func reportLimit(_ reason: String, of session: UInt64) { self.report(session) { .limit($0, reason: reason) } }

    /// Reports the session that keeps another one from the write lock, if it has held the lock for this long.
    func reportLockTimeout(of waiter: UInt64, ifHeldFor duration: Duration) {
        let now = self.parts.clock.now
        let sessions = self.state.withLock { state -> [any DatabaseSession] in
            guard let holder = state.queue.holder, holder.owner != waiter, holder.since + duration <= now else {
                return []
            }
            return [state.sessions[holder.owner], state.sessions[waiter]].compactMap { $0 }
        }
        guard sessions.count == 2 else { return }
        let reports = self.reports(of: sessions)
        self.parts.events(.session(.lockTimeout(holder: reports[0], waiter: reports[1])))
    }
}

extension Duration {
    package var wholeMilliseconds: UInt64 { UInt64(max(0, self / .milliseconds(1))) }
}
