package import DqliteEngine
import DqliteLog
import DqliteProtocol
package import DqliteRaft
import DqliteThreads
package import Logging
import Synchronization

/// Runs ``RaftCore`` with the clock, the log, and the network. The driver passes events to the core, and performs its
/// work and actions.
///
/// One lock protects the core. A thread that proposes a command also processes the resulting actions. A thread that
/// delivers a message or a log completion does the same if the lock is free and no disk I/O is needed. Otherwise, it
/// leaves the event to the driver's thread, because it must not block.
///
/// The simulator starts no threads. It calls ``begin(_:)`` instead of ``start(_:)``, and then ``step(isDue:)``.
package final class RaftDriver: Replicator {
    /// Callbacks of the driver to its node. They are called on any thread and must not block.
    package struct Delegate: Sendable {
        /// Called with the reason when the node has to stop.
        var failed: @Sendable (DqliteNodeError) -> Void
        var viewChanged: @Sendable (ClusterView) -> Void = { _ in }
        /// Called when the node starts or stops serving clients.
        var servingChanged: @Sendable (Bool) -> Void = { _ in }
        var snapshotNeeded: @Sendable (NodeID) -> Void = { _ in }
        var streamDropped: @Sendable (UInt64) -> Void = { _ in }
        /// Called, perhaps repeatedly, if snapshots from the leaders of terms before this one are useless.
        var abandonSnapshots: @Sendable (_ before: Term) -> Void = { _ in }
        /// Called once after ``RaftCore/Event/damaged``, when the cluster no longer needs this node's log and vote.
        package var mayReplaceData: @Sendable () -> Void = {}
        package var noticed: @Sendable (RaftCore.Notice) -> Void = { _ in }
        /// Called under the driver's lock, before the driver performs the work.
        package var willPerform: (@Sendable (RaftCore.Work, Raft) -> Void)?
    }

    let id: NodeID
    let log: any MemberLog
    package let applier: Applier
    private let settings: RaftCore.Settings
    let delegate: Delegate
    let transport: any RaftTransport
    let logger: Logger
    /// The clock of a simulation, or `nil` for that of the system.
    private let clock: (@Sendable () -> MonotonicInstant)?
    private let core: Mutex<RaftCore>
    private let inbox: DriverInbox
    private let threads = ThreadOwner()
    private let published: Mutex<ClusterView>
    let lease = PublishedLease()
    let rounds: SharedRounds
    /// See ``RaftStorage/durableLimit``.
    private let durableLimit = Atomic<UInt64>(RaftStorage.noLimit.rawValue)
    /// The time at which the driver's thread wakes up, in nanoseconds of the monotonic clock. While the thread is
    /// awake, this is `Int64.min`.
    private let wakeTime = Atomic<Int64>(.min)
    private let ticks = Atomic<UInt64>(0)
    /// See ``FollowerStalls/own``. A probe reads it without the lock of the core, which heavy load can hold for long.
    let ownStall = Mutex<Duration>(.zero)
    /// The number of ticks after which a log that could not allocate space tries again.
    private static let ticksPerAllocation: UInt64 = 4
    private let engines: any DriverEngine
    let freshness: Freshness
    /// Whether the node serves no clients, because its databases have never been compared with other copies (rule 45).
    let awaitsComparison = Atomic<Bool>(false)
    #if PlantedDefects
        private let planted = Mutex<(defect: DriverDefect?, lastTick: MonotonicInstant?)>((nil, nil))
    #endif

    /// - Parameters:
    ///   - start: The state of the log and the databases.
    ///   - engines: The current engine, which applies committed entries.
    package init(
        id: NodeID, settings: RaftCore.Settings, log: any MemberLog, start: Raft.Start, engines: any DriverEngine,
        newest: NewestIndex = NewestIndex(), transport: any RaftTransport, delegate: Delegate, logger: Logger,
        clock: (@Sendable () -> MonotonicInstant)? = nil,
        randomness: any RandomNumberGenerator & Sendable = SystemRandomNumberGenerator()
    ) {
        self.id = id
        self.log = log
        self.settings = settings
        self.delegate = delegate
        self.transport = transport
        self.logger = logger
        self.clock = clock
        self.engines = engines
        self.rounds = SharedRounds(
            limit: settings.raft.maximumWaitingReads, transport: transport, clock: clock ?? { .now })
        let inbox = DriverInbox()
        self.inbox = inbox
        var randomness = randomness
        let owner = WeakDriver()
        let freshness = Freshness(
            transport: transport, environment: settings.environment, clock: clock ?? { .now },
            firstContext: randomness.next() >> 1
        ) { leader, context in owner.driver?.handle(.ask(leader, context: context)) }
        self.freshness = freshness
        let now = clock?() ?? .now
        let raft = Raft(
            id: id, settings: settings.raft, start: start, reader: LogReader(log: log), randomness: randomness,
            now: now)
        self.applier = Applier(
            applied: raft.commitIndex, newest: newest, servingChanged: delegate.servingChanged, failed: delegate.failed
        ) { index in
            // Raft must know the applied index to deliver further entries, but an update for every 64th entry is
            // enough.
            if index.rawValue % 64 == 0 { inbox.append(.applied(index)) }
            freshness.applied(through: index)
        }
        var settings = settings
        settings.deletionReserve = log.deletionReserve
        self.core = Mutex(RaftCore(raft: raft, settings: settings, now: now))
        self.published = Mutex(ClusterView())
        owner.driver = self
        #if PlantedDefects
            if let defect = PlantedDefect.current {
                self.plant(DriverDefect(rawValue: defect.rawValue), inRaft: defect.ofRaft)
            }
        #endif
    }

    #if PlantedDefects
        package func plant(_ defect: DriverDefect?, inRaft defects: RaftDefects) {
            self.planted.withLock { $0.defect = defect }
            self.core.withLock { $0.raft.defects = defects }
            self.freshness.joinsSentRequests.store(defect == .joinsSentRequest, ordering: .relaxed)
        }

        var defect: DriverDefect? { self.planted.withLock { $0.defect } }
    #endif

    private var now: MonotonicInstant { self.clock?() ?? .now }

    /// Begins to apply entries to an engine, and starts the threads of the driver and the applier.
    func start(_ engine: Engine) throws(DqliteNodeError) {
        // Do this first. Otherwise, the thread could take the first view, and publish it after this method returns.
        self.begin(engine)
        try self.applier.start()
        guard self.threads.start({ self.run() }) else { throw DqliteNodeError(.engine, "cannot start a thread") }
    }

    /// Performs the first work.
    package func begin(_ engine: any ApplierEngine) {
        self.log.limitAllocations { [weak engines = self.engines] in engines?.space?.allowsLog($0) ?? true }
        // Damage that a reader finds fails no write, so an idle node would not notice it otherwise.
        self.log.whenDamaged { [weak self] in self?.inbox.append(.failed(DqliteNodeError(log: $0))) }
        self.transport.whenUnreachable { [weak self] in self?.inbox.append(.unreachable($0)) }
        let redone = max(engine.appliedIndex, self.log.firstIndex.previous)
        if redone < self.applier.applied {
            self.applier.continueRedo(after: redone)
            self.core.withLock { $0.continueRedo(after: redone) }
        }
        self.applier.use(engine, applied: self.applier.applied)
        self.work { _, _ in }
    }

    /// Steps down if this node is the leader, and waits for the threads of the driver and the applier.
    package func stop() {
        self.inbox.stop()
        self.work { core, _ in
            core.stop()
            // The log finishes this save before it closes.
            if let state = core.raft.lastWitnessState() { self.log.save(state) { _ in } }
        }
        self.rounds.stop()
        self.threads.join()
        self.applier.stop()
    }

    // MARK: Events

    /// Processes an event immediately if that needs no disk I/O, and on the driver's thread otherwise.
    package func append(_ event: RaftCore.Event) { if !self.handleImmediately(event) { self.inbox.append(event) } }

    /// Processes a message from another node.
    package func received(_ message: PeerMessage, from node: NodeID) {
        switch message {
        case .raft(let message): self.append(.message(message, from: node))
        case .readIndex(let message): self.handle(.received(message, from: node))
        case .part, .round: break
        }
    }

    private func handle(_ event: RaftCore.ReadEvent) {
        let now: MonotonicInstant = self.now
        if case let action?? = self.core.withLockIfAvailable({ $0.shortcut(event, now: now) }) {
            return self.perform(action)
        }
        self.append(.readIndex(event))
    }

    private func handleImmediately(_ event: RaftCore.Event) -> Bool {
        guard event.mayBePrompt, self.inbox.isIdle else { return false }
        var result: (actions: RaftCore.Actions, deadline: MonotonicInstant)?
        _ = self.core.withLockIfAvailable { core in
            guard core.isPrompt(event) else { return }
            let now = self.now
            core.handle(event, now: now)
            self.performWork(&core, now: now, mayWait: false)
            let actions = core.takeActions(now: now)
            result = (actions, Self.deadline(of: core))
        }
        guard let (actions, deadline) = result else { return false }
        self.wakeThread(for: deadline)
        self.applier.drain()
        self.perform(actions)
        return true
    }

    /// Changes the core, and performs the resulting work and actions.
    private func work(_ body: (inout RaftCore, _ now: MonotonicInstant) -> Void) {
        let (actions, deadline) = self.core.withLock { core in
            let now = self.now
            body(&core, now)
            self.performWork(&core, now: now, mayWait: true)
            let actions = core.takeActions(now: now)
            return (actions, Self.deadline(of: core))
        }
        self.wakeThread(for: deadline)
        self.applier.drain()
        self.perform(actions)
    }

    private func run() {
        var deadline = self.now
        while let events = self.inbox.wait(until: deadline) { deadline = self.process(events) }
    }

    /// Does what the driver's thread would do now.
    ///
    /// - Parameter isDue: Whether the last deadline has passed.
    /// - Returns: The next deadline, or `nil` if the thread would still wait.
    package func step(isDue: Bool) -> MonotonicInstant? { self.inbox.take(isDue: isDue).events.map(self.process) }

    /// Processes events and the time, and returns the next deadline.
    private func process(_ events: [RaftCore.Event]) -> MonotonicInstant {
        self.wakeTime.store(.min, ordering: .relaxed)
        self.work { core, now in
            for event in events { core.handle(event, now: now) }
            core.obstacle = self.applier.obstacle
            core.advance(to: now)
            // Continue writes that would have blocked the thread that caused them.
            self.write(&core, mayWait: true)
        }
        return self.core.withLock { core in
            let stall: Duration = core.followerStalls.own
            self.ownStall.withLock { $0 = stall }
            let deadline = Self.deadline(of: core)
            self.wakeTime.store(deadline.nanoseconds, ordering: .relaxed)
            return deadline
        }
    }

    /// Returns the time at which the driver's thread must act next. If a write would have blocked another thread, the
    /// driver's thread must act immediately.
    private static func deadline(of core: borrowing RaftCore) -> MonotonicInstant {
        guard core.storage.isStalled, core.storage.nextStep != nil else { return core.deadline }
        return MonotonicInstant(.zero)
    }

    /// Wakes the driver's thread if it would otherwise wake up after `deadline`.
    private func wakeThread(for deadline: MonotonicInstant) {
        let wakeTime = self.wakeTime.load(ordering: .relaxed)
        guard deadline.nanoseconds < wakeTime else { return }
        // Other threads need not wake it again.
        self.wakeTime.store(.min, ordering: .relaxed)
        self.inbox.wake()
    }

    // MARK: Work

    /// - Parameter mayWait: Whether writes may block on disk I/O. Otherwise, some may be left to the driver's thread.
    private func performWork(_ core: inout RaftCore, now: MonotonicInstant, mayWait: Bool) {
        core.handle(.applied(self.applier.applied), now: now)
        let space = self.space
        core.note(self.log.space, forFiles: space?.available, offered: space?.offered)
        while let work = core.nextWork(now: now) {
            self.delegate.willPerform?(work, core.raft)
            #if PlantedDefects
                if self.defect == .overlayBeforeOwnEntry, let term = core.leadingTerm, term != self.lease.term {
                    self.applier.leadEarly(in: term)
                }
            #endif
            // Do this before sending the messages; see `PublishedLease`.
            self.lease.publish(core)
            if let configuration = work.configuration { self.transport.update(configuration) }
            if !work.messages.isEmpty { self.transport.send(work.messages) }
            self.write(&core, mayWait: mayWait)
            if let state = work.witnessState {
                self.log.save(state) { [inbox] in inbox.append(.savedWitnessState($0)) }
            }
            for item in work.items { self.applier.append(item) }
            if let retention = work.retention { core.truncated(self.log.truncateHead(retention), now: now) }
        }
        self.lease.publish(core)
    }

    /// Passes Raft's writes to the log, as long as the disk has space for them and for their pages.
    private func write(_ core: inout RaftCore, mayWait: Bool) {
        self.durableLimit.store(core.storage.durableLimit.rawValue, ordering: .releasing)
        guard core.storage.isStalled else { return }
        while let step = core.storage.nextStep, mayWait || self.log.isPrompt(step) {
            if case .truncate(let index) = step { self.space?.truncate(after: index) }
            if case .append(let entries, _) = step, let space = self.space {
                let count = space.store(
                    entries, urgency: { core.urgency(of: $0) }, applied: self.settledIndex, mayWait: mayWait)
                guard let count else { break }
                guard core.reserved(count, of: entries.count) else { continue }
            }
            let result = Result { () throws(LogError) in
                try self.log.perform(step) { [weak self] result in
                    switch result {
                    case .success(let write): self?.append(.persisted(write))
                    case .failure(let error): self?.append(.failed(DqliteNodeError(log: error)))
                    }
                }
            }
            core.finishedStep(result)
            #if PlantedDefects
                if self.defect == .durableWhenAccepted, case (.success, .append(_, let write?)) = (result, step) {
                    self.inbox.append(.persisted(write))
                }
            #endif
        }
        self.durableLimit.store(core.storage.durableLimit.rawValue, ordering: .releasing)
    }

    /// The ledger of the node's disk, or `nil` while there is no engine.
    var space: SpaceLedger? { self.engines.space }

    /// The last applied entry, unless the log still has entries of another leader at its index.
    private var settledIndex: LogIndex {
        min(self.applier.applied, LogIndex(self.durableLimit.load(ordering: .acquiring)))
    }

    // MARK: Actions

    private func perform(_ actions: RaftCore.Actions) {
        if let view = actions.view {
            let isNewest = self.published.withLock { published in
                guard view.number >= published.number else { return false }
                published = view
                return true
            }
            if isNewest { self.delegate.viewChanged(view) }
        }
        if actions.resumesWrites { self.engines.resumeWrites() }
        if let grace = actions.pausesWrites {
            self.engines.pauseWrites(grace: grace, atMost: self.settings.electionTimeout, on: self.threads) {
                [weak self] in
                self?.append(.quiesced($0))
            }
        }
        for done in actions.done { done() }
        for action in actions.reads { self.perform(action) }
        for node in actions.greetings { self.transport.greet(node) }
        for node in actions.snapshotsNeeded { self.delegate.snapshotNeeded(node) }
        for stream in actions.droppedStreams { self.delegate.streamDropped(stream) }
        if let term = actions.abandonsSnapshotsBefore { self.delegate.abandonSnapshots(term) }
        for notice in actions.notices { self.delegate.noticed(notice) }
        if let failure = actions.failure { self.delegate.failed(failure) }
        if actions.mayReplaceData { self.delegate.mayReplaceData() }
        if let index = actions.checkpointsThrough { self.engines.hastenCheckpoints(through: index) }
        if actions.releasesSpare { self.log.releaseSpare() }
        guard actions.hasTicked else { return }
        #if PlantedDefects
            if self.defect == .leaseJudgedAtTick { self.planted.withLock { $0.lastTick = self.now } }
        #endif
        self.freshness.tick(applied: self.applier.applied, leader: self.leaderToAsk)
        self.space?.update(applied: self.settledIndex)
        if self.ticks.wrappingAdd(1, ordering: .relaxed).newValue.isMultiple(of: Self.ticksPerAllocation) {
            self.log.retryAllocation()
        }
    }

    /// Stops writing to the log, because a snapshot is about to replace it.
    func prepareForInstallation() { self.work { core, now in core.handle(.installing, now: now) } }

    /// Sets ``Raft/mayElectItself`` from the next tick on. Blocks while another thread uses the disk for the core.
    func setMayElectItself(_ isAllowed: Bool) { self.core.withLock { $0.raft.mayElectItself = isAllowed } }

    /// Reads the state of the core. Blocks while another thread uses the disk for it.
    package func inspect<Value: Sendable>(_ body: (RaftCore) -> Value) -> Value { self.core.withLock { body($0) } }

    // MARK: Replicator

    package func footprint(needing needed: LogIndex?) -> LogFootprint { self.log.footprint(needing: needed) }

    package func propose(
        _ command: [UInt8], demand: SpaceDemand, term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection) {
        while true {
            var missing: Int?
            var rejection: ProposalRejection?
            self.work { core, now in
                #if PlantedDefects
                    let term = self.defect == .overlayOutlivesTerm ? core.raft.term : term
                #endif
                do throws(ProposalRejection) {
                    let size = try core.sizeToPrepare(for: command, term: term)
                    do throws(LogError) {
                        if !(try self.log.isPrepared(for: size)) {
                            missing = size
                            return
                        }
                    } catch {
                        throw core.rejection(because: error, size: size, now: now)
                    }
                    try core.propose(command, demand: demand, term: term, now: now, completion: completion)
                } catch {
                    rejection = error
                }
            }
            if let rejection { throw rejection }
            guard let missing else { return }
            // Preallocate without the lock, so that a slow disk does not delay heartbeats.
            do throws(LogError) {
                if try self.log.prepare(missing, atMost: .milliseconds(100)) { continue }
                self.work { core, now in core.waitedForSpace(now: now) }
            } catch {
                self.work { core, now in rejection = core.rejection(because: error, size: missing, now: now) }
            }
            throw rejection ?? .queueFull
        }
    }

    package var durableIndex: LogIndex {
        #if PlantedDefects
            if self.defect == .checkpointBeyondDurable { return self.applier.applied }
        #endif
        return min(self.log.durableIndex, LogIndex(self.durableLimit.load(ordering: .acquiring)))
    }

    package func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure) {
        try self.mark { () throws(LogError) in
            try self.log.beginCheckpoint(of: database, through: index, digest: digest, definitions: definitions)
        }
    }

    package func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        try self.mark { () throws(LogError) in
            try self.log.endCheckpoint(of: database, at: index, needsFile: needsFile, digest: digest)
        }
    }

    private func mark(_ body: () throws(LogError) -> Void) throws(ReplicationFailure) {
        do throws(LogError) {
            try body()
        } catch {
            let failure = ReplicationFailure(error)
            if case .failed = failure {
                self.work { core, now in core.handle(.failed(DqliteNodeError(log: error)), now: now) }
            }
            throw failure
        }
    }

    package func release(through index: LogIndex) {
        #if PlantedDefects
            if self.defect == .releasesTooMuch { return self.append(.release(self.applier.applied)) }
        #endif
        self.append(.release(index))
    }

    package func endTerm(_ term: Term) { self.append(.endTerm(term)) }

    package func reclaimSpace() { self.append(.diskIsFull) }

    package func removed(_ database: String) { self.log.deletedDatabase(database) }

    package var holdsLease: Bool {
        #if PlantedDefects
            if let tick = self.planted.withLock({ $0.lastTick }) {
                return self.isServing && self.lease.isValid(at: tick)
            }
        #endif
        return self.isServing && self.lease.isValid(at: self.now)
    }
}

