package import DqliteRaft
internal import Synchronization

/// Tells a continuous backup what has changed. These need ``EngineConfiguration/recordsChanges``.
extension Engine {
    /// The index up to which all entries are applied, including the proposals of this node.
    package var currentIndex: LogIndex {
        self.state.withLock { state in
            _ = self.savedIndex(&state)
            return state.appliedIndex
        }
    }

    /// No entry after this index has changed a database.
    package var newestChange: LogIndex { self.parts.changes?.newest ?? .zero }

    /// Returns `false` if no applied entry after `index` has changed a database. Opens no file.
    package func mayHaveChanged(_ key: DatabaseKey, after index: LogIndex) -> Bool {
        // The entries of a damaged database are skipped, so they have no records.
        self.damage[key] != nil || self.parts.changes?[key].map { $0.newest > index } ?? true
    }

    /// Returns the term of an applied entry, or `nil` if the engine has not seen the beginning of that term.
    package func term(of index: LogIndex) -> Term? { self.parts.changes?.term(of: index) }

    /// Calls `body` with the committed pages of a database, or with `nil` if it does not exist or is empty. May wait
    /// for the disk.
    package func withSnapshot<Value>(of key: DatabaseKey, _ body: (PageSnapshot?) throws -> Value) throws -> Value {
        let applied = self.currentIndex
        let database: Database
        do throws(EngineError) {
            database = try self.beginUse(of: key)
        } catch {
            guard error == Self.notFound(key.name) else { throw error }
            return try body(nil)
        }
        defer { self.endUse(of: database) }
        let snapshot = try PageSnapshot(of: database, applied: applied)
        return try body(snapshot.isBlank ? nil : snapshot)
    }
}
