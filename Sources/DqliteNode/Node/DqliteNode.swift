import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteLogging
@_exported public import DqliteMembership
import DqliteProtocol
import DqliteRaft
public import Logging
import NIOCore
import NIOPosix
public import ServiceLifecycle
import Synchronization

/// A node that serves SQLite databases to clients. Clients can use the dqlite and the protobuf encoding on the same
/// port.
///
/// The initializer has no side effects. Call ``run()`` to start the node:
///
/// ```swift
/// let node = DqliteNode(
///     configuration: .init(address: .hostname("127.0.0.1"), dataDirectory: "data"), logger: logger)
/// try await ServiceGroup(services: [node], gracefulShutdownSignals: [.sigterm], logger: logger).run()
/// ```
public final class DqliteNode: Service {
    let configuration: DqliteNodeConfiguration
    let logger: Logger
    /// Whether the limits were lowered, because the process may open too few files.
    private let hasLowerLimits: Bool
    private let readiness = Readiness<DqliteAddress>()
    let wasRun = Atomic<Bool>(false)
    /// The nodes with which this node forms a cluster, if ``bootstrap(servers:)`` was called.
    let founders = Mutex<Founders?>(nil)
    /// The state that clients share, or `nil` if the node is not running.
    let clients = Mutex<NodeState?>(nil)
    /// The components of the running node, or `nil` if it is not running.
    let member = Mutex<Member?>(nil)
    /// The addresses of the members, as the node knew them before it found damage.
    let formerMembers = Mutex<[String]>([])
    /// Outlives the member, which a repair replaces.
    let watchers = LeadershipWatchers()
    /// The state of the scheduled backups, or `nil` if there are none.
    let backupTimer = Mutex<BackupTimer?>(nil)
    let backupFailure = Mutex<(reason: String, time: ContinuousClock.Instant)?>(nil)
    /// The storage of the continuous backup while the node runs, or `nil` if there is none.
    private let backupStorage = Mutex<(any DqliteBackupStorage)?>(nil)

    /// Creates a node without starting it.
    ///
    /// - Parameters:
    ///   - configuration: The configuration, which ``run()`` validates.
    ///   - logger: The logger. The node logs requests at the trace level, and connections at the debug level.
    public init(configuration: DqliteNodeConfiguration, logger: Logger) {
        var fitting = configuration
        fitting.limits = configuration.limits.fitting(descriptors: DqliteNodeConfiguration.Limits.descriptors)
        self.hasLowerLimits = fitting.limits != configuration.limits
        fitting.security = NodeSecurity(fitting)
        fitting.definitions = LoadedDefinitions(fitting)
        self.configuration = fitting
        self.logger = logger.escaping
    }

    /// Waits until the node is ready, and returns the address on which it listens. If the configured port is zero, the
    /// address has the port that was bound.
    ///
    /// - Throws: The error of ``run()`` if the node cannot start, ``DqliteNodeError/Code/stopped`` if it has stopped,
    ///   or `CancellationError` if the task is canceled.
    public func waitUntilReady() async throws -> DqliteAddress { try await self.readiness.wait() }

    /// Runs the node until the service shuts down gracefully or the task is canceled. You can call this method only
    /// once.
    ///
    /// On a graceful shutdown, the node accepts no more connections, waits up to
    /// ``DqliteNodeConfiguration/Timeouts/shutdown`` for running requests, and rolls back open transactions. If you
    /// cancel the task, the node interrupts running requests.
    ///
    /// - Throws: ``DqliteNodeError`` if the node cannot start or has to stop.
    public func run() async throws {
        guard !self.wasRun.exchange(true, ordering: .relaxed) else {
            throw DqliteNodeError(.stopped, "the node has already run; create another one")
        }
        defer { self.watchers.finish() }
        do {
            let tasks = TaskOwner()
            try await tasks.run { try await self.serve(tasks) }
            self.readiness.fail(DqliteNodeError(.stopped, "the node has stopped"))
        } catch let error as DqliteNodeError {
            self.readiness.fail(error)
            throw error
        }
    }

