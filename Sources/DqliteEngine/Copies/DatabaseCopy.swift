internal import DqliteFiles
internal import DqliteProtocol

/// A copy of a database with all its committed changes, in a temporary file. Its free pages are empty.
///
/// The database does not keep anything in memory for the copy, so a client can read the copy slowly. The file is
/// deleted when the last reference to the copy is released.
package final class DatabaseCopy: Sendable {
    /// The name of the database.
    package let name: String
    /// The size in bytes.
    package let size: Int
    /// Those of the node's definitions with which the indexes of this copy are known to be built (rule 67).
    package let definitions: Definitions
    private let file: OpenFile
    private let pool: WorkerPool

    /// Copies the pages. This may wait for the disk.
    init(of database: Database, in directory: String, pool: WorkerPool) throws(EngineError) {
        let snapshot = try PageSnapshot(of: database)
        self.name = database.name
        self.size = snapshot.size
        self.definitions = database.parts.configuration.definitions.matching(database.definitions.record(of: snapshot))
        self.pool = pool
        let space: SpaceLedger.Reservation
        do {
            space = try database.parts.space.reserve(snapshot.size, leaving: SpaceLedger.marginOfCopies)
        } catch {
            throw EngineError(
                code: FailureCode.full,
                message: "there is not enough disk space for a copy of the database in \(directory), where the node "
                    + "keeps \(SpaceLedger.marginOfCopies >> 20) MiB in reserve: "
                    + error.text(for: "it", on: "the node"))
        }
        // The engine ignores what a crash leaves behind, because the name has one of SQLite's suffixes.
        let path = "\(directory)/copy-\(UInt64.random(in: 0 ... .max))-journal"
        self.file = try EngineError.onDisk(FailureCode.inputOutput) { try OpenFile.temporary(path) }
        var offset = 0
        try snapshot.read { bytes throws(EngineError) in
            try EngineError.onDisk(FailureCode.inputOutput) { try self.file.write(bytes, at: offset) }
            space.use(bytes.count)
            offset += bytes.count
        }
        try EngineError.onDisk(FailureCode.inputOutput) { try FreePages.erase(in: self.file) }
    }

    /// Reads `count` bytes, or fewer at the end of the file. `completion` is called on a thread of the engine, or on
    /// the calling thread if the engine is closed and the read therefore fails.
    package func read(
        at offset: Int, count: Int, completion: @escaping @Sendable (Result<[UInt8], EngineError>) -> Void
    ) {
        let count = max(0, min(count, self.size - offset))
        let job = ReadJob(copy: self, offset: offset, count: count, completion: completion)
        // The pool accepts all such jobs until it has stopped.
        if !self.pool.submit(job, isOptional: false) {
            completion(.failure(EngineError(StopReason.engineClosing("the node is shutting down"))))
        }
    }

    private final class ReadJob: Job {
        private let copy: DatabaseCopy
        private let offset: Int
        private let count: Int
        private let completion: @Sendable (Result<[UInt8], EngineError>) -> Void

        init(
            copy: DatabaseCopy, offset: Int, count: Int,
            completion: @escaping @Sendable (Result<[UInt8], EngineError>) -> Void
        ) {
            self.copy = copy
            self.offset = offset
            self.count = count
            self.completion = completion
        }

        func runJob() {
            let result = Result { () throws(EngineError) in
                try EngineError.onDisk(FailureCode.inputOutput) {
                    let bytes = try self.copy.file.bytes(self.offset..<self.offset + self.count)
                    guard bytes.count == self.count else {
                        throw FileError.changed(self.copy.file.path, "it is too short")
                    }
                    return bytes
                }
            }
            self.completion(result)
        }
    }
}
