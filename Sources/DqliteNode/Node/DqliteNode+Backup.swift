import DqliteEngine
import Synchronization

extension DqliteNode {
    /// Saves a copy of a database in a file, while clients use the database.
    ///
    /// The copy is an ordinary SQLite database with all changes that were committed before the call. The file appears
    /// only when it is complete and durable and has passed SQLite's integrity check, and then replaces an older one.
    /// Every node of the cluster can save a copy, even if it is not the leader.
    ///
    /// The memory that this needs does not depend on the size of the database. Until the call returns, the node also
    /// needs disk space for another copy in its data directory.
    ///
    /// - Throws: ``DqliteNodeError``, or `CancellationError` if the task is canceled.
    public func backup(database: String, to path: String) async throws {
        guard let node = self.clients.withLock({ $0 }) else {
            throw DqliteNodeError(.stopped, "the node is not running")
        }
        let file = try PartialFile(path)
        defer { file.discard() }
        do {
            try await node.cluster.waitUntilCurrent(atMost: Self.leaderTimeout, retries: true)
            let (copy, permit) = try await withCheckedThrowingContinuation { continuation in
                node.dump(database: database, for: nil) { copy, permit in
                    continuation.resume(with: copy.map { ($0, permit) })
                }
            }
            let ledger = self.member.withLock { $0 }?.engines.space
            let space = try await Self.blocking { try file.reserve(copy.size, in: ledger) }
            var offset = 0
            repeat {
                try Task.checkCancellation()
                offset += try await copy.write(to: file, at: offset, using: space)
            } while offset < copy.size
            withExtendedLifetime(permit) {}
        } catch let error as EngineError {
            throw DqliteNodeError(.engine, error.message)
        }
        let engine = self.member.withLock { $0 }?.engines.engine
        let definitions = try await Self.blocking { engine?.definitions(matching: database) ?? Definitions.none }
        try await file.finish(checkingWith: definitions)
    }

    /// How long a backup waits for a leader to confirm that this node has all committed changes.
    static let leaderTimeout = Duration.seconds(10)
}

extension DumpSource {
    /// Copies the bytes from `offset` on to a file. Returns the number of bytes.
    fileprivate func write(to file: PartialFile, at offset: Int, using space: SpaceLedger.Reservation?) async throws
        -> Int
    {
        try await withCheckedThrowingContinuation { continuation in
            // The closure runs on a thread of the engine, which may wait for the disk.
            self.read(at: offset, count: 1 << 20) { part in
                continuation.resume(
                    with: Result {
                        let part = try part.get()
                        try part.withUnsafeBytes { try file.write($0, at: offset) }
                        space?.use(part.count)
                        return part.count
                    })
            }
        }
    }
}
