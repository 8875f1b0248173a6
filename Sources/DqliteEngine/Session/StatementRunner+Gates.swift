internal import DqliteProtocol

/// Decides for which commit, or for which proof of leadership, a response has to wait (rule 6).
extension StatementRunner {
    enum Gate {
        case none
        case commit(OverlayTransaction)
        case void
    }

    /// Returns the condition for sending the response: none, or a transaction that must be applied first. Returns
    /// `.void` if the overlay was discarded and the request must therefore fail.
    func gate(of execution: Execution, isFailure: Bool) -> Gate {
        if self.respondsEarly(execution) { return .none }
        let gate = self.ownGate(of: execution, isFailure: isFailure)
        // Clients ignore the failure of Finalize, so it must not be the only report of a loss.
        guard let shown = self.shownEarly, execution.kind != .prepare, execution.kind != .finalize else { return gate }
        execution.effects.confirmsEarlyResponses = true
        // The closure of a transaction may catch the error of a statement, so ROLLBACK has to report a loss again.
        if !execution.context.requiresTransaction { self.shownEarly = nil }
        guard shown.generation == self.database.generation else { return .void }
        if case .none = gate { return .commit(shown) }
        return gate
    }

    /// Returns `true` if the response need not wait, because the end of its transaction will.
    private func respondsEarly(_ execution: Execution) -> Bool {
        let accepts =
            execution.context.acceptsEarlyResponse || (self.encoding == .dqlite && self.configuration.respondsEarly)
        guard accepts, self.holdsWriteLock, self.isInTransaction, !execution.effects.hasCommitted, !self.overlayIsVoid,
            let transaction = self.overlay?.newestTransaction
        else { return false }
        (self.shownEarly, execution.effects.isEarly) = (transaction, true)
        #if PlantedDefects
            if self.configuration.defects.contains(.confirmsEarlyResponses) { self.shownEarly = nil }
        #endif
        return true
    }

    private func ownGate(of execution: Execution, isFailure: Bool) -> Gate {
        guard execution.effects.sawOverlay, let overlay = self.overlay else { return .none }
        #if PlantedDefects
            if self.configuration.defects.contains(.respondsBeforeCommit) { return .none }
        #endif
        if self.overlayIsVoid { return isFailure ? .none : .void }
        if execution.effects.rowsAreCommitted { return .none }
        // A transaction sees only its snapshot and its own changes.
        if overlay.snapshotIsCommitted, execution.wasInTransaction, !execution.effects.hasCommitted { return .none }
        guard let transaction = overlay.newestTransaction else { return isFailure ? .none : .void }
        execution.effects.awaitsSnapshot = self.isInTransaction && overlay.connection.hasSnapshot
        return .commit(transaction)
    }

    /// Returns the condition for sending rows of the snapshot that was just opened: none, a commit, or proof that this
    /// node is still the leader. Later calls return `.none`.
    func takeRowGate() -> RowStream.Gate {
        guard let execution, execution.run.held == nil, !execution.effects.rowsAreCommitted else { return .none }
        self.execution?.effects.rowsAreCommitted = true
        if self.respondsEarly(execution) { return .none }
        if execution.effects.sawOverlay, let overlay = self.overlay,
            !(overlay.snapshotIsCommitted && execution.wasInTransaction), let transaction = overlay.newestTransaction
        {
            guard self.database.isApplied(transaction.sequence) else {
                execution.effects.awaitsSnapshot = self.isInTransaction
                return .commit(transaction)
            }
            if self.isInTransaction { self.overlay?.snapshotIsCommitted = true }
        }
        return self.isCurrent(execution) ? .none : .leadership
    }

    /// Returns `true` if this node's data is recent enough, because this node is certainly the leader or the request
    /// accepts older data.
    private func isCurrent(_ execution: Execution) -> Bool {
        execution.context.isCurrent || self.database.parts.replicator.holdsLease
    }

    /// Returns `true` if the response shows data that is not known to be recent enough.
    func needsProof(_ response: Execution.Response, _ execution: Execution) -> Bool {
        switch response {
        case .statement, .empty: return false
        // An error can show old data, too: a table may exist by now, and a constraint may no longer be violated.
        case .failure(let error): return [1, 19].contains(error.code & 0xff) && !self.isCurrent(execution)
        case .result, .rows, .heldRows: return !execution.effects.rowsAreCommitted && !self.isCurrent(execution)
        }
    }

    /// Records that a wait for a commit has ended. If it covered everything that the open transaction sees, the
    /// transaction need not wait again.
    func noteCommittedSnapshot() {
        if self.execution?.effects.awaitsSnapshot ?? false, self.isInTransaction, !self.overlayIsVoid {
            self.overlay?.snapshotIsCommitted = true
        }
        self.execution?.effects.awaitsSnapshot = false
    }
}
