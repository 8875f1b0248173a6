internal import DqliteRaft
internal import Synchronization

extension Engine {
    /// Returns the names of the databases in order, except for empty and deleted ones.
    package func databaseNames() throws(EngineError) -> [String] {
        try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            return state.keys.filter { key in
                guard let database = state.databases[key]?.database else {
                    return state.checkpoints[key]?.needsFile == true
                }
                return !database.isEmpty
            }.sorted().map(\.name)
        }
    }
}

extension Database {
    /// Whether the database does not exist, was deleted, or has no tables and no settings.
    var isEmpty: Bool {
        !self.exists || self.state.withLock { $0.digests.digest(at: LogIndex(.max)) } == DigestHistory.blank
    }
}
