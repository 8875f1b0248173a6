internal import CDqliteSQLite
internal import DqliteProtocol

/// Tells a client whether a new session could replace this one, and lets that session continue the values of
/// `changes()`, `total_changes()`, and `last_insert_rowid()` (rule 74).
extension StatementRunner {
    /// The largest count that a session can continue from. Later changes cannot overflow it.
    private static let largestCount: Int64 = 1 << 62

    /// The state for a response, or `nil` if the client has not asked. Requests without a session have none.
    var sessionState: SessionState? {
        guard self.running.context.wantsSessionState, !self.isStateless else { return nil }
        let connection = self.overlay?.connection
        let counts = connection?.counts ?? self.counts
        return SessionState(
            version: self.stateChanges + (connection?.authorizer.stateChanges ?? 0),
            lastInsertRowID: self.result.lastInsertRowID, changes: counts.latest, totalChanges: counts.total)
    }

    /// Whether the request has changed the state that its client has asked for.
    var hasNewSessionState: Bool { self.sessionState != self.running.earlierState }

    /// Runs a ResumeSessionRequest.
    func resume(from state: SessionState, at thread: SliceThread) throws(EngineError) -> SliceEnd {
        guard !self.isStateless else {
            throw EngineError(
                code: FailureCode.notAuthorized,
                message: "ResumeSession needs a session, because requests without one leave no state behind")
        }
        guard [state.changes, state.totalChanges].allSatisfy((0...Self.largestCount).contains) else {
            throw EngineError(
                code: FailureCode.range,
                message: "changes and total_changes must be from 0 to \(Self.largestCount), but are "
                    + "\(state.changes) and \(state.totalChanges)")
        }
        let counts = Connection.ChangeCounts(latest: state.changes, total: state.totalChanges)
        if let writer = self.overlay {
            if let place = Placement(of: self.running, in: self).place(from: thread) { return .moves(place) }
            writer.connection.counts = counts
            sqlite3_set_last_insert_rowid(writer.connection.handle, state.lastInsertRowID)
        }
        self.lastInsertRowID = state.lastInsertRowID
        self.counts = counts
        return .finished(.empty)
    }
}