extension RaftDriver: Cluster {
    package var isServing: Bool {
        guard let term = self.lease.term, !self.awaitsComparison.load(ordering: .relaxed) else { return false }
        #if PlantedDefects
            if self.defect == .leaseBeforeApplied { return true }
        #endif
        return term.rawValue == self.applier.term
    }

    package var view: ClusterView { self.published.withLock { $0 } }

    var appliedIndex: LogIndex { self.applier.applied }

    var newestIndex: NewestIndex { self.applier.newest }

    func change(_ change: ClusterChange, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        self.append(.change(change, completion))
    }
}

extension RaftDriver.Delegate {
    /// Creates the delegate of a node that sends and receives snapshots.
    package init(_ snapshots: Snapshots, failed: @escaping @Sendable (DqliteNodeError) -> Void) {
        self.init(
            failed: failed, snapshotNeeded: { snapshots.needed(by: $0) }, streamDropped: { snapshots.dropped($0) },
            abandonSnapshots: { snapshots.abandon(before: $0) })
    }
}

extension RaftCore.Event {
    /// Whether the event is frequent and usually needs no disk I/O. A failure of the log is excluded, because the
    /// thread that reports it may hold the driver's lock.
    fileprivate var mayBePrompt: Bool {
        switch self {
        case .message(.appendEntries, _), .message(.appendEntriesResult, _), .persisted, .read, .readIndex: true
        default: false
        }
    }
}

/// Lets a closure refer to a driver that is created after the closure.
///
/// @unchecked: `driver` is set before any other thread can use the closure.
private final class WeakDriver: @unchecked Sendable {
    weak var driver: RaftDriver?
}
