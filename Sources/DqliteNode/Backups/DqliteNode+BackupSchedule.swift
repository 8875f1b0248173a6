import DqliteEngine
import DqliteFiles
import DqliteRaft
import Logging
import Synchronization

extension DqliteNode {
    /// The time since the end of the newest scheduled backup, or `nil` if there is none. In a shared directory, the
    /// backups of the other members count too.
    var lastBackupAge: Duration? { self.backupTimer.withLock { $0?.age(now: .now) } }

    /// The reason why this node has failed to save a backup, or `nil` if there is a newer backup or was no failure.
    var lastBackupError: String? {
        guard let (reason, time) = self.backupFailure.withLock({ $0 }) else { return nil }
        return self.lastBackupAge.map { $0 < .now - time } == true ? nil : reason
    }

    /// Saves all databases whenever a backup is due. Runs until the task is canceled.
    func backUpRegularly(_ member: Member) async throws {
        let settings = self.configuration.backups
        guard let directory = settings.directory else { return }
        self.backupTimer.withLock { $0 = $0 ?? BackupTimer(interval: settings.interval) }
        while true {
            try await member.state.wait(until: { $0.view.configuration.cluster != nil })
            guard let cluster = member.state.current.view.configuration.cluster else { continue }
            let folder = BackupFolder(directory: directory, cluster: cluster.description, node: member.id.rawValue)
            do {
                try await self.backUpIfDue(in: folder, member)
            } catch {
                try Task.checkCancellation()
                self.backupTimer.withLock { $0?.failed(now: .now) }
                self.backupFailure.withLock { $0 = (Self.message(of: error), .now) }
                self.logger.error(
                    "Cannot save a backup; retrying later",
                    metadata: ["file.path": "\(folder.path)", "error": "\(Self.message(of: error))"])
            }
            // If a backup is still due, another node is making it, or there is nothing to save yet.
            let remaining = self.timeUntilBackup
            try await Task.sleep(for: min(remaining > .zero ? remaining : settings.interval, BackupTimer.period))
        }
    }

    private var timeUntilBackup: Duration { self.backupTimer.withLock { $0?.remaining(now: .now) } ?? .zero }

    static func message(of error: any Error) -> String {
        ((error as? EngineError)?.message ?? "\(error)").printable
    }

    /// Looks for a new backup in the folder. Returns `true` if the next one is due.
    private func isBackupDue(in folder: BackupFolder) async throws -> Bool {
        let newest = try await Self.blocking { try folder.backups().last }
        self.backupTimer.withLock { $0?.found(newest, now: .now, systemTime: BackupName.systemTime) }
        return self.timeUntilBackup == .zero
    }

    private func backUpIfDue(in folder: BackupFolder, _ member: Member) async throws {
        // A spare has no data.
        guard try await self.isBackupDue(in: folder), member.isMember,
            member.driver.view.configuration[member.id]?.role != .spare, let node = self.clients.withLock({ $0 })
        else { return }
        // A lagging node might not know all databases, and must not keep the lock from the others while it waits.
        try await node.cluster.waitUntilCurrent(atMost: Self.leaderTimeout, retries: true)
        guard let lock = try await Self.blocking({ try folder.lock() }) else { return }
        defer { lock.unlock() }
        guard try await self.isBackupDue(in: folder) else { return }
        let databases = try await self.saveDatabases(of: node, in: folder)
        // Empty backups would replace the ones that have data.
        guard !databases.isEmpty else { return }

        let name = BackupName(number: self.backupTimer.withLock { $0?.nextNumber } ?? 1, time: BackupName.systemTime)
        try await Self.blocking { try folder.finish(as: name, databases: databases) }
        self.backupTimer.withLock { $0?.succeeded(number: name.number, now: .now) }
        do {
            try await Self.blocking { try folder.prune(keeping: self.configuration.backups.count) }
        } catch {
            try Task.checkCancellation()
            self.logger.warning("Cannot delete an old backup", metadata: ["error": "\(Self.message(of: error))"])
        }
        self.logger.notice(
            "Saved a backup", metadata: ["file.path": "\(folder.path)/\(name)", "databases": "\(databases.count)"])
    }

    /// Saves all databases, and returns their names. If one of them fails, it saves the others before it throws.
    private func saveDatabases(of node: NodeState, in folder: BackupFolder) async throws -> [String] {
        let names = try node.storage.databaseNames()
        if !names.isEmpty { try await Self.blocking { try folder.begin() } }
        var saved: [String] = []
        var failures: [String] = []
        for name in names {
            do {
                // A name can itself look like a URI.
                try await self.backup(
                    database: "file:" + name.percentEncoded,
                    to: folder.incomplete + "/" + BackupFolder.fileName(of: name))
                saved.append(name)
            } catch {
                try Task.checkCancellation()
                // Without a leader, each of the remaining databases would fail only after a long wait.
                try await node.cluster.waitUntilCurrent(atMost: Self.leaderTimeout, retries: true)
                let exists = try node.storage.databaseNames().contains { DatabaseKey($0) == DatabaseKey(name) }
                if exists { failures.append("\(name.debugDescription): \(Self.message(of: error))") }
            }
        }
        guard let first = failures.first else { return saved }
        throw DqliteNodeError(
            .backup, "cannot save \(failures.count) of \(counted(names.count, "database")), such as \(first)")
    }
}
