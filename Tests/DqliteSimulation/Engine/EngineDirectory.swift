import Foundation

/// A real directory for the engine's file. While a simulated process runs, the file has the same contents as the
/// simulated disk.
final class EngineDirectory {
    let path: String

    init() { self.path = "\(Self.parent)/\(Self.prefix)\(getpid())-\(UUID().uuidString)" }

    private static let prefix = "dqlite-simulation-"

    /// The parent directory, which is in memory if the system has `/dev/shm`. The first access removes the directories
    /// of killed processes.
    private static let parent: String = {
        let memory = "/dev/shm"
        let files = FileManager.default
        guard files.isWritableFile(atPath: memory) else { return files.temporaryDirectory.path }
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

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    var databases: String { self.path + "/databases" }
    var checksumDirectory: String { self.path + "/checksums" }
    var database: String { "\(self.databases)/\(DatabaseFiles.database)" }
    /// The file in which the engine caches checksums. The simulated disk has no copy, because it is never synced.
    var checksums: String { "\(self.checksumDirectory)/\(DatabaseFiles.database)" }

    var checksumContent: [UInt8]? { FileManager.default.contents(atPath: self.checksums).map { Array($0) } }

    /// Writes the contents of the simulated disk to the file before a process starts.
    ///
    /// - Parameter content: The contents. If they are `nil` or empty, the file is removed.
    func write(_ content: [UInt8]?) throws {
        try FileManager.default.createDirectory(atPath: self.databases, withIntermediateDirectories: true)
        try? FileManager.default.removeItem(atPath: self.database)
        if let content, !content.isEmpty { try Data(content).write(to: URL(filePath: self.database)) }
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
