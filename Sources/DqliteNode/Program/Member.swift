import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization

/// Wires together the parts of a node that last as long as its data: the log, the databases, Raft, the streams to other
/// nodes, and the duties. It decides nothing itself. A repair replaces the whole member.
final class Member: Sendable {
    /// The parts that the members of a node share.
    struct Surroundings: Sendable {
        let watchers: LeadershipWatchers
        let schedule: BackupSchedule
        let definitions: LoadedDefinitions
        let security: NodeSecurity?
        /// The storage of the continuous backup.
        let storage: (any DqliteBackupStorage)?
        /// Whether the node has had an identity before this start, and no member has run since.
        let isRestart: Bool
        /// Whether other machines can reach the address that the node advertises.
        let isOnNetwork: Bool
        let logger: Logger
    }

    let membership: Membership
    let data: LocalData
    /// The tasks that respond to requests, and that repair databases.
    let tasks = TaskOwner()
    let snapshots = Snapshots()
    let uploads: Uploads
    let enrollment: Enrollment
    let changes: MemberChanges
    let transfers: ReplicaTransfers
    let backup: BackupKeeper
    let reporter: Reporter
    let maximumMessageSize: Int
    private let versions: VersionRaiser
    private let copies: ReplicaWatch
    private let scan: FileScan
    private let repairer: Repairer
    private let configuration: DqliteNodeConfiguration
    private let surroundings: Surroundings
    private let metrics: NodeMetrics
    private let start: Raft.Start

    var driver: RaftDriver { self.membership.driver }
    var greeter: Greeter { self.membership.greeter }
    var state: Watchers<MemberState> { self.membership.state }
    var directory: DataDirectory { self.data.directory }
    var log: Log { self.data.log }
    var engines: EngineSlot { self.data.engines }

