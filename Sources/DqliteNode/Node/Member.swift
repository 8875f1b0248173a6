import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import Logging
import NIOCore
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The parts of a node that participate in the cluster: the log, the databases, Raft, and the streams to other nodes.
final class Member: Sendable {
    let id: NodeID
    let address: String
    let log: Log
    let engines = EngineSlot()
    let driver: RaftDriver
    let greeter: Greeter
    let transport: PeerTransport
    let configuration: DqliteNodeConfiguration
    let maximumMessageSize: Int
    let directory: DataDirectory
    private let start: Raft.Start
    let logger: Logger
    let watchers: LeadershipWatchers
    private let metrics: NodeMetrics
    let state: Watchers<MemberState>
    /// The tasks that respond to requests.
    let tasks = TaskOwner()
    /// Whether a client has asked this node to verify all its files, and is waiting for the result.
    let readsPages = Atomic<Bool>(false)
    let snapshots = Snapshots()
    let repairs = DatabaseRepairs()
    let uploads: Uploads
    let backup = Watchers(BackupStatus())
    /// The former cluster of this node, or `nil` unless the node has learned that it was removed.
    let removal = Mutex<Removal?>(nil)

    /// Opens the log, and creates a cluster if the configuration says so. Blocks on disk I/O.
    ///
    /// - Parameters:
    ///   - node: The identity of this node, and its settings for greetings.
    ///   - promise: The longest time for which the node, before this start, promised a leader not to vote for another
    ///     node.
    init(
        configuration: DqliteNodeConfiguration, node: Greeter.Node, promise: Duration, directory: DataDirectory,
        watchers: LeadershipWatchers, metrics: NodeMetrics, logger: Logger
    ) throws {
        let state = watchers.makeMemberState()
        let failed: @Sendable (String) -> Void = { state.fail($0) }
        (self.watchers, self.metrics) = (watchers, metrics)
        self.state = state
        self.id = NodeID(node.id)
        self.address = node.address
        self.configuration = configuration
        self.maximumMessageSize = configuration.raft.maximumEntrySize + (1 << 20)
        self.directory = directory
        self.logger = logger
        var logSettings = configuration.log
        logSettings.awaitsAllocationLimit = true
        let log = try Log(directory: directory.log, archive: configuration.logArchive, configuration: logSettings)
        self.log = log
        if log.tornBytes > 0 {
            logger.notice(
                "Removed an incomplete write from the end of the log",
                metadata: ["dqlite.log.bytes": "\(log.tornBytes)"])
        }
        do {
            try SnapshotInstallation.finish(in: directory, log: log)
            try directory.finishFetches(recordedIn: log)
            if log.isPristine, let name = directory.firstDatabase {
                throw DqliteNodeError.damage(
                    .dataDirectory, "\(directory.log) is missing or empty, but \(directory.databases)/\(name) exists")
            }
            if configuration.bootstraps(as: node.id), log.isPristine, !directory.isRepairing {
                let server = Configuration.Server(
                    id: self.id, address: node.address, role: .voter, directory: node.directory)
                let first = Configuration(cluster: .new(), servers: [server], version: node.version)
                try log.bootstrap(first.withAutomaticRoles)
            }
            var start = try log.start
            start.directory = node.directory
            start.promise = promise
            self.start = start
            let newest = start.configurations.last?.configuration
            let cluster = try newest.flatMap { try directory.identity()?.cluster(with: $0) }
            var greeted = node
            if cluster == nil, directory.isRepairing {
                (greeted.isRepairing, greeted.formerCluster) = (true, directory.formerCluster)
            }
            #if PlantedDefects
                if PlantedDefect.current == .formsDuringRepair { greeted = node }
            #endif
            let greeter = Greeter(greeted, cluster: cluster, logger: logger, failed: failed) { [weak directory] in
                // Connections that are closing must not keep the directory locked.
                try directory?.setCluster($0)
            }
            if let newest { greeter.update(newest) }
            self.greeter = greeter
            let transport = PeerTransport(
                greeter: greeter, group: PeerEventLoop.group, dial: configuration.peerDialing, logger: logger)
            self.transport = transport
            let changes = ClusterLog(start.configurations.last?.configuration, logger: logger)
            self.uploads = Uploads(in: directory.path + "/uploads", engines: self.engines, logger: logger)
            var delegate = RaftDriver.Delegate(self.snapshots, failed: failed)
            delegate.viewChanged = { view in
                state.change { if view.term >= $0.view.term { ($0.view, $0.isRunning) = (view, true) } }
                changes.changed(view)
            }
            delegate.servingChanged = { isLeading in state.change { $0.isApplierLeading = isLeading } }
            delegate.mayReplaceData = { state.change { $0.mayReplaceData = true } }
            delegate.olderVoters = OlderVoters(
                peers: configuration.peers, transport: transport, tasks: self.tasks,
                segmentSize: configuration.storage.logSegmentSize)
            self.driver = RaftDriver(
                id: self.id,
                settings: RaftCore.Settings(
                    raft: configuration.raft, commitTimeout: configuration.consensus.commitTimeout),
                log: log, start: start, engines: self.engines, newest: watchers.newest, transport: transport,
                delegate: delegate, logger: logger)
        } catch {
            log.close()
            throw error
        }
    }

