import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// A node's process, from its start to its end. It takes the place of the threads and the clock of a `RaftDriver`, of
/// its applier, and of its log.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class Node: @unchecked Sendable {
    /// Serial queues for disk operations.
    enum IOQueue: Int, CaseIterable { case term, witness, log, file, transfer, installation }

    unowned let cluster: Cluster
    let host: Host
    let directory: DataDirectory
    let storage: NodeLog
    private(set) lazy var database: any NodeDatabase =
        self.plan.usesEngine ? EngineDatabase(of: self) : ModelDatabase(of: self)
    private(set) lazy var connections = PeerConnections(of: self)
    private(set) lazy var snapshots = self.makeSnapshots()
    private var madeDriver: RaftDriver!
    /// The operation that each queue is running, or `nil`. Calling the closure applies the operation to the disks.
    var inProgress = [(() -> Void)?](repeating: nil, count: IOQueue.allCases.count)
    /// The thread that installs a snapshot.
    var installer: Fiber?
    private(set) var isAlive = true
    private(set) var isEnding = false
    /// Whether the process has been asked to stop, and whether it has waited for its pulses and saves its last state.
    var isStopping = false
    var endsCleanly = false
    /// The term in which this node is the leader, or `nil` if it is not.
    private(set) var leadingTerm: Term?
    /// The time until which the driver's thread sleeps, and the time at which an event will wake it.
    private var deadline = MonotonicInstant(.zero)
    private var timer: MonotonicInstant?
    private var isDriverDelayed = false
    private var isApplierDelayed = false
    private var isApplying = false
    /// The time by which the clock is set back.
    private var clockError = Duration.zero

    var id: NodeID { self.host.id }
    var plan: Plan { self.cluster.plan }
    var driver: RaftDriver { self.madeDriver }
    var raft: Raft { self.driver.inspect(\.raft) }
    var instant: MonotonicInstant {
        MonotonicInstant(self.host.clock.instant(at: self.cluster.now).sinceStart - self.clockError)
    }

    /// Starts a node with the contents of its disks. Call ``pump()`` once the machine knows it.
    init(_ host: Host, in cluster: Cluster) throws {
        self.cluster = cluster
        self.host = host
        self.directory = try host.directory.makeDataDirectory()
        self.storage = try NodeLog(on: host, configuration: cluster.plan.log)
        self.storage.node = self
        try self.finishInstallation()
        try cluster.examineLog(self.storage.log, of: host)
        var start = try self.storage.start
        self.madeDriver = self.makeDriver(&start)
        self.driver.begin(try self.database.open(applied: start.applied))
        self.snapshots.serve(self)
        cluster.checks.copies.record(self.storage.log, of: host.id)
        if !host.isDamaged {
            cluster.checks.started(host.id, log: self.storage.log, snapshotThrough: host.snapshotThrough)
        }
        self.database.check()
        self.findDamageOfModel()
    }

    private func makeDriver(_ start: inout Raft.Start) -> RaftDriver {
        let defect = self.cluster.defect
        let settings = self.plan.consensus(
            electionTimeoutFactor: self.cluster.random.pick(self.plan.electionTimeoutFactors))
        let electionTimeout = settings.raft.tickInterval * settings.raft.electionTicks
        start.directory = self.host.identity
        start.promise = defect == .votesAfterStart || defect == .forgetsPromises ? .zero : self.host.promise
        self.host.promises(electionTimeout)
        // With this defect, the node seems to have run for an election timeout when it starts.
        if defect == .votesAfterStart { self.clockError = electionTimeout }
        defer { self.clockError = .zero }
        if let newest = start.configurations.last { self.connections.greeter.update(newest.configuration) }
        var delegate = RaftDriver.Delegate(self.snapshots) { [unowned self] in self.failed($0.message) }
        delegate.mayReplaceData = { [unowned self] in self.loseDisksSoon() }
        delegate.noticed = { [unowned self] in self.noticed($0) }
        delegate.willPerform = { [unowned self] in self.check($0, of: $1) }
        let driver = RaftDriver(
            id: self.id, settings: settings, log: self.storage, start: start, engines: self.database,
            transport: self.connections, delegate: delegate, logger: self.connections.logger,
            clock: { [unowned self] in self.instant },
            randomness: SeededRandom(seed: defect == .contextsRepeat ? self.id.rawValue : self.cluster.random.next()))
        #if PlantedDefects
            if let defect { driver.plant(DriverDefect(rawValue: defect.rawValue), inRaft: defect.ofRaft) }
        #endif
        return driver
    }

    /// Handles the end of the process, which sends and writes nothing more. This releases the closures that keep the
    /// node alive.
    func end() {
        self.isAlive = false
        self.installer.take()?.cancel()
        // NIO requires that the promises in waiting events are completed.
        while self.driver.step(isDue: false) != nil {}
        self.driver.stop()
        self.driver.applier.release()
        self.database.close()
        self.connections.end()
        self.storage.end()
        self.inProgress = self.inProgress.map { _ in nil }
    }

    // MARK: Time

    /// Runs a closure after a delay, if the process still exists.
    func after(_ span: VirtualTime, _ body: @escaping () -> Void) {
        self.cluster.queue.add(at: self.cluster.now + span) { [self] in self.host.run(self, body) }
    }

    func after(_ range: ClosedRange<VirtualTime>, _ body: @escaping () -> Void) {
        self.after(self.cluster.random.time(in: range), body)
    }

    func isBusy(_ queue: IOQueue) -> Bool { self.inProgress[queue.rawValue] != nil }

    /// Runs a disk operation on a queue. The operation takes some time, and a crash can interrupt it.
    func work<Result>(on queue: IOQueue, _ effect: @escaping () -> Result, then: @escaping (Result) -> Void) {
        precondition(!self.isBusy(queue), "a queue runs one operation at a time")
        self.inProgress[queue.rawValue] = { _ = effect() }
        let storage = self.plan.storage
        let isSlow = self.cluster.injectsFaults && self.cluster.random.happens(onceIn: storage.slowness)
        func finish() {
            if self.host.lastingFault == .hungDisk { return self.after(.milliseconds(100), finish) }
            self.inProgress[queue.rawValue] = nil
            then(effect())
        }
        self.after(isSlow ? storage.slowStep : storage.step, finish)
    }

    // MARK: Threads

    /// Runs all threads of the process until they wait.
    func pump() {
        while self.isAlive, !self.cluster.checks.hasViolation {
            self.connections.run()
            self.runApplier()
            self.database.pump()
            self.storage.pump()
            if !self.runDriver(), !self.connections.hasWork { break }
        }
        if self.isAlive { self.checkRaft() }
        guard self.isAlive, !self.isDriverDelayed, self.timer.map({ $0 > self.deadline }) ?? true else { return }
        let (deadline, rest) = (self.deadline, max(.zero, self.deadline - self.instant))
        self.timer = deadline
        self.after(self.host.clock.span(of: VirtualTime(rest))) { if self.timer == deadline { self.timer = nil } }
    }

    /// - Returns: `false` if the driver's thread has done nothing.
    private func runDriver() -> Bool {
        guard !self.isDriverDelayed, let deadline = self.driver.step(isDue: self.deadline <= self.instant) else {
            return false
        }
        // The connections may have new bytes to send, or their timeouts may have passed.
        (self.deadline, self.connections.hasWork) = (deadline, true)
        if self.cluster.injectsFaults, self.cluster.random.once(in: 20) {
            self.isDriverDelayed = true
            self.after(.zero...(.milliseconds(2))) { self.isDriverDelayed = false }
        }
        return true
    }

    /// Lets the applier's thread process a few items after a delay.
    private func runApplier() {
        let (applier, plan) = (self.driver.applier, self.plan)
        while applier.performNext(mayWait: false) {}
        guard !self.isApplierDelayed, applier.hasWork else { return }
        self.isApplierDelayed = true
        let isSlow = self.cluster.injectsFaults && self.cluster.random.once(in: 50)
        let delay = isSlow ? plan.slowApplyDelay : plan.applyDelay
        self.after(applier.obstacle == nil ? delay : .milliseconds(1)...(.milliseconds(100))) {
            self.isApplierDelayed = false
            self.isApplying = true
            for _ in 0..<1 + self.cluster.random.below(4) where !applier.performNext(mayWait: true) { break }
            self.isApplying = false
        }
    }

    // MARK: Reports of the driver

    /// Checks the work before its messages are sent. The driver is locked.
    private func check(_ work: RaftCore.Work, of raft: Raft) {
        let term = raft.role == .leader ? raft.term : nil
        if exchange(&self.leadingTerm, with: term) != term, term != nil, self.isAlive {
            self.trace("is the leader in term \(raft.term)")
            self.cluster.elected(raft)
        }
        if !work.items.isEmpty { self.cluster.checks.committed(work.items.compactMap(\.entry), on: raft) }
    }

    private func noticed(_ notice: RaftCore.Notice) {
        self.cluster.checks.count("notices \("\(notice)".prefix { $0 != "(" })")
        if case .waiting = notice { self.cluster.countWait() }
        guard case .restored(self.id, _) = notice, !self.host.hasLostData, !self.host.mayHaveLostPulse else { return }
        self.cluster.checks.report("node \(self.id) raises a false alarm: it has lost data")
    }

    private func failed(_ reason: String) {
        // The disks report their faults to `fail`, before the installation learns of them.
        if self.isAlive, !self.isEnding, self.isApplying || self.installer?.isRunning == true {
            self.cluster.checks.report("node \(self.id) stops without a fault: \(reason)")
        }
        self.fail(reason)
    }

    /// Handles a storage failure. The node sends no more messages, and its process ends after a delay.
    func fail(_ reason: String) {
        guard self.isAlive, !self.isEnding, let driver = self.madeDriver else { return }
        self.isEnding = true
        self.trace("has failed: \(reason)")
        self.cluster.checks.count("disk failures")
        driver.append(.failed(DqliteNodeError(.engine, reason)))
        self.after(.zero...(.seconds(1))) { self.cluster.crash(self.host, power: false) }
    }

    func trace(_ what: @autoclosure () -> String) { self.cluster.trace(self.id, what()) }
}
