internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// Lets a caller run a short read at once, and hold its response until a round of heartbeats confirms it (rule 28).
extension EngineSession {
    /// The term to pass to ``confirmRead(in:completion:)``, or `nil` if reads need no round, or have to wait for a
    /// commit first. Ask before the read.
    package var termToConfirm: Term? {
        self.database.needsRounds && self.unappliedCommit == nil ? self.database.newestTerm : nil
    }

    /// See ``Engine/unappliedCommit(of:)``.
    package var unappliedCommit: LogIndex? { self.database.unappliedCommit }

    /// Confirms a read that has ended. `completion` is called on any thread, with an error to send instead of the rows
    /// if the read may be stale.
    package func confirmRead(in term: Term, completion: @escaping @Sendable (EngineError?) -> Void) {
        self.database.parts.replicator.confirmLeadership { [database] isConfirmed in
            if isConfirmed, database.newestTerm == term { return completion(nil) }
            var error: EngineError = OverlayLoss.leadershipLost.errorOfBystander
            error.outcome = .notCommitted
            completion(error)
        }
    }
}

extension EngineSession {
    /// Continues the operation that has this ticket when the wait has ended.
    func begin(_ wait: Wait, _ ticket: UInt64) {
        let replicator: any Replicator = self.database.parts.replicator
        @Sendable func proven(_ isConfirmed: Bool) {
            self.commitReached(ticket, isConfirmed ? .committed : .unknown(.leadershipLost))
        }
        switch wait {
        case .commit(let transaction):
            let (sequence, generation) = (transaction.sequence, transaction.generation)
            if let outcome = self.database.awaitCommit(through: sequence, of: generation, for: self, ticket) {
                self.commitReached(ticket, outcome)
            }
        case .leadership: replicator.confirmLeadership(proven)
        case .proof(let proof): proof.whenEnded(proven)
        case .entry(let index): replicator.awaitEntry(index) { $0 ? self.transferEnded(ticket) : proven(false) }
        case .transfer: self.database.awaitTransfer(for: self, ticket)
        }
    }
}

extension Engine {
    /// Returns an entry that must be applied before a linearizable read that has begun opens a snapshot of a database's
    /// committed view, or `nil` if there is none. A follower can apply an entry, and show it, before its leader does.
    package func unappliedCommit(of name: String) -> LogIndex? {
        guard let index = self.parts.replicator.unappliedCommit else { return nil }
        let key: DatabaseKey? = Self.fileName(of: name).map { DatabaseKey($0) }
        let (database, isLeading) = self.state.withLock { state in
            (key.flatMap { state.databases[$0]?.database }, state.term != nil)
        }
        // A database stays open while it has a commit group in flight.
        guard let database else { return isLeading ? nil : index }
        return database.unappliedCommit
    }
}

extension Database {
    var needsRounds: Bool { self.parts.replicator.needsRounds }

    /// See ``Engine/unappliedCommit(of:)``.
    var unappliedCommit: LogIndex? {
        guard let index = self.parts.replicator.unappliedCommit else { return nil }
        // The entries of other databases do not matter, and neither do the parts of a group before its last one.
        let hasAll: Bool = self.state.withLock {
            $0.term != nil && ($0.inFlight == 0 || $0.proposedSequence <= $0.appliedSequence)
        }
        return hasAll ? nil : index
    }

    /// Returns `true` if the lease alone proves that a snapshot was current, which was opened in `term`.
    func leaseIsProof(in term: Term) -> Bool {
        // The term comes last, because the other two could belong to a later one.
        self.parts.replicator.holdsLease && !self.needsRounds && self.newestTerm == term
    }
}
