import DqliteEngine
import DqliteFiles
import DqliteMembership
import DqliteProtocol
import DqliteThreads
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Receives SQLite files in pieces, checks them, and imports each one in a single transaction.
final class Uploads: Sendable {
    typealias Completion = @Sendable (Result<EmptyResponse, EngineError>) -> Void

    static let maximumCount = 4
    private static let idleLimit = Duration.seconds(60)

    /// A file that is being received or imported. It is removed with its last reference.
    private final class Pending: Sendable {
        /// The first piece, without its content.
        let first: Upload
        let handle: OpenFile
        /// The disk space for the missing pieces and for the import.
        let space: SpaceLedger.Reservation
        let interruption = PlainDatabase.Interruption()
        /// The requests that wait for the outcome of the import, besides that with the last piece.
        let waiters = Mutex<[Completion]>([])
        let outcome = Monitor<Result<Void, EngineError>?>(nil)

        var path: String { self.handle.path }

        init(_ first: Upload, path: String, space: SpaceLedger.Reservation) throws(FileError) {
            (self.first, self.space, self.handle) = (first, space, try OpenFile(path, .new))
        }

        deinit {
            for path in [self.path, self.path + ".copy"] { try? Files.remove(path) }
        }
    }

    /// A file, the offset of its next piece, and the time since which it has been waiting for that.
    private typealias Reception = (file: Pending, offset: UInt64, idleSince: ContinuousClock.Instant?)

    private let directory: String
    private let engines: EngineSlot
    private let logger: Logger
    private let files = Mutex<[UInt64: Reception]>([:])
    private let threads = ThreadOwner()

    /// Removes the files that an earlier process has left in the directory.
    init(in directory: String, engines: EngineSlot, logger: Logger) {
        self.directory = directory
        self.engines = engines
        self.logger = logger
        try? Files.removeTree(directory)
    }

    /// Interrupts the imports, and waits for their threads.
    func stop() {
        self.threads.join {
            for (file, _, _) in self.files.withLock({ exchange(&$0, with: [:]) }).values {
                file.interruption.request()
                // End the thread's wait for the outcome. Without a majority, the engine would never report one.
                file.outcome.update { $0 = $0 ?? .failure(.leadershipLost) }
            }
        }
    }

    /// Stores a piece. After the last one, `completion` is called when the import is committed.
    func receive(_ piece: Upload, completion: @escaping Completion) {
        NIOThreadPool.singleton.submit { _ in
            if piece.cancels { return self.cancel(piece, completion) }
            do throws(EngineError) {
                guard let file = try self.store(piece) else { return completion(.success(EmptyResponse())) }
                guard !self.threads.start({ self.finish(file, completion) }) else { return }
                self.end(file)
                throw .busy("cannot start a thread")
            } catch {
                completion(.failure(error))
            }
        }
    }

    private func cancel(_ piece: Upload, _ completion: @escaping Completion) {
        let (file, waits) = self.files.withLock { files -> (Pending?, Bool) in
            guard let (file, offset, _) = files[piece.fileID], file.first.name.hasSameBytes(as: piece.name)
            else {
                return (nil, false)
            }
            file.interruption.request()
            guard offset == file.first.size else { return (files.removeValue(forKey: piece.fileID)?.file, false) }
            file.waiters.withLock { $0.append(completion) }
            return (file, true)
        }
        if !waits { completion(.failure(file == nil ? Self.unknownUpload : Self.canceled)) }
    }

    private static let unknownUpload = EngineError.rejected(FailureCode.notFound, "the node no longer has this upload")
    private static let canceled = EngineError.rejected(FailureCode.interrupted, "the import was canceled")

    /// Returns the file if it is complete.
    private func store(_ piece: Upload) throws(EngineError) -> Pending? {
        guard piece.offset < piece.size, piece.size - piece.offset >= piece.content.count, !piece.content.isEmpty else {
            throw .malformed("the piece of an upload is empty, or lies outside of its file")
        }
        if piece.offset == 0 { try self.begin(piece) }
        let end = piece.offset + UInt64(piece.content.count)
        let file = self.files.withLock { files -> Pending? in
            guard let (file, offset, idleSince) = files[piece.fileID], offset == piece.offset, idleSince != nil,
                file.first.name.hasSameBytes(as: piece.name), file.first.size == piece.size
            else { return nil }
            files[piece.fileID] = (file, end, nil)
            return file
        }
        guard let file else { throw Self.unknownUpload }
        do {
            try file.handle.write(piece.content, at: Int(piece.offset))
        } catch {
            self.end(file)
            throw .rejected(FailureCode.full, "\(error)")
        }
        file.space.use(piece.content.count)
        guard end < piece.size else { return file }
        self.files.withLock { $0[piece.fileID]?.idleSince = .now }
        return nil
    }

