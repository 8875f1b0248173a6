import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// Empties the directory for a fresh copy, and keeps the old files until the node has received it (rule 45).
extension DataDirectory {
    /// The path of the old files while they are being moved. A start finishes the move.
    var moving: String { self.path + "/damaged-moving" }
    /// The path of the old files until the repair is finished.
    var damaged: String { self.path + "/damaged" }
    /// The path of the old files while they are being removed. A start finishes the removal.
    private var removing: String { self.path + "/damaged-removing" }
    /// The folder among the old files for a fresh copy that was damaged too.
    private static let again = "/again"
    /// An empty file among the old ones, which says that they must be kept after the repair.
    private static let keep = "/keep"

    /// Whether the node has set its old files aside, and has not caught up yet.
    var isRepairing: Bool { Files.isReachable(self.damaged) }

    /// Whether a repair or the installation of a snapshot is unfinished.
    var isReplacingData: Bool { [self.moving, self.damaged, self.installing].contains(where: Files.isReachable) }

    /// The ID that the node had before it set its files aside, or `nil` if it is not known.
    var formerID: UInt64? { try? DataDirectory(reading: self.damaged).identity()?.nodeID }

    /// The cluster to which the old files belong, or `nil` if neither their identity nor their log tells. Blocks on
    /// disk I/O.
    var formerCluster: ClusterID? {
        let stored = Log.readableConfigurations(ofDirectory: self.damaged + "/log")
        let configuration = (try? stored.last?.decoded()) ?? Configuration()
        let identity = try? DataDirectory(reading: self.damaged).identity()
        return identity?.cluster(with: configuration) ?? configuration.cluster
    }

    /// Moves the identity and all data into ``damaged``. Blocks on disk I/O.
    func setAside(_ damage: Damage) throws(FileError) {
        // Even the data directory may have been removed.
        for path in [self.path, self.moving] { try Files.ensureDirectory(path) }
        if damage.isDifference {
            _ = try OpenFile(self.moving + Self.keep, [.create, .noLink])
            try Files.syncDirectory(self.moving)
        }
        try Files.syncDirectory(self.path)
        try self.finishSettingAside()
    }

    /// Finishes ``setAside(_:)`` or ``finishRepair(in:)`` if a crash has interrupted it. Blocks on disk I/O.
    func finishSettingAside() throws(FileError) {
        // Files that cannot be removed must not prevent the start.
        try? Files.removeTree(self.removing)
        guard try Files.exists(self.moving) else { return }
        for name in ["/identity", "/log", "/databases", "/checksums", "/installing"] {
            let path = self.path + name
            guard try Files.exists(path) else { continue }
            // Moving a directory requires permission to change it.
            if !Files.allows([.read, .write], path) { try? Files.setPermissions(0o700, of: path) }
            try Files.rename(path, to: self.moving + name)
        }
        try Files.syncDirectory(self.moving)
        try Files.syncDirectory(self.path)
        // If the fresh copy is damaged too, the first files still matter most.
        let target = self.isRepairing ? self.damaged + Self.again : self.damaged
        try Files.removeTree(target)
        try Files.rename(self.moving, to: target)
        try Files.syncDirectory(self.path)
    }

    /// Returns the path of a database among the old files, or `nil` if there is none. These files are then never
    /// removed, because they may have its last good copy. Blocks on disk I/O.
    func keepOldFile(of key: DatabaseKey) throws(FileError) -> String? {
        let path = "\(self.damaged)/databases/\(key)"
        guard try Files.exists(path) else { return nil }
        _ = try OpenFile(self.damaged + Self.keep, [.create, .noLink])
        try Files.syncDirectory(self.damaged)
        return path
    }

    /// Removes the old files, unless they differ from the other copies, or are not known to belong to the cluster.
    /// Blocks on disk I/O.
    ///
    /// - Parameter cluster: The cluster with which the node has caught up.
    /// - Returns: The path of the files, or `nil` if they were removed.
    func finishRepair(in cluster: ClusterID) throws(FileError) -> String? {
        var mustKeep = self.formerCluster != cluster
        for folder in [self.damaged, self.damaged + Self.again] where try Files.exists(folder + Self.keep) {
            mustKeep = true
        }
        let kept = mustKeep ? try self.unusedFolderForOldFiles() : nil
        // Rename the files before removing them, because a part of them might no longer name its cluster.
        try Files.removeTree(self.removing)
        try Files.rename(self.damaged, to: kept ?? self.removing)
        try Files.syncDirectory(self.path)
        try Files.removeTree(self.removing)
        return kept
    }

    /// Returns a path for files that only an operator may remove. Blocks on disk I/O.
    func unusedFolderForOldFiles() throws(FileError) -> String {
        var number = 1
        while try Files.exists("\(self.path)/differing-\(number)") { number += 1 }
        return "\(self.path)/differing-\(number)"
    }

    /// Throws if the node has run before, but cannot use its folders, or has lost its log. Without the log, it must not
    /// vote with the same directory ID again.
    func checkFolders() throws(DqliteNodeError) {
        // A node saves its promise only after it has created the log.
        guard let identity = try self.identity(), identity.promise > 0 else { return }
        for path in [self.log, self.databases] {
            guard let obstacle = Files.obstacle(to: .all, path), obstacle.isDenied else { continue }
            throw .damage(.dataDirectory, "\(path) cannot be used: \(obstacle.reason)")
        }
        if (try? !Files.exists(self.log) || Files.names(in: self.log).isEmpty) == true {
            throw .damage(.dataDirectory, "\(self.log) is missing or empty, although this node has run before")
        }
    }
}
