import DqliteEngine
import DqliteFiles
import DqliteRaft
import Logging
import Synchronization

/// Saves all databases whenever a backup is due. It outlives the member, which a repair replaces.
final class BackupSchedule: Sendable {
    private let settings: DqliteNodeConfiguration.Backups
    private let logger: Logger
    private let timer: Mutex<BackupTimer>

    init(_ settings: DqliteNodeConfiguration.Backups, logger: Logger) {
        self.settings = settings
        self.logger = logger
        self.timer = Mutex(BackupTimer(interval: settings.interval))
    }

    /// The time since the end of the newest backup, or `nil` if there is none. In a shared directory, the backups of
    /// the other members count too.
    var lastAge: Duration? { self.timer.withLock { $0.age(now: .now) } }

    /// The reason why this node has failed to save a backup, or `nil` if there is a newer backup or was no failure.
    var lastError: String? { self.timer.withLock { $0.error } }

    func failed(because reason: String) { self.timer.withLock { $0.failed(reason, now: .now) } }

    /// Runs until the task is canceled.
    func run(as member: Membership, with saver: DatabaseSaver) async throws {
        guard let directory = self.settings.directory else { return }
        while true {
            try await member.state.wait(until: { $0.view.configuration.cluster != nil })
            guard let cluster = member.state.current.view.configuration.cluster else { continue }
            let folder = BackupFolder(directory: directory, cluster: cluster.description, node: member.id.rawValue)
            do {
                try await self.backUpIfDue(in: folder, member, saver)
            } catch {
                try Task.checkCancellation()
                self.failed(because: error.printableMessage)
                self.logger.error(
                    "Cannot save a backup; retrying later",
                    metadata: ["file.path": "\(folder.path)", "error": "\(error.printableMessage)"])
            }
            // If a backup is still due, another node is making it, or there is nothing to save yet.
            let remaining = self.timeUntilBackup
            try await Task.sleep(for: min(remaining > .zero ? remaining : self.settings.interval, BackupTimer.period))
        }
    }

    private var timeUntilBackup: Duration { self.timer.withLock { $0.remaining(now: .now) } }

    /// Looks for a new backup in the folder. Returns `true` if the next one is due.
    private func isBackupDue(in folder: BackupFolder) async throws -> Bool {
        let newest = try await blocking { try folder.backups().last }
        self.timer.withLock { $0.found(newest, now: .now, systemTime: BackupName.systemTime) }
        return self.timeUntilBackup == .zero
    }

    private func backUpIfDue(in folder: BackupFolder, _ member: Membership, _ saver: DatabaseSaver) async throws {
        // A spare has no data.
        guard try await self.isBackupDue(in: folder), member.isMember,
            member.driver.view.configuration[member.id]?.role != .spare
        else { return }
        // A lagging node might not know all databases, and must not keep the lock from the others while it waits.
        try await member.driver.catchUp()
        guard let lock = try await blocking({ try folder.lock() }) else { return }
        defer { lock.unlock() }
        guard try await self.isBackupDue(in: folder) else { return }
        let databases = try await self.saveDatabases(with: saver, in: folder)
        // Empty backups would replace the ones that have data.
        guard !databases.isEmpty else { return }

        let name = BackupName(number: self.timer.withLock { $0.nextNumber }, time: BackupName.systemTime)
        try await blocking { try folder.finish(as: name, databases: databases) }
        self.timer.withLock { $0.succeeded(number: name.number, now: .now) }
        do {
            try await blocking { try folder.prune(keeping: self.settings.count) }
        } catch {
            try Task.checkCancellation()
            self.logger.warning("Cannot delete an old backup", metadata: ["error": "\(error.printableMessage)"])
        }
        self.logger.notice(
            "Saved a backup", metadata: ["file.path": "\(folder.path)/\(name)", "databases": "\(databases.count)"])
    }

    /// Saves all databases, and returns their names. If one of them fails, it saves the others before it throws.
    private func saveDatabases(with saver: DatabaseSaver, in folder: BackupFolder) async throws -> [String] {
        let names = try saver.storage.databaseNames()
        if !names.isEmpty { try await blocking { try folder.begin() } }
        var saved: [String] = []
        var failures: [String] = []
        for name in names {
            do {
                // A name can itself look like a URI.
                try await saver.save(
                    database: "file:" + name.percentEncoded,
                    to: folder.incomplete + "/" + BackupFolder.fileName(of: name))
                saved.append(name)
            } catch {
                try Task.checkCancellation()
                // Without a leader, each of the remaining databases would fail only after a long wait.
                try await saver.cluster.catchUp()
                let exists = try saver.storage.hasDatabase(name)
                if exists { failures.append("\(name.debugDescription): \(error.printableMessage)") }
            }
        }
        guard let first = failures.first else { return saved }
        throw DqliteNodeError(
            .backup, "cannot save \(failures.count) of \(counted(names.count, "database")), such as \(first)")
    }
}
