import DqliteEngine
import DqliteFiles

/// A backup that appears at its path only when it is complete and has passed SQLite's integrity check.
///
/// Until then, its name ends with `.partial`. The synchronous methods block on disk I/O.
package final class PartialFile: Sendable {
    private let path: String
    private let file: OpenFile
    /// On an SMB share, a lock on the file itself would keep SQLite from reading it.
    private let lock: OpenFile

    /// Creates the file. Replaces an incomplete one that a crash has left behind.
    ///
    /// - Throws: ``DqliteNodeError/Code/backup``, also if the same file is already being written.
    package init(_ path: String) throws(DqliteNodeError) {
        guard !path.isEmpty else { throw DqliteNodeError(.backup, "the path of the backup is empty") }
        let temporaryPath = path + ".partial"
        try Self.checkCanReplace(path)
        try Self.checkIsNoOtherFile(path)
        try Self.checkCanReplace(temporaryPath)
        let lock = try Self.writing(path) { () throws(FileError) in try OpenFile(path + ".writing", [.create, .noLink])
        }
        // Another writer may have deleted the file since it was opened.
        guard lock.lockIfPossible(), lock.isAt(lock.path) else {
            throw DqliteNodeError(.backup, "another backup is being written to \(path)")
        }
        do throws(DqliteNodeError) {
            self.file = try Self.writing(path) { () throws(FileError) in
                let file = try OpenFile(temporaryPath, [.create, .noLink])
                try file.resize(to: 0)
                return file
            }
        } catch {
            try? Files.remove(lock.path)
            throw error
        }
        self.path = path
        self.lock = lock
    }

    /// Deletes the file if it is incomplete. Call this in any case.
    package func discard() {
        for file in [self.file, self.lock] where file.isAt(file.path) { try? Files.remove(file.path) }
    }

    /// Throws an error if a file of `size` bytes would fill the disk.
    ///
    /// - Returns: The reservation for the file, if it is on the disk of the ledger.
    func reserve(_ size: Int, in space: SpaceLedger?) throws(DqliteNodeError) -> SpaceLedger.Reservation? {
        if let space, space.covers(self.file) {
            do {
                return try space.reserve(size, leaving: SpaceLedger.marginOfCopies)
            } catch {
                throw DqliteNodeError(.backup, "cannot write \(self.path): " + error.text(for: "it", on: "the disk"))
            }
        }
        guard let free = DiskSpace(of: self.file)?.free, free < size + SpaceLedger.marginOfCopies else {
            return nil
        }
        throw DqliteNodeError(
            .backup, "cannot write \(self.path): it needs \(size) bytes, but the disk has only \(free) free bytes")
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DqliteNodeError) {
        try Self.writing(self.path) { () throws(FileError) in try self.file.write(bytes, at: offset) }
    }

    /// Erases the free pages, checks the content, makes it durable, and moves the file to its path, where it replaces
    /// an older database.
    ///
    /// - Parameters:
    ///   - definitions: Those with which the indexes were built, as far as they are at hand.
    ///   - recorded: The titles of the definitions in the database's record, or `nil` if it is not known.
    /// - Returns: A warning if this program's SQLite reads the file differently than its author.
    /// - Throws: ``DqliteNodeError``, or `CancellationError` if the task is canceled.
    @discardableResult
    package func finish(with definitions: LoadedDefinitions = .none, recorded: Set<String>? = nil) async throws
        -> String?
    {
        try await self.finish(checkingWith: try await blocking { try definitions.get() }, recorded: recorded)
    }

    @discardableResult
    func finish(checkingWith definitions: Definitions, recorded: Set<String>? = nil) async throws -> String? {
        try await interruptible { interruption in
            // A continuous backup has the exact pages, and so has the dump of a node with release 0.9.0.
            try Self.writing(self.path) { () throws(FileError) in try FreePages.erase(in: self.file) }
            let difference: String?
            do throws(EngineError) {
                difference = try PlainDatabase.check(
                    self.file.path, interruption: interruption, definitions: definitions
                ) { recorded?.contains($0.description) ?? true }
            } catch {
                throw DqliteNodeError(
                    .backup, "the copy has failed its check, so \(self.path) was not written: \(error.message)")
            }
            try Self.writing(self.path) { () throws(FileError) in try self.file.sync() }
            try Self.checkCanReplace(self.path)
            if interruption.isRequested { throw CancellationError() }
            do throws(FileError) {
                try Files.rename(self.file.path, to: self.path)
                try Files.syncDirectory(Files.parent(of: self.path))
            } catch {
                throw DqliteNodeError(.backup, error.description)
            }
            return difference.map { "in \(self.path), \($0)" }
        }
    }

    /// Throws an error if a path is in the data directory of a node, which would take the file for damage.
    package static func checkIsOutsideOfData(_ path: String) throws(DqliteNodeError) {
        guard let directory = Files.dataDirectory(enclosing: path) else { return }
        throw DqliteNodeError(
            .backup,
            "cannot write \(path): it is in the data directory \(directory); write it elsewhere, and use "
                + "\"dqlite import\" to put it into a cluster")
    }

    /// Throws an error if a file has content, but is no SQLite database.
    private static func checkIsNoOtherFile(_ path: String) throws(DqliteNodeError) {
        let magic = Array("SQLite format 3\0".utf8)
        let start = try Self.writing(path) { () throws(FileError) in
            try OpenFile.existing(path, [.noLink, .noWait])?.bytes(magic.indices)
        }
        guard let start, !start.isEmpty, start != magic else { return }
        throw DqliteNodeError(
            .backup, "cannot write \(path): the file exists, and is no SQLite database; remove it, or use another path")
    }

    /// Throws an error if a new file at a path would destroy something else than a file, or if SQLite would combine it
    /// with the changes of an older database.
    private static func checkCanReplace(_ path: String) throws(DqliteNodeError) {
        if let status = try? FileStatus(of: path, followsLink: false), status.kind != .regular {
            let kind =
                switch status.kind {
                case .symbolicLink: "a symbolic link"
                case .directory: "a directory"
                default: "a pipe, a socket, or a device"
                }
            throw DqliteNodeError(.backup, "cannot write \(path): it is \(kind); use the path of a regular file")
        }
        // A program that only reads a backup leaves an empty WAL.
        for other in [path + "-wal", path + "-journal"] where Files.size(of: other) ?? 0 > 0 {
            throw DqliteNodeError(
                .backup,
                "cannot write \(path): SQLite would apply \(other) to it, which belongs to an older database; use "
                    + "another path, or move that file away together with its database")
        }
    }

    private static func writing<Value>(_ path: String, _ body: () throws(FileError) -> Value) throws(DqliteNodeError)
        -> Value
    {
        do { return try body() } catch { throw DqliteNodeError(.backup, "cannot write \(path): \(error.reason)") }
    }
}
