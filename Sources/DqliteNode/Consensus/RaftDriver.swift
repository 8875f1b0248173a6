import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Logging
import Synchronization

/// Runs ``RaftCore`` with the clock, the log, and the network. The driver passes events to the core, and performs its
/// work and actions.
///
/// One lock protects the core. A thread that proposes a command also processes the resulting actions. A thread that
/// delivers a message or a log completion does the same if the lock is free and no disk I/O is needed. Otherwise, it
/// leaves the event to the driver's thread, because it must not block.
final class RaftDriver: Replicator {
    /// Callbacks of the driver to its node. They are called on any thread and must not block.
    struct Delegate: Sendable {
        /// Called with the reason when the node has to stop.
        var failed: @Sendable (String) -> Void
        var viewChanged: @Sendable (ClusterView) -> Void = { _ in }
        /// Called when the node starts or stops serving clients.
        var servingChanged: @Sendable (Bool) -> Void = { _ in }
        var snapshotNeeded: @Sendable (NodeID) -> Void
        var streamDropped: @Sendable (UInt64) -> Void = { _ in }
        /// Called, perhaps repeatedly, if snapshots from the leaders of terms before this one are useless.
        var abandonSnapshots: @Sendable (_ before: Term) -> Void = { _ in }
        /// Called once after ``RaftCore/Event/damaged``, when the cluster no longer needs this node's log and vote.
        var mayReplaceData: @Sendable () -> Void = {}
    }

    let id: NodeID
    let log: Log
    let applier: Applier
    private let settings: RaftCore.Settings
    private let delegate: Delegate
    private let transport: any RaftTransport
    private let logger: Logger
    private let core: Mutex<RaftCore>
    private let inbox: Inbox
    private let threads = ThreadOwner()
    private let published: Mutex<ClusterView>
    private let lease = PublishedLease()
    /// See ``RaftStorage/durableLimit``.
    private let durableLimit = Atomic<UInt64>(RaftStorage.noLimit.rawValue)
    /// The time at which the driver's thread wakes up, in nanoseconds of the monotonic clock. While the thread is
    /// awake, this is `Int64.min`.
    private let wakeTime = Atomic<Int64>(.min)
    private let ticks = Atomic<UInt64>(0)
    /// The number of ticks after which a log that could not allocate space tries again.
    private static let ticksPerAllocation: UInt64 = 4
    private let engines: EngineSlot
    let freshness: Freshness
    /// Whether the node serves no clients, because its databases have never been compared with other copies (rule 45).
    let awaitsComparison = Atomic<Bool>(false)

    /// - Parameters:
    ///   - start: The state of the log and the databases.
    ///   - engines: The slot with the engine that applies committed entries.
    init(
        id: NodeID, settings: RaftCore.Settings, log: Log, start: Raft.Start, engines: EngineSlot,
        newest: NewestIndex = NewestIndex(), transport: any RaftTransport, delegate: Delegate, logger: Logger
    ) {
        self.id = id
        self.log = log
        self.settings = settings
        self.delegate = delegate
        self.transport = transport
        self.logger = logger
        self.engines = engines
        let inbox = Inbox()
        self.inbox = inbox
        let freshness = Freshness(transport: transport)
        self.freshness = freshness
        let now = MonotonicInstant.now
        let raft = Raft(
            id: id, settings: settings.raft, start: start, reader: LogReader(log: log),
            randomness: SystemRandomNumberGenerator(), now: now)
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
        log.limitAllocations { [weak engines] in engines?.engine?.space.allowsLog($0) ?? true }
        self.core = Mutex(RaftCore(raft: raft, settings: settings, now: now))
        self.published = Mutex(ClusterView())
        #if PlantedDefects
            self.core.withLock { $0.raft.defects = PlantedDefect.current?.ofRaft ?? [] }
        #endif
    }

    func start(_ engine: Engine) throws(DqliteNodeError) {
        // Damage that a reader finds fails no write, so an idle node would not notice it otherwise.
        self.log.whenDamaged { [weak self] in self?.inbox.append(.failed($0.description)) }
        let redone = max(engine.appliedIndex, self.log.firstIndex.previous)
        if redone < self.applier.applied {
            self.applier.continueRedo(after: redone)
            self.core.withLock { $0.continueRedo(after: redone) }
        }
        try self.applier.start(engine)
        // Do this first. Otherwise, the thread could take the first view, and publish it after this method returns.
        self.work { _, _ in }
        guard self.threads.start({ self.run() }) else { throw DqliteNodeError(.engine, "cannot start a thread") }
    }

