import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
public import NIOCore
import Synchronization

extension DqliteNode {
    /// The state of a node and of its cluster, as far as the node knows it.
    public struct Status: Hashable, Sendable {
        /// The node's own ID.
        public var id: UInt64
        /// The leader's ID, or `nil` if this node does not know the leader.
        public var leader: UInt64?
        public var term: UInt64
        /// Whether this node is the leader and serves clients.
        public var isServing: Bool
        /// The index of the last entry that this node has applied to its databases.
        public var appliedIndex: UInt64
        /// The index of the last entry that is durable in this node's log.
        public var durableIndex: UInt64
        /// The members of the cluster, as far as this node knows them.
        public var servers: [DqliteServer]
    }

    /// The current status, or `nil` if the node is not running.
    public var status: Status? {
        guard let member = self.member.withLock({ $0 }) else { return nil }
        let view = member.driver.view
        return Status(
            id: member.id.rawValue, leader: view.leader?.rawValue, term: view.term.rawValue,
            isServing: member.driver.isServing,
            appliedIndex: member.driver.applier.applied.rawValue, durableIndex: member.driver.durableIndex.rawValue,
            servers: view.configuration.servers.compactMap { server in
                DqliteAddress(server.address).map {
                    DqliteServer(id: server.id.rawValue, address: $0, role: .init(server.role))
                }
            })
    }

    /// The leadership of the cluster, as far as the node knows it.
    public struct Leadership: Hashable, Sendable {
        /// The leader's ID, or `nil` if the node does not know the leader.
        public var leader: UInt64?
        public var term: UInt64
        /// Whether this node is the leader and serves clients.
        public var isServing: Bool
    }

    /// Returns a stream of the current leadership and every later change. A slow reader gets only the newest value. The
    /// stream ends when the node stops.
    ///
    /// - Throws: ``DqliteNodeError/Code/stopped`` if the node is not running.
    public func leadershipChanges() throws(DqliteNodeError) -> AsyncStream<Leadership> {
        try self.running().watchers.watch()
    }

    /// Transfers leadership from this node to another voter. Running writes are committed first, and open transactions
    /// are rolled back.
    ///
    /// - Parameter id: The new leader, or `nil` for the voter with the most complete log.
    /// - Throws: ``DqliteNodeError/Code/cluster`` if this node is not the leader, or if no other voter has taken over.
    ///   ``DqliteNodeError/Code/stopped`` if the node is not running.
    public func transferLeadership(to id: UInt64? = nil) async throws(DqliteNodeError) {
        let member = try self.running()
        do throws(EngineError) {
            try await member.transferLeadership(to: id.map { NodeID($0) })
        } catch {
            throw DqliteNodeError(.cluster, error.message)
        }
    }

    /// Removes this node from the cluster, unless it is the only member. The node keeps running but receives no further
    /// updates.
    ///
    /// The node retries until it succeeds or the task is canceled.
    ///
    /// - Throws: ``DqliteNodeError/Code/stopped`` if the node is not running, or `CancellationError`.
    public func leave() async throws {
        let member = try self.running()
        let view = member.driver.view
        if view.role == .leader, !member.isAlone { try? await self.transferLeadership() }
        let others = view.configuration.servers.filter { $0.id != member.id }.map(\.address)
        guard !others.isEmpty else { return }
        try await Joining(member: member).leave(others)
    }

    /// Returns a copy of a database with all changes that this node has applied.
    ///
    /// - Throws: ``DqliteNodeError/Code/engine`` if the database does not exist or is too large, or if the node is
    ///   receiving a snapshot. ``DqliteNodeError/Code/stopped`` if the node is not running.
    public func dump(database: String) async throws(DqliteNodeError) -> ByteBuffer {
        let member = try self.running()
        guard let engine = member.engines.engine else {
            throw DqliteNodeError(.engine, EngineError.isReceiving.message)
        }
        let result = await withCheckedContinuation { continuation in
            engine.dump(database: database) { continuation.resume(returning: $0) }
        }
        switch result {
        case .success(let files): return ByteBuffer(bytes: files.files.first?.content ?? [])
        case .failure(let error): throw DqliteNodeError(.engine, error.message)
        }
    }

    private func running() throws(DqliteNodeError) -> Member {
        guard let member = self.member.withLock({ $0 }) else {
            throw DqliteNodeError(.stopped, "the node is not running")
        }
        return member
    }

    // MARK: Before the node runs

