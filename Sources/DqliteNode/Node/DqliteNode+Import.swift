import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft

extension DqliteNode {
    /// Adds a database to a new data directory. The node becomes the only member of a new cluster, and sends the
    /// database to all nodes that join it.
    ///
    /// Call this before ``run()``, once for each database. If it fails, use another directory.
    ///
    /// - Parameters:
    ///   - name: The name of the database.
    ///   - write: Creates the file at the given path. The file must be in WAL mode and have pages of 4096 bytes.
    package func importDatabase(_ name: String, write: @escaping @Sendable (String) throws -> Void) async throws {
        try self.checkNotRun()
        try await Self.blocking { [configuration = self.configuration] in
            do {
                try Engine.checkFileName(name)
                let directory = try DataDirectory(path: configuration.dataDirectory)
                guard try !directory.hasFormat1, try !Format1Conversion(directory: directory).isInterrupted else {
                    throw DqliteNodeError(.dataDirectory, "the data directory is already in use; import into a new one")
                }
                let identity =
                    try directory.identity()
                    ?? directory.setIdentity(
                        nodeID: configuration.id ?? configuration.defaultID, address: configuration.address.description)
                let log = try Log(directory: directory.log, configuration: configuration.log)
                defer { log.close() }
                try log.beginWithoutEntries(identity)
                // The next start removes this directory if a crash prevents that here.
                try SnapshotFiles.removeTree(directory.incoming)
                try SnapshotFiles.makeDirectory(directory.incoming)
                defer { try? SnapshotFiles.removeTree(directory.incoming) }
                let path = directory.incoming + "/" + name
                try write(path)
                if try !SnapshotFiles.exists(directory.databases) {
                    try SnapshotFiles.makeDirectory(directory.databases)
                }
                try SnapshotFiles.rename(path, to: directory.databases + "/" + name)
                try SnapshotFiles.syncDirectory(directory.databases)
                try SnapshotFiles.syncDirectory(directory.path)
                try log.endCheckpoint(of: name, at: Log.importIndex, needsFile: true)
            } catch let error as EngineError {
                throw DqliteNodeError(.engine, error.message)
            } catch let error as LogError {
                throw DqliteNodeError(.dataDirectory, "cannot write the log: \(error)")
            } catch let error as SnapshotError {
                throw DqliteNodeError(.dataDirectory, error.message)
            }
        }
    }
}

extension Log {
    /// The index up to which the log of a node with imported databases has no entries. Nodes that join its cluster
    /// therefore need a snapshot, which contains the databases.
    static var importIndex: LogIndex { LogIndex(1) }

    /// Prepares a new log as if the node had created a cluster and then removed the first entry.
    ///
    /// - Throws: An error if the log may have entries that the imported databases lack.
    fileprivate func beginWithoutEntries(_ identity: NodeIdentity) throws {
        if self.isPristine {
            let server = Configuration.Server(
                id: NodeID(identity.nodeID), address: identity.address, role: .voter,
                directory: DirectoryID(rawValue: identity.directoryID))
            let configuration = Configuration(cluster: .new(), servers: [server], version: .newest)
            try self.save(HardState(term: Term(1)))
            try self.reset(to: Self.importIndex, term: Term(1))
            try self.save(StoredConfiguration(index: Self.importIndex, data: configuration.encoded()))
        }
        let status = self.status
        guard status.firstIndex == Self.importIndex.next, status.lastIndex == Self.importIndex,
            try self.start.configurations.last?.configuration.servers.count == 1
        else {
            throw DqliteNodeError(.dataDirectory, "the data directory is already in use; import into a new one")
        }
    }
}