    /// Opens the log, and creates a cluster if the configuration says so. Blocks on disk I/O.
    ///
    /// - Parameters:
    ///   - node: The identity of this node, and its settings for greetings.
    ///   - promise: The longest time for which the node, before this start, promised a leader not to vote for another
    ///     node.
    init(
        _ node: Greeter.Node, _ configuration: DqliteNodeConfiguration, founders: Founders?, promise: Duration,
        in directory: DataDirectory, _ surroundings: Surroundings, metrics: NodeMetrics
    ) throws {
        let (logger, state) = (surroundings.logger, surroundings.watchers.makeMemberState())
        let failed: @Sendable (DqliteNodeError) -> Void = { state.fail($0) }
        var settings = RaftCore.Settings(configuration)
        settings.environment = try surroundings.definitions.get().environment
        let log = try directory.openLog(of: node, configuration, logger: logger)
        let data = LocalData(directory: directory, log: log, engines: EngineSlot())
        var start: Raft.Start
        let greeter: Greeter
        do {
            start = try log.start
            try configuration.checkHasPort(for: start.configurations.last?.configuration, as: node.id)
            start.directory = node.directory
            start.promise = promise
            greeter = try directory.makeGreeter(
                of: node, in: start.configurations.last?.configuration, logger: logger, failed: failed)
        } catch {
            log.close()
            throw error
        }
        let peers = PeerClient(configuration, surroundings.security?.credentials)
        let transport = PeerTransport(
            greeter: greeter, group: PeerEventLoop.group,
            dial: { peers.dialPeer($0, $1).countingSentBytes(in: metrics.replicationBytes) }, logger: logger)
        log.observeSyncs { metrics.logSyncs.record(nanoseconds: TimeAmount($0).nanoseconds) }
        let clusterLog = ClusterLog(start.configurations.last?.configuration, logger: logger)
        var delegate = RaftDriver.Delegate(self.snapshots, failed: failed)
        delegate.viewChanged = { view in
            state.change {
                if view.number >= $0.view.number {
                    $0.view = view
                    $0.isRunning = true
                }
            }
            clusterLog.changed(view)
        }
        delegate.servingChanged = { isLeading in state.change { $0.isApplierLeading = isLeading } }
        delegate.mayReplaceData = { state.change { $0.mayReplaceData = true } }
        delegate.noticed = { logger.log($0, of: state.current, transport) }
        let driver = RaftDriver(
            id: NodeID(node.id), settings: settings, log: log, start: start,
            engines: data.engines, newest: surroundings.watchers.newest, transport: transport, delegate: delegate,
            logger: logger)
        let member = Membership(
            driver: driver, greeter: greeter, transport: transport, peers: peers, state: state,
            failureDomain: configuration.failureDomain)

        self.membership = member
        self.data = data
        self.start = start
        self.configuration = configuration
        self.surroundings = surroundings
        self.metrics = metrics
        self.maximumMessageSize = configuration.raft.maximumEntrySize + (1 << 20)
        self.uploads = Uploads(in: directory.path + "/uploads", engines: data.engines, logger: logger)
        let newest: Configuration? = start.configurations.last?.configuration
        let mayHaveGrown: Bool =
            surroundings.isRestart && newest?.voters == [member.id] && newest?.cluster == greeter.cluster
            && newest?[member.id]?.accepts(node.directory) == true
            && (surroundings.isOnNetwork || founders != nil || !configuration.seeds.isEmpty)
        let isNew: Bool = newest == nil && !directory.isRepairing
        let backups = isNew ? EarlierBackups(configuration, storage: surroundings.storage) : nil
        // The first greetings must not let a cluster form.
        if backups != nil { greeter.setList(checksum: 0) }
        self.enrollment = Enrollment(
            member: member, directory: directory, founders: founders, start: configuration.start,
            promise: configuration.promise, resolvesHosts: configuration.dial == nil,
            bootstraps: configuration.bootstraps(as: node.id), backups: backups,
            onlyVoter: mayHaveGrown ? OnlyVoter(member, listens: surroundings.isOnNetwork) : nil)
        self.backup = BackupKeeper(member: member, data: data, settings: configuration.continuousBackup)
        self.changes = MemberChanges(
            member: member, consensus: configuration.consensus, work: surroundings.watchers.work,
            backup: self.backup.status)
        self.versions = VersionRaiser(member: member, delay: configuration.consensus.upgradeDelay)
        self.transfers = ReplicaTransfers(member: member, data: data, repairs: DatabaseRepairs())
        self.copies = ReplicaWatch(member: member, data: data, repairs: self.transfers.repairs)
        self.scan = FileScan(member, data)
        self.repairer = Repairer(self.transfers, tasks: self.tasks, maximumLogSize: configuration.log.maximumLogSize)
        self.reporter = Reporter(
            member: member, data: data, backup: self.backup, schedule: surroundings.schedule,
            definitions: surroundings.definitions, security: surroundings.security,
            leaderSettings: configuration.leaderSettings, settingWarning: configuration.restoredWarning,
            founders: founders, snapshots: self.snapshots, scan: self.scan, largeWrites: LargeWriteLog(logger: logger))
    }

    /// Recovers the databases, and starts Raft. Blocks on disk I/O.
    func begin() throws {
        self.copies.awaitComparisonIfNeeded()
        let engine = try self.makeEngine(applied: self.start.applied)
        do {
            self.snapshots.serve(self)
            try self.driver.start(engine)
        } catch {
            engine.close()
            throw error
        }
    }

    /// Opens an engine, and applies all entries up to `applied`.
    private func makeEngine(applied: LogIndex) throws -> Engine {
        var configuration = self.configuration.engine(of: self.driver.id, in: self.directory.databases)
        configuration.checksumDirectory = self.directory.checksums
        configuration.acceptedDamage = self.directory.acceptedDamage
        configuration.recordsChanges = self.configuration.continuousBackup.isEnabled
        configuration.definitions = try self.surroundings.definitions.get()
        configuration.nodeName = "node \(self.driver.id) at \(self.membership.address)"
        #if PlantedDefects
            configuration.defects = self.configuration.engineDefects
        #endif
        let engineLog = EngineLog(
            logger: self.surroundings.logger, writes: self.reporter.largeWrites, metrics: self.metrics)
        let engine = try Engine(
            configuration: configuration, replicator: self.driver,
            checkpoints: try self.log.checkpoints(ofFilesIn: self.directory.databases)
        ) { [weak repairer, state] event in
            switch event {
            case .damaged(let database, let problem): repairer?.found(problem, in: DatabaseKey(database))
            case .failed(let error):
                state.fail(DqliteNodeError(.engine, "the storage has failed: \(error.message)", cause: .database))
            default: engineLog.record(event)
            }
        }
        do {
            try engine.recover(from: self.log, through: applied)
        } catch {
            engine.close()
            throw error
        }
        self.surroundings.watchers.newest.raise(to: applied)
        self.engines.engine = engine
        return engine
    }

