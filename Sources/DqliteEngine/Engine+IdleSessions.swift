internal import DqliteRaft
internal import Synchronization

/// Closes the sessions that connections only keep ready for later requests, before the engine rejects a database.
extension Engine {
    /// Retires idle sessions until fewer than `limit` databases are in use, and returns the number that still are.
    ///
    /// - Parameter retired: Receives the sessions. Close them after releasing the lock of the state.
    static func retireSessions(below limit: Int, _ state: inout State, into retired: inout [EngineSession]) -> Int {
        let sessions = state.sessionsByDatabase
        let used = state.databases.values.map { (open: $0, sessions: sessions[ObjectIdentifier($0.database)] ?? []) }
            .filter { $0.open.sessions > $0.sessions.count(where: \.isLeaving) }
            .sorted { $0.open.lastUse < $1.open.lastUse }
        var count = used.count
        for (open, sessions) in used where count >= limit {
            if self.retire(sessions, of: open, into: &retired) { count -= 1 }
        }
        return count
    }

    /// Closes the idle sessions that keep the files of deleted databases. Returns the databases whose files go away.
    func releaseDeletedDatabases() -> [DatabaseKey] {
        var retired: [EngineSession] = []
        defer { for session in retired { session.close {} } }
        return self.state.withLock { state in
            let sessions = state.sessionsByDatabase
            return state.databases.compactMap { key, open in
                let own = sessions[ObjectIdentifier(open.database)] ?? []
                return open.database.isEmpty && Self.retire(own, of: open, into: &retired) ? key : nil
            }
        }
    }

    /// Retires all sessions of a database and returns `true`, unless one of them or a copy is using the database.
    private static func retire(
        _ sessions: [EngineSession], of open: OpenDatabase, into retired: inout [EngineSession]
    ) -> Bool {
        guard sessions.count == open.sessions, sessions.allSatisfy({ $0.isLeaving || $0.isDispensable }) else {
            return false
        }
        for session in sessions where !session.isLeaving {
            guard session.retire() else { return false }
            retired.append(session)
        }
        return true
    }
}

extension Engine.State {
    fileprivate var sessionsByDatabase: [ObjectIdentifier: [EngineSession]] {
        Dictionary(grouping: self.sessions.values) { ObjectIdentifier($0.database) }
    }
}
