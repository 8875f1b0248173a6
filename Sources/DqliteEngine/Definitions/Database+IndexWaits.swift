internal import DqliteRaft
internal import Synchronization

/// The sessions that wait for the ``IndexCheck`` of a database. Each has at most one entry.
struct IndexWaits {
    /// The time for which a transaction with the write lock may wait for a check. Other writers wait with it.
    static let patienceOfWriters = Duration.seconds(1)

    /// The check that is running.
    fileprivate var check: IndexCheck?
    /// Whether that check has taken more than ``patienceOfWriters``.
    fileprivate(set) var isLong = false
    /// Increases whenever a session that would have waited has to decide again.
    fileprivate(set) var progress: UInt64 = 0
    fileprivate var tickets: [UInt64: UInt64] = [:]
}

extension Database {
    /// Checks the unchecked indexes, unless that has begun. If this node is not the leader, the check ends at once.
    func beginIndexCheck() {
        let check = self.indexWaits.withLock { waits -> IndexCheck? in
            guard waits.check == nil else { return nil }
            waits.check = IndexCheck(of: self)
            return waits.check
        }
        guard let check else { return }
        self.parts.clock.schedule(check, at: self.parts.clock.now + IndexWaits.patienceOfWriters)
        check.begin()
    }

    /// Calls ``DatabaseSession/transferEnded(_:)`` when the check has got further than `progress`.
    func awaitIndexes(after progress: UInt64, for session: any DatabaseSession, _ ticket: UInt64) {
        let waits = self.indexWaits.withLock { waits in
            if waits.progress == progress { waits.tickets[session.number] = ticket }
            return waits.progress == progress
        }
        if waits { self.beginIndexCheck() } else { session.transferEnded(ticket) }
    }

    func indexCheckHasProgressed() { self.wakeIndexWaiters { _ in } }

    func indexCheckIsLong(_ check: IndexCheck) { self.wakeIndexWaiters { if $0.check === check { $0.isLong = true } } }

    func indexCheckHasEnded() {
        self.wakeIndexWaiters { waits in
            waits.check = nil
            waits.isLong = false
        }
    }

    private func wakeIndexWaiters(after change: (inout IndexWaits) -> Void) {
        let tickets = self.indexWaits.withLock { waits in
            change(&waits)
            waits.progress += 1
            return exchange(&waits.tickets, with: [:])
        }
        for (number, ticket) in tickets.sorted(by: { $0.key < $1.key }) {
            self.state.withLock { $0.sessions[number] }?.transferEnded(ticket)
        }
    }
}
