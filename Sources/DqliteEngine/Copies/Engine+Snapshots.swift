internal import DqliteProtocol
public import DqliteRaft
internal import Synchronization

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
        let (start, known) = try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let start = self.savedIndex(&state)
            keepEntries(start)
            return (start, state.keys.sorted().map { ($0, state.progress(of: $0)?.needsFile == true) })
        }
        var (names, size) = ([DatabaseKey](), 0)
        for (key, needsFile) in known {
            // If a database has no file yet, all of its entries come after the start, and applying them creates the
            // file. A file that is missing although it is needed causes an error when the snapshot opens it.
            let file = try? DatabaseFile(path: "\(self.directory)/\(key)")
            if needsFile || file?.exists != false { names.append(key) }
            size += file?.size ?? 0
        }
        return EngineCopy(of: self, start: start, names: names, size: size)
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
