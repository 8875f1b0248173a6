internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// A database whose file a copy has replaced, and that is catching up with the log (rule 45).
///
/// It still counts as damaged, so the engine skips its new entries, and the other databases do not wait for it.
package struct RestoredDatabase: Sendable {
    private let database: Database
    private let engine: Engine
    private var key: DatabaseKey { DatabaseKey(self.database.name) }

    init(_ database: Database, in engine: Engine) {
        self.database = database
        self.engine = engine
    }

    /// Applies an entry that the engine has passed, if it affects this database. Pass the entries after the start of
    /// the copy in order.
    ///
    /// - Returns: The reason why the entry has to be passed again, or `nil` if it is done.
    package func attempt(_ entry: Entry) throws -> Obstacle? {
        if entry.kind == .barrier { self.database.discardParts() }
        guard entry.kind == .command else { return nil }
        return try entry.data.withUnsafeBytes { bytes in
            let frames = try FramesView(bytes)
            guard DatabaseKey(frames.database) == self.key else { return nil }
            return try self.database.apply(frames, at: entry.index)
        }
    }

    /// Sets whether the engine waits at the next entry of this database. Otherwise, a busy one might never catch up.
    package func holdEntries(_ holds: Bool) { self.engine.parts.damaged.change(self.key) { $0.holdsEntries = holds } }

    /// Returns the database to the engine, which serves and changes it from then on.
    ///
    /// - Parameter index: The last entry that was passed to ``attempt(_:)``. It must not be before the intent.
    /// - Returns: `false` if the database needs later entries first.
    package func finish(at index: LogIndex) throws(EngineError) -> Bool {
        try self.database.checkDamage()
        self.database.recordSize(Int(self.database.pager.statistics.pages))
        let waiters = try self.engine.state.withLock { state throws(EngineError) -> [@Sendable () -> Void]? in
            try Engine.checkOpen(state)
            // A later barrier may have discarded the parts of all other databases.
            guard state.appliedIndex <= index || !self.database.state.withLock({ $0.hasUnfinishedGroup }),
                let waiters = self.engine.parts.damaged.remove(self.key, ifCompleteAt: index)
            else { return nil }
            state.databases[self.key]?.isRestoring = false
            if let term = state.term { self.database.lead(in: term) }
            return waiters
        }
        guard let waiters else { return false }
        // This releases entries, and removes the file of a deleted database.
        self.database.retryRemoval()
        for waiter in waiters { self.engine.clock.perform(waiter) }
        return true
    }
}