    /// Recovers the databases, and starts Raft. Blocks on disk I/O.
    func begin() throws {
        let lacksDigest = self.log.status.checkpoints.values.contains { $0.digest == 0 }
        self.driver.awaitsComparison.store(lacksDigest && self.driver.hasOtherVoters, ordering: .relaxed)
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
    func makeEngine(applied: LogIndex) throws -> Engine {
        var configuration = self.configuration.engine(of: self.id, in: self.directory.databases)
        configuration.checksumDirectory = self.directory.checksums
        configuration.recordsChanges = self.configuration.continuousBackup.isEnabled
        configuration.definitions = try self.configuration.definitions.get()
        configuration.nodeName = "node \(self.id) at \(self.address)"
        configuration.slowStatement = min(self.configuration.storage.slowStatement, .seconds(365 * 86_400))
        // An ID from another member, or from before a restart, must not name a session of this engine.
        configuration.sessionNumberBase = .random(in: (1 << 44)..<(15 << 44))
        #if PlantedDefects
            configuration.defects = PlantedDefect.current?.ofEngine ?? []
        #endif
        let engine = try Engine(
            configuration: configuration, replicator: self.driver,
            checkpoints: try self.log.checkpoints(ofFilesIn: self.directory.databases)
        ) { [weak self, log = EngineLog(logger: self.logger, refusals: self.metrics.refusedWrites)] event in
            log.record(event)
            if case .damaged(let database, let problem) = event { self?.found(problem, in: DatabaseKey(database)) }
            if case .failed(let error) = event {
                self?.state.fail(DqliteNodeError(.engine, "the storage has failed", error).message)
            }
        }
        do {
            try engine.recover(from: self.log, through: applied)
        } catch {
            engine.close()
            throw error
        }
        self.watchers.newest.raise(to: applied)
        self.engines.engine = engine
        return engine
    }

    /// Transfers leadership to another voter, or to the one with the most complete log if `target` is `nil`.
    func transferLeadership(to target: NodeID? = nil) async throws(EngineError) {
        await self.storeChanges(within: .seconds(2))
        let result = await self.watchers.work.pausing { () -> Result<Void, EngineError> in
            await withCheckedContinuation { continuation in
                self.driver.change(.transfer(target)) { continuation.resume(returning: $0) }
            }
        }
        try result.get()
    }

    /// Stops all parts, and waits for their threads. Blocks on disk I/O.
    func end() {
        self.uploads.stop()
        self.snapshots.stop { self.engines.engine?.close() }
        self.driver.stop()
        self.transport.stop()
        self.engines.engine = nil
        self.log.close()
        self.state.change { $0.isRunning = false }
        self.state.finish()
    }
}

extension Member: PeerReceiver {
    func connected(_ node: PeerHello) {
        self.transport.learned(
            NodeID(node.serverID), address: node.address, directory: DirectoryID(rawValue: node.directoryID))
    }

    func received(_ message: PeerMessage, from node: NodeID) {
        if case .raft(let message) = message, !self.supports(message, from: node) { return }
        self.driver.received(message, from: node)
    }

    func contact(from node: NodeID) { self.driver.append(.contact(node)) }
}

extension Log {
    /// Whether the log is new.
    var isPristine: Bool {
        let status = self.status
        return status.lastIndex == .zero && self.hardState == HardState() && status.configurations.isEmpty
    }

    /// Durably writes the first entry of a new cluster.
    func bootstrap(_ configuration: Configuration) throws(LogError) {
        try self.save(HardState(term: Term(1)))
        try self.appendAndWait([
            Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded())
        ])
    }
}

