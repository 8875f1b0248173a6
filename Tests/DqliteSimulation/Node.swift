import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// A node's process, from its start to its end. Like `RaftDriver`, it runs `RaftCore`, but in simulated time and
/// without threads. It also performs disk operations.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class Node: @unchecked Sendable {
    /// Serial queues for disk operations.
    enum IOQueue: Int, CaseIterable { case term, log, file, snapshot }

    unowned let cluster: Cluster
    let host: Host
    let storage: NodeLog
    var core: RaftCore
    let database: any NodeDatabase
    private let lease = PublishedLease()
    private var freshness: Freshness!
    private(set) var isEnding = false
    private var lastRole: (term: Term, isLeader: Bool) = (.zero, false)
    private let electionTimeout: Duration
    private var lastTick: MonotonicInstant
    /// The time of the next scheduled call of `RaftCore.advance(to:)`.
    private var timer: MonotonicInstant?
    /// The index of the last entry that Raft has passed to the database.
    private var delivered: LogIndex

    /// The connections to other nodes, or `nil` if the network passes messages as values.
    private(set) var connections: PeerConnections?

    // Storage.
    /// Whether a term and a vote are being saved.
    var isSaving = false
    var lastTicket: UInt64 = 0
    /// Closures that run when a write is durable, by the ticket of the write.
    var durableActions: [UInt64: () -> Void] = [:]
    var offers: [LogOffer] = []
    /// The operation that each queue is running, or `nil`. Calling the closure applies the operation to the disks.
    var inProgress = [(() -> Void)?](repeating: nil, count: IOQueue.allCases.count)

    // Snapshots.
    var outgoingSnapshots: [OutgoingSnapshot] = []
    /// The snapshot that this node has accepted but not received yet.
    var expected: SnapshotMessage.Offer?
    var isInstalling = false

    var id: NodeID { self.host.id }
    var plan: Plan { self.cluster.plan }
    var isAlive: Bool { self.host.node === self }
    var instant: MonotonicInstant { self.host.clock.instant(at: self.cluster.now) }

    /// Starts a node with the contents of its disks.
    init(_ host: Host, in cluster: Cluster) throws {
        self.cluster = cluster
        self.host = host
        let plan = cluster.plan
        var log = try SteppedLog(
            fileSystem: host.logDisk, configuration: plan.log, newLogID: UInt64(host.index) + 7)
        if let snapshot = try host.files.recordedSnapshot() {
            host.installs(through: snapshot.intent)
            try Self.install(snapshot, &log, host.files)
        }
        try host.files.removeLeftovers()
        let checkpoint = log.checkpoint()
        if host.isDamaged {
            if host.promisedLog.isBroken(by: log) { host.lostData() }
            // The engine would find that its file does not match the digest in the log.
            let promised = host.promisedLog.checkpoint
            if !plan.usesEngine, checkpoint.intent < promised.intent || checkpoint.done < promised.done {
                throw LogError.damaged(file: "the log", offset: 0, reason: "it lacks a checkpoint of the model")
            }
        }
        cluster.renewUnlessWitnessed(host, lastIndex: log.lastIndex)
        self.storage = NodeLog(log)
        self.database =
            if plan.usesEngine {
                try EngineDatabase(host, log: self.storage, in: cluster)
            } else {
                try ModelDatabase(host, checkpoint: checkpoint, in: cluster)
            }
        let applied = self.database.applied
        let configurations = self.storage.configurations
        let newest = configurations.lastIndex { $0.index <= applied } ?? 0
        let now = host.clock.instant(at: cluster.now)
        self.lastTick = now
        self.delivered = applied
        let settings = plan.consensus(electionTimeoutFactor: cluster.random.pick(plan.electionTimeoutFactors))
        self.electionTimeout = settings.raft.tickInterval * settings.raft.electionTicks
        // With this defect, the node claims to have run for an election timeout when it starts.
        let isEarly = cluster.defect == .votesAfterStart
        let start = isEarly ? MonotonicInstant(now.sinceStart - self.electionTimeout) : now
        var raft = Raft(
            id: host.id, settings: settings.raft,
            start: Raft.Start(
                hardState: log.hardState, applied: applied,
                configurations: Array(configurations.dropFirst(newest)), directory: host.identity,
                promise: isEarly || cluster.defect == .forgetsPromises ? .zero : host.promise),
            reader: self.storage, randomness: SeededRandom(seed: cluster.random.next()),
            now: start)
        if start != now { raft.tick(now: now) }
        #if PlantedDefects
            if let defect = cluster.defect { raft.defects = defect.ofRaft }
        #endif
        host.promises(self.electionTimeout)
        self.core = RaftCore(raft: raft, settings: settings, now: now)
        self.core.storage = RaftStorage(maximumBatchSize: plan.log.maximumBatchSize / 2)
        self.freshness = Freshness(
            transport: SimulatedTransport(node: self), clock: { [unowned self] in self.instant },
            firstContext: cluster.random.next() >> 1)
        if !host.isDamaged {
            cluster.checks.started(
                host.id, log: log, snapshotThrough: host.snapshotThrough, configurations: configurations)
        }
        if plan.usesConnections { self.connections = PeerConnections(of: self, configurations.last?.configuration) }
        self.database.node = self
        self.database.check()
        self.storage.isSlow = { [unowned cluster] in cluster.injectsFaults && cluster.random.once(in: 10) }
        self.storage.failed = { [unowned self] error in
            guard host.isDamaged, case .damaged = error else {
                return self.cluster.checks.report("node \(host.id) cannot read its log: \(error)")
            }
            // Raft is reading, so it cannot handle an event now. It reads again after each event, so time would stand
            // still if each read caused one.
            if !self.isEnding { self.after(.zero) { self.fail("\(error)") } }
        }
    }

    /// Starts the clock and processes the first events.
    func run() {
        self.database.run()
        self.findDamageOfModel()
        if self.connections != nil { self.keepAddresses() }
        self.pump()
    }

    private func keepAddresses() {
        self.connections?.keepAddresses()
        self.after(.seconds(1)) { self.keepAddresses() }
    }

    /// Handles the end of the process. This releases the closures that keep the node alive.
    func end() {
        self.core.stop()
        while let work = self.core.nextWork(now: self.instant) { for item in work.items { self.database.add(item) } }
        _ = self.core.takeActions(now: self.instant)
        self.database.end()
        self.connections?.end()
        self.offers = []
        self.durableActions = [:]
        self.outgoingSnapshots = []
        self.inProgress = self.inProgress.map { _ in nil }
        self.freshness = nil
    }

    // MARK: Time

    /// Runs a closure after a delay, if the process still exists.
    func after(_ span: VirtualTime, _ body: @escaping () -> Void) {
        self.cluster.queue.add(at: self.cluster.now + span) { [self] in self.host.run(self, body) }
    }

    func after(_ range: ClosedRange<VirtualTime>, _ body: @escaping () -> Void) {
        self.after(self.cluster.random.time(in: range), body)
    }

    private func setTimer() {
        let deadline = self.core.deadline
        if let timer = self.timer, timer <= deadline { return }
        self.timer = deadline
        let rest = max(.zero, deadline - self.instant)
        self.after(self.host.clock.span(of: .microseconds(Int(rest / .microseconds(1))))) {
            if self.timer == deadline { self.timer = nil }
            self.core.obstacle = self.database.obstacle
            self.core.advance(to: self.instant)
        }
    }

    /// Runs a disk operation on a queue. The operation takes some time, and a crash can interrupt it.
    func work<Result>(
        on queue: IOQueue, _ effect: @escaping () -> Result, then: @escaping (Result) -> Void
    ) {
        precondition(self.inProgress[queue.rawValue] == nil, "a queue runs one operation at a time")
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

    // MARK: Consensus

    /// Passes an event to Raft.
    func handle(_ event: RaftCore.Event) { self.core.handle(event, now: self.instant) }

    /// Processes the pending work of Raft, the log, and the database until none is left.
    func pump() {
        self.cluster.checks.copies.record(self.storage.log, of: self.id)
        while self.isAlive, !self.cluster.checks.hasViolation {
            self.connections?.run()
            self.handle(.applied(self.database.applied))
            self.core.note(self.storage.log.space, forFiles: self.database.space?.available)
            let work = self.core.nextWork(now: self.instant)
            if let work { self.perform(work) }
            let hasStepped = self.pumpStorage()
            self.database.pump()
            let actions = self.core.takeActions(now: self.instant)
            self.perform(actions)
            if work == nil, !hasStepped, actions.done.isEmpty, self.connections?.hasWork != true { break }
        }
        if self.isAlive { self.checkRaft() }
        if self.isAlive { self.setTimer() }
    }

    private func perform(_ work: RaftCore.Work) {
        self.lease.publish(self.core)
        let isLeader = self.core.raft.role == .leader
        if isLeader, self.lastRole != (self.core.raft.term, true) { self.lead() }
        self.lastRole = (self.core.raft.term, isLeader)
        if let configuration = work.configuration { self.connections?.update(configuration) }
        self.send(work.messages)
        self.pumpStorage()
        let entries = work.items.compactMap(\.entry)
        if let last = entries.last {
            self.cluster.checks.committed(entries, on: self.core.raft)
            self.delivered = last.index
        }
        for item in work.items { self.database.add(item) }
        if let retention = work.retention {
            self.core.truncated(self.storage.log.truncateHead(retention), now: self.instant)
        }
    }

    private func lead() {
        self.trace("is the leader in term \(self.core.raft.term)")
        self.cluster.elected(self)
        if self.cluster.defect == .overlayBeforeOwnEntry {
            self.database.add(.lead(Entry(index: self.delivered, term: self.core.raft.term, kind: .barrier, data: [])))
        }
    }

    private func perform(_ actions: RaftCore.Actions) {
        if actions.resumesWrites { self.database.resumeWrites() }
        if actions.pausesWrites {
            self.database.pauseWrites()
            self.awaitQuiet(until: self.cluster.now + .microseconds(Int(self.electionTimeout / .microseconds(1))))
        }
        for done in actions.done { done() }
        for node in actions.snapshotsNeeded { self.beginSnapshot(to: node) }
        for number in actions.droppedStreams { self.abandonSnapshot(number) }
        if let term = actions.abandonsSnapshotsBefore { self.abandonReception(before: term) }
        for notice in actions.notices {
            switch notice {
            case .noMajority: self.cluster.checks.count("periods without a majority")
            case .commitTimedOut: self.cluster.checks.count("commits timed out")
            case .cannotCommit: self.cluster.checks.count("leaders that could not commit")
            case .logCannotGrow: self.cluster.checks.count("full disks")
            case .logCanGrow: self.cluster.checks.count("full disks with space again")
            case .cannotApply: self.cluster.checks.count("nodes that could not apply")
            case .appliesAgain: self.cluster.checks.count("nodes that applied again")
            case .logStalled: self.cluster.checks.count("leaders with stalled disks")
            case .writesSlowed: self.cluster.checks.count("writes slowed down")
            case .logLimitReached: self.cluster.checks.count("members dropped from the log")
            case .restored(let id, _): self.foundRestored(id)
            }
        }
        if let failure = actions.failure { self.fail(failure) }
        if actions.mayReplaceData { self.replaceData() }
        if actions.hasTicked {
            self.lastTick = self.instant
            // Run the connections after each tick, because their timeouts may have passed.
            self.connections?.hasWork = true
            self.freshness.tick(applied: self.database.applied, leader: self.leaderToAsk)
            // The log has a disk of its own, so it claims nothing of the databases' space.
            self.database.space?.update(logClaim: 0, onOthers: actions.spaceOnOthers)
            self.storage.log.retryAllocation()
        }
    }

    /// Waits for the database to finish its transactions, and reports to Raft whether it has finished them in time.
    private func awaitQuiet(until end: VirtualTime) {
        if self.database.isQuiet { return self.handle(.quiesced(true)) }
        if self.cluster.now >= end { return self.handle(.quiesced(false)) }
        self.after(.milliseconds(2)) { self.awaitQuiet(until: end) }
    }

    /// Proposes a command, if the log has disk space for it.
    func propose(
        _ command: [UInt8], term: Term, completion: @escaping RaftCore.Committed
    ) throws(ProposalRejection) {
        let size = try self.core.sizeToPrepare(for: command, term: term)
        let isPrepared: Bool
        do throws(LogError) {
            isPrepared = try self.storage.log.isPrepared(for: size)
        } catch {
            throw self.core.rejection(because: error, size: size, now: self.instant)
        }
        // In a real node, the thread would wait for the disk. Here, the database tries again.
        guard isPrepared else {
            self.core.waitedForSpace(now: self.instant)
            throw .queueFull
        }
        try self.core.propose(command, term: term, now: self.instant, completion: completion)
    }

    /// The index up to which this node's log is guaranteed to keep its entries after a crash.
    var durableIndex: LogIndex { min(self.storage.log.durableIndex, self.core.storage.durableLimit) }

    /// Whether this node is the leader and has applied all entries of earlier terms.
    var isServing: Bool {
        guard let term = self.lease.term else { return false }
        return self.database.servingTerm == term || self.cluster.defect == .leaseBeforeApplied
    }

    /// Whether this node may serve a linearizable read from its current state.
    var holdsLease: Bool {
        self.isServing
            && self.lease.isValid(at: self.cluster.defect == .leaseJudgedAtTick ? self.lastTick : self.instant)
    }

    /// Asks a majority whether this node is still the leader.
    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) {
        self.handle(.read { index in completion(index != nil && self.isServing) })
    }

    /// Calls `completion` with `true` once this node has applied all entries that were committed before this call, or
    /// with `false` if it cannot confirm that.
    func confirmFreshness(_ completion: @escaping @Sendable (Bool) -> Void) {
        self.freshness.confirm(within: .zero, leader: self.leaderToAsk) { result in
            if case .success = result { completion(true) } else { completion(false) }
        }
    }

    /// The node to ask for a read index, or `nil` if this node is the leader or does not know the leader.
    private var leaderToAsk: NodeID? {
        let leader = self.core.raft.leader
        return leader == self.id ? nil : leader
    }

    /// Records that the database has applied all entries up to an index.
    func applied(through index: LogIndex) { self.freshness?.applied(through: index) }

    // MARK: Messages

    func receive(_ message: NodeMessage, from sender: NodeID) {
        switch message {
        case .raft(let message): self.handle(.message(message, from: sender))
        case .snapshot(let message): self.receive(message, from: sender)
        case .readIndex(.request(let context)):
            self.handle(.readers(of: sender) { self.send(.result(context: context, index: $0), to: sender) })
        case .readIndex(.result(let context, let index)):
            self.freshness.received(index, for: context)
            self.freshness.applied(through: self.database.applied)
        }
    }

    func trace(_ what: @autoclosure () -> String) { self.cluster.trace(self.id, what()) }

    func send(_ message: NodeMessage, to peer: NodeID) { self.cluster.send(message, from: self.id, to: peer) }

    func send(_ messages: [Envelope]) {
        if let connections = self.connections { return connections.send(messages) }
        for envelope in messages { self.send(.raft(envelope.message), to: envelope.to) }
    }

    func send(_ message: ReadIndexMessage, to peer: NodeID) {
        if let connections = self.connections { return connections.send(message, to: peer) }
        self.send(.readIndex(message), to: peer)
    }

    /// Handles a storage failure. The node sends no more messages, and its process ends after a delay.
    func fail(_ reason: String) {
        guard !self.isEnding else { return }
        self.isEnding = true
        self.trace("has failed: \(reason)")
        self.cluster.checks.count("disk failures")
        self.handle(.failed(reason))
        self.after(.zero...(.seconds(1))) { self.cluster.crash(self.host, power: false) }
    }
}

/// Sends the messages with which `Freshness` requests read indexes. The node sends all other messages itself.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
private final class SimulatedTransport: RaftTransport, @unchecked Sendable {
    private unowned let node: Node

    init(node: Node) { self.node = node }

    func send(_ envelopes: [Envelope]) { self.node.send(envelopes) }
    func update(_ configuration: Configuration) {}
    func send(_ message: ReadIndexMessage, to node: NodeID) { self.node.send(message, to: node) }
}
