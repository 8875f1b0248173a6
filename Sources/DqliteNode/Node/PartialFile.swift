import DqliteEngine

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A backup that appears at its path only when it is complete and has passed SQLite's integrity check.
///
/// Until then, its name ends with `.partial`. The synchronous methods block on disk I/O.
package final class PartialFile: Sendable {
    private let path: String
    private let temporaryPath: String
    private let descriptor: CInt

    /// Creates the file. Replaces an incomplete one that a crash has left behind.
    ///
    /// - Throws: ``DqliteNodeError/Code/backup``, also if the same file is already being written.
    package init(_ path: String) throws(DqliteNodeError) {
        guard !path.isEmpty else { throw DqliteNodeError(.backup, "the path of the backup is empty") }
        let temporaryPath = path + ".partial"
        try Self.checkCanReplace(path)
        try Self.checkIsNoOtherFile(path)
        try Self.checkCanReplace(temporaryPath)
        let descriptor = open(temporaryPath, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw Self.failure(path) }
        do throws(DqliteNodeError) {
            // Another writer may have renamed or deleted the file after `open`.
            guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK,
                Self.isFile(descriptor, at: temporaryPath)
            else { throw DqliteNodeError(.backup, "another backup is being written to \(path)") }
            guard ftruncate(descriptor, 0) == 0 else { throw Self.failure(path) }
        } catch {
            close(descriptor)
            throw error
        }
        self.path = path
        self.temporaryPath = temporaryPath
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }

    /// Deletes the file if it is incomplete. Call this in any case.
    package func discard() { if Self.isFile(self.descriptor, at: self.temporaryPath) { unlink(self.temporaryPath) } }

    /// Throws an error if a file of `size` bytes would fill the disk.
    ///
    /// - Returns: The reservation for the file, if it is on the disk of the ledger.
    func reserve(_ size: Int, in space: SpaceLedger?) throws(DqliteNodeError) -> SpaceLedger.Reservation? {
        if let space, space.covers(self.descriptor) {
            do {
                return try space.reserve(size, leaving: SpaceLedger.marginOfCopies)
            } catch {
                throw DqliteNodeError(.backup, "cannot write \(self.path): " + error.text(for: "it", on: "the disk"))
            }
        }
        guard let free = DiskSpace(of: self.descriptor)?.free, free < size + SpaceLedger.marginOfCopies else {
            return nil
        }
        throw DqliteNodeError(
            .backup, "cannot write \(self.path): it needs \(size) bytes, but the disk has only \(free) free bytes")
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DqliteNodeError) {
        try Self.perform { () throws(SnapshotError) in
            try SnapshotFiles.write(bytes, to: self.descriptor, at: offset, path: self.path)
        }
    }

    /// Checks the content, makes it durable, and moves the file to its path, where it replaces an older database.
    ///
    /// - Parameters:
    ///   - definitions: Those with which the indexes were built, as far as they are at hand.
    ///   - recorded: The titles of the definitions in the database's record, or `nil` if it is not known.
    /// - Throws: ``DqliteNodeError``, or `CancellationError` if the task is canceled.
    package func finish(with definitions: LoadedDefinitions = .none, recorded: Set<String>? = nil) async throws {
        try await self.finish(checkingWith: try await DqliteNode.blocking { try definitions.get() }, recorded: recorded)
    }

    func finish(checkingWith definitions: Definitions, recorded: Set<String>? = nil) async throws {
        try await DqliteNode.interruptible { interruption in
            do throws(EngineError) {
                try PlainDatabase.check(
                    self.temporaryPath, interruption: interruption, definitions: definitions
                ) { recorded?.contains($0.description) ?? true }
            } catch {
                throw DqliteNodeError(
                    .backup, "the copy has failed its check, so \(self.path) was not written: \(error.message)")
            }
            try Self.perform { () throws(SnapshotError) in try SnapshotFiles.sync(self.descriptor, path: self.path) }
            try Self.checkCanReplace(self.path)
            if interruption.isRequested { throw CancellationError() }
            try Self.perform { () throws(SnapshotError) in
                try SnapshotFiles.rename(self.temporaryPath, to: self.path)
                let parent = self.path.lastIndex(of: "/").map { String(self.path[...$0]) } ?? "."
                try SnapshotFiles.syncDirectory(parent)
            }
        }
    }

    /// Throws an error if a path is in the data directory of a node, which would take the file for damage.
    package static func checkIsOutsideOfData(_ path: String) throws(DqliteNodeError) {
        guard let directory = DataDirectory.enclosing(path) else { return }
        throw DqliteNodeError(
            .backup,
            "cannot write \(path): it is in the data directory \(directory); write it elsewhere, and use "
                + "\"dqlite import\" to put it into a cluster")
    }

    /// Throws an error if a file has content, but is no SQLite database.
    private static func checkIsNoOtherFile(_ path: String) throws(DqliteNodeError) {
        let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return }
        guard descriptor >= 0 else { throw Self.failure(path) }
        defer { close(descriptor) }
        let magic = Array("SQLite format 3\0".utf8)
        var start = [UInt8](repeating: 0, count: magic.count)
        guard pread(descriptor, &start, magic.count, 0) != 0, start != magic else { return }
        throw DqliteNodeError(
            .backup, "cannot write \(path): the file exists, and is no SQLite database; remove it, or use another path")
    }

    /// Throws an error if a new file at a path would destroy something else than a file, or if SQLite would combine it
    /// with the changes of an older database.
    private static func checkCanReplace(_ path: String) throws(DqliteNodeError) {
        var status = stat()
        if lstat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
            let kind =
                switch status.st_mode & S_IFMT {
                case S_IFLNK: "a symbolic link"
                case S_IFDIR: "a directory"
                default: "a pipe, a socket, or a device"
                }
            throw DqliteNodeError(.backup, "cannot write \(path): it is \(kind); use the path of a regular file")
        }
        // A program that only reads a backup leaves an empty WAL.
        for other in [path + "-wal", path + "-journal"] where PlainDatabase.size(ofFile: other) ?? 0 > 0 {
            throw DqliteNodeError(
                .backup,
                "cannot write \(path): SQLite would apply \(other) to it, which belongs to an older database; use "
                    + "another path, or move that file away together with its database")
        }
    }

    private static func perform(_ body: () throws(SnapshotError) -> Void) throws(DqliteNodeError) {
        do throws(SnapshotError) { try body() } catch { throw DqliteNodeError(.backup, error.message) }
    }

    private static func failure(_ path: String) -> DqliteNodeError {
        DqliteNodeError(.backup, "cannot write \(path): \(lastSystemError())")
    }

    /// Whether the file of a descriptor still has this path.
    private static func isFile(_ descriptor: CInt, at path: String) -> Bool {
        var (own, current) = (stat(), stat())
        return fstat(descriptor, &own) == 0 && lstat(path, &current) == 0 && own.st_ino == current.st_ino
            && own.st_dev == current.st_dev
    }
}

extension DqliteNode {
    /// Runs a blocking closure on another thread, and interrupts its statements if the task is canceled.
    static func interruptible<Value: Sendable>(
        _ body: @escaping @Sendable (PlainDatabase.Interruption) throws -> Value
    ) async throws -> Value {
        let interruption = PlainDatabase.Interruption()
        return try await withTaskCancellationHandler {
            do {
                return try await Self.blocking { try body(interruption) }
            } catch {
                if interruption.isRequested { throw CancellationError() }
                throw error
            }
        } onCancel: {
            interruption.request()
        }
    }
}
