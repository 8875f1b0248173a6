import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging

extension DqliteNode {
    /// Creates a new cluster from the data of this node, which becomes its only member. Use this only if a majority of
    /// the voters is permanently lost.
    ///
    /// Call this on the surviving node with the most complete log, before ``run()``. Entries that only other nodes have
    /// are lost. All other nodes must join the new cluster with empty data directories, because their data belongs to
    /// the old cluster.
    ///
    /// - Returns: This node, as a member of the new cluster.
    /// - Throws: ``DqliteNodeError`` if the data directory is in use or does not belong to a cluster, or if the node
    ///   was still receiving its data or has damaged files.
    @discardableResult public func recover() async throws -> DqliteServer { try await self.recover(as: nil) }

    /// Creates a new cluster of the given servers, which include this node, from the data of this node. Use this only
    /// if a majority of the voters is permanently lost.
    ///
    /// Call this on the surviving node with the most complete log, before ``run()``. Entries that only other nodes have
    /// are lost. Start each other server with its ID, and either with an empty data directory or with a copy of the
    /// recovered one without the file `identity`. The cluster has a leader once a majority of its voters is running.
    ///
    /// - Throws: ``DqliteNodeError`` if the servers are invalid, if the data directory is in use or does not belong to
    ///   a cluster, or if the node was still receiving its data or has damaged files.
    public func recover(servers: [DqliteServer]) async throws { try await self.recover(as: servers) }

    /// Creates a new cluster like ``recover()`` or ``recover(servers:)``, but only logs damaged databases. They
    /// stay unusable, and the node serves the others. It still refuses damage with which the node cannot start.
    ///
    /// - Parameter servers: The members of the new cluster, or `nil` for this node alone.
    /// - Returns: This node, as a member of the new cluster.
    @discardableResult public func recoverAcceptingDamage(servers: [DqliteServer]? = nil) async throws -> DqliteServer {
        try await self.recover(as: servers, acceptsDamage: true)
    }

    /// - Parameter servers: The members of the new cluster, or `nil` for this node alone.
    @discardableResult package func recover(
        as servers: [DqliteServer]?, acceptsDamage: Bool = false, work: WorkProgress = WorkProgress()
    ) async throws -> DqliteServer {
        if let servers { try Self.check(servers) }
        try self.checkNotRun()
        return try await blocking { [configuration = self.configuration, logger = self.logger] in
            let path = configuration.dataDirectory
            let noNode = DqliteNodeError(.dataDirectory, "\(path) does not belong to a node")
            // Check this first, because locking a missing directory creates it.
            guard try Files.exists(path + (servers == nil ? "/identity" : "/log")) else { throw noNode }
            let directory = try DataDirectory(path: path)
            defer { directory.unlock() }
            try directory.checkHasNoUnfinishedImport()
            let old = try directory.identity()
            guard let id = configuration.id ?? old?.nodeID else { throw noNode }
            try directory.check(belongsTo: id)
            let alone = old.flatMap { DqliteAddress($0.address) }.map { [DqliteServer(id: id, address: $0)] }
            guard let members = servers ?? alone else { throw noNode }
            guard let own = members.first(where: { $0.id == id }) else {
                throw DqliteNodeError(.invalidConfiguration, "the servers do not include this node, \(id)")
            }
            let conversion = Format1Conversion(directory: directory)
            // The check cannot read a directory that is half converted.
            if try conversion.isInterrupted { try conversion.run(configuration.log, logger: logger) }
            let damaged: [DatabaseKey] = try self.checkData(in: directory, acceptsDamage: acceptsDamage, work: work)
            try conversion.run(configuration.log, logger: logger)
            let earlier: PendingRecovery? = try directory.pendingRecovery()
            let identity = try directory.setIdentity(
                nodeID: id, address: own.address.description, promise: .microseconds(old?.promise ?? 0))
            do {
                let log = try Log(directory: directory.log, configuration: configuration.log)
                defer { log.close() }
                // Finish an installation that a crash has interrupted. Otherwise, the next start would either replace
                // the new configuration with that of the snapshot, or consider the snapshot outdated.
                try SnapshotInstallation.finish(in: directory, log: log)
                try directory.acceptDamage(of: damaged, at: log.status.checkpoints)
                // This changes only the log, and appends the new configuration as its last step. A crash therefore
                // leaves either the old cluster or the new one.
                try log.recover(identity, members: members) { index, old in
                    // After two recoveries in a row, the nodes that may still run are those from before the first.
                    try directory.save(PendingRecovery(index: index, old: earlier?.old ?? old))
                }
                try directory.setMoved(to: "")
                try Files.remove(directory.copyMark)
                try Files.syncDirectory(path)
            } catch {
                throw DqliteNodeError(.dataDirectory, "cannot recover the node", error)
            }
            return own
        }
    }