extension StoredConfiguration {
    func decoded() throws(DqliteNodeError) -> Configuration {
        do {
            return try Configuration(decoding: self.data)
        } catch .newerVersion(let version) {
            throw .newer(.engine, "the log was written by a newer version: its cluster has version \(version)")
        } catch {
            throw .damage(.engine, "the cluster configuration in entry \(self.index) of the log is damaged: \(error)")
        }
    }
}

extension ClusterID {
    /// Creates the ID of a new cluster.
    static func new() -> ClusterID {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return ClusterID(
            created: UInt64(max(1, time.tv_sec * 1000 + time.tv_nsec / 1_000_000)),
            number: UInt64.random(in: 1...UInt64(Int64.max)))
    }

    /// Returns the ID of a new cluster that is recovered from the data of this one.
    func recovered() -> ClusterID {
        ClusterID(created: self.created, number: max(1, self.number &+ UInt64.random(in: 1...1 << 32)))
    }
}

extension Member {
    /// Whether the node belongs to a cluster, as far as it knows.
    ///
    /// A node that receives the log of its cluster also receives old configurations. A configuration does not count if
    /// it belongs to an earlier cluster, or if it names a data directory that the node has lost.
    var isMember: Bool {
        let configuration = self.driver.view.configuration
        guard let own = configuration[self.id], configuration.cluster == self.greeter.cluster else { return false }
        return own.role != .voter || own.directory == nil || own.accepts(self.greeter.node.directory)
    }

    /// Waits until the node has received a configuration that contains it. Returns immediately for a spare, which never
    /// receives one.
    ///
    /// - Returns: `false` if the node has not received such a configuration after `limit`.
    @discardableResult
    func waitForConfiguration(as role: Configuration.Role, atMost limit: Duration? = nil) async throws -> Bool {
        try await self.state.wait(until: { _ in role == .spare || self.isMember }, atMost: limit)
    }

    /// Whether the node would create another cluster if it lost its data, although its cluster has other members.
    var wouldCreateCluster: Bool {
        self.configuration.bootstraps(as: self.id.rawValue)
            && self.start.configurations.last?.configuration.servers.count ?? 1 > 1
    }

    /// Exchanges greetings with the node at an address, so that both learn each other's address.
    ///
    /// - Returns: The greeting of the other node.
    func introduce(to address: String) async throws -> PeerHello {
        let other = try await self.greeting(at: address, on: self.configuration.eventLoops.next()).get()
        self.connected(other)
        return other
    }

    /// Returns the greeting of the node at an address.
    func greeting(at address: String, on eventLoop: any EventLoop) -> EventLoopFuture<PeerHello> {
        self.configuration.peerDialing(address, eventLoop).always { [greeter] result in
            if case .failure(let error as TLSFailure) = result { greeter.log(error, about: address) }
        }.flatMap { [greeter] channel in
            greeter.introduce(to: channel).always { _ in channel.close(promise: nil) }
        }
    }

    /// Keeps the members' addresses in the cluster's configuration up to date. Runs until the task is canceled.
    ///
    /// - Parameter seeds: Returns addresses of members. If all members have new addresses, they find each other there.
    func keepAddresses(seeds: Joining.Seeds) async throws {
        while true {
            let view = self.driver.view
            // Followers connect to each other only for an election, and DNS may have failed together with the leader.
            for server in view.configuration.servers where self.configuration.dial == nil {
                if let host = DqliteAddress(server.address)?.host { HostResolver.shared.remember(host) }
            }
            for change in self.transport.keepAddresses(in: view.configuration, isLeader: view.role == .leader) {
                // A change that fails is proposed again later.
                self.driver.change(.member(change)) { _ in }
            }
            if view.role != .leader, let own = view.configuration[self.id], own.address != self.address {
                for seed in await seeds() where seed != self.address { _ = try? await self.introduce(to: seed) }
            }
            // A single node becomes the leader immediately, and should have its address before others join it.
            let hasMoved = self.isAlone && view.configuration[self.id]?.address != self.address
            try await Task.sleep(for: hasMoved ? .milliseconds(10) : .seconds(1))
        }
    }

    /// Waits until a longer promise from before this start has expired, and saves the current one. Otherwise, the next
    /// start would also wait for the longer promise.
    func shortenPromise() async throws {
        guard self.start.promise > self.configuration.promise else { return }
        try await Task.sleep(for: self.start.promise)
        _ = try await DqliteNode.blocking {
            try self.directory.setIdentity(
                nodeID: self.id.rawValue, address: self.address, promise: self.configuration.promise)
        }
    }

    /// Whether the node is the only voter of its cluster.
    var isAlone: Bool { self.isMember && self.driver.view.configuration.voters == [self.id] }
}
