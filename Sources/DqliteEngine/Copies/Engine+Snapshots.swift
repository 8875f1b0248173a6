internal import DqliteProtocol
public import DqliteRaft
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Copies all databases for another node.
extension Engine {
    /// Begins a snapshot of all databases, for a node that needs entries that the log no longer has. Writes and
    /// checkpoints continue.
    ///
    /// - Parameter keepEntries: Receives the index at which the snapshot begins. It is called before this method
    ///   returns, and before any later entry can be released, because the receiver of the snapshot needs those entries.
    ///   It must not block or call the engine.
    /// - Throws: An error if the engine is closed or has not recovered, or if a database is damaged.
    public func beginCopy(keepEntries: (LogIndex) -> Void) throws(EngineError) -> EngineCopy {
        if let problem = self.damage.values.min() { throw EngineError(code: FailureCode.corrupt, message: problem) }
        let (start, names) = try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let start = self.savedIndex(&state)
            keepEntries(start)
            state.copyStarts.append(start)
            return (start, state.keys.sorted())
        }
        let size = names.reduce(0) { $0 + ((try? DatabaseFile(path: "\(self.directory)/\($1)"))?.size ?? 0) }
        return EngineCopy(of: self, start: start, names: names, size: size)
    }

    /// Records that the snapshot with this start has ended.
    func endCopy(start: LogIndex) {
        self.state.withLock { state in
            if let position = state.copyStarts.firstIndex(of: start) { state.copyStarts.remove(at: position) }
        }
    }

    /// Forgets the databases that were deleted up to `saved`, unless a snapshot begins before their deletion.
    func forgetDeletedDatabases(through saved: LogIndex, _ state: inout State) {
        let limit = state.copyStarts.reduce(saved, min)
        guard !state.isRecovering else { return }
        let unneeded = state.checkpoints.filter { !$0.value.needsFile && $0.value.intent <= limit }
        for (key, progress) in unneeded where state.databases[key] == nil {
            guard access("\(self.directory)/\(key)", F_OK) != 0, errno == ENOENT else { continue }
            state.checkpoints[key] = nil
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