    /// Configures this node to form a cluster with the given servers, which include this node. Call this on every
    /// server at each start, with the same servers, before ``run()``. This method overrides
    /// ``DqliteNodeConfiguration/start``, and follows the rules of ``DqliteNodeConfiguration/Start/members(_:)``.
    ///
    /// - Throws: ``DqliteNodeError`` if the servers are invalid or the node has already run.
    public func bootstrap(servers: [DqliteServer]) throws(DqliteNodeError) {
        try self.checkNotRun()
        guard servers.contains(where: { $0.role == .voter }) else {
            throw DqliteNodeError(.invalidConfiguration, "at least one server must be a voter")
        }
        let own = self.configuration.advertisedAddress ?? self.configuration.address
        guard let server = servers.first(where: { $0.address == own }),
            self.configuration.id.map({ $0 == server.id }) ?? true
        else {
            throw DqliteNodeError(
                .invalidConfiguration, "the servers do not include this node with its ID and its address, \(own)")
        }
        guard Set(servers.map(\.id)).count == servers.count, !servers.contains(where: { $0.id == 0 }),
            Set(servers.map(\.address)).count == servers.count
        else {
            throw DqliteNodeError(
                .invalidConfiguration, "the IDs and addresses of the servers must be unique, and no ID may be zero")
        }
        for server in servers { _ = try server.address.tcpEndpoint("the address of server \(server.id)") }
        let founders = Founders(
            servers.map { Founders.Founder(address: $0.address.description, id: $0.id, role: $0.role.server) })
        self.founders.withLock { $0 = founders }
    }

    /// Creates a new cluster from the data of this node, which becomes its only member. Use this only if a majority of
    /// the voters is permanently lost.
    ///
    /// Call this on the surviving node with the most complete log, before ``run()``. Entries that only other nodes have
    /// are lost. All other nodes must join the new cluster with empty data directories, because their data belongs to
    /// the old cluster.
    ///
    /// - Returns: This node, as a member of the new cluster.
    /// - Throws: ``DqliteNodeError`` if the data directory is in use or does not belong to a cluster, or if the node
    ///   was still receiving its data.
    @discardableResult public func recover() async throws -> DqliteServer {
        try self.checkNotRun()
        return try await Self.blocking { [configuration = self.configuration] in
            let path = configuration.dataDirectory
            let noNode = DqliteNodeError(.dataDirectory, "\(path) does not belong to a node")
            // Check this first, because locking a missing directory creates it.
            guard try SnapshotFiles.exists(path + "/identity") else { throw noNode }
            let directory = try DataDirectory(path: path)
            guard let identity = try directory.identity(), let address = DqliteAddress(identity.address) else {
                throw noNode
            }
            if let id = configuration.id { try directory.check(belongsTo: id) }
            do {
                let log = try Log(directory: directory.log, configuration: configuration.log)
                defer { log.close() }
                // Finish an installation that a crash has interrupted. Otherwise, the next start would either replace
                // the new configuration with that of the snapshot, or consider the snapshot outdated.
                if let installation = try SnapshotInstallation.find(in: directory) {
                    _ = try installation.install(into: log)
                }
                // This changes only the log, and appends the new configuration as its last step. A crash therefore
                // leaves either the old cluster or the new one.
                try log.recover(identity)
            } catch {
                throw DqliteNodeError(.dataDirectory, "cannot recover the node", error)
            }
            withExtendedLifetime(directory) {}
            return DqliteServer(id: identity.nodeID, address: address)
        }
    }

    func checkNotRun() throws(DqliteNodeError) {
        guard !self.wasRun.load(ordering: .relaxed) else {
            throw DqliteNodeError(.stopped, "the node has already run; call this method before run()")
        }
    }
}

extension Log {
    /// Appends the configuration of a new cluster with one member.
    fileprivate func recover(_ identity: NodeIdentity) throws {
        let status = self.status
        guard status.lastIndex > .zero, let old = try self.start.configurations.last?.configuration else {
            throw DqliteNodeError(.dataDirectory, "the data directory does not belong to a cluster")
        }
        let needed = status.checkpoints.neededIndex
        guard needed <= status.lastIndex else {
            throw DqliteNodeError(
                .dataDirectory,
                "this node was still receiving its data: its databases contain parts of transactions up to entry "
                    + "\(needed), but its log ends at entry \(status.lastIndex); use the data of another node")
        }
        // The new cluster has the creation time of the old one. Otherwise, this node would stop when a former member
        // contacts it: see ``Greeter/admit(_:_:)``.
        let cluster = identity.cluster(with: old)?.recovered() ?? .new()
        let server = Configuration.Server(
            id: NodeID(identity.nodeID), address: identity.address, role: .voter,
            directory: DirectoryID(rawValue: identity.directoryID))
        // Use a new term, because lost members may have different entries in the last one.
        let term = Term(max(self.hardState.term, status.lastTerm).rawValue + 1)
        try self.save(HardState(term: term))
        try self.appendAndWait([
            Entry(
                index: status.lastIndex.next, term: term, kind: .configuration,
                data: Configuration(cluster: cluster, servers: [server]).encoded())
        ])
    }
}

extension DqliteRole {
    init(_ role: Configuration.Role) {
        switch role {
        case .voter: self = .voter
        case .standBy: self = .standby
        case .spare: self = .spare
        }
    }

    var server: Configuration.Role {
        switch self {
        case .voter: .voter
        case .standby: .standBy
        case .spare: .spare
        }
    }
}
