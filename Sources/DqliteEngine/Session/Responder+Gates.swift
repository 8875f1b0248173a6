internal import DqliteProtocol
internal import DqliteRaft

/// An event that has to happen before a client may see a response, or a part of one.
enum Wait {
    /// This transaction is applied.
    case commit(OverlayTransaction)
    /// The other nodes confirm that this node is still the leader.
    case leadership
    /// The round that the transaction's BEGIN has started ends.
    case proof(TransactionProof)
    /// This entry is applied. The statement has not run yet.
    case entry(LogIndex)
    /// A leadership transfer succeeds or fails. The statement has not run yet.
    case transfer
}

/// Holds back each response until the state that it shows is known to be committed and current (rule 6).
///
/// The pager knows the newest transaction that a connection has seen, whatever its statements were. The state is
/// committed when that transaction is applied. It was current if this node has been the leader at some time since the
/// request began. The commit of the request's own pages proves that. Other commits do not, because a majority may have
/// acknowledged them before the request arrived. Otherwise, the proof is a round of heartbeats or the lease (rule 28).
extension Responder {
    /// Returns what the rows that were computed so far have to wait for, or `nil` if they can be sent.
    func waitOfPart(of execution: Execution) -> Wait? {
        self.runner.noteCommits()
        if !self.respondsEarly(execution) { self.requireSeenState(execution) }
        return self.nextWait(of: execution)
    }

    /// Decides what a response has to wait for. Call this while the operation still has its statement and connection.
    ///
    /// - Returns: The response, or the one to send instead.
    func gate(_ response: Execution.Response, of execution: Execution) -> Execution.Response {
        // Even a response that shows no data must wait for the request's own commits, because it reports their outcome.
        execution.gate.transaction = execution.effects.commits?.last
        execution.gate.needsProof = false
        // A script can end one transaction and begin the next.
        let isSameTransaction: Bool = execution.isAtFirstStatement && self.runner.isInTransaction
        if !isSameTransaction || !self.hasSnapshotInTransaction { self.isSnapshotConfirmed = false }
        if !isSameTransaction { self.dropProofOfBegin() }
        if self.respondsEarly(execution) { return response }
        if self.showsState(response, execution) || self.runner.startsTurn {
            self.requireSeenState(execution)
            execution.gate.acceptsLease = self.showsNoRows(response, execution)
            if self.isCommit(response, execution), !self.owesProof { execution.gate.needsProof = false }
        } else if self.isRollback(response) {
            // No commit will prove what the transaction has read under the write lock.
            execution.gate.needsProof = self.owesProof && self.database.needsRounds
        } else if self.isDeferredBegin(response, execution), self.database.needsRounds, self.proofOfBegin == nil {
            self.proofOfBegin = TransactionProof(term: execution.gate.term, from: self.database.parts.replicator)
        }
        #if PlantedDefects
            if self.runner.has(.provesOnlySomeErrors), case .failure(let error) = response,
                ![1, 19].contains(error.code & 0xff)
            {
                execution.gate.needsProof = false
            }
        #endif
        // The session may have sent early responses, which left before the transactions that they showed were
        // committed. This response waits for those transactions instead, and fails if they are lost. So a client that
        // sees its COMMIT or ROLLBACK succeed knows that all earlier results were true.
        //
        // Prepare and Finalize do not take on this job. Clients ignore the failure of Finalize, so it must not be the
        // only report of a loss.
        guard let early = self.shownEarly, execution.kind != .prepare, execution.kind != .finalize else {
            return response
        }
        // The closure of a transaction may catch the error of a statement, so ROLLBACK has to report a loss again.
        if !execution.context.requiresTransaction { self.shownEarly = nil }
        if case .lost = response { return response }
        guard early.generation == self.database.generation else { return .lost(self.database.lastLoss) }
        if early.sequence > execution.gate.transaction?.sequence ?? 0 { execution.gate.transaction = early }
        execution.gate.needsProof = execution.effects.commits == nil
        execution.gate.confirmsEarlyResponses = true
        return response
    }

