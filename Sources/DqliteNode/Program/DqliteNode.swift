import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteLogging
public import DqliteMembership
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
    /// Succeeds when the node has its port and has opened its log, or waits for a repair.
    private let start = Readiness<Void>()
    let wasRun = Atomic<Bool>(false)
    /// The nodes with which this node forms a cluster, if ``bootstrap(servers:)`` was called.
    let founders = Mutex<Founders?>(nil)
    /// The state that clients share, or `nil` if the node is not running.
    let clients = Mutex<NodeState?>(nil)
    /// The components of the running node, or `nil` if it is not running.
    let member = Mutex<Member?>(nil)
    /// The databases of this process that have not applied their migrations yet.
    let unmigrated: Mutex<Set<ObjectIdentifier>> = Mutex([])
    // These parts outlive the member, which a repair replaces.
    let watchers = LeadershipWatchers()
    let schedule: BackupSchedule
    let replacement: DataReplacement
    private let space: SpaceWait
    let loadedDefinitions: LoadedDefinitions
    let security: NodeSecurity?
    let outage: Outage

    /// Creates a node without starting it.
    ///
    /// - Parameters:
    ///   - configuration: The configuration, which ``run()`` validates.
    ///   - logger: The logger. The node logs requests at the trace level, and connections at the debug level.
    public init(configuration: DqliteNodeConfiguration, logger: Logger) {
        var fitting = configuration
        fitting.limits = configuration.limits.fitting(descriptors: DqliteNodeConfiguration.Limits.descriptors)
        self.hasLowerLimits = fitting.limits != configuration.limits
        self.configuration = fitting
        self.logger = logger.escaping
        self.security = NodeSecurity(fitting)
        self.loadedDefinitions = LoadedDefinitions(fitting)
        self.schedule = BackupSchedule(fitting.backups, logger: self.logger)
        self.space = SpaceWait(fitting, logger: self.logger)
        self.outage = Outage(fitting, self.security, logger: self.logger)
        self.replacement = DataReplacement(
            fitting, peers: PeerClient(fitting, self.security?.credentials), logger: self.logger)
    }

    /// Waits until the node is ready, and returns the address on which it listens. If the configured port is zero, the
    /// address has the port that was bound.
    ///
    /// - Throws: The error of ``run()`` if the node cannot start, ``DqliteNodeError/Code/stopped`` if it has stopped,
    ///   or `CancellationError` if the task is canceled.
    public func waitUntilReady() async throws -> DqliteAddress { try await self.readiness.wait() }

    /// Waits until no setting, no other process, and no format of a file can end the start anymore. The node may still
    /// have to apply its log, and to find its cluster.
    package func waitUntilStarted() async throws { try await self.start.wait() }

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
        defer {
            self.watchers.finish()
            self.start.fail(DqliteNodeError(.stopped, "the node has stopped"))
        }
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
        let (address, storage) = try await self.checkSettings()
        self.logMemoryLimits()
        if self.hasLowerLimits {
            self.logger.warning(
                "Lowered the limits for connections and databases; raise the limit for open files",
                metadata: [
                    "connections": "\(self.configuration.limits.connections)",
                    "databases": "\(self.configuration.limits.databases)",
                ])
        }
        // Probes get responses while the node recovers its databases or waits for a repair.
        let http = try await HTTPServer.start(for: self, tasks: tasks)
        _ = tasks.start { await self.publishFigures() }
        do {
            try await self.serve(at: address, backingUpTo: storage)
        } catch {
            await http?.stop()
            throw error
        }
        await http?.stop()
    }

    /// Runs one member after another, until the service ends or the node has to stop.
    private func serve(at address: SocketAddress, backingUpTo storage: (any DqliteBackupStorage)?) async throws {
        var (place, wasReplacingData) = (Place(address: address), false)
        let founders = self.founders.withLock { $0 } ?? self.configuration.founders
        // After damage, the node starts again with an empty directory, and otherwise with the same one.
        while true {
            let directory = try await blocking { try DataDirectory(path: self.configuration.dataDirectory) }
            defer { directory.unlock() }
            if try await blocking({ directory.isReplacingData }) { wasReplacingData = true }
            let damage: Damage?
            do {
                damage = try await self.serve(in: directory, at: &place, founders, storage)
            } catch let error as DqliteNodeError {
                switch error.reaction {
                case .replaceData(let problem):
                    let hasLeader = try await self.waitForLeader(
                        after: error, problem, in: directory, at: place, founders)
                    damage = hasLeader ? Damage(problem: problem) : nil
                case .waitForSpace where place.hasRun || wasReplacingData:
                    if try await self.waitForSpace(after: error, in: directory, at: place) { continue }
                    return
                case .waitForSpace, .stop: throw error
                }
            }
            guard !Task.isCancelled, !Task.isShuttingDownGracefully else { return }
            if place.startsAgain, damage == nil { continue }
            guard let damage else { return }
            while let error = try await self.replacement.setAside(damage, in: directory) {
                guard try await self.waitForSpace(after: error, in: directory, at: place) else { return }
            }
        }
    }

    /// Returns `true` if the node creates no cluster by itself, because nodes on other machines may have one (rule 39).
    func needsList(at address: SocketAddress) -> Bool {
        self.configuration.start == .automatic && self.configuration.id == nil
            && !(address.isLoopback && self.configuration.advertisedAddress?.isLoopback ?? true)
    }

    /// Returns `false` if the service has ended first.
    private func waitForLeader(
        after error: DqliteNodeError, _ problem: String, in directory: DataDirectory, at place: Place,
        _ founders: Founders?
    ) async throws -> Bool {
        let node: Greeter.Node = self.greeting(as: 0, self.configuration.ownAddress, listeningOn: place.address)
        let voter: DamagedVoter? = try await blocking {
            let remains: LogRemains? = try? LogRemains(directory: directory.log)
            self.replacement.recallMembers(from: remains)
            return DamagedVoter(remains, in: directory, node, logger: self.logger)
        }
        guard self.replacement.knowsOtherNodes(founders) else { throw error }
        self.start.succeed(())
        let reason = "it waits for a leader to replace its damaged data: \(problem)"
        return try await self.outage.announce(reason, as: place.id, at: place.address) {
            await self.replacement.waitForLeader(because: problem, as: place.id, voter, founders)
        }
    }

    /// Returns the settings for greetings, without the ID of the data directory.
    private func greeting(as id: UInt64, _ address: String, listeningOn socket: SocketAddress) -> Greeter.Node {
        var node = Greeter.Node(
            id: id, address: address, directory: DirectoryID(rawValue: 0),
            needsSecret: !socket.isLoopback && !self.configuration.requiresTLS)
        node.secret = self.configuration.clusterSecret
        node.secret?.previous = self.configuration.previousSecret
        node.requiresTLS = self.configuration.requiresTLS
        return node
    }

    /// Returns `false` if the service has ended first.
    private func waitForSpace(after error: any Error, in directory: DataDirectory, at place: Place) async throws -> Bool
    {
        self.start.succeed(())
        let reason = "it waits for disk space, because its files cannot grow: \(error)"
        return try await self.outage.announce(reason, of: .noSpace, as: place.id, at: place.address) {
            await self.space.wait(after: error, in: directory)
        }
    }

    /// The address and the ID of a node, which it keeps when it starts again.
    private struct Place {
        var address: SocketAddress
        var id: UInt64?
        /// Whether a member has started here.
        var hasRun = false
        /// Whether the last member has ended only so that the next one uses another ID of its directory.
        var startsAgain = false
        /// Whether that ID is a new one.
        var hasRenewedID = false
    }

    /// Runs a member until the service ends or the member has to stop.
    ///
    /// - Returns: The damage because of which the node must replace its data, or `nil` if there is none.
    private func serve(
        in directory: DataDirectory, at place: inout Place, _ founders: Founders?, _ storage: (any DqliteBackupStorage)?
    ) async throws -> Damage? {
        let socketAddress = place.address
        let id = try await self.replacement.chooseID(in: directory, last: place.id, founders)
        try await blocking { try directory.check(belongsTo: id) }
        // Without an identity, the ID may be only a guess.
        let hasIdentity: Bool = (try? directory.identity()) != nil
        if hasIdentity { place.id = id }
        let metrics = NodeMetrics(keepsDurations: self.configuration.httpAddress != nil)
        let storage = storage.map { CountedBackupStorage(base: $0, stored: metrics.backupBytes) }
        let connections = Connections(limits: self.configuration.limits, metrics: metrics, logger: self.logger)
        let listener = Listener(configuration: self.configuration, logger: self.logger, connections: connections)
        // Bind first, because other nodes need an address with the actual port. Connections are accepted later.
        let socket = self.configuration.opensPort ? try await listener.bind(to: socketAddress) : nil
        do {
            let local: SocketAddress = socket?.channel.localAddress ?? socketAddress
            let (bound, advertised) = try self.addresses(at: local)
            var node: Greeter.Node = self.greeting(as: id, advertised, listeningOn: socketAddress)
            node.listChecksum = founders?.checksum ?? 0
            let peers = PeerClient(self.configuration, self.security?.credentials)
            let original = OriginalNode(directory: directory, peers: peers)
            let former = try await original.checkBeforeStart(of: node)
            try await Takeover(directory: directory, peers: peers, logger: self.logger).check(node) {
                await founders?.refreshed().list.map(\.address) ?? self.configuration.start.addressesToJoin
            }
            let surroundings = Member.Surroundings(
                watchers: self.watchers, schedule: self.schedule, definitions: self.loadedDefinitions,
                security: self.security, storage: storage, isRestart: hasIdentity && !place.hasRun,
                isOnNetwork: !(self.configuration.advertisedAddress?.isLoopback ?? local.isLoopback),
                logger: self.logger)
            let member = try await self.startMember(
                node, in: directory, founders, surroundings, metrics, isFirst: !place.hasRun)
            if member.wouldCreateCluster, !self.needsList(at: local) {
                self.logger.warning(
                    "If this node lost its data, it would create another cluster; start all members with --members")
            }
            if place.hasRenewedID { member.state.change { $0.hasRenewedID = true } }
            place = Place(address: local, id: id, hasRun: true)
            self.member.withLock { $0 = member }
            let clients = member.makeClients()
            self.clients.withLock { $0 = clients }
            if let socket { listener.serve(clients, on: socket.channel) }
            await member.tasks.run {
                var duties = [
                    Duty(name: "original", isVital: true) { try await original.watch(from: former, member.membership) }
                ]
                if let storage {
                    duties.append(Duty(name: "backup access") { try await member.backup.checkAccess(to: storage) })
                    // Unlike the other duties, this one continues while the node shuts down.
                    let duty = Duty(name: "continuous backup") { try await member.backup.run(with: storage) }
                    _ = member.tasks.start { await duty.run(member.state, self.logger) }
                }
                await self.serve(member, clients, at: bound, with: duties)
                self.logger.info("Shutting down", metadata: ["dqlite.node": "\(id)"])
                let isPlanned: Bool = Task.isShuttingDownGracefully && member.state.current.failure == nil
                if isPlanned { await self.leaderWork.stop() }
                let end: ContinuousClock.Instant = .now + self.configuration.timeouts.shutdown
                if member.state.current.failure == nil { await member.finishTransactions(isPlanned: isPlanned) }
                if isPlanned { await member.driver.leave() }
                if let storage { await member.backup.checkAsFollower(in: storage) }
                self.outage.begin(after: member)
                self.member.withLock { $0 = nil }
                self.clients.withLock { $0 = nil }
                await withDiscardingTaskGroup { group in
                    // A supervisor may kill the process while it waits for a long request.
                    if member.state.current.failure == nil {
                        group.addTask { await member.backup.status.storeChanges(within: .seconds(5)) }
                    }
                    await self.shutDown(socket, connections, of: member, by: end)
                    group.cancelAll()
                }
                member.backup.status.change { $0.isEnding = true }
                if member.state.current.failure == nil { await member.backup.status.storeChanges(within: .seconds(5)) }
            }
            await Self.end(member)
            // Their requests have had their responses by now, which know more about an outcome than a closed link.
            clients.localLinks.closeAll()
            self.replacement.remember(member.driver.view.configuration)
            let state = member.state.current
            var failure = state.failure
            // The log can also fail after Raft has stopped. If nothing else has, no response depends on it.
            if let late = member.log.failure.flatMap({ $0 == .closed ? nil : DqliteNodeError(log: $0) }),
                failure != nil || late.reaction != .stop
            {
                failure = late.after(failure)
            }
            if failure == nil, let former = state.formerID {
                try await blocking { try directory.takeBack(former, logger: self.logger) }
            }
            place.hasRenewedID = failure == nil && state.hasOutdatedID
            place.startsAgain = place.hasRenewedID || failure == nil && state.formerID != nil
            guard var failure else { return state.mayReplaceData ? state.damage : nil }
            if failure.reaction == .stop { failure.message = "the node has stopped: \(failure)" }
            throw failure
        } catch {
            await socket?.close()
            throw error
        }
    }

    /// Serves until the service shuts down, the task is canceled, or the node fails.
    private func serve(_ member: Member, _ clients: NodeState, at bound: DqliteAddress, with duties: [Duty]) async {
        // Clients in this process can use the other nodes in the meantime.
        if member.directory.isRepairing { self.readiness.succeed(bound) }
        let enrollment = Duty(name: "enrollment", isVital: true) {
            try await member.enrollment.enter()
            try Task.checkCancellation()
            self.logger.info(
                "Serving",
                metadata: [
                    "dqlite.node": "\(clients.id)", "server.address": "\(bound)",
                    "dqlite.cluster": "\(member.greeter.cluster?.description ?? "")",
                ])
            self.readiness.succeed(bound)
        }
        await withDiscardingTaskGroup { group in
            for duty in [enrollment] + duties + member.duties(for: clients) {
                group.addTask { await duty.run(member.state, self.logger) }
            }
            _ = try? await cancelWhenGracefulShutdown { try await member.state.wait(until: { $0.mustEnd }) }
            group.cancelAll()
        }
        // A damaged log is reported together with its repair, and a full disk together with the wait for space.
        if let failure = member.state.current.failure, failure.reaction == .stop {
            self.logger.critical("The node has failed", metadata: ["error": "\(failure)"])
        }
    }

    private func addresses(at socket: SocketAddress) throws -> (bound: DqliteAddress, advertised: String) {
        guard let ipAddress = socket.ipAddress, let port = socket.port else {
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

    private func shutDown(
        _ socket: ListeningSocket?, _ connections: Connections, of member: Member, by end: ContinuousClock.Instant
    ) async {
        guard let socket else {
            member.engines.engine?.refuseTransactions()
            return
        }
        let loop = socket.channel.eventLoop
        let limit = TimeAmount(max(.zero, end - .now))
        await socket.close()
        connections.shutDown(.drain)
        member.engines.engine?.refuseTransactions()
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

    /// - Parameters:
    ///   - node: The identity of this node, without the ID of its data directory.
    ///   - isFirst: Whether no member has used the directory since the node has started.
    private func startMember(
        _ node: Greeter.Node, in directory: DataDirectory, _ founders: Founders?, _ surroundings: Member.Surroundings,
        _ metrics: NodeMetrics, isFirst: Bool
    ) async throws -> Member {
        let logger = self.logger
        return try await blocking { [configuration = self.configuration] in
            do {
                try directory.checkFolders()
                try directory.checkHasNoUnfinishedImport()
                try Format1Conversion(directory: directory).run(configuration.log, logger: logger)
                var node = node
                if isFirst { try directory.renewIfRestored(configuration, logger: logger) }
                let identity =
                    try directory.identity()
                    ?? directory.setIdentity(nodeID: node.id, address: node.address)
                let record: MoveRecord = try directory.moveRecord()
                guard record.movedTo.isEmpty else { throw directory.refusal(movedTo: record.movedTo) }
                node.moves = Moves(bytes: record.moves)
                if identity.address != node.address { node.moves.add(random: .random(in: 0 ... .max)) }
                let promise = Duration.microseconds(Int64(clamping: identity.promise))
                var configuration = configuration
                if founders != nil { configuration.start = .wait }
                node.directory = DirectoryID(rawValue: identity.directoryID)
                node.version = configuration.newestVersion
                let member = try Member(
                    node, configuration, founders: founders, promise: promise, in: directory, surroundings,
                    metrics: metrics)
                do {
                    // Messages contain the promise and the moves, so make both durable before the node sends any.
                    try directory.setIdentity(
                        nodeID: node.id, address: node.address, promise: max(promise, configuration.promise),
                        moves: node.moves)
                    self.start.succeed(())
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
}
