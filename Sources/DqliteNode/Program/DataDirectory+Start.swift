import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging

/// Prepares a directory for a member. The methods block on disk I/O.
extension DataDirectory {
    /// Throws an error if a new node would start empty beside data that its operator expects it to serve (rule 77),
    /// or would have to guess whether to create a cluster (rule 39).
    ///
    /// - Parameter needsList: Whether the node is on a network, and nothing says how it gets into a cluster.
    static func checkIsForNode(
        _ configuration: DqliteNodeConfiguration, needsList: Bool, logger: Logger
    ) throws(DqliteNodeError) {
        let path: String = configuration.dataDirectory
        let names: [String] = ((try? Files.names(in: path)) ?? []).sorted()
        guard !names.contains(where: ["identity", "log", "importing", "damaged", "damaged-moving"].contains) else {
            return
        }
        for name in names {
            let content: String
            switch name {
            case "metadata1", "metadata2":
                content = #"the data of C dqlite; see "Move from C dqlite" in docs/upgrading.md"#
            case BackupFolder.list, "incomplete.txt":
                content = #"a backup; create a data directory from it with "dqlite import --all""#
            case "raft.db", "PG_VERSION": content = "the data of another program; use an empty directory"
            case _ where name.hasSuffix(".db.writing"):
                content = "an unfinished restore; repeat it, and import its files"
            case _ where name.prefixMatch(of: /history-[0-9]+-/) != nil:
                content = #"a continuous backup; see "A whole cluster" in docs/backups.md"#
            default: continue
            }
            throw DqliteNodeError(.dataDirectory, "\(path) has the file \(name), so it contains \(content)")
        }
        if needsList {
            throw DqliteNodeError(
                .invalidConfiguration,
                """
                \(path) has no data, and other machines can reach this node, so it does not guess whether to create a \
                cluster; if it had data, mount its disk; otherwise, set \(configuration.name(of: .members)) to the \
                addresses of all nodes, even if this is the only one, or set \(configuration.name(of: .join)); with \
                \(configuration.name(of: .id)) set to 1, it creates a cluster whenever it has no data
                """)
        }
        let others = names.filter {
            !$0.hasPrefix(".") && !["lock", "lost+found", "identity.new", "databases"].contains($0)
        }
        guard !others.isEmpty else { return }
        logger.warning(
            #"This node starts without databases, and ignores the files in its directory; "dqlite import" adds one"#,
            metadata: ["file.path": "\(path)", "files": "\(others.prefix(5).joined(separator: ", "))"])
    }

    /// Throws an error if the directory belongs to another node.
    func check(belongsTo id: UInt64) throws(DqliteNodeError) {
        guard let identity = try self.identity(), identity.nodeID != id else { return }
        throw DqliteNodeError(
            .identity, "the directory \(self.path) belongs to node \(identity.nodeID), not to node \(id)")
    }

    /// Opens the log, finishes what a crash has interrupted, and creates a cluster if the configuration says so.
    func openLog(of node: Greeter.Node, _ configuration: DqliteNodeConfiguration, logger: Logger) throws -> Log {
        var settings = configuration.log
        settings.awaitsAllocationLimit = true
        let log = try Log(directory: self.log, configuration: settings)
        if log.tornBytes > 0 {
            logger.notice(
                "Removed an incomplete write from the end of the log",
                metadata: ["dqlite.log.bytes": "\(log.tornBytes)"])
        }
        do {
            try SnapshotInstallation.finish(in: self, log: log)
            try self.finishFetches(recordedIn: log)
            #if PlantedDefects
                // This build decodes the invented version, but only nodes that imitate a later program may use it.
                if try log.status.configurations.last?.decoded().version ?? .minimum > node.version {
                    throw DqliteNodeError.newer(.engine, "the log was written by a newer version")
                }
            #endif
            if log.isPristine, let name = self.firstDatabase {
                throw DqliteNodeError.damage(
                    .dataDirectory, "\(self.log) is missing or empty, but \(self.databases)/\(name) exists")
            }
            // With a backup location, ``Enrollment`` lists that first.
            if configuration.bootstraps(as: node.id), !configuration.hasBackupLocation, log.isPristine,
                !self.isRepairing
            {
                try log.bootstrap(node.firstConfiguration(of: .newEmpty()))
            }
        } catch {
            log.close()
            throw error
        }
        return log
    }

    /// Returns a greeter that knows the cluster of this directory, and records the one that the node joins.
    ///
    /// - Parameter newest: The newest configuration in the log.
    func makeGreeter(
        of node: Greeter.Node, in newest: Configuration?, logger: Logger,
        failed: @escaping @Sendable (DqliteNodeError) -> Void
    ) throws -> Greeter {
        let cluster = try newest.flatMap { try self.identity()?.cluster(with: $0) }
        var greeted = node
        if cluster == nil, self.isRepairing {
            greeted.isRepairing = true
            greeted.formerCluster = self.formerCluster
        }
        #if PlantedDefects
            if PlantedDefect.current == .formsDuringRepair { greeted = node }
        #endif
        let greeter = Greeter(greeted, cluster: cluster, logger: logger, failed: failed) { [weak self] in
            // Connections that are closing must not keep the directory locked.
            try self?.setCluster($0)
        } retire: { [weak self] address in
            guard let self else { return }
            var refusal: DqliteNodeError = self.refusal(movedTo: address)
            do { try self.setMoved(to: address) } catch {
                refusal.message += "; do not start this node again, because it cannot record that: \(error)"
            }
            failed(refusal)
        }
        if let newest { greeter.update(newest) }
        return greeter
    }

    /// Returns the error of a node whose directory a move has left behind (rule 83).
    func refusal(movedTo address: String) -> DqliteNodeError {
        DqliteNodeError(
            .identity,
            """
            \(self.path) is retired, because it is a copy from before its member has moved to \(address.printable); \
            if this node should be the member, stop any other one with its ID, and start this one once with \
            --restored; an only voter needs "dqlite recover" instead; see "A node gets another address" in \
            docs/operations.md
            """)
    }
}
