internal import DqliteRaft
internal import Synchronization

/// The checks of a database's indexes that are running, and the sessions that wait for them. Each session has at most
/// one entry, and each table usually has at most one check.
struct IndexWaits {
    fileprivate struct Running {
        let check: IndexCheck
        /// The indexes on which it works now.
        var roots: IndexLedger.Roots
        /// Whether it has taken more than ``patienceOfWriters``.
        var isLong = false
    }

    /// The time for which a transaction with the write lock may wait for a check. Other writers wait with it.
    static let patienceOfWriters = Duration.seconds(1)

    fileprivate var running: [Running] = []
    /// The checks that need the write lock. Only the first one asks for it, because the others would exceed their time
    /// limit in its queue.
    fileprivate var writers: [IndexCheck] = []
    /// Whether a check has found an index sound since the last entry that a check has written.
    var needsRecord = false
    /// Increases whenever a session that would have waited has to decide again.
    fileprivate(set) var progress: UInt64 = 0
    fileprivate var tickets: [UInt64: UInt64] = [:]

    /// Returns `true` if a transaction with the write lock must not wait for these indexes, because a check needs that
    /// lock, or because theirs has taken more than ``patienceOfWriters``.
    func blocksWriters(waitingFor roots: IndexLedger.Roots) -> Bool {
        !self.writers.isEmpty || self.running.contains { $0.isLong && !$0.roots.isDisjoint(with: roots) }
    }

    fileprivate mutating func change(_ check: IndexCheck, _ body: (inout Running) -> Void) {
        if let position = self.running.firstIndex(where: { $0.check === check }) { body(&self.running[position]) }
    }
}

extension Database {
    /// Checks the unchecked indexes, unless that has begun. If this node is not the leader, the check ends at once.
    ///
    /// - Parameter needed: The indexes that a statement waits for. If no check works on them, another one begins.
    func beginIndexCheck(for needed: IndexLedger.Roots = []) {
        let check = self.indexWaits.withLock { waits -> IndexCheck? in
            guard waits.running.allSatisfy({ !needed.isEmpty && $0.roots.isDisjoint(with: needed) }) else { return nil }
            let wanted: ComputedIndex.Root? = needed.min()
            let check = IndexCheck(of: self, for: wanted)
            waits.running.append(IndexWaits.Running(check: check, roots: wanted.map { [$0] } ?? []))
            return check
        }
        guard let check else { return }
        self.parts.clock.schedule(check, at: self.parts.clock.now + IndexWaits.patienceOfWriters)
        check.begin()
    }

    /// Calls ``DatabaseSession/transferEnded(_:)`` when the checks have got further than `progress`.
    func awaitIndexes(
        _ needed: IndexLedger.Roots, after progress: UInt64, for session: any DatabaseSession, _ ticket: UInt64
    ) {
        let waits = self.indexWaits.withLock { waits in
            if waits.progress == progress { waits.tickets[session.number] = ticket }
            return waits.progress == progress
        }
        if waits { self.beginIndexCheck(for: needed) } else { session.transferEnded(ticket) }
    }

    func indexCheck(_ check: IndexCheck, worksOn roots: IndexLedger.Roots) {
        self.wakeIndexWaiters { $0.change(check) { $0.roots = roots } }
    }

    func indexCheckIsLong(_ check: IndexCheck) { self.wakeIndexWaiters { $0.change(check) { $0.isLong = true } } }

    /// Returns `false` if the check has to wait for a call of ``IndexCheck/takeTurn()``.
    func indexCheckMayWrite(_ check: IndexCheck) -> Bool {
        var isFirst = false
        self.wakeIndexWaiters { waits in
            waits.writers.append(check)
            isFirst = waits.writers.count == 1
        }
        return isFirst
    }

    func indexCheckHasWritten() {
        self.indexWaits.withLock { waits in
            waits.writers.removeFirst()
            return waits.writers.first
        }?.takeTurn()
    }

    /// Returns `false` if another check remains for the other tables. This one must then end.
    func indexCheckRemainsAlone(_ check: IndexCheck) -> Bool {
        self.indexWaits.withLock { waits in
            if waits.running.count == 1 { return true }
            // Otherwise, two checks could each leave the rest to the other one.
            waits.running.removeAll { $0.check === check }
            return false
        }
    }

    func indexCheckHasEnded(_ check: IndexCheck) {
        self.wakeIndexWaiters { $0.running.removeAll { $0.check === check } }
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
