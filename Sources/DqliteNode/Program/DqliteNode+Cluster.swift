import DqliteEngine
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
        package var appliedIndex: UInt64
        /// The index of the last entry that is durable in this node's log.
        package var durableIndex: UInt64
        /// The members of the cluster, as far as this node knows them.
        public var servers: [DqliteServer]
        /// The version of the cluster: the newest format that its members may use. See `docs/upgrading.md`.
        public var version: Int
    }

    /// The current status, or `nil` if the node is not running.
    public var status: Status? {
        guard let member = self.member.withLock({ $0 }) else { return nil }
        let view = member.driver.view
        return Status(
            id: member.driver.id.rawValue, leader: view.leader?.rawValue, term: view.term.rawValue,
            isServing: member.driver.isServing,
            appliedIndex: member.driver.applier.applied.rawValue, durableIndex: member.driver.durableIndex.rawValue,
            servers: view.configuration.servers.compactMap { server in
                DqliteAddress(server.address).map {
                    DqliteServer(id: server.id.rawValue, address: $0, role: .init(server.role))
                }
            }, version: Int(view.configuration.version.rawValue))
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
        _ = try self.running()
        return self.watchers.leadership.watch()
    }

    /// The work that runs while this node leads. It outlasts the replacement of the node's data.
    package var leaderWork: LeaderWork { self.watchers.work }

    /// The part that a node plays in its cluster at the moment.
    public enum State: Hashable, Sendable {
        /// The node has not started, has stopped, waits for disk space, or is replacing its damaged data.
        case unavailable
        /// The node follows a leader, or waits for one.
        case follower
        /// The node asks the others for their votes.
        case candidate
        /// The node has won an election. It serves clients shortly afterwards; see ``Leadership/isServing``.
        case leader
    }

    /// Returns a stream of the node's current state and every later one. You can call this before ``run()``. A slow
    /// reader gets the newest 16 states. The stream ends when the node stops.
    public func stateChanges() -> AsyncStream<State> { self.watchers.state.watch() }

    /// Transfers leadership from this node to another voter. Running writes are committed first. Open transactions
    /// are rolled back if they have been idle for two seconds, or do not end within three. The call returns when the
    /// new leader serves clients.
    ///
    /// - Parameter id: The new leader, or `nil` for the voter with the most complete log.
    /// - Throws: ``DqliteNodeError/Code/cluster`` if this node is not the leader, or if no other voter has taken over.
    ///   ``DqliteNodeError/Code/stopped`` if the node is not running.
    public func transferLeadership(to id: UInt64? = nil) async throws(DqliteNodeError) {
        let member = try self.running()
        do throws(EngineError) {
            try await member.changes.handOver(to: id.map { NodeID($0) })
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
        if member.driver.view.role == .leader, !member.membership.isAlone { try? await self.transferLeadership() }
        try await member.enrollment.leave()
    }

    /// Returns a copy of a database with all changes that this node has applied. It must have less than 2 GiB, and
    /// the data directory must have space for it.
    ///
    /// - Throws: ``DqliteNodeError/Code/engine`` if the database does not exist or is too large, or if the node is
    ///   receiving a snapshot. ``DqliteNodeError/Code/stopped`` if the node is not running.
    public func dump(database: String) async throws(DqliteNodeError) -> ByteBuffer {
        let node = try self.serving()
        let result = await withCheckedContinuation { continuation in
            node.dumpIntoMemory(database: database, for: nil) { continuation.resume(returning: $0) }
        }
        switch result {
        case .success(let files): return ByteBuffer(bytes: files.files.first?.content ?? [])
        case .failure(let error): throw DqliteNodeError(.engine, error.message)
        }
    }

    /// Saves a copy of a database in a file, while clients use the database.
    ///
    /// The copy is an ordinary SQLite database with all changes that were committed before the call. The file appears
    /// only when it is complete and durable and has passed SQLite's integrity check, and then replaces an older one.
    /// Every node of the cluster can save a copy, even if it is not the leader.
    ///
    /// The memory that this needs does not depend on the size of the database. Until the call returns, the node also
    /// needs disk space for another copy in its data directory.
    ///
    /// - Throws: ``DqliteNodeError``, or `CancellationError` if the task is canceled.
    public func backup(database: String, to path: String) async throws {
        try await self.running().makeSaver(for: self.serving()).save(database: database, to: path)
    }

    private func serving() throws(DqliteNodeError) -> NodeState { try Self.require(self.clients.withLock { $0 }) }

    private func running() throws(DqliteNodeError) -> Member { try Self.require(self.member.withLock { $0 }) }

    private static func require<Part>(_ part: Part?) throws(DqliteNodeError) -> Part {
        guard let part else { throw DqliteNodeError(.stopped, "the node is not running") }
        return part
    }

    // MARK: Before the node runs

    /// Configures this node to form a cluster with the given servers, which include this node. Call this on every
    /// server at each start, with the same servers, before ``run()``. This method overrides
    /// ``DqliteNodeConfiguration/start``, and follows the rules of ``DqliteNodeConfiguration/Start/members(_:)``.
    ///
    /// - Throws: ``DqliteNodeError`` if the servers are invalid or the node has already run.
    public func bootstrap(servers: [DqliteServer]) throws(DqliteNodeError) {
        try self.checkNotRun()
        try Self.check(servers)
        let own = self.configuration.advertisedAddress ?? self.configuration.address
        guard let server = servers.first(where: { $0.address == own }),
            self.configuration.id.map({ $0 == server.id }) ?? true
        else {
            throw DqliteNodeError(
                .invalidConfiguration, "the servers do not include this node with its ID and its address, \(own)")
        }
        let founders = Founders(
            servers.map { Founders.Founder(address: $0.address.description, id: $0.id, role: $0.role.server) })
        self.founders.withLock { $0 = founders }
    }

    /// Throws an error if the servers cannot be the members of a cluster.
    static func check(_ servers: [DqliteServer]) throws(DqliteNodeError) {
        guard servers.contains(where: { $0.role == .voter }) else {
            throw DqliteNodeError(.invalidConfiguration, "at least one server must be a voter")
        }
        guard Set(servers.map(\.id)).count == servers.count, !servers.contains(where: { $0.id == 0 }),
            Set(servers.map(\.address)).count == servers.count
        else {
            throw DqliteNodeError(
                .invalidConfiguration, "the IDs and addresses of the servers must be unique, and no ID may be zero")
        }
        for server in servers { _ = try server.address.tcpEndpoint("the address of server \(server.id)") }
    }

    func checkNotRun() throws(DqliteNodeError) {
        guard !self.wasRun.load(ordering: .relaxed) else {
            throw DqliteNodeError(.stopped, "the node has already run; call this method before run()")
        }
    }
}
