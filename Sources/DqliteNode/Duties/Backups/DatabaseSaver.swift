import DqliteEngine
import Logging

/// Saves a copy of a database in a file, while clients use the database.
struct DatabaseSaver: Sendable {
    let cluster: any Cluster
    let dumps: DumpPermits
    let storage: any Storage
    let engines: EngineSlot
    let logger: Logger

    /// Saves all changes that were committed before the call. The file appears only when it is complete.
    func save(database: String, to path: String) async throws {
        let file = try PartialFile(path)
        defer { file.discard() }
        let definitions: Definitions
        do {
            try await self.cluster.catchUp()
            let (copy, permit) = try await withCheckedThrowingContinuation { continuation in
                self.dumps.copy(database, from: self.storage) { copy, permit in
                    continuation.resume(with: copy.map { ($0, permit) })
                }
            }
            let space = try await blocking { try file.reserve(copy.size, in: self.engines.space) }
            var offset = 0
            repeat {
                try Task.checkCancellation()
                offset += try await copy.write(to: file, at: offset, using: space)
            } while offset < copy.size
            withExtendedLifetime(permit) {}
            definitions = copy.definitions
        } catch let error as EngineError {
            throw DqliteNodeError(.engine, error.message)
        }
        guard let difference = try await file.finish(checkingWith: definitions) else { return }
        self.logger.warning(
            "A saved database does not fit this version of SQLite", metadata: ["error": "\(difference)"])
    }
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
