internal import DqliteProtocol
package import DqliteRaft

/// Lets a caller run a short read at once, and hold its response until a round of heartbeats confirms it (rule 28).
extension EngineSession {
    /// The term to pass to ``confirmRead(in:completion:)``, or `nil` if reads need no round. Ask before the read.
    package var termToConfirm: Term? { self.database.needsRounds ? self.database.newestTerm : nil }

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

extension Database {
    var needsRounds: Bool { self.parts.replicator.needsRounds }

    /// Returns `true` if the lease alone proves that a snapshot was current, which was opened in `term`.
    func leaseIsProof(in term: Term) -> Bool {
        // The term comes last, because the other two could belong to a later one.
        self.parts.replicator.holdsLease && !self.needsRounds && self.newestTerm == term
    }
}
