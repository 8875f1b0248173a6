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
    unowned var node: Node!
    unowned let cluster: Cluster
    let host: Host
    let storage: NodeLog
    let number: NodeID
    private(set) var engine: Engine?
    /// Incremented whenever the engine is opened or closed.
    private var generation = 0
    private var applier: Applier!
    private var isApplying = false
    /// The entries that the engine could not apply when it was opened.
    private var postponedRedo: ClosedRange<LogIndex>?

    /// The engine's scheduled jobs, by number.
    private var jobs: [Int: () -> Void] = [:]
    private var lastJob = 0
    /// The time of the next scheduled alarm.
    private var alarm: VirtualTime?
    /// The running checkpoint.
    private(set) var fiber: Fiber?
    /// Whether the engine must no longer change the disks.
    private(set) var isClosed = false
    /// Whether the engine has reported that the node cannot continue.
    private var hasFailed = false
    /// The damage that the engine has found and Raft does not know yet.
    private var damage: String?
    /// The engine's requests that Raft does not know yet.
    private var events: [RaftCore.Event] = []
    private var scan = Engine.Scan()
    /// The index up to which the file no longer needs the log, or `nil` after the node has reported it to Raft.
    var released: LogIndex?

    /// Running transactions, by ID.
    var runs: [UInt64: SessionRun] = [:]
    /// Requests whose results are not processed yet.
    var completedRequests: [SessionRun.CompletedRequest] = []
    var idleSessions: [EngineSession] = []
    /// The running requests of tenants, in the order in which they began.
    var calls: [TenantCall] = []
    /// The hash of each database at its last check.
    var checkedHashes: [String: UInt64] = [:]

    /// Opens the databases with the contents of the disk.
    init(_ host: Host, log: NodeLog, in cluster: Cluster) throws {
        self.host = host
        self.number = host.id
        self.cluster = cluster
        self.storage = log
        // Only committed pages are written to the file, so all entries up to the intent are committed.
        let applied = min(max(log.log.newestIntent, log.firstIndex.previous), log.lastIndex)
        self.applier = Applier(
            applied: applied, servingChanged: { _ in },
            failed: { [unowned self] reason in
                self.cluster.checks.report("node \(self.number) cannot apply an entry: \(reason)")
            },
            progressed: { [unowned self] in self.advanced(to: $0) })
        self.applier.use(try self.makeEngine(applied: applied), applied: applied)
    }

    var space: SpaceLedger? { self.engine?.space }
    var obstacle: String? { self.applier.obstacle }
    var isOpen: Bool { self.engine?.hasRecovered ?? false }
    var pageSize: Int { 4096 }
    var chunkSize: Int { 4 * 4096 }
    var applied: LogIndex { self.applier.applied }
    var servingTerm: Term? { self.applier.term == 0 ? nil : Term(self.applier.term) }

    /// The engine's current time.
    private var instant: MonotonicInstant { MonotonicInstant(.microseconds(self.cluster.now.microseconds)) }

    /// Creates an engine from the files, and applies the log's entries up to `applied`.
    private func makeEngine(applied: LogIndex) throws -> Engine {
        let directory = self.host.directory
        try directory.write(self.host.files)
        for name in self.host.unreadableDatabases { directory.makeUnreadable(directory.database(name)) }
        let plan = self.cluster.plan
        var configuration = EngineConfiguration(directory: self.host.directory.databases)
        configuration.time = { [unowned self] in self.instant }
        configuration.fileCalls = self.fileCalls
        configuration.checksumDirectory = self.host.directory.checksumDirectory
        configuration.hasOtherCopies = { true }
        if plan.readsFiles { configuration.softMemoryLimit = 4 * self.pageSize }
        if let pages = plan.memoryPages { configuration.hardMemoryLimit = pages * self.pageSize }
        configuration.batchesInFlight = plan.batchesInFlight
        configuration.pacesBatches = plan.pacesBatches
        if let pages = plan.partPages {
            (configuration.partPages, configuration.memoryPages, configuration.usesParts) = (pages, pages, { true })
        }
        configuration.freeSpace = { [unowned self] _ in self.host.freeSpace }
        configuration.lacksSpace = { [unowned self] in self.events.append(.diskIsFull) }
        configuration.endTerm = { [unowned self] term in
            self.cluster.checks.count("sessions without a number")
            self.events.append(.endTerm(term))
        }
        if let count = plan.sessionsPerTerm { configuration.sessionsPerTerm = count }
        configuration.newSchemaVersion = { [unowned self] in Int32(1 + self.cluster.random.below(1 << 30)) }
        if self.cluster.seed.isMultiple(of: 5) { configuration.maximumIdleDatabases = 1 }
        configuration.checkpointPages = plan.checkpointPages
        configuration.checkpointIdleLimit = .microseconds((plan.checkpointInterval ?? .seconds(1)).microseconds)
        if self.cluster.seed.isMultiple(of: 3) { configuration.maximumReceiptMemory = 1024 }
        configuration.maximumTransactionSize = 64 * self.pageSize
        configuration.writeTimeout = .microseconds(plan.requestTimeout.upperBound.microseconds)
        #if PlantedDefects
            configuration.defects = self.cluster.defect?.ofEngine ?? []
        #endif
        var checkpoints = self.storage.log.checkpoints
        if self.cluster.defect == .opensBeforeIntent {
            for (key, progress) in checkpoints { checkpoints[key]?.intent = progress.done }
        }
        let engine = try Engine(configuration: configuration, replicator: self, checkpoints: checkpoints) {
            [unowned self] event in
            switch event {
            case .failed: self.hasFailed = true
            case .damaged(_, let problem): self.damage = problem
            case .checkpointFailed: self.cluster.checks.count("failed checkpoints")
            case .overlayLost: self.cluster.checks.count("lost overlays")
            case .checkpointRecovered, .fileRemoved, .snapshotClosed: break
            }
        }
        engine.space.cushion = 2 * self.pageSize
        do {
            self.postponedRedo = try self.redo(through: applied, with: engine)
            if self.postponedRedo == nil, engine.recoveryTarget <= applied { try engine.finishRecovery() }
        } catch {
            self.isClosed = true
            engine.abandon()
            throw error
        }
        self.engine = engine
        self.generation += 1
        return engine
    }

    /// Applies the log's entries up to `last`.
    ///
    /// - Returns: The entries that are left because the first of them has to wait, or `nil` if there are none.
    private func redo(through last: LogIndex, with engine: Engine) throws -> ClosedRange<LogIndex>? {
        var index = self.storage.log.firstIndex
        while index <= last {
            for entry in try self.storage.log.entries(in: index...last, maximumSize: 1 << 20) {
                guard try engine.attempt(entry) == nil else { return entry.index...last }
                index = entry.index.next
            }
        }
        // Set the applied index, because the log may no longer have any of these entries.
        engine.skip(last)
        return nil
    }

    // MARK: The engine's threads

    func run() {
        if let rest = self.postponedRedo {
            self.cluster.checks.count("postponed redos")
            self.applier.continueRedo(after: rest.lowerBound.previous)
            self.node.core.continueRedo(after: rest.lowerBound.previous)
        }
        self.scanLater()
    }

    /// Scans the file for damage, like a real node, but faster.
    private func scanLater() {
        self.node.after(.milliseconds(100)...(.milliseconds(500))) {
            if self.scan.isComplete { self.scan = Engine.Scan() }
            if let engine = self.engine { self.scan = engine.advanced(self.scan, pages: 8) }
            self.scanLater()
        }
    }

    func pump() {
        if self.hasFailed { self.node.fail("the engine has failed") }
        if let problem = self.damage.take() { self.node.foundDamage(problem) }
        for event in exchange(&self.events, with: []) { self.node.handle(event) }
        self.handleCompletedRequests()
        self.handleCompletedCalls()
        guard let engine = self.engine, self.node.isAlive else { return }
        if let released = self.released.take() { self.node.handle(.release(released)) }
        for threads in [EngineThreads.lanes, .readers] {
            while let job = engine.takeJob(threads) { self.later(job) }
        }
        if self.fiber == nil, let job = engine.takeJob(.checkpoints) { self.startCheckpoint(job) }
        self.setAlarm(engine)
        self.apply()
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

    // MARK: Log order

    func add(_ item: Applier.Item) { self.applier.append(item) }

    /// Processes items until one may block. Schedules the next ones for later, as if the applier's thread processed
    /// them.
    private func apply() {
        while self.applier.performNext(mayWait: false) {}
        guard self.node.isAlive, !self.isApplying, self.applier.hasWork else { return }
        self.isApplying = true
        let generation = self.generation
        let isSlow = self.cluster.injectsFaults && self.cluster.random.once(in: 50)
        let plan = self.cluster.plan
        let delay = isSlow ? plan.slowApplyDelay : plan.applyDelay
        self.node.after(self.obstacle == nil ? delay : .milliseconds(1)...(.milliseconds(100))) {
            self.isApplying = false
            guard self.generation == generation else { return }
            for _ in 0..<1 + self.cluster.random.below(4) where !self.applier.performNext(mayWait: true) { break }
        }
    }

    private func advanced(to index: LogIndex) {
        // Comparing all pages is slow, so each node does it only after every eighth entry.
        if index.rawValue % 8 == self.number.rawValue % 8 { self.check() }
        self.node.applied(through: index)
    }

    // MARK: Leadership transfers

    func pauseWrites() { self.engine?.beginPause() }
    func resumeWrites() { self.engine?.resumeWrites() }
    var isQuiet: Bool { self.engine?.isIdle ?? false }

    // MARK: Closing and reopening

    func end() {
        self.isClosed = true
        self.close()
        self.forgetRuns()
    }

    func prepareForInstall() {
        self.isClosed = true
        self.close()
        for run in self.runs.values.sorted(by: { $0.id < $1.id }) { self.abandon(run) }
        self.forgetRuns()
    }

    private func forgetRuns() {
        self.runs = [:]
        self.completedRequests = []
        for call in exchange(&self.calls, with: []) { call.ended(nil) }
    }

    func install(_ snapshot: DatabaseFiles.Snapshot) throws {
        self.isClosed = false
        self.host.unreadableDatabases = []
        self.checkedHashes = [:]
        let index = snapshot.metadata.index
        self.applier.use(try self.makeEngine(applied: index), applied: index)
    }

    /// Closes the engine after canceling its checkpoint and running its remaining jobs.
    private func close() {
        guard let engine = self.engine else { return }
        self.engine = nil
        self.generation += 1
        self.fiber?.cancel()
        self.fiber = nil
        self.applier.release()
        for (_, job) in self.jobs.sorted(by: { $0.key < $1.key }) { job() }
        self.jobs = [:]
        self.idleSessions = []
        engine.abandon()
    }
}