    /// Steps down if this node is the leader, and waits for the threads of the driver and the applier.
    func stop() {
        self.inbox.stop()
        self.work { core, _ in core.stop() }
        self.threads.join()
        self.applier.stop()
    }

    // MARK: Events

    /// Processes an event immediately if that needs no disk I/O, and on the driver's thread otherwise.
    func append(_ event: RaftCore.Event) { if !self.handleImmediately(event) { self.inbox.append(event) } }

    private func handleImmediately(_ event: RaftCore.Event) -> Bool {
        guard event.mayBePrompt, self.inbox.isIdle else { return false }
        var result: (actions: RaftCore.Actions, deadline: MonotonicInstant)?
        _ = self.core.withLockIfAvailable { core in
            guard core.isPrompt(event) else { return }
            let now = MonotonicInstant.now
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
            let now = MonotonicInstant.now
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
        var deadline = MonotonicInstant.now
        while let events = self.inbox.wait(until: deadline) {
            self.wakeTime.store(.min, ordering: .relaxed)
            self.work { core, now in
                for event in events { core.handle(event, now: now) }
                core.obstacle = self.applier.obstacle
                core.advance(to: now)
                // Continue writes that would have blocked the thread that caused them.
                self.write(&core, mayWait: true)
            }
            deadline = self.core.withLock { core in
                let deadline = Self.deadline(of: core)
                self.wakeTime.store(deadline.nanoseconds, ordering: .relaxed)
                return deadline
            }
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
        core.note(self.log.space, forFiles: self.engines.engine?.space.available)
        while let work = core.nextWork(now: now) {
            // Do this before sending the messages, because some of them let another node become the leader.
            self.lease.publish(core)
            if let configuration = work.configuration { self.transport.update(configuration) }
            if !work.messages.isEmpty { self.transport.send(work.messages) }
            self.write(&core, mayWait: mayWait)
            for item in work.items { self.applier.append(item) }
            if let retention = work.retention { core.truncated(self.log.truncateHead(retention), now: now) }
        }
        self.lease.publish(core)
    }

    /// Passes Raft's writes to the log, as long as it has space.
    private func write(_ core: inout RaftCore, mayWait: Bool) {
        self.durableLimit.store(core.storage.durableLimit.rawValue, ordering: .releasing)
        guard core.storage.isStalled else { return }
        while let step = core.storage.nextStep, mayWait || self.log.isPrompt(step) {
            let result = Result { () throws(LogError) in
                try self.log.perform(step) { [weak self] result in
                    switch result {
                    case .success(let write): self?.append(.persisted(write))
                    case .failure(let error): self?.append(.failed(error.description))
                    }
                }
            }
            core.finishedStep(result)
        }
        self.durableLimit.store(core.storage.durableLimit.rawValue, ordering: .releasing)
    }

    // MARK: Actions

    private func perform(_ actions: RaftCore.Actions) {
        if let view = actions.view {
            let isNewest = self.published.withLock { published in
                guard view.term >= published.term else { return false }
                published = view
                return true
            }
            if isNewest { self.delegate.viewChanged(view) }
        }
        if actions.resumesWrites { self.engines.engine?.resumeWrites() }
        if actions.pausesWrites { self.pauseWrites() }
        for done in actions.done { done() }
        for node in actions.snapshotsNeeded { self.delegate.snapshotNeeded(node) }
        for stream in actions.droppedStreams { self.delegate.streamDropped(stream) }
        if let term = actions.abandonsSnapshotsBefore { self.delegate.abandonSnapshots(term) }
        for notice in actions.notices { self.logger.log(notice, self.transport) }
        if let failure = actions.failure { self.delegate.failed(failure) }
        if actions.mayReplaceData { self.delegate.mayReplaceData() }
        guard actions.hasTicked else { return }
        self.freshness.tick(applied: self.applier.applied, leader: self.leaderToAsk)
        self.engines.engine?.space.update(logClaim: self.log.space.claim, onOthers: actions.spaceOnOthers)
        if self.ticks.wrappingAdd(1, ordering: .relaxed).newValue.isMultiple(of: Self.ticksPerAllocation) {
            self.log.retryAllocation()
        }
    }

    /// Lets the engine finish its transactions, on another thread.
    private func pauseWrites() {
        let limit = self.settings.raft.tickInterval * self.settings.raft.electionTicks
        let hasBegun = self.threads.start { [weak self, engines = self.engines] in
            let isQuiet = engines.engine?.pause(atMost: limit) ?? false
            self?.append(.quiesced(isQuiet))
        }
        if !hasBegun { self.append(.quiesced(false)) }
    }

    /// Stops writing to the log, because a snapshot is about to replace it.
    func prepareForInstallation() { self.work { core, now in core.handle(.installing, now: now) } }

    /// Reads the state of the core. Blocks while another thread uses the disk for it.
    func inspect<Value: Sendable>(_ body: (RaftCore) -> Value) -> Value { self.core.withLock { body($0) } }

    // MARK: Replicator

    func propose(
        _ command: [UInt8], term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection) {
        while true {
            var missing: Int?
            var rejection: ProposalRejection?
            self.work { core, now in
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
                    try core.propose(command, term: term, now: now, completion: completion)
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

    var durableIndex: LogIndex {
        min(self.log.durableIndex, LogIndex(self.durableLimit.load(ordering: .acquiring)))
    }

    func beginCheckpoint(of database: String, through index: LogIndex, digest: UInt64) throws(ReplicationFailure) {
        try self.mark { () throws(LogError) in
            try self.log.beginCheckpoint(of: database, through: index, digest: digest)
        }
    }

    func endCheckpoint(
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
            if case .failed(let reason) = failure { self.work { core, now in core.handle(.failed(reason), now: now) } }
            throw failure
        }
    }

    func release(through index: LogIndex) { self.append(.release(index)) }

    func removed(_ database: String) { self.log.deletedDatabase(database) }

    var holdsLease: Bool { self.isServing && self.lease.isValid(at: .now) }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) {
        self.append(.read { [weak self] index in completion(index != nil && self?.isServing ?? false) })
    }
}

extension RaftDriver: Cluster {
    var isServing: Bool {
        guard let term = self.lease.term, !self.awaitsComparison.load(ordering: .relaxed) else { return false }
        return term.rawValue == self.applier.term
    }

    var view: ClusterView { self.published.withLock { $0 } }

    var appliedIndex: LogIndex { self.applier.applied }

    var newestIndex: NewestIndex { self.applier.newest }

    func isFresh(within bound: Duration, including minimum: LogIndex) -> Bool {
        guard self.applier.applied >= minimum, !self.awaitsComparison.load(ordering: .relaxed) else { return false }
        return self.holdsLease || self.freshness.isFresh(within: bound, leader: self.leaderToAsk)
    }

    func confirmFreshness(
        within bound: Duration, including minimum: LogIndex,
        completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) {
        if self.isFresh(within: bound, including: minimum) { return completion(.success(())) }
        if minimum == .zero { return self.confirmFreshness(within: bound, completion: completion) }
        if self.awaitsComparison.load(ordering: .relaxed) { return completion(.failure(.noFreshness)) }
        guard self.isServing else {
            self.freshness.wait(for: minimum, within: bound, leader: self.leaderToAsk, done: completion)
            return self.freshness.applied(through: self.applier.applied)
        }
        // A follower can apply an entry before the leader does.
        self.append(
            .readers(of: self.id) { [freshness, applier] index in
                guard let index else { return completion(.failure(.notLeader)) }
                freshness.wait(for: min(minimum, index), within: nil, leader: nil, done: completion)
                freshness.applied(through: applier.applied)
            })
    }

    func confirmFreshness(within bound: Duration, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        if self.awaitsComparison.load(ordering: .relaxed) { return completion(.failure(.noFreshness)) }
        if self.isServing {
            if self.holdsLease { return completion(.success(())) }
            return self.confirmLeadership { completion($0 ? .success(()) : .failure(.notLeader)) }
        }
        self.freshness.confirm(within: bound, leader: self.leaderToAsk, done: completion)
    }

    /// The node to ask for a read index, or `nil` if there is none. A leader that does not serve clients yet cannot ask
    /// itself.
    private var leaderToAsk: NodeID? {
        let leader = self.view.leader
        return leader == self.id ? nil : leader
    }

    func change(_ change: ClusterChange, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        self.append(.change(change, completion))
    }
}

/// Contains the current engine of a node. Installing a snapshot replaces the engine.
final class EngineSlot: Sendable {
    private let slot = Mutex<Engine?>(nil)

    var engine: Engine? {
        get { self.slot.withLock { $0 } }
        set { self.slot.withLock { $0 = newValue } }
    }
}

extension RaftCore.Event {
    /// Whether the event is frequent and usually needs no disk I/O. A failure of the log is excluded, because the
    /// thread that reports it may hold the driver's lock.
    fileprivate var mayBePrompt: Bool {
        switch self {
        case .message(.appendEntries, _), .message(.appendEntriesResult, _), .persisted: true
        default: false
        }
    }
}

extension Logger {
    fileprivate func log(_ notice: RaftCore.Notice, _ transport: any RaftTransport) {
        switch notice {
        case .noMajority(let missing):
            self.error(
                """
                The cluster has no leader, because too many voters are missing; start the silent nodes, or repair \
                the connections to them; run "dqlite recover" only if their data is lost forever
                """, metadata: missing.metadata(transport))
        case .cannotCommit(let missing):
            self.error(
                """
                This leader serves no clients, because too few voters have stored its first entry; start the silent \
                nodes, and check the disks of those without the entry
                """, metadata: missing.metadata(transport))
        case .commitTimedOut(let index):
            self.error(
                "Stepping down because a write was not committed in time", metadata: ["dqlite.index": "\(index)"])
        case .logCannotGrow(let reason):
            self.error("The log cannot grow, so this node stores no new writes", metadata: ["error": "\(reason)"])
        case .logCanGrow: self.notice("The log can grow again, and this node stores new writes")
        case .cannotApply(let reason):
            self.error(
                "This node cannot apply a committed entry; it keeps trying, and leaves the leadership to other voters",
                metadata: ["error": "\(reason)"])
        case .appliesAgain: self.notice("This node applies committed entries again")
        case .logStalled: self.error("Transferring the leadership, because the disk of this node makes no progress")
        case .writesSlowed:
            self.warning("Log size limit reached; slowing down writes until a lagging member has caught up")
        case .logLimitReached(let dropped, let size):
            let members = dropped.map { if case .follower(let id) = $0 { "\(id)" } else { "a snapshot's receiver" } }
            self.warning(
                "Log size limit reached; lagging members will need a snapshot",
                metadata: ["dqlite.members": "\(members.joined(separator: ", "))", "dqlite.log.bytes": "\(size)"])
        case .restored(let id, let address):
            self.warning(
                """
                The data directory of a member was restored from an old copy, or has lost entries; the member does \
                not vote until a leader that the other voters elect has brought it up to date
                """, metadata: ["dqlite.peer": "\(id)", "server.address": "\(address ?? "")"])
        }
    }
}

extension MissingVoters {
    fileprivate func metadata(_ transport: any RaftTransport) -> Logger.Metadata {
        let silent = self.silent.map { server, duration in
            "node \(server.id) at \(server.address) for \(duration.components.seconds) s"
                + (transport.failure(of: server.id).map { " (\($0))" } ?? "")
        }
        func names(_ servers: [Configuration.Server]) -> [String] { servers.map { "node \($0.id) at \($0.address)" } }
        let lists = [
            "dqlite.silent": silent, "dqlite.without_data": names(self.replaced),
            "dqlite.without_entry": names(self.withoutEntry),
        ]
        return lists.filter { !$0.value.isEmpty }.mapValues { "\($0.joined(separator: ", "))" }
    }
}

/// A queue of events for the driver's thread.
private final class Inbox: Sendable {
    private struct State {
        var events: [RaftCore.Event] = []
        /// Whether the driver's thread is processing events.
        var isBusy = false
        var isWoken = false
        var isStopped = false
    }

    private let state = Mutex(State())
    private let condition = Condition()

    func append(_ event: RaftCore.Event) {
        let isFirst = self.state.withLock { state in
            guard !state.isStopped else { return false }
            state.events.append(event)
            return state.events.count == 1
        }
        if isFirst { self.condition.withLock { self.condition.signal() } }
    }

    /// Ends the current wait, even if there are no events.
    func wake() {
        self.state.withLock { $0.isWoken = true }
        self.condition.withLock { self.condition.signal() }
    }

    /// Whether all events have been processed, and the driver has not stopped.
    var isIdle: Bool { self.state.withLock { $0.events.isEmpty && !$0.isBusy && !$0.isStopped } }

    func stop() {
        self.state.withLock { $0.isStopped = true }
        self.condition.withLock { self.condition.signal() }
    }

    /// Waits until there are events, `instant` has passed, or ``wake()`` is called.
    ///
    /// - Returns: The events, which may be none, or `nil` if the driver must stop.
    func wait(until instant: MonotonicInstant) -> [RaftCore.Event]? {
        self.condition.withLock {
            while true {
                let (events, isWoken, isStopped) = self.state.withLock { state in
                    defer {
                        state.events = []
                        state.isWoken = false
                    }
                    state.isBusy = !state.events.isEmpty
                    return (state.events, state.isWoken, state.isStopped)
                }
                if isStopped { return nil }
                let rest = instant - MonotonicInstant.now
                if !events.isEmpty || isWoken || rest <= .zero { return events }
                _ = self.condition.wait(atMost: rest)
            }
        }
    }
}