    /// Returns `false` only for responses that certainly say nothing about the content of the database.
    private func showsState(_ response: Execution.Response, _ execution: Execution) -> Bool {
        switch response {
        case .empty, .rejection, .stopped, .lost: return false
        // The error "not leader" needs no proof of leadership.
        case .failure(let error) where error.code == FailureCode.notLeader: return false
        case .result, .statement, .rows, .heldRows, .failure:
            // BEGIN, SAVEPOINT, and ROLLBACK succeed or fail in the same way in every state.
            let traits = execution.isAtFirstStatement ? execution.run.statement?.traits ?? [] : []
            return !traits.contains(.isTransactionControl) || traits.contains(.mayCommit)
        }
    }

    /// Returns `true` if a response that shows no state is that of ROLLBACK, even if it has found no transaction.
    private func isRollback(_ response: Execution.Response) -> Bool {
        switch response {
        case .result, .rows: !self.runner.isInTransaction
        case .failure(let error): !self.runner.isInTransaction && error.code != FailureCode.notLeader
        case .empty, .statement, .heldRows, .rejection, .stopped, .lost: false
        }
    }

    func dropProofOfBegin() {
        #if PlantedDefects
            if self.runner.has(.proofOutlivesTransaction) { return }
        #endif
        self.proofOfBegin = nil
    }

    /// The traits of the statement if the request has only one, and that has succeeded without a result.
    private func traits(ofOnly response: Execution.Response, _ execution: Execution) -> Statement.Traits {
        guard !response.isError, execution.isAtFirstStatement, let statement = execution.run.statement,
            statement.columnCount == 0
        else { return [] }
        return statement.traits
    }

    private func isCommit(_ response: Execution.Response, _ execution: Execution) -> Bool {
        self.traits(ofOnly: response, execution).contains(.mayCommit) && !self.runner.isInTransaction
    }

    private func isDeferredBegin(_ response: Execution.Response, _ execution: Execution) -> Bool {
        self.traits(ofOnly: response, execution).contains(.isTransactionControl) && self.runner.isInTransaction
            && !self.runner.holdsWriteLock
            && !execution.wasInTransaction
    }

    /// Returns `true` for a prepared statement, and for a PRAGMA that has changed a setting. Whatever a client does
    /// with them needs a proof of its own.
    private func showsNoRows(_ response: Execution.Response, _ execution: Execution) -> Bool {
        if case .statement = response { return true }
        return self.traits(ofOnly: response, execution).subtracting(.needsOverlay) == .isPragma
            && execution.effects.hasChangedSession
    }

    private var hasSnapshotInTransaction: Bool {
        self.runner.isInTransaction && self.runner.overlay?.connection.hasSnapshot == true
    }

    private func requireSeenState(_ execution: Execution) {
        execution.gate.transaction = execution.run.view == .overlay ? self.runner.overlay?.seen.transaction : nil
        execution.gate.needsProof = execution.effects.commits == nil
        #if PlantedDefects
            self.plantDefectsOfGate(execution)
        #endif
    }

    /// Returns `true` if the response may be sent *early*, before the transactions that it shows are committed. A later
    /// response, usually that of COMMIT or ROLLBACK, then waits for them. Without this, a transaction would hold the
    /// write lock while it waits for the commit of the previous one, and the two could not share a commit group.
    private func respondsEarly(_ execution: Execution) -> Bool {
        // A response from a private copy needs no gate, because the leader runs the statement again and compares.
        if self.runner.isOnCopy { return true }
        let accepts =
            execution.context.acceptsEarlyResponse
            || (self.runner.encoding == .dqlite && self.runner.configuration.respondsEarly)
        guard accepts, self.runner.holdsWriteLock, self.runner.isInTransaction, execution.effects.commits == nil,
            !self.runner.overlayIsVoid, !self.runner.startsTurn
        else { return false }
        self.shownEarly = self.runner.overlay?.seen.transaction
        self.owesProof = true
        #if PlantedDefects
            if self.runner.has(.confirmsEarlyResponses) || self.runner.directHas(.directForgetsEarlyResponse) {
                self.shownEarly = nil
            }
        #endif
        return true
    }

