import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging

/// Converts a data directory of format 1. The database files stay as they are.
///
/// 1. It copies the log to `log/converted`, and converts the configurations on the way. After a crash, it starts again.
/// 2. It replaces the identity. From then on, the copy counts.
/// 3. It renames the copy to `log/replacing`, converts the record of a pending snapshot, and deletes the old log.
/// 4. It renames the copy to `log/moving`, and moves its files to `log`.
///
/// After a crash in the last two steps, it continues there. The copy is inside `log`, because that directory may be on
/// a disk of its own.
struct Format1Conversion {
    let directory: DataDirectory
    /// Called before each change, so that tests can interrupt the conversion.
    var step: () throws -> Void = {}

    private var converted: String { self.directory.log + "/converted" }
    private var replacing: String { self.directory.log + "/replacing" }
    private var moving: String { self.directory.log + "/moving" }
    private var record: String { self.directory.installing + SnapshotInstallation.record }

    /// Whether the identity is converted, but the log is not in its place yet.
    var isInterrupted: Bool {
        get throws {
            try !self.directory.hasFormat1
                && [self.converted, self.replacing, self.moving].contains { try Files.exists($0) }
        }
    }

    /// Converts the directory if it has format 1, or finishes an interrupted conversion. Blocks on disk I/O.
    func run(_ configuration: LogConfiguration, logger: Logger) throws {
        guard try self.directory.hasFormat1 || self.isInterrupted else { return }
        do {
            if try self.directory.hasFormat1, let identity = try self.directory.identity() {
                // The old program restores its identity when it runs, even if a part of its log is already deleted.
                for copy in [self.replacing, self.moving] where try Files.exists(copy) {
                    throw DqliteNodeError.damage(
                        .dataDirectory, "an earlier version has run while a part of the log was in \(copy)")
                }
                logger.notice(
                    "Converting the data directory from format 1", metadata: ["file.path": "\(self.directory.path)"])
                if try Files.exists(self.directory.log) {
                    try self.copyLog(of: NodeID(identity.nodeID), configuration)
                }
                try self.step()
                try self.directory.replace(self.directory.identityPath, with: try identity.sealedBytes())
            }
            if try Files.exists(self.converted) {
                // An earlier process may have replaced the identity without syncing its name.
                try Files.syncDirectory(self.directory.path)
                try self.step()
                try Files.rename(self.converted, to: self.replacing)
            }
            if try Files.exists(self.replacing) { try self.removeOldLog() }
            if try Files.exists(self.moving) { try self.moveNewLog() }
        } catch {
            throw DqliteNodeError(.dataDirectory, "cannot convert \(self.directory.path) from format 1", error)
        }
    }

    private func copyLog(of node: NodeID, _ configuration: LogConfiguration) throws {
        try self.step()
        try Files.removeTree(self.converted)
        var configuration = configuration
        // The entries may come from a node with higher limits.
        configuration.maximumBatchSize = Int(UInt32.max)
        let old = try Log(directory: self.directory.log, configuration: configuration)
        defer { old.close() }
        do {
            try self.step()
            let new = try Log(directory: self.converted, configuration: configuration)
            defer { new.close() }
            let cluster = try self.cluster(of: node, old.status)
            try self.copy(old, to: new, cluster: cluster, batchSize: min(configuration.segmentSize / 4, 8 << 20))
        } catch {
            // If the disk is full, leave the space to the old log.
            try? Files.removeTree(self.converted)
            throw error
        }
    }

    /// A node that is the only member has to agree with nobody, so its cluster gets an ID of its own.
    private func cluster(of node: NodeID, _ log: Log.Status) throws -> ClusterID {
        let members = try log.configurations.last.map { try Format1.configuration($0.data).servers.map(\.id) }
        let isAlone = try members == [node] && !Files.exists(self.record)
        return isAlone ? Format1.cluster.recovered() : Format1.cluster
    }

    private func copy(_ old: Log, to new: Log, cluster: ClusterID, batchSize: Int) throws {
        let status = old.status
        try self.step()
        try new.save(old.hardState)
        if status.firstIndex.previous > .zero, let term = old.term(of: status.firstIndex.previous) {
            try self.step()
            try new.reset(to: status.firstIndex.previous, term: term)
        }
        for var stored in status.configurations where stored.index < status.firstIndex {
            stored.data = try Format1.configuration(stored.data, of: cluster).encoded()
            try self.step()
            try new.save(stored)
        }
        while new.lastIndex < status.lastIndex {
            var entries = try old.entries(in: new.lastIndex.next...status.lastIndex, maximumSize: batchSize)
            for position in entries.indices where entries[position].kind == .configuration {
                entries[position].data = try Format1.configuration(entries[position].data, of: cluster).encoded()
            }
            try self.step()
            try new.appendAndWait(entries)
        }
        for (database, progress) in status.checkpoints {
            try self.step()
            try new.saveCheckpoint(of: database.name, progress)
        }
    }

    private func removeOldLog() throws {
        try Files.syncDirectory(self.directory.log)
        if let bytes = try SnapshotInstallation.bytes(ofRecord: self.record),
            // The installation reports a damaged record.
            var record = try? InstallationRecord(sealed: bytes)
        {
            record.configuration = try Format1.configuration(record.configuration).encoded()
            try self.step()
            try self.directory.replace(self.record, with: try record.sealedBytes())
        }
        // Format 1 kept temporary copies for other nodes there.
        try Files.removeTree(self.directory.path + "/outgoing")
        for name in try Files.names(in: self.directory.log) where Self.isOfLog(name) {
            try self.step()
            try Files.removeTree(self.directory.log + "/" + name)
        }
        try Files.syncDirectory(self.directory.log)
        try self.step()
        try Files.rename(self.replacing, to: self.moving)
    }

    private func moveNewLog() throws {
        try Files.syncDirectory(self.directory.log)
        for name in try Files.names(in: self.moving) where name != "lock" {
            try self.step()
            try Files.rename(self.moving + "/" + name, to: self.directory.log + "/" + name)
        }
        try Files.syncDirectory(self.directory.log)
        try Files.syncDirectory(self.moving)
        try self.step()
        try Files.removeTree(self.moving)
        try Files.syncDirectory(self.directory.log)
    }

    private static func isOfLog(_ name: String) -> Bool {
        name.wholeMatch(of: /segment-[0-9a-f]{16}|(term|manifest)-(1|2|new)|spare|lock/) != nil
    }
}

extension DataDirectory {
    /// Whether the directory must be converted before its log can be used.
    var hasFormat1: Bool {
        get throws(DqliteNodeError) { try self.identityBytes().flatMap(Format1.identity) != nil }
    }
}

extension DqliteNodeError {
    static func interruptedConversion(of path: String) -> DqliteNodeError {
        DqliteNodeError(
            .dataDirectory, "the conversion of \(path) from format 1 was interrupted; start the node to finish it")
    }
}
