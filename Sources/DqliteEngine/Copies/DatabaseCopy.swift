internal import DqliteProtocol

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A copy of a database with all its committed changes, in a temporary file.
///
/// The database does not keep anything in memory for the copy, so a client can read the copy slowly. The file is
/// deleted when the last reference to the copy is released.
public final class DatabaseCopy: Sendable {
    /// The name of the database.
    public let name: String
    /// The size in bytes.
    public let size: Int
    private let descriptor: CInt
    private let pool: WorkerPool

    /// Copies the pages. This may wait for the disk.
    init(of database: Database, in directory: String, pool: WorkerPool) throws(EngineError) {
        let snapshot = try PageSnapshot(of: database)
        self.name = database.name
        self.size = snapshot.size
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
        self.descriptor = try Self.createFile(in: directory)
        var offset = 0
        try snapshot.read { bytes throws(EngineError) in
            try Self.write(bytes, to: self.descriptor, at: offset)
            space.use(bytes.count)
            offset += bytes.count
        }
    }

    deinit { close(self.descriptor) }

    /// Reads `count` bytes, or fewer at the end of the file. `completion` is called on a thread of the engine, or on
    /// the calling thread if the engine is closed and the read therefore fails.
    public func read(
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
            let bytes = [UInt8](unsafeUninitializedCapacity: self.count) { memory, read in
                while read < self.count {
                    let result = pread(
                        self.copy.descriptor, memory.baseAddress! + read, self.count - read, off_t(self.offset + read))
                    if result < 0, errno == EINTR { continue }
                    if result <= 0 { break }
                    read += result
                }
            }
            self.completion(bytes.count == self.count ? .success(bytes) : .failure(DatabaseCopy.failure("read")))
        }
    }

    // MARK: The file

    /// Creates a file and removes its name, so that the system deletes the file when it is closed. A crash between
    /// these two steps leaves a file that the engine ignores, because its name has one of SQLite's suffixes.
    private static func createFile(in directory: String) throws(EngineError) -> CInt {
        var path = Array("\(directory)/copy-XXXXXX-journal".utf8CString)
        let descriptor = path.withUnsafeMutableBufferPointer { mkstemps($0.baseAddress!, 8) }
        guard descriptor >= 0 else { throw self.failure("create") }
        path.withUnsafeBufferPointer { _ = unlink($0.baseAddress!) }
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        return descriptor
    }

    private static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: CInt, at offset: Int) throws(EngineError)
    {
        var written = 0
        while written < bytes.count {
            let result = pwrite(
                descriptor, bytes.baseAddress! + written, bytes.count - written, off_t(offset + written))
            if result < 0, errno == EINTR { continue }
            guard result > 0 else { throw self.failure("write") }
            written += result
        }
    }

    private static func failure(_ what: String) -> EngineError {
        EngineError(
            code: FailureCode.inputOutput,
            message: "cannot \(what) a temporary file for the copy of a database: \(String(cString: strerror(errno)))")
    }
}