    /// Throws an error unless the node will start after the recovery (rule 77). Names damaged files, because the other
    /// nodes then give up their replicas. Blocks on disk I/O, and changes nothing.
    ///
    /// - Returns: The damaged databases.
    private func checkData(in directory: DataDirectory, acceptsDamage: Bool, work: WorkProgress) throws -> [DatabaseKey]
    {
        func refusal(_ damage: String, _ advice: String = "") -> DqliteNodeError {
            DqliteNodeError(
                .dataDirectory,
                "the node was not recovered, because its data is damaged: \(damage); use another node or a backup, or "
                    + #"save the intact rows with "dqlite salvage""# + advice)
        }
        if try Files.exists(directory.moving) { throw refusal("the node was moving it to \(directory.moving)") }
        let data = try StoredData(in: directory, work: work)
        let check = try DirectoryVerification(data, in: directory, definitions: self.loadedDefinitions)
        let rest: [String] = check.problems.count > 10 ? [#""dqlite verify" lists more"#] : []
        let list: String = (Array(check.problems.prefix(10)) + rest).joined(separator: "; ")
        if check.preventsStart { throw refusal(list) }
        try data.checkIsComplete()
        guard !check.problems.isEmpty else { return [] }
        guard acceptsDamage else { throw refusal(list, "; to serve only the intact databases, add --accept-damage") }
        self.logger.warning("Recovering damaged data", metadata: ["error": "\(list)"])
        return check.damagedDatabases
    }
}

extension DqliteNodeError {
    fileprivate static var hasNoCluster: DqliteNodeError {
        DqliteNodeError(.dataDirectory, "the data directory does not belong to a cluster")
    }
}

extension StoredData {
    /// Throws an error unless the log has all entries that the databases need.
    fileprivate func checkIsComplete() throws(DqliteNodeError) {
        guard self.isSnapshot || !self.log.configurations.isEmpty else { throw .hasNoCluster }
        // The log will begin again where the files of a snapshot are complete.
        let last: LogIndex = (self.isSnapshot ? self.checkpoints.values.first?.done : nil) ?? self.lastIndex
        let needed: LogIndex = self.checkpoints.neededIndex
        guard needed > last else { return }
        throw DqliteNodeError(
            .dataDirectory,
            "this node was still receiving its data: its databases contain parts of transactions up to entry "
                + "\(needed), but its log ends at entry \(last); use the data of another node")
    }
}

extension Log {
    /// Appends the configuration of a new cluster.
    ///
    /// - Parameter willAppend: Called first, with the index of the entry and the configuration that it replaces.
    fileprivate func recover(
        _ identity: NodeIdentity, members: [DqliteServer], willAppend: (LogIndex, Configuration) throws -> Void
    ) throws {
        let status = self.status
        guard status.lastIndex > .zero, var old = try self.start.configurations.last?.configuration else {
            throw DqliteNodeError.hasNoCluster
        }
        var new = Configuration(version: max(old.version, .minimum))
        // The directories of other servers are unknown, so the first leader binds the voters to them.
        for member in members {
            new.servers.append(
                Configuration.Server(
                    id: NodeID(member.id), address: member.address.description, role: member.role.server,
                    directory: member.role == .voter ? .unbound : nil))
        }
        new = new.withAutomaticRoles
        // The new cluster has the creation time of the old one. Otherwise, this node would stop when a former member
        // contacts it: see ``Greeter/admit(_:_:)``.
        let cluster = identity.cluster(with: old) ?? .new()
        if members.count == 1 { new.servers[0].directory = DirectoryID(rawValue: identity.directoryID) }
        // A repetition on a copy of the recovered directory keeps the ID. Every other recovery needs a new one, even if
        // it has the same data and the same servers, because the earlier cluster may have stored other entries.
        new.cluster = members.count > 1 && old.servers == new.servers ? cluster : cluster.recovered()
        old.cluster = cluster
        try willAppend(status.lastIndex.next, old)
        // Use a new term, because lost members may have different entries in the last one.
        let term = Term(max(self.hardState.term, status.lastTerm).rawValue + 1)
        try self.save(HardState(term: term))
        try self.appendAndWait([
            Entry(index: status.lastIndex.next, term: term, kind: .configuration, data: new.encoded())
        ])
    }
}