    private func serve(_ tasks: TaskOwner) async throws {
        try self.configuration.validate()
        if let security = self.configuration.security {
            try await Self.blocking { try security.load() }
        }
        if !self.configuration.definitions.isEmpty {
            try await Self.blocking { try self.configuration.definitions.check() }
        }
        if self.configuration.continuousBackup.isEnabled {
            let storage = try await Self.blocking { try self.configuration.continuousBackup.makeStorage() }
            self.backupStorage.withLock { $0 = storage }
        }
        defer { self.backupStorage.withLock { $0 = nil } }
        self.logMemoryLimits()
        if self.hasLowerLimits {
            self.logger.warning(
                "Lowered the limits for connections and databases; raise the limit for open files",
                metadata: [
                    "connections": "\(self.configuration.limits.connections)",
                    "databases": "\(self.configuration.limits.databases)",
                ])
        }
        let address = try await self.resolvedAddress()
        // Probes get responses while the node recovers its databases or waits for a repair.
        let http = try await HTTPServer.start(for: self, tasks: tasks)
        do {
            try await self.serve(at: address)
        } catch {
            await http?.stop()
            throw error
        }
        await http?.stop()
    }

    /// Runs one member after another, until the service ends or the node has to stop.
    private func serve(at address: SocketAddress) async throws {
        var place = Place(address: address)
        let founders = self.founders.withLock { $0 } ?? self.configuration.founders
        // After damage, the node starts again with an empty directory.
        while true {
            let directory = try await Self.blocking { try DataDirectory(path: self.configuration.dataDirectory) }
            defer { directory.unlock() }
            let damage: Damage?
            do {
                damage = try await self.serve(in: directory, at: &place, founders)
            } catch let error as DqliteNodeError where error.damage != nil {
                try await self.recallMembers(fromLog: directory.log)
                let hasLeader = try await self.waitForLeader(after: error, as: place.id, founders)
                damage = hasLeader ? error.damage.map { Damage(problem: $0) } : nil
            } catch let error as DqliteNodeError where directory.isRepairing {
                if try await self.waitForSpace(after: error, in: directory) { continue }
                return
            }
            guard let damage, !Task.isCancelled, !Task.isShuttingDownGracefully else { return }
            do throws(DqliteNodeError) {
                try await self.setAside(damage, in: directory)
            } catch {
                guard try await self.waitForSpace(after: error, in: directory) else { return }
            }
        }
    }

    /// The address and the ID of a node, which it keeps when it starts again.
    private struct Place {
        var address: SocketAddress
        var id: UInt64?
    }

    /// Returns the ID of this node.
    private func chooseID(in directory: DataDirectory, last: UInt64?, _ founders: Founders?) async throws -> UInt64 {
        let identity = try await Self.blocking {
            do throws(FileError) {
                try directory.finishSettingAside()
            } catch {
                throw DqliteNodeError(.dataDirectory, "cannot move the damaged files", error)
            }
            return try directory.identity()
        }
        if let identity { try await self.checkIsNoCopy(identity, in: directory, founders) }
        if directory.isRepairing { try await self.recallMembers(fromLog: directory.damaged + "/log") }
        var chosen = self.configuration.id ?? founders?.id(of: self.configuration) ?? identity?.nodeID ?? last
        if chosen == nil, founders?.discovery == nil || directory.isRepairing { chosen = await self.formerID(founders) }
        return chosen ?? directory.formerID ?? self.configuration.defaultID
    }

