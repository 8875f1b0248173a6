import DqliteEngine
import DqliteLog
import DqliteRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The file of one database on its way from another node into the folder `databases` (rule 45).
///
/// Once it is verified, it moves into a folder whose name is its checkpoint record. Saving that record in the log
/// commits the replacement, because a start moves every file into place whose folder matches the log. All methods
/// block on disk I/O.
struct FetchedFile: Sendable {
    let key: DatabaseKey
    /// The folder of this attempt, which receives a snapshot as a data directory does.
    let folder: DataDirectory
    private let directory: DataDirectory

    init(of key: DatabaseKey, in directory: DataDirectory) throws {
        let path = "\(directory.fetched)/\(UInt64.random(in: 0...UInt64.max))"
        mkdir(directory.fetched, 0o700)
        try SnapshotFiles.makeDirectory(path)
        (self.key, self.directory, self.folder) = (key, directory, try DataDirectory(reading: path))
    }

    private var received: String { self.folder.installing + SnapshotInstallation.files }
    /// The path of the file until it is verified.
    var path: String { "\(self.received)/\(self.key)" }

    /// Creates the file of an empty database, instead of receiving one.
    func createBlank() throws(SnapshotError) {
        for path in [self.folder.installing, self.received] { mkdir(path, 0o700) }
        let descriptor = try SnapshotFiles.create(self.path)
        defer { close(descriptor) }
        try SnapshotFiles.write(DatabaseFile.blankPage, to: descriptor, path: self.path)
        try SnapshotFiles.sync(descriptor, path: self.path)
        try SnapshotFiles.syncDirectory(self.received)
    }

    /// Durably marks the file as verified, and then saves its record.
    func commit(_ progress: CheckpointProgress, in log: Log) throws {
        try SnapshotFiles.rename(self.received, to: "\(self.folder.path)/\(progress.folderName)")
        for path in [self.folder.path, self.directory.fetched, self.directory.path] {
            try SnapshotFiles.syncDirectory(path)
        }
        try log.saveCheckpoint(of: self.key.name, progress)
    }

    /// Replaces the old file, after ``commit(_:in:)``.
    func install(_ progress: CheckpointProgress) throws(SnapshotError) {
        try self.directory.install(self.key.name, from: "\(self.folder.path)/\(progress.folderName)")
    }

    /// Removes what is left of the attempt. If that fails, the next start does it.
    func discard() { try? SnapshotFiles.removeTree(self.folder.path) }
}

extension CheckpointProgress {
    fileprivate var folderName: String { "\(self.done)-\(self.intent)-\(self.digest)" }
}

extension DataDirectory {
    /// The path of the databases that are being fetched.
    var fetched: String { self.path + "/fetched" }

    /// Finishes the replacements of databases that the log has recorded, and removes all other fetched files. Call this
    /// before opening the databases.
    func finishFetches(recordedIn log: Log) throws(SnapshotError) {
        guard try SnapshotFiles.exists(self.fetched) else { return }
        let checkpoints = log.status.checkpoints
        func names(in path: String) -> [String] { (try? SnapshotFiles.textNames(in: path)) ?? [] }
        for attempt in names(in: self.fetched).map({ "\(self.fetched)/\($0)" }) {
            for folder in names(in: attempt) {
                for name in names(in: "\(attempt)/\(folder)") where checkpoints[DatabaseKey(name)]?.folderName == folder
                {
                    try self.install(name, from: "\(attempt)/\(folder)")
                }
            }
        }
        // Files that cannot be removed must not prevent the start.
        try? SnapshotFiles.removeTree(self.fetched)
    }

    fileprivate func install(_ name: String, from folder: String) throws(SnapshotError) {
        let target = "\(self.databases)/\(name)"
        unlink("\(self.checksums)/\(name)")
        // The damage may be that the folder is missing, or that a folder has taken the place of the file.
        if mkdir(self.databases, 0o700) == 0 { try SnapshotFiles.syncDirectory(self.path) }
        rmdir(target)
        try SnapshotFiles.rename("\(folder)/\(name)", to: target)
        try SnapshotFiles.syncDirectory(self.databases)
        try SnapshotFiles.syncDirectory(folder)
    }

    /// Moves the file of a database that differs from the other copies into a new folder, and returns its path, or
    /// `nil` if there is no file.
    func keepDiffering(_ key: DatabaseKey) throws(SnapshotError) -> String? {
        guard try SnapshotFiles.exists("\(self.databases)/\(key)") else { return nil }
        let folder = try self.unusedFolderForOldFiles()
        // Another repair may choose the same folder at the same time.
        for path in [folder, folder + "/databases"] { mkdir(path, 0o700) }
        for path in [folder, self.path] { try SnapshotFiles.syncDirectory(path) }
        try SnapshotFiles.rename("\(self.databases)/\(key)", to: "\(folder)/databases/\(key)")
        try SnapshotFiles.syncDirectory(folder + "/databases")
        return "\(folder)/databases/\(key)"
    }
}