    /// Returns the state for the connections of clients.
    func makeClients() -> NodeState {
        let clients = NodeState(
            id: self.driver.id.rawValue, address: self.membership.address,
            failureDomain: self.configuration.failureDomain, limits: self.configuration.limits,
            timeouts: self.configuration.timeouts, storage: EngineStorage(slot: self.engines), cluster: self.driver,
            peers: self, administration: self, security: self.surroundings.security, metrics: self.metrics,
            logger: self.surroundings.logger)
        clients.weight = self.configuration.weight
        return clients
    }

    func makeSaver(for clients: NodeState) -> DatabaseSaver {
        DatabaseSaver(
            cluster: self.driver, dumps: clients.dumps, storage: clients.storage, engines: self.engines,
            logger: self.surroundings.logger)
    }

    /// Returns the work that runs while the member serves, besides its enrollment.
    func duties(for clients: NodeState) -> [Duty] {
        let saver = self.makeSaver(for: clients)
        var duties = [
            Duty(name: "addresses") { try await self.enrollment.keepAddresses() },
            Duty(name: "promise") { try await self.enrollment.shortenPromise(from: self.start.promise) },
            Duty(name: "security") {
                try await self.surroundings.security?.watch(logger: self.surroundings.logger) {
                    self.driver.meets(FreshnessDemand(within: .seconds(5)))
                        ? try? self.engines.engine?.databaseNames() : nil
                }
            },
            Duty(name: "members") { try await self.changes.watchMembers(listedIn: self.enrollment.founders) },
            Duty(name: "concerns") {
                try await self.reporter.watchConcerns(replacementDelay: self.configuration.consensus.replacementDelay)
            },
            Duty(name: "removal") { try await self.enrollment.watchForRemoval() },
            Duty(name: "other clusters") { try await self.enrollment.watchForOtherClusters() },
            Duty(name: "own cluster", isVital: true) { try await self.enrollment.watchAddressesToJoin() },
            Duty(name: "version") { try await self.versions.raiseWhenDue() },
            Duty(name: "scan") { try await self.scan.scanSlowly() },
            Duty(name: "comparison") { try await self.copies.compareCopiesRegularly() },
            Duty(name: "handover") { try await self.repairer.leaveLeadershipWhileDamaged(with: self.changes) },
            Duty(name: "permissions") { try await self.changes.leaveLeadershipToPermissions() },
            Duty(name: "backups") { try await self.surroundings.schedule.run(as: self.membership, with: saver) },
            Duty(name: "uploads") { try await self.uploads.expireRegularly() },
        ]
        if self.directory.isRepairing { duties.append(Duty(name: "repair") { try await self.repairer.finishRepair() }) }
        if self.enrollment.mayReturn {
            duties.append(Duty(name: "return") { try await self.enrollment.returnAfterRemoval() })
        }
        return duties
    }

    /// Whether the node would create another cluster if it lost its data, although its cluster has other members.
    var wouldCreateCluster: Bool {
        self.configuration.bootstraps(as: self.driver.id.rawValue)
            && self.start.configurations.last?.configuration.servers.count ?? 1 > 1
    }