    /// Runs a member until the service ends or the member has to stop.
    ///
    /// - Returns: The damage because of which the node must replace its data, or `nil` if the service has ended.
    private func serve(in directory: DataDirectory, at place: inout Place, _ founders: Founders?) async throws
        -> Damage?
    {
        let socketAddress = place.address
        let id = try await self.chooseID(in: directory, last: place.id, founders)
        try await Self.blocking { try directory.check(belongsTo: id) }
        // Without an identity, the ID may be only a guess.
        if (try? directory.identity()) != nil { place.id = id }
        let metrics = NodeMetrics(keepsDurations: self.configuration.httpAddress != nil)
        let connections = Connections(limits: self.configuration.limits, metrics: metrics, logger: self.logger)
        let listener = Listener(configuration: self.configuration, logger: self.logger, connections: connections)
        // Bind first, because other nodes need an address with the actual port. Connections are accepted later.
        let socket = try await listener.bind(to: socketAddress)
        let channel = socket.channel
        do {
            let (bound, advertised) = try self.addresses(of: channel)
            var node = Greeter.Node(
                id: id, address: advertised, directory: DirectoryID(rawValue: 0),
                needsSecret: !socketAddress.isLoopback && !self.configuration.requiresTLS,
                listChecksum: founders?.checksum ?? 0)
            (node.secret, node.requiresTLS) = (self.configuration.clusterSecret, self.configuration.requiresTLS)
            node.secret?.previous = self.configuration.previousSecret
            let member = try await self.startMember(node, in: directory, forms: founders != nil, metrics: metrics)
            place = Place(address: channel.localAddress ?? socketAddress, id: id)
            self.member.withLock { $0 = member }
            let clients = NodeState(
                id: id, address: advertised, failureDomain: self.configuration.failureDomain,
                limits: self.configuration.limits, timeouts: self.configuration.timeouts,
                storage: EngineStorage(slot: member.engines), cluster: member.driver, peers: member,
                administration: NodeState.Administration(
                    change: { member.change($0, completion: $1) },
                    raiseVersion: { member.raiseVersion(completion: $0) },
                    reportCopy: { request, done in member.respond(done) { await member.reportCopy(request) } },
                    reportStatus: { [weak self] done in
                        member.respond(done) { [self] in
                            await self?.report(countsFreePages: true).map { .success($0) } ?? .failure(.isStopping)
                        }
                    }, upload: member.uploads.receive, removal: { member.removal.withLock { $0 } }),
                security: self.configuration.security, metrics: metrics, logger: self.logger)
            clients.weight = self.configuration.weight
            self.clients.withLock { $0 = clients }
            listener.serve(clients, on: channel)
            await member.tasks.run {
                // Unlike the other duties, this one continues while the node shuts down.
                if let storage = self.backupStorage.withLock({ $0 }) {
                    let duty = Duty(name: "continuous backup") { try await member.backUpContinuously(to: storage) }
                    _ = member.tasks.start { await duty.run(member.state, self.logger) }
                }
                await self.serve(member, at: bound, founders)
                self.logger.info("Shutting down", metadata: ["dqlite.node": "\(id)"])
                if member.state.current.failure == nil { await self.stepDown(member) }
                if let storage = self.backupStorage.withLock({ $0 }) { await member.checkBackupAsFollower(in: storage) }
                self.member.withLock { $0 = nil }
                self.clients.withLock { $0 = nil }
                await self.shutDown(socket, connections)
                if member.state.current.failure == nil { await member.storeChanges(within: .seconds(5)) }
            }
            await Self.end(member)
            self.remember(member.driver.view.configuration)
            if let damage = member.log.damage { throw DqliteNodeError(.engine, "cannot use the log", damage) }
            let state = member.state.current
            if let message = state.failure { throw DqliteNodeError(.engine, "the node has stopped: \(message)") }
            return state.mayReplaceData ? state.damage : nil
        } catch {
            self.member.withLock { $0 = nil }
            self.clients.withLock { $0 = nil }
            await socket.close()
            throw error
        }
    }

    /// Serves until the service shuts down, the task is canceled, or the node fails.
    private func serve(_ member: Member, at bound: DqliteAddress, _ founders: Founders?) async {
        if member.wouldCreateCluster {
            self.logger.warning(
                "If this node lost its data, it would create another cluster; start all members with --members")
        }
        // Clients in this process can use the other nodes in the meantime.
        if member.directory.isRepairing { self.readiness.succeed(bound) }
        await withDiscardingTaskGroup { group in
            for duty in self.duties(of: member, at: bound, founders) {
                group.addTask { await duty.run(member.state, self.logger) }
            }
            _ = try? await cancelWhenGracefulShutdown { try await member.state.wait(until: { $0.mustEnd }) }
            group.cancelAll()
        }
        // A damaged log is reported together with its repair.
        if let message = member.state.current.failure, member.log.damage == nil {
            self.logger.critical("The node has failed", metadata: ["error": "\(message)"])
        }
    }

