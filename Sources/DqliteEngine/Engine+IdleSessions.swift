internal import DqliteRaft
internal import Synchronization

/// Closes the sessions that connections only keep ready for later requests, before the engine rejects a database.
extension Engine {
    /// Retires idle sessions until fewer than `limit` databases are in use, and returns the number that still are.
    ///
    /// - Parameter retired: Receives the sessions. Close them after releasing the lock of the state.
    static func retireSessions(below limit: Int, _ state: inout State, into retired: inout [EngineSession]) -> Int {
        let used = state.databases.values.filter {
            $0.sessions > state.sessions(of: $0.database).count(where: \.isLeaving)
        }
        .sorted { $0.lastUse < $1.lastUse }
        var count = used.count
        for open in used where count >= limit {
            if self.retire(open, in: state, into: &retired) { count -= 1 }
        }
        return count
    }

    /// Closes the idle sessions that keep the files of deleted databases. Returns the databases whose files go away.
    func releaseDeletedDatabases() -> [DatabaseKey] {
        var retired: [EngineSession] = []
        defer { for session in retired { session.close {} } }
        return self.state.withLock { state in
            state.databases.compactMap { $1.database.isEmpty && Self.retire($1, in: state, into: &retired) ? $0 : nil }
        }
    }

    /// Retires all sessions of a database and returns `true`, unless one of them or a copy is using the database.
    static func retire(_ open: OpenDatabase, in state: State, into retired: inout [EngineSession]) -> Bool {
        let sessions = state.sessions(of: open.database)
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
    fileprivate func sessions(of database: Database) -> [EngineSession] {
        database.state.withLock { $0.sessions.keys.sorted() }.compactMap { self.sessions[$0] }
    }
}
