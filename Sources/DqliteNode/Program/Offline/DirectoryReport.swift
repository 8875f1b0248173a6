import DqliteFiles
import DqliteLog
import DqliteProtocol
package import DqliteRaft

/// The content of the data directory of a stopped node.
package struct DirectoryReport: Sendable {
    package var nodeID: UInt64
    package var address: String
    package var directory: DirectoryID
    /// The cluster of the node, or `nil` if it does not belong to one yet.
    package var cluster: ClusterID?
    /// The term that the node has reached.
    package var term = Term.zero
    /// The index and the term of the last entry.
    package var lastIndex = LogIndex.zero
    package var lastTerm = Term.zero
    /// The index up to which the databases need entries. It is higher than ``lastIndex`` if the node has received a
    /// snapshot, but not yet the entries that were written while the snapshot was copied.
    package var neededIndex = LogIndex.zero
    /// The newest configuration, or `nil` if the node has no entries. While the node catches up with a recovered
    /// cluster, this configuration belongs to the earlier one.
    package var configuration: Configuration?

    /// Reads a data directory without changing it. Blocks on disk I/O.
    package init(dataDirectory path: String) throws {
        let directory = try DataDirectory(reading: path)
        guard let identity = try directory.identity() else {
            throw DqliteNodeError(.dataDirectory, "\(path) does not belong to a node")
        }
        guard try !Format1Conversion(directory: directory).isInterrupted else {
            throw DqliteNodeError.interruptedConversion(of: path)
        }
        self.nodeID = identity.nodeID
        self.address = identity.address
        self.directory = DirectoryID(rawValue: identity.directoryID)
        // If the node was killed during its first start, it may have no log yet.
        if try Files.exists(directory.log) {
            let log: LogContent
            do {
                log = try Log.content(ofDirectory: directory.log)
            } catch {
                throw DqliteNodeError(.dataDirectory, "cannot read the log", error)
            }
            self.term = log.hardState.term
            self.lastIndex = log.lastIndex
            self.lastTerm = log.lastTerm
            self.neededIndex = log.checkpoints.neededIndex
            self.configuration = try log.configurations.last.map { stored in
                try (try? Format1.configuration(stored.data)) ?? stored.decoded()
            }
        }
        if let snapshot = try SnapshotInstallation.unfinished(in: directory), snapshot.metadata.index > self.lastIndex {
            // The node replaces its log with the snapshot when it starts.
            self.lastIndex = snapshot.metadata.index
            self.lastTerm = snapshot.metadata.term
            self.neededIndex = snapshot.newestIntent
            self.configuration = snapshot.metadata.configuration
        }
        self.cluster = identity.cluster(with: self.configuration ?? Configuration())
        withExtendedLifetime(directory) {}
    }
}

extension [DatabaseKey: CheckpointProgress] {
    /// The index of the newest entry of which a database file may contain only some pages, or zero if there is none.
    var neededIndex: LogIndex { self.values.lazy.filter { $0.intent > $0.done }.map(\.intent).max() ?? .zero }
}

extension DirectoryReport: CustomStringConvertible {
    package var description: String {
        var lines = [
            "node:        \(self.nodeID) at \(self.address)",
            "directory:   \(self.directory)",
            "cluster:     \(self.cluster?.description ?? "none")",
            "term:        \(self.term)",
            "last entry:  index \(self.lastIndex), term \(self.lastTerm)",
        ]
        if let version = self.configuration?.version { lines.append("version:     \(version)") }
        if self.neededIndex > self.lastIndex {
            lines.append(
                "incomplete:  the databases need the entries up to index \(self.neededIndex), so this node cannot be "
                    + "recovered")
        }
        let isCurrent = self.configuration.map { $0.cluster == self.cluster } ?? true
        lines.append(
            isCurrent ? "members:" : "members of the earlier cluster, whose log the node is still receiving:")
        for server in self.configuration?.servers ?? [] {
            lines.append("  \(server.id) at \(server.address), \(DqliteRole(server.role))")
        }
        return lines.joined(separator: "\n")
    }
}
