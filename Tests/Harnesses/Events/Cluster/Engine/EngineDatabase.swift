import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// The real engine: SQLite on the replica pager, with sessions, the lane, batches, pending responses, checkpoints, and
/// recovery. Its jobs and alarms are events of the simulation.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class EngineDatabase: NodeDatabase, @unchecked Sendable {
    unowned let node: Node
    private(set) var engine: Engine?
    /// The engine's scheduled jobs, by number.
    private var jobs: [Int: () -> Void] = [:]
    private var lastJob = 0
    /// The time of the next scheduled alarm.
    private var alarm: VirtualTime?
    /// The running checkpoint.
    private var fiber: Fiber?
    /// Whether the engine must no longer change the disks.
    private(set) var isClosed = false
    private var scan = Engine.Scan()

    /// Running transactions, by ID.
    var runs: [UInt64: SessionRun] = [:]
    /// Requests whose results are not processed yet.
    var completedRequests: [SessionRun.CompletedRequest] = []
    var idleSessions: [EngineSession] = []
    /// The running requests of tenants, in the order in which they began.
    var calls: [TenantCall] = []
    /// The hash of each database at its last check.
    var checkedHashes: [String: UInt64] = [:]
    private var lastCheck = LogIndex.zero

    init(of node: Node) {
        self.node = node
        self.scanLater()
    }

    var host: Host { self.node.host }
    var number: NodeID { self.node.id }
    var space: SpaceLedger? { self.engine?.space }
    var isOpen: Bool { self.engine?.hasRecovered ?? false }
    var pageSize: Int { 4096 }

    /// The engine's current time.
    private var instant: MonotonicInstant { MonotonicInstant(.microseconds(self.cluster.now.microseconds)) }

    func open(applied: LogIndex) throws -> any ApplierEngine {
        (self.isClosed, self.checkedHashes) = (false, [:])
        let (directory, driver, cluster) = (self.host.directory, self.node.driver, self.cluster)
        try directory.write(self.host.files)
        for name in self.host.unreadableDatabases { directory.makeUnreadable(directory.database(name)) }
        let plan = self.cluster.plan
        var configuration = EngineConfiguration(directory: self.host.directory.databases)
        configuration.time = { [unowned cluster] in MonotonicInstant(.microseconds(cluster.now.microseconds)) }
        configuration.fileCalls = self.fileCalls
        configuration.checksumDirectory = self.host.directory.checksumDirectory
        if plan.readsFiles { configuration.softMemoryLimit = 4 * self.pageSize }
        if let pages = plan.memoryPages { configuration.hardMemoryLimit = pages * self.pageSize }
        configuration.batchesInFlight = plan.batchesInFlight
        configuration.pacesGroups = plan.pacesGroups
        if let pages = plan.partPages {
            (configuration.partPages, configuration.memoryPages) = (pages, pages)
        }
        configuration.freeSpace = { _ in self.host.freeSpace }
        if let count = plan.sessionsPerTerm { configuration.sessionsPerTerm = count }
        configuration.newSchemaVersion = { [unowned self] in Int32(1 + self.cluster.random.below(1 << 30)) }
        if self.cluster.seed % 5 < 2 {
            configuration.maximumIdleDatabases = 1
            configuration.maximumRestingDatabases = Int(self.cluster.seed % 5) * 2
        }
        configuration.checkpointPages = plan.checkpointPages
        // This is the ratio of the defaults.
        configuration.postponedPages = 8 * plan.checkpointPages
        if self.cluster.seed.isMultiple(of: 7) { configuration.callerMayRunSQL = { false } }
        configuration.checkpointIdleLimit = .microseconds((plan.checkpointInterval ?? .seconds(1)).microseconds)
        if self.cluster.seed.isMultiple(of: 3) { configuration.maximumReceiptMemory = 1024 }
        configuration.maximumTransactionSize = 64 * self.pageSize
        configuration.writeTimeout = .microseconds(plan.requestTimeout.upperBound.microseconds)
        #if PlantedDefects
            configuration.defects = self.cluster.defect?.ofEngine ?? []
        #endif
        var checkpoints = self.node.storage.log.checkpoints
        if self.cluster.defect == .opensBeforeIntent {
            for (key, progress) in checkpoints { checkpoints[key]?.intent = progress.done }
        }
        let engine = try Engine(configuration: configuration, replicator: driver, checkpoints: checkpoints) { event in
            guard !self.isClosed else { return }
            switch event {
            case .failed(let error): self.node.fail("the engine has failed: \(error)")
            case .damaged(_, let problem): self.node.foundDamage(problem)
            case .checkpointFailed: self.cluster.checks.count("failed checkpoints")
            case .overlayLost: self.cluster.checks.count("lost overlays")
            case .checkpointRecovered, .fileRemoved, .snapshotClosed, .progressed, .session: break
            }
        }
        engine.space.cushion = 2 * self.pageSize
        do {
            try engine.recover(from: self.node.storage, through: applied, patience: .zero)
        } catch {
            self.isClosed = true
            engine.abandon()
            throw error
        }
        if engine.appliedIndex < applied { self.cluster.checks.count("postponed redos") }
        self.engine = engine
        return engine
    }

    // MARK: The engine's threads

    /// Scans the file for damage, like a real node, but faster.
    private func scanLater() {
        self.node.after(.milliseconds(100)...(.milliseconds(500))) {
            if self.scan.isComplete { self.scan = Engine.Scan() }
            if let engine = self.engine { self.scan = engine.advanced(self.scan, pages: 8) }
            self.scanLater()
        }
    }

    func pump() {
        // Comparing all pages is slow, so each node does it only after every eighth entry.
        if exchange(&self.lastCheck, with: self.applied).rawValue / 8 != self.applied.rawValue / 8 { self.check() }
        self.handleCompletedRequests()
        self.handleCompletedCalls()
        guard let engine = self.engine, self.node.isAlive else { return }
        for threads in [EngineThreads.lanes, .readers] {
            while let job = engine.takeJob(threads) { self.later(job) }
        }
        if self.fiber == nil, let job = engine.takeJob(.checkpoints) { self.startCheckpoint(job) }
        self.setAlarm(engine)
    }

    private func later(_ job: @escaping () -> Void) {
        self.lastJob += 1
        let number = self.lastJob
        self.jobs[number] = job
        self.node.after(.zero...(.microseconds(300))) { self.jobs.removeValue(forKey: number)?() }
    }

    private func startCheckpoint(_ job: @escaping () -> Void) {
        self.cluster.checks.count("checkpoints")
        let fiber = Fiber(job)
        self.fiber = fiber
        self.node.after(.zero...(.milliseconds(1))) {
            guard self.fiber === fiber else { return }
            fiber.start { self.fiber = nil }
        }
    }

    private func setAlarm(_ engine: Engine) {
        guard let next = engine.nextAlarm else { return }
        // Round up. Otherwise, the alarm would repeatedly fire too early.
        let span = max(.zero, next - self.instant)
        let time = self.cluster.now + .microseconds(Int((span + .nanoseconds(999)) / .microseconds(1)))
        if let alarm = self.alarm, alarm <= time { return }
        self.alarm = time
        self.node.after(time - self.cluster.now) {
            if self.alarm == time { self.alarm = nil }
            self.engine?.ring()
        }
    }

    // MARK: Leadership transfers

    func beginPause() { self.engine?.beginPause() }
    func resumeWrites() { self.engine?.resumeWrites() }
    var isQuiet: Bool { self.engine?.isIdle ?? false }

    // MARK: Closing

    /// Closes the engine after canceling its checkpoint and running its remaining jobs.
    func close() {
        guard let engine = self.engine.take() else { return }
        self.isClosed = true
        self.fiber.take()?.cancel()
        for (_, job) in exchange(&self.jobs, with: [:]).sorted(by: { $0.key < $1.key }) { job() }
        self.idleSessions = []
        engine.abandon()
        for run in exchange(&self.runs, with: [:]).values.sorted(by: { $0.id < $1.id }) { self.abandon(run) }
        self.completedRequests = []
        for call in exchange(&self.calls, with: []) { call.ended(nil) }
    }
}