    private func duties(of member: Member, at bound: DqliteAddress, _ founders: Founders?) -> [Duty] {
        let seeds: Joining.Seeds = {
            await founders?.refreshed().list.map(\.address) ?? self.configuration.addressesToJoin
        }
        var duties = [
            Duty(name: "enrollment", isVital: true) {
                try await self.enterCluster(member, founders)
                // If this node is the only voter, wait until it is the leader, which takes almost no time. In a larger
                // cluster, the node is ready without a leader.
                if member.isAlone { try await member.state.wait(until: { $0.leadership.isServing }) }
                try Task.checkCancellation()
                self.logger.info("Serving", metadata: ["dqlite.node": "\(member.id)", "server.address": "\(bound)"])
                self.readiness.succeed(bound)
            },
            Duty(name: "addresses") { try await member.keepAddresses(seeds: seeds) },
            Duty(name: "promise") { try await member.shortenPromise() },
            Duty(name: "security") {
                try await self.configuration.security?.watch(logger: self.logger) {
                    member.driver.isFresh(within: .seconds(5), including: .zero)
                        ? try? member.engines.engine?.databaseNames() : nil
                }
            },
            Duty(name: "members") { try await member.watchMembers(listedIn: founders) },
            Duty(name: "removal") { try await member.watchForRemoval(seeds: seeds) },
            Duty(name: "metrics") { try await self.publishFigures() },
            Duty(name: "version") { try await member.raiseVersionWhenDue() },
            Duty(name: "scan") { try await member.scanSlowly() },
            Duty(name: "comparison") { try await member.compareCopiesRegularly() },
            Duty(name: "handover") { try await member.leaveLeadershipWhileDamaged() },
            Duty(name: "backups") { try await self.backUpRegularly(member) },
            Duty(name: "uploads") { try await member.uploads.expireRegularly() },
        ]
        if member.directory.isRepairing { duties.append(Duty(name: "repair") { try await member.finishRepair() }) }
        if member.isMember, founders != nil || !self.configuration.addressesToJoin.isEmpty {
            let role = founders?.role(of: member.address) ?? self.configuration.roleToJoin
            duties.append(
                Duty(name: "return") { try await Joining(member: member).returnAfterRemoval(seeds, as: role) })
        }
        return duties
    }

    /// Returns the ID of the member with this node's address, or `nil` if no other node knows such a member.
    ///
    /// With this ID, a node that has lost its data returns to its cluster, even if the ID was derived from an earlier
    /// address.
    private func formerID(_ founders: Founders?) async -> UInt64? {
        let own = self.configuration.ownAddress
        for seed in self.otherAddresses(founders) {
            let members = (try? await self.configuration.peers.ask(seed, ClusterRequest.members))?.servers ?? []
            if let member = members.first(where: { $0.address == own }) { return member.serverID }
        }
        return nil
    }

    /// Forms or joins a cluster if the configuration says so, and waits until the node is a member.
    private func enterCluster(_ member: Member, _ founders: Founders?) async throws {
        if let founders { return try await Forming(founders: founders, member: member).run() }
        let joining = Joining(member: member)
        guard case .join(_, let role) = self.configuration.start, try await joining.isNeeded else { return }
        try await joining.enter(as: role.server) { self.configuration.addressesToJoin }
    }

    /// How long a former leader keeps its connections open to tell clients that it is no longer the leader.
    private static let stepDownPause = Duration.milliseconds(200)

    /// Transfers leadership before a leader stops, so that clients learn the outcome of their writes.
    private func stepDown(_ member: Member) async {
        if Task.isShuttingDownGracefully { await self.leaderWork.stop() }
        guard member.driver.view.role == .leader, !member.isAlone else { return }
        do throws(EngineError) {
            try await member.transferLeadership()
            // The next request of a client is rejected with "not leader", which is clearer than a closed connection.
            try? await Task.sleep(for: Self.stepDownPause)
        } catch {
            self.logger.notice(
                "Cannot transfer leadership; the cluster will elect a leader",
                metadata: ["error": "\(error.message)"])
        }
    }

    private func addresses(of channel: any Channel) throws -> (bound: DqliteAddress, advertised: String) {
        guard let socket = channel.localAddress, let ipAddress = socket.ipAddress, let port = socket.port else {
            throw DqliteNodeError(.address, "cannot get the address of the socket")
        }
        let advertised =
            self.configuration.advertisedAddress
            ?? .hostname(self.configuration.address.host ?? ipAddress, port: port)
        if let host = advertised.host, DqliteAddress.wildcards.contains(host) {
            self.logger.warning(
                "Advertised address is a wildcard; other nodes cannot connect to it",
                metadata: ["server.address": "\(advertised)"])
        }
        return (.hostname(ipAddress, port: port), advertised.description)
    }

