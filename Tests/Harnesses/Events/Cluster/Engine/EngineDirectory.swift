import DqliteNode
import Foundation

/// A real directory for received snapshots, and for the engine's files. While a simulated process runs, the latter have
/// the same contents as the simulated disk.
final class EngineDirectory {
    let path: String

    init() { self.path = "\(Self.parent)/\(Self.prefix)\(getpid())-\(UUID().uuidString)" }

    private static let prefix = "dqlite-simulation-"

    /// The parent directory, which is in memory if the system has `/dev/shm`. The first access removes the directories
    /// of killed processes.
    private static let parent: String = {
        let memory = "/dev/shm"
        let files = FileManager.default
        // Above the simulated system, all processes with one seed have the same ID and the same UUIDs.
        guard getenv("SIMULATED_SEED") == nil, files.isWritableFile(atPath: memory) else {
            return files.temporaryDirectory.path
        }
        for name in (try? files.contentsOfDirectory(atPath: memory)) ?? [] where name.hasPrefix(EngineDirectory.prefix)
        {
            guard
                let process = name.dropFirst(EngineDirectory.prefix.count).split(separator: "-").first
                    .flatMap({ Int32($0) }),
                kill(process, 0) != 0, errno == ESRCH
            else { continue }
            try? files.removeItem(atPath: "\(memory)/\(name)")
        }
        return memory
    }()

    /// Returns the directory for a process that starts. It has no lock, whose descriptor could outlive the run.
    func makeDataDirectory() throws -> DataDirectory {
        mkdir(self.path, 0o700)
        return try DataDirectory(reading: self.path)
    }

    var isInstalling: Bool { access(self.path + "/installing", F_OK) == 0 }
    func loseInstallation() { try? FileManager.default.removeItem(atPath: self.path + "/installing") }

    /// The contents of the database files.
    var files: [String: [UInt8]] {
        DatabaseFiles.databases.reduce(into: [:]) { $0[$1] = self.content(of: self.database($1)) }
    }

    var databases: String { self.path + "/databases" }
    var checksumDirectory: String { self.path + "/checksums" }
    func database(_ name: String) -> String { "\(self.databases)/\(name)" }
    /// Returns the file in which the engine caches checksums. The simulated disk has no copy, because it is never
    /// synced.
    func checksums(_ name: String) -> String { "\(self.checksumDirectory)/\(name)" }

    func content(of file: String) -> [UInt8]? { FileManager.default.contents(atPath: file).map { Array($0) } }

    /// Returns the database whose file is open as `descriptor`, or `nil` if the file has lost its name.
    func name(of descriptor: CInt) -> String? {
        var (open, named) = (stat(), stat())
        guard fstat(descriptor, &open) == 0 else { return nil }
        return DatabaseFiles.databases.first { stat(self.database($0), &named) == 0 && named.st_ino == open.st_ino }
    }

    /// Writes the contents of the simulated disk to the files before an engine opens them.
    func write(_ files: DatabaseFiles) throws {
        try? FileManager.default.removeItem(atPath: self.databases)
        try FileManager.default.createDirectory(atPath: self.databases, withIntermediateDirectories: true)
        for name in DatabaseFiles.databases { self.overwrite(self.database(name), with: try files.content(of: name)) }
    }

    func removeFiles() { try? FileManager.default.removeItem(atPath: self.path) }

    /// Changes a file in place, so that a running engine sees the change, or removes it if `content` is `nil`.
    func overwrite(_ file: String, with content: [UInt8]?) {
        guard let content else {
            try? FileManager.default.removeItem(atPath: file)
            return
        }
        let descriptor = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        _ = pwrite(descriptor, content, content.count, 0)
        close(descriptor)
    }

    /// Replaces a file with a directory. Permissions would not stop a simulation that runs as root.
    func makeUnreadable(_ file: String) {
        self.overwrite(file, with: nil)
        mkdir(file, 0o700)
    }
}
