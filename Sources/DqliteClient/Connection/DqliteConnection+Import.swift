import DqliteFiles
import DqliteProtocol
import NIOCore
import NIOPosix

extension DqliteConnection {
    /// Sends a SQLite file to this node, which must be the leader, and waits until it is imported.
    ///
    /// - Parameters:
    ///   - reindexes: Whether to rebuild indexes that do not match their tables, even if the file may be damaged.
    ///   - timeout: The time limit for checking the file and for replicating it.
    ///   - progress: Receives the number of bytes that were sent, and their total.
    /// - Returns: The indexes that the leader has rebuilt.
    @discardableResult
    package func importDatabase(
        _ name: String, from path: String, replacing: Bool, reindexes: Bool = false, timeout: Duration,
        progress: (_ done: Int, _ total: Int) -> Void = { _, _ in }
    ) async throws(DqliteError) -> [String] {
        let source = try await Self.blocking { () throws(DqliteError) in try ImportedFile(path) }
        var upload = Upload(name: name, fileID: .random(in: 1...UInt64.max), size: UInt64(source.size))
        upload.replaces = replacing
        upload.reindexes = reindexes
        var offset = 0
        while true {
            upload.offset = UInt64(offset)
            upload.content = try await Self.blocking { [offset] () throws(DqliteError) in try source.piece(at: offset) }
            offset += upload.content.count
            progress(offset, source.size)
            let isLast = offset == source.size
            do throws(DqliteError) {
                let options = DqliteCallOptions(timeout: isLast ? timeout : .seconds(60))
                let response = try await self.ask(UploadRequest(piece: upload), options)
                if isLast { return response.rebuiltIndexes }
            } catch {
                if error.code == .cancelled || error.code == .deadlineExceeded {
                    return try await self.cancel(upload, isComplete: isLast, because: error)
                }
                guard isLast else { throw error.with(outcome: .notCommitted) }
                throw error.server == nil ? error.with(outcome: .unknown) : error
            }
        }
    }

    /// Asks the node to give up an import, and throws `error` unless it is too late for that.
    private func cancel(_ upload: Upload, isComplete: Bool, because error: DqliteError) async throws(DqliteError)
        -> [String]
    {
        let request = UploadRequest(piece: Upload(name: upload.name, fileID: upload.fileID, cancels: true))
        // This task is canceled, so it could send nothing.
        let result = await Task { try await self.ask(request, .init(timeout: .seconds(600))) }.result
        guard case .failure(let failure) = result else { return (try? result.get())?.rebuiltIndexes ?? [] }
        let server = (failure as? DqliteError)?.server
        let isKnown = server?.extendedResultCode == FailureCode.interrupted
        throw error.with(outcome: isKnown || !isComplete ? .notCommitted : .unknown)
    }

    private static func blocking<Value: Sendable>(
        _ body: @escaping @Sendable () throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        do {
            return try await NIOThreadPool.singleton.runIfActive { try body() }
        } catch {
            throw error as? DqliteError ?? DqliteError(.cancelled, underlyingError: error)
        }
    }
}

/// A SQLite file that is read without SQLite. It must therefore be complete, and must not change.
private final class ImportedFile: Sendable {
    private static let pieceSize = 1 << 20

    let size: Int
    private let path: String
    private let file: OpenFile
    private let status: FileStatus

    init(_ path: String) throws(DqliteError) {
        if let obstacle = Files.obstacle(toImporting: path) { throw Self.failure(path, obstacle) }
        do {
            self.file = try OpenFile(path, .noWait)
            self.status = try FileStatus(of: self.file)
        } catch {
            throw Self.failure(path, error.reason)
        }
        self.path = path
        self.size = self.status.size
        guard self.status.kind == .regular else { throw Self.failure(path, "it is not a regular file") }
        guard try self.read(0..<min(16, self.size)).elementsEqual("SQLite format 3\0".utf8) else {
            throw Self.failure(path, self.size == 0 ? "the file is empty" : "it is not a SQLite database")
        }
        try self.checkIsAtRest()
    }

    func piece(at offset: Int) throws(DqliteError) -> [UInt8] {
        let bytes = try self.read(offset..<min(offset + Self.pieceSize, self.size))
        if offset + bytes.count == self.size { try self.checkIsAtRest() }
        return bytes
    }

    private func read(_ range: Range<Int>) throws(DqliteError) -> [UInt8] {
        let bytes: [UInt8]
        do { bytes = try self.file.bytes(range) } catch { throw Self.failure(self.path, error.reason) }
        guard bytes.count == range.count else { throw Self.failure(self.path, "it has become shorter") }
        return bytes
    }

    private func checkIsAtRest() throws(DqliteError) {
        // SQLite keeps these files next to the target of a symbolic link.
        let base = (try? Files.resolved(self.path)) ?? self.path
        let isInUse = ["-wal", "-journal"].contains { suffix in
            // A journal that begins with zeros is not in use.
            do throws(FileError) { return try OpenFile(base + suffix, .noWait).bytes(0..<1).first ?? 0 != 0 } catch {
                return error.isDenied
            }
        }
        guard isInUse || (try? FileStatus(of: self.file).version) != self.status.version else { return }
        throw Self.failure(
            self.path,
            "it is in use, or has changes in its WAL or journal; in sqlite3, run \"VACUUM INTO 'copy.db'\", and import "
                + "the copy")
    }

    private static func failure(_ path: String, _ reason: String) -> DqliteError {
        DqliteError(.invalidConfiguration, reason: "cannot import \(path): \(reason)")
    }
}
