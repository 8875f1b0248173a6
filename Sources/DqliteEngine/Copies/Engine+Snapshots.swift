internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// Copies all databases for another node.
extension Engine {
    /// Begins a snapshot of all databases, for a node that needs entries that the log no longer has. Writes and
    /// checkpoints continue.
    ///
    /// - Parameters:
    ///   - logStart: The index after which the log has all entries. The snapshot reports damaged databases as lost,
    ///     and says which copies could still repair them.
    ///   - keepEntries: Receives the index at which the snapshot begins. It is called before this method returns, and
    ///     before any later entry can be released, because the receiver of the snapshot needs those entries. It must
    ///     not block or call the engine.
    /// - Throws: An error if the engine is closed or has not recovered.
    package func beginRaftSnapshot(
        reportingLossesWith logStart: LogIndex = .zero, keepEntries: (LogIndex) -> Void
    ) throws(EngineError) -> RaftSnapshot {
        let damage = self.damage
        let (start, names, oldestUsable) = try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let start = self.savedIndex(&state)
            keepEntries(start)
            state.snapshotStarts.append(start)
            var oldestUsable: [DatabaseKey: LogIndex] = [:]
            for key in damage.keys {
                let done = state.progress(of: key)?.done ?? .zero
                oldestUsable[key] = max(LogIndex(1), min(done > .zero ? done : start, logStart))
            }
            // A receiver that refuses a loss does so before it has stored any large file.
            return (start, damage.keys.sorted() + state.keys.subtracting(damage.keys).sorted(), oldestUsable)
        }
        return RaftSnapshot(of: self, start: start, names: names, lost: Set(damage.keys), oldestUsable: oldestUsable)
    }

    /// Begins a snapshot of one database, for a node whose own copy is damaged. That node takes the entries after the
    /// start from its own log. The snapshot reports the database as lost if this node has no good copy.
    ///
    /// - Parameter withholding: Whether to report the database as lost in any case.
    package func beginRaftSnapshot(of key: DatabaseKey, withholding: Bool) throws(EngineError) -> RaftSnapshot {
        let (start, isLost, database) = try self.state.withLock { state throws(EngineError) in
            if !state.isRecovering { try Self.checkOpen(state) }
            // This brings the applied index up to date.
            _ = self.savedIndex(&state)
            let database = state.databases[key]?.database
            let needed = database?.state.withLock { $0.oldestNeeded }
            let saved = min(state.appliedIndex, needed?.previous ?? state.appliedIndex)
            let isLost = withholding || saved == .zero || state.isRecovering || self.problem(of: key) != nil
            let start = max(saved, LogIndex(1))
            state.snapshotStarts.append(start)
            return (start, isLost, database)
        }
        // If the start is too old for the receiver, its next attempt gets a newer one.
        database?.hastenCheckpoint()
        return RaftSnapshot(of: self, start: start, names: [key], lost: isLost ? [key] : [])
    }

    /// Returns the index at which a snapshot of one database will start after the next checkpoint, or `nil` if this
    /// node has no good copy. It is zero while the engine recovers, and cannot send its copy.
    package func reach(ofCopy key: DatabaseKey) -> LogIndex? {
        self.state.withLock { state in
            // This brings the applied index up to date.
            _ = self.savedIndex(&state)
            guard self.problem(of: key) == nil, state.appliedIndex > .zero || state.keys.contains(key) else {
                return nil
            }
            guard !state.isRecovering else { return .zero }
            // No checkpoint can copy a commit group whose last part is missing.
            let unfinished = state.databases[key]?.database.state.withLock { $0.parts?.first }
            return min(state.appliedIndex, unfinished?.previous ?? state.appliedIndex)
        }
    }

    /// No snapshot of all databases that begins from now on starts before this index.
    package var oldestSnapshotStart: LogIndex { self.state.withLock { self.savedIndex(&$0) } }

    /// Records that the snapshot with this start has ended.
    func endRaftSnapshot(start: LogIndex) {
        self.state.withLock { state in
            if let position = state.snapshotStarts.firstIndex(of: start) { state.snapshotStarts.remove(at: position) }
        }
    }

    /// Forgets the databases that were deleted up to `saved`, unless a snapshot begins before their deletion.
    func forgetDeletedDatabases(through saved: LogIndex, _ state: inout State) {
        let limit = state.snapshotStarts.reduce(saved, min)
        guard !state.isRecovering else { return }
        for key in state.emptyKeys where state.databases[key] == nil {
            guard let progress = state.checkpoints[key], progress.intent <= limit else { continue }
            guard Files.obstacle("\(self.directory)/\(key)")?.isMissing == true else { continue }
            state.record(nil, of: key)
            state.oldestKnownIndex = max(state.oldestKnownIndex, progress.intent)
        }
    }

    /// Returns the last checkpoint of a file. Throws if the engine is closed, or if the newest entry whose pages the
    /// file may contain is not durable in this node's log.
    func progress(of key: DatabaseKey) throws(EngineError) -> CheckpointProgress {
        let progress = try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            return state.progress(of: key) ?? CheckpointProgress()
        }
        guard progress.intent <= self.parts.replicator.durableIndex else {
            throw EngineError(
                code: FailureCode.corrupt,
                message:
                    "a file may contain pages of entry \(progress.intent), which is not durable in this node's log")
        }
        return progress
    }
}
