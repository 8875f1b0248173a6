internal import CDqliteSQLite
internal import CReplicaPager
package import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// The leader's side of a turn (rule 86).
extension StatementRunner {
    /// Whether the request has to fail, because the leader has not confirmed what its client has seen on a copy.
    var lacksConfirmation: Bool {
        switch self.running.context.turn {
        case .begins, .replayed: false
        default: self.awaitsReplay
        }
    }

    /// Call this when a request begins.
    func noteTurn(of execution: Execution) {
        switch execution.context.turn {
        case .begins, .replayed, .refuted: self.awaitsReplay = true
        case .confirmed:
            self.awaitsReplay = false
            guard execution.script.sql?.isEmpty ?? true else { return }
            let deadline: Instant? = self.database.state.withLock { state in
                state.queue.endTurn(of: self.number)
                return state.queue.nextDeadline
            }
            if let deadline { self.database.setAlarm(at: deadline) }
        case .replays, .opensCopy, .onCopy, nil: break
        }
    }

    /// Rolls back a transaction that lacks its confirmation.
    func refuseUnconfirmed() -> Execution.Response {
        self.overlay?.connection.rollBack()
        return .rejection(
            EngineError(
                code: FailureCode.abortRollback,
                message: "the transaction was rolled back because the leader could not confirm the results that it "
                    + "has had on a replica; run it again"))
    }

    /// Whether the request is a BEGIN whose turn starts now. Its response waits until all earlier writes are applied.
    var startsTurn: Bool {
        guard case .begins = self.running.context.turn, self.holdsWriteLock else { return false }
        return self.database.state.withLock { !$0.queue.isHolderInTurn }
    }

    /// Returns the response to a BeginTurnRequest that has succeeded, and reorders the queue for the write lock.
    func beginTurn() -> TurnResponse {
        let timeZone: UInt64 = TimeZoneDigest.own
        let now: Instant = self.database.parts.clock.now
        return self.database.state.withLock { state in
            guard let (tickets, wait) = state.queue.beginTurn(of: self.number, on: self.client, now: now) else {
                return TurnResponse()
            }
            return TurnResponse(
                index: max(1, state.appliedIndex.rawValue), tickets: tickets,
                timeMilliseconds: UInt64(clamping: rp_system_time()), waitMicroseconds: UInt64(wait / .microseconds(1)),
                sqliteVersion: UInt64(sqlite3_libversion_number()), timeZoneDigest: timeZone)
        }
    }
}

extension TurnResponse {
    /// Whether the leader runs the same version of SQLite as this process.
    package var hasOwnSQLite: Bool { self.sqliteVersion == UInt64(sqlite3_libversion_number()) }
    /// Whether the leader is known to have the same time zone as this process.
    package var hasOwnTimeZone: Bool { self.timeZoneDigest == TimeZoneDigest.own }
}
