internal import DqliteRaft
internal import Synchronization

extension Engine {
    /// Returns the names of the databases in order, except for empty and deleted ones.
    package func databaseNames() throws(EngineError) -> [String] {
        try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            return state.keys.filter(state.hasContent)
        }.sorted().map(\.name)
    }

    /// Returns `true` if ``databaseNames()`` has this name.
    package func hasDatabase(_ name: String) throws(EngineError) -> Bool {
        try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            return state.hasContent(DatabaseKey(name))
        }
    }

    /// The definitions of this node.
    package var definitions: Definitions { self.configuration.definitions }

    /// Returns the definitions on which the schema in a file depends.
    func definitionRecord(of name: String) -> DefinitionRecord {
        let key = DatabaseKey(name)
        return self.state.withLock { state in
            state.databases[key]?.database.definitions.applied
                ?? DefinitionRecord(state.checkpoints[key]?.definitions ?? [])
        }
    }
}

extension Engine.State {
    fileprivate func hasContent(_ key: DatabaseKey) -> Bool {
        self.databases[key].map { !$0.database.isEmpty } ?? (self.checkpoints[key]?.needsFile == true)
    }
}

extension Database {
    /// Whether the database does not exist, was deleted, or has no tables and no settings.
    var isEmpty: Bool {
        !self.exists || self.state.withLock { $0.digests.digest(at: LogIndex(.max)) } == DigestHistory.blank
    }
}