    /// Returns the first condition of the gate that does not hold yet, or `nil` if all of them hold.
    func nextWait(of execution: Execution) -> Wait? {
        if exchange(&execution.gate.hasNewSnapshot, with: false) { self.isSnapshotConfirmed = false }
        if let transaction = execution.gate.transaction {
            guard self.database.outcome(of: transaction) == .committed else { return .commit(transaction) }
            execution.gate.transaction = nil
        }
        if execution.effects.commits != nil, !self.runner.isInTransaction { self.owesProof = false }
        guard execution.gate.needsProof, !execution.gate.isProven else { return nil }
        execution.gate.isProven = self.database.leaseIsProof(in: execution.gate.term)
        if execution.gate.isProven {
            self.owesProof = false
            return nil
        }
        // In the remaining cases, the request does not count as proven, because it may still end the transaction.
        guard self.database.holdsLease(in: execution.gate.term) else { return .leadership }
        if execution.gate.acceptsLease { return nil }
        guard self.runner.isInTransaction else { return .leadership }
        let proof: TransactionProof? = self.proofOfBegin?.term == execution.gate.term ? self.proofOfBegin : nil
        if self.isSnapshotConfirmed || proof?.isConfirmed == true { return nil }
        if self.runner.holdsWriteLock {
            self.owesProof = true
            return nil
        }
        guard let proof, proof.isConfirmed != false else { return .leadership }
        execution.gate.awaitsProofOfBegin = true
        return .proof(proof)
    }

    /// Records how the wait that ``nextWait(of:)`` returned has ended.
    ///
    /// - Returns: The reason if the response may never be sent.
    func endWait(of execution: Execution, _ outcome: CommitOutcome) -> OverlayLoss? {
        switch outcome {
        case .unknown(let loss): return loss
        case .dropped(let loss):
            execution.effects.dropped = execution.gate.transaction
            return loss
        case .committed where execution.gate.transaction != nil:
            execution.gate.transaction = nil
            #if PlantedDefects
                if self.runner.has(.takesAnyCommitAsProof) { execution.gate.isProven = true }
            #endif
            return nil
        // That round began before the request, so ``nextWait(of:)`` still has to check the lease.
        case .committed where exchange(&execution.gate.awaitsProofOfBegin, with: false): return nil
        case .committed:
            execution.gate.isProven = self.database.newestTerm == execution.gate.term
            if execution.gate.isProven { self.owesProof = false }
            self.isSnapshotConfirmed = execution.gate.isProven && self.hasSnapshotInTransaction
            return execution.gate.isProven ? nil : .leadershipLost
        }
    }
}

#if PlantedDefects
    extension Responder {
        private func plantDefectsOfGate(_ execution: Execution) {
            if self.runner.has(.trustsSnapshotBeforeItOpens), let overlay = self.runner.overlay {
                let opensNothing = !overlay.connection.hasSnapshot && execution.run.stream.hasStepped
                overlay.trustsSnapshot = self.runner.isInTransaction && (overlay.trustsSnapshot || opensNothing)
                if overlay.trustsSnapshot { execution.gate.transaction = execution.effects.commits?.last }
            }
            if self.runner.has(.respondsBeforeCommit) || execution.gate.isOpen { execution.gate.transaction = nil }
            if self.runner.directHas(.directSkipsGate) { execution.gate.transaction = execution.effects.commits?.last }
            if execution.gate.isOpen { execution.gate.needsProof = false }
        }
    }
#endif