    private func shutDown(_ socket: ListeningSocket, _ connections: Connections) async {
        let loop = socket.channel.eventLoop
        let limit = TimeAmount(self.configuration.timeouts.shutdown)
        await socket.close()
        connections.shutDown(.drain)
        // Interrupted requests end quickly. A connection stays open only if its client does not read, so close it after
        // another second.
        let interrupt = loop.scheduleTask(in: limit) { connections.shutDown(.interrupt) }
        let close = loop.scheduleTask(in: limit + .seconds(1)) { connections.closeAll() }
        await withTaskCancellationHandler {
            await connections.closed()
        } onCancel: {
            interrupt.cancel()
            connections.shutDown(.interrupt)
            _ = loop.scheduleTask(in: .seconds(1)) { connections.closeAll() }
        }
        interrupt.cancel()
        close.cancel()
    }

    // MARK: Startup

    private func resolvedAddress() async throws -> SocketAddress {
        let address = self.configuration.address
        let (host, port) = try address.tcpEndpoint("address", ports: 0...65535)
        let resolved = try await Self.blocking { [socket = self.configuration.listeningSocket] in
            if let socket { return try Listener.address(of: socket, expectedPort: port) }
            do {
                return try Listener.address(of: host, port: port)
            } catch {
                throw DqliteNodeError(.address, "cannot resolve \(host)")
            }
        }
        guard resolved.isLoopback || self.configuration.requiresTLS else {
            let shown =
                self.configuration.listeningSocket == nil
                ? address : .hostname(resolved.ipAddress ?? host, port: resolved.port ?? port)
            guard self.configuration.allowsInsecureAddress else {
                throw DqliteNodeError(
                    .address,
                    "\(shown) can be reached from other machines, but the node would accept plain text; require TLS "
                        + "(see docs/security.md), use a loopback address, or set "
                        + self.configuration.name(of: .insecure))
            }
            self.logger.warning(
                "Listening without TLS; everyone who can reach the port has full access",
                metadata: ["server.address": "\(shown)"])
            return resolved
        }
        return resolved
    }

    /// - Parameters:
    ///   - node: The identity of this node, without the ID of its data directory.
    ///   - forms: Whether the node forms a cluster with the nodes in a list.
    private func startMember(_ node: Greeter.Node, in directory: DataDirectory, forms: Bool, metrics: NodeMetrics)
        async throws -> Member
    {
        let logger = self.logger
        return try await Self.blocking { [configuration = self.configuration] in
            do {
                try directory.checkFolders()
                var node = try directory.prepare(node, log: configuration.log, logger: logger)
                try directory.renewIfRestored(configuration, logger: logger)
                let identity =
                    try directory.identity()
                    ?? directory.setIdentity(nodeID: node.id, address: node.address)
                let promise = Duration.microseconds(Int64(clamping: identity.promise))
                var configuration = configuration
                if forms { configuration.start = .wait }
                node.directory = DirectoryID(rawValue: identity.directoryID)
                node.version = configuration.newestVersion
                let member = try Member(
                    configuration: configuration, node: node, promise: promise, directory: directory,
                    watchers: self.watchers, metrics: metrics, logger: logger)
                do {
                    // A response to a leader contains the promise, so make it durable before the node responds.
                    try directory.setIdentity(
                        nodeID: node.id, address: node.address, promise: max(promise, configuration.promise))
                    try member.begin()
                } catch {
                    member.end()
                    throw error
                }
                return member
            } catch {
                throw DqliteNodeError(.engine, "cannot start the storage", error)
            }
        }
    }

    /// Closes all files of a node, even if the task is canceled.
    private static func end(_ member: Member) async {
        await withCheckedContinuation { continuation in
            NIOThreadPool.singleton.submit { _ in
                member.end()
                continuation.resume()
            }
        }
    }

    /// Runs a blocking closure on a thread of NIO's thread pool.
    static func blocking<Result: Sendable>(
        _ body: @escaping @Sendable () throws -> Result
    ) async throws -> Result {
        try await NIOThreadPool.singleton.runIfActive(body)
    }
}

extension DataDirectory {
    /// Throws an error if the directory belongs to another node.
    func check(belongsTo id: UInt64) throws(DqliteNodeError) {
        guard let identity = try self.identity(), identity.nodeID != id else { return }
        throw DqliteNodeError(
            .identity, "the directory \(self.path) belongs to node \(identity.nodeID), not to node \(id)")
    }
}