    /// Transfers the leadership before the member stops. In a planned stop, also waits for the transactions and
    /// snapshots of its clients (rule 30).
    func finishTransactions(isPlanned: Bool) async {
        self.driver.append(.stopping)
        guard isPlanned, !Task.isCancelled else { return await self.changes.stepDown(grace: nil) }
        // Each of the two steps can take twice this time.
        let grace: Duration = min(Engine.grace, self.configuration.timeouts.shutdown / 4)
        await self.changes.stepDown(grace: grace)
        if !Task.isCancelled { try? await blocking { self.engines.engine?.prepareToStop(grace: grace) } }
    }

    /// Stops all parts, and waits for their threads. Blocks on disk I/O.
    func end() {
        self.uploads.stop()
        self.snapshots.stop { self.engines.engine?.close() }
        self.driver.stop()
        self.membership.transport.stop()
        self.engines.engine = nil
        self.log.close()
        self.state.change { $0.isRunning = false }
        self.state.finish()
    }
}

extension Member: PeerReceiver {
    func connected(_ node: PeerHello) { self.membership.learned(node) }

    func dismissed(_ node: PeerHello) { self.membership.transport.forget(NodeID(node.serverID), at: node.address) }

    func received(_ message: PeerMessage, from node: NodeID) {
        if case .raft(let message) = message {
            guard self.versions.supports(message, from: node) else { return }
            self.enrollment.onlyVoter?.received(message, from: node)
        }
        self.driver.received(message, from: node)
    }

    func contact(from node: NodeID) { self.driver.append(.contact(node)) }

    func snapshotReceiver(from node: NodeID) -> any ChannelHandler { self.snapshots.receiver(from: node, self) }

    func databaseSender(to node: NodeID) -> (any ChannelHandler)? { self.transfers.databaseSender(to: node) }
}

extension Member: SnapshotMember {
    func beginSnapshot(keepEntries: (LogIndex) -> Void) throws -> (start: LogIndex, source: any SnapshotSource) {
        try self.transfers.beginSnapshot(keepEntries: keepEntries)
    }

    func checkLoss(of key: DatabaseKey, on sender: NodeID, oldestUsableCopy: LogIndex) throws(SnapshotError) {
        try self.transfers.checkLoss(of: key, on: sender, oldestUsableCopy: oldestUsableCopy)
    }

    func connect(to node: NodeID) throws -> EventLoopFuture<any Channel> {
        try self.membership.connect(to: node).countingSentBytes(in: self.metrics.replicationBytes)
    }

    func closeEngine() {
        let old = self.engines.engine
        self.engines.engine = nil
        old?.close(because: "the node has received a snapshot from the leader; try again")
    }

    func openEngine(applied: LogIndex) throws -> any ApplierEngine { try self.makeEngine(applied: applied) }
}

extension Member: Administration {
    var removal: Removal? { self.state.current.removal }

    func change(_ change: ClusterChange) async throws(EngineError) {
        if case .member(.add) = change, !self.configuration.opensPort {
            let setting: String = self.configuration.name(of: .address)
            throw .rejected(FailureCode.error, "no other node could reach this one; set \(setting), and restart it")
        }
        try await self.changes.make(change)
    }

    func raiseVersion() async throws(EngineError) { try await self.versions.raise() }

    func resume() async throws(EngineError) {
        guard let former = try? await blocking({ self.driver.inspect { FormerID($0.raft) } }) else {
            return try await self.driver.resume()
        }
        self.state.change { $0.formerID = former }
    }

    func reportCopy(_ request: VerifyRequest) async throws(EngineError) -> CopyReport {
        if request.readsPages { try await self.scan.scanNow() }
        return await self.copies.report(at: LogIndex(request.index))
    }

    func reportStatus(isBrief: Bool) async throws(EngineError) -> NodeReport {
        var report: NodeReport
        do { report = try await self.reporter.report(countsFreePages: true, isBrief: isBrief) } catch {
            throw .isStopping
        }
        guard let obstacle = self.enrollment.obstacle.current else { return report }
        if report.members.isEmpty {
            report.waiting = true
            report.setProblem(obstacle)
        } else {
            report.warnings.append(obstacle)
        }
        return report
    }
}