    /// Creates the file, unless its import is certain to fail.
    private func begin(_ piece: Upload) throws(EngineError) {
        try Engine.checkFileName(piece.name)
        guard let engine = self.engines.engine else { throw .isReceiving }
        if !piece.replaces, try engine.hasDatabase(piece.name) {
            throw .exists(piece.name)
        }
        guard piece.size <= EngineConfiguration.largestTransaction else {
            throw .rejected(FailureCode.full, "a running cluster imports files of up to 16 GiB; import into a new one")
        }
        try? Files.makeDirectory(self.directory)
        // The pages are in this file, in the transaction, in the log, and in a new database at the same time.
        let space: SpaceLedger.Reservation
        do {
            space = try engine.space.reserve((piece.replaces ? 3 : 4) * Int(piece.size))
        } catch {
            throw .rejected(FailureCode.full, error.text(for: "the import"))
        }
        var first = piece
        first.content = []
        try self.files.withLock { files throws(EngineError) in
            guard files.count < Self.maximumCount, files[piece.fileID] == nil else {
                throw .busy("\(files.count) imports are in progress; try again later")
            }
            do throws(FileError) {
                let path = "\(self.directory)/\(UInt64.random(in: 0...UInt64.max))"
                files[piece.fileID] = (try Pending(first, path: path, space: space), 0, .now)
            } catch {
                throw .rejected(FailureCode.cannotOpen, error.description)
            }
        }
    }

    /// Removes the files whose senders have been silent for too long. Runs until the task is canceled.
    func expireRegularly() async throws {
        while true {
            try await Task.sleep(for: .seconds(5))
            guard self.files.withLock({ !$0.isEmpty }) else { continue }
            try await blocking {
                for (file, _, since) in self.files.withLock({ $0 }).values {
                    if let since, .now - since > Self.idleLimit { self.end(file) }
                }
            }
        }
    }

    private func end(_ file: Pending, _ result: Result<EmptyResponse, EngineError> = .failure(Uploads.canceled)) {
        self.files.withLock { $0[file.first.fileID] = nil }
        for waiter in file.waiters.withLock({ exchange(&$0, with: []) }) { waiter(result) }
    }

    private func finish(_ file: Pending, _ completion: @escaping Completion) {
        let name = file.first.name
        let metadata: Logger.Metadata = ["dqlite.database": "\(name)", "dqlite.bytes": "\(file.first.size)"]
        self.logger.notice("Checking and importing a database", metadata: metadata)
        let outcome = file.outcome
        var response = EmptyResponse()
        do throws(EngineError) {
            guard let definitions = self.engines.engine?.definitions else { throw .isReceiving }
            let path: String
            var record = DefinitionRecord()
            do throws(EngineError) {
                path = try PlainDatabase.prepare(
                    file.path, orCopyTo: file.path + ".copy", interruption: file.interruption,
                    definitions: definitions, reindexes: file.first.reindexes
                ) { found, rebuilt in
                    record = found
                    response.rebuiltIndexes = rebuilt
                    guard !rebuilt.isEmpty else { return }
                    self.logger.warning(
                        "Rebuilding indexes that do not match their tables",
                        metadata: ["dqlite.database": "\(name)", "indexes": "\(rebuilt.joined(separator: ", "))"])
                }
            } catch {
                var failure = EngineError.rejected(error.code, "cannot import the file: \(error.message)")
                failure.mayQuote = error.mayQuote
                throw failure
            }
            self.logger.warn(ofMissing: record.keys(missingIn: definitions.record), in: name)
            guard let engine = self.engines.engine else { throw .isReceiving }
            // The transaction reserves its own space.
            file.space.release()
            engine.importDatabase(
                name, from: path, replacing: file.first.replaces, interruption: file.interruption, definitions: record
            ) { result in
                outcome.update { $0 = result }
            }
        } catch {
            outcome.withLock { $0 = .failure(error) }
        }
        // Wait here, because removing a large file would block a thread of the engine.
        let ended: Result<Void, EngineError> = outcome.wait { $0 }
        let result: Result<EmptyResponse, EngineError> = ended.map { response }
        if case .success = result { self.logger.notice("Imported a database", metadata: metadata) }
        self.end(file, result)
        completion(result)
    }
}

extension Logger {
    /// Names the definitions without which a database is imported.
    fileprivate func warn(ofMissing keys: [DefinitionKey], in database: String) {
        guard !keys.isEmpty else { return }
        let names = keys.map(\.description).joined(separator: ", ")
        self.warning(
            "Importing a database without definitions that it needs; add them, and run REINDEX",
            metadata: ["dqlite.database": "\(database)", "dqlite.definitions": "\(names)"])
    }
}
