import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteRaft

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
        try Files.ensureDirectory(directory.fetched)
        try Files.makeDirectory(path)
        (self.key, self.directory, self.folder) = (key, directory, try DataDirectory(reading: path))
    }

    private var received: String { self.folder.installing + SnapshotInstallation.files }
    /// The path of the file until it is verified.
    var path: String { "\(self.received)/\(self.key)" }

    /// Creates the file of an empty database, instead of receiving one.
    func createBlank() throws(FileError) {
        for path in [self.folder.installing, self.received] { try Files.ensureDirectory(path) }
        try Files.create(self.path, with: DatabaseFile.blankPage)
        try Files.syncDirectory(self.received)
    }

    /// Durably marks the file as verified, and then saves its record.
    func commit(_ progress: CheckpointProgress, in log: Log) throws {
        try Files.rename(self.received, to: "\(self.folder.path)/\(progress.folderName)")
        for path in [self.folder.path, self.directory.fetched, self.directory.path] {
            try Files.syncDirectory(path)
        }
        try log.saveCheckpoint(of: self.key.name, progress)
    }

    /// Replaces the old file, after ``commit(_:in:)``.
    func install(_ progress: CheckpointProgress) throws(FileError) {
        try self.directory.install(self.key.name, from: "\(self.folder.path)/\(progress.folderName)")
    }

    /// Removes what is left of the attempt. If that fails, the next start does it.
    func discard() { try? Files.removeTree(self.folder.path) }
}

extension CheckpointProgress {
    fileprivate var folderName: String { "\(self.done)-\(self.intent)-\(self.digest)" }
}

extension DataDirectory {
    /// The path of the databases that are being fetched.
    var fetched: String { self.path + "/fetched" }

    /// Finishes the replacements of databases that the log has recorded, and removes all other fetched files. Call this
    /// before opening the databases.
    func finishFetches(recordedIn log: Log) throws(FileError) {
        guard try Files.exists(self.fetched) else { return }
        let checkpoints = log.status.checkpoints
        func names(in path: String) -> [String] { (try? Files.names(in: path)) ?? [] }
        for attempt in names(in: self.fetched).map({ "\(self.fetched)/\($0)" }) {
            for folder in names(in: attempt) {
                for name in names(in: "\(attempt)/\(folder)") where checkpoints[DatabaseKey(name)]?.folderName == folder
                {
                    try self.install(name, from: "\(attempt)/\(folder)")
                }
            }
        }
        // Files that cannot be removed must not prevent the start.
        try? Files.removeTree(self.fetched)
    }

    fileprivate func install(_ name: String, from folder: String) throws(FileError) {
        let target = "\(self.databases)/\(name)"
        try? Files.remove("\(self.checksums)/\(name)")
        // The damage may be that the folder is missing, or that a folder has taken the place of the file.
        if try Files.ensureDirectory(self.databases) { try Files.syncDirectory(self.path) }
        Files.removeIfEmpty(target)
        try Files.rename("\(folder)/\(name)", to: target)
        try Files.syncDirectory(self.databases)
        try Files.syncDirectory(folder)
    }

    /// Moves the file of a database that differs from the other copies into a new folder, and returns its path, or
    /// `nil` if there is no file.
    func keepDiffering(_ key: DatabaseKey) throws(FileError) -> String? {
        guard try Files.exists("\(self.databases)/\(key)") else { return nil }
        let folder = try self.unusedFolderForOldFiles()
        // Another repair may choose the same folder at the same time.
        for path in [folder, folder + "/databases"] { try Files.ensureDirectory(path) }
        for path in [folder, self.path] { try Files.syncDirectory(path) }
        try Files.rename("\(self.databases)/\(key)", to: "\(folder)/databases/\(key)")
        try Files.syncDirectory(folder + "/databases")
        return "\(folder)/databases/\(key)"
    }
}
