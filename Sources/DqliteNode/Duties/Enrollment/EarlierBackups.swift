import Logging

/// Keeps a node without data from creating a cluster beside the backup of another one (rule 39). That backup shows
/// that the operator expects data here. The node does not restore it, because the disks may only be unmounted.
struct EarlierBackups: Sendable {
    enum Finding: Equatable, Sendable {
        case unknown
        case nothing
        /// The reason why the node must not create a cluster.
        case obstacle(String)
    }

    let finding = Watchers(Finding.unknown)
    private let continuous: (storage: any DqliteBackupStorage, place: String)?
    private let scheduled: (storage: DqliteBackupDirectory, place: String)?

    /// Returns `nil` if the node has no backup location.
    ///
    /// - Parameter storage: The storage of the continuous backup.
    init?(_ configuration: DqliteNodeConfiguration, storage: (any DqliteBackupStorage)?) {
        guard configuration.hasBackupLocation else { return nil }
        self.continuous = storage.map { ($0, configuration.continuousBackup.place) }
        self.scheduled = configuration.backups.directory.map { (DqliteBackupDirectory($0), $0) }
    }

    /// Lists the locations until none of them has the data of a cluster, or the task is canceled.
    func watch() async throws {
        try await Backoff(first: .milliseconds(250), longest: .seconds(10)).retry {
            let obstacle: String? = await self.obstacle()?.printable
            try Task.checkCancellation()
            self.finding.change { $0 = obstacle.map(Finding.obstacle) ?? .nothing }
            return obstacle == nil
        }
    }

    private func obstacle() async -> String? {
        if let (storage, place) = self.continuous,
            let obstacle = await Self.obstacle(
                in: place, clusters: { try await storage.folders(of: nil).filter { !$0.rounds.isEmpty }.map(\.cluster) }
            )
        {
            return obstacle
        }
        guard let (storage, place) = self.scheduled else { return nil }
        return await Self.obstacle(in: place) {
            try await storage.list(prefix: "cluster-").compactMap { (name: String) -> String? in
                // Only a complete backup has the list of its databases.
                let path: [String] = name.split(separator: "/").map { String($0) }
                guard path.count == 3, BackupName(path[1]) != nil, path[2] == BackupFolder.list else { return nil }
                return String(path[0].dropFirst("cluster-".count))
            }
        }
    }

    private static func obstacle(in place: String, clusters: () async throws -> [String]) async -> String? {
        do {
            let found: [String] = Set(try await clusters()).sorted().suffix(5)
            guard !found.isEmpty else { return nil }
            return """
                this node has no data, but \(place) has a backup of cluster \(found.joined(separator: " and ")); \
                start the nodes of that cluster with their disks mounted, restore it, or choose another backup \
                location; see "The nodes are empty, but have a backup" in docs/recovery.md
                """
        } catch {
            return "this node has no data, and cannot tell whether \(place) has a backup: \(error.printableMessage)"
        }
    }
}
