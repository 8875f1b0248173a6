internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// The parts of an engine that its databases share.
struct EngineParts: Sendable {
    let configuration: EngineConfiguration
    let pool: WorkerPool
    /// The threads that run lanes.
    let lanePool: WorkerPool
    /// The threads that run checkpoints.
    let checkpointPool: WorkerPool
    let clock: AlarmClock
    let replicator: any Replicator
    let checkpointGate = CheckpointGate()
    let commitTimes = CommitTimes()
    let temporaryFiles: TemporaryFiles
    let sessionMemory: SessionMemory
    let damaged: DamagedDatabases
    let receipts: ReceiptStore
    let space: SpaceLedger
    let changes: ChangeRecords?
    let sweeper: Sweeper
    let accounts: Accounts
    /// The number of checkpoints that wait for a thread.
    let waitingCheckpoints: Monitor<Int> = Monitor(0)
    /// Whether a checkpoint has synced the directory. The previous process may have ended before it did so.
    let hasSyncedDirectory: Monitor<Bool> = Monitor(false)
    let needed = NeededEntries()
    let unappliedGroup = UnappliedGroup()
    let partLock = PartLock()
    /// The database that may postpone its checkpoint, and the time at which that right ends. A postponed checkpoint
    /// keeps pages in memory, so only one database at a time has this right.
    let postponement = Monitor<(database: ObjectIdentifier, end: Instant)?>(nil)
    let writeSessions = Monitor(WriteSessions())
    /// Whether the node is about to stop, so that a new snapshot might not last until its client is done.
    let refusesSnapshots: Monitor<Bool> = Monitor(false)
    let events: @Sendable (EngineEvent) -> Void

    /// The limit for the pages of a transaction, in bytes.
    var transactionLimit: Int { min(self.configuration.maximumTransactionSize, EngineConfiguration.largestTransaction) }
}

/// A replicated database: its pages, its write lock, and the responses that wait for a commit.
final class Database: AlarmTarget {
    struct State: ~Copyable {
        var queue = WriterQueue()
        /// The sessions that have the database open, by number.
        var sessions: [UInt64: any DatabaseSession] = [:]
        /// The times of the alarms that are set, with the next one last. Each serves all deadlines of the database.
        var alarms: [Instant] = []
        /// When a held snapshot can reach its time limit next, or `nil` if none is open.
        var snapshotCheck: Instant?
        /// The numbers of the sessions with an overlay connection, and the memory of their connections in bytes.
        var overlaySessions: [UInt64: Int] = [:]
        /// The total memory of the overlay connections, in bytes.
        var overlayMemory = 0

        /// The sessions with an overlay connection, oldest first.
        var writers: [any DatabaseSession] { self.overlaySessions.keys.sorted().compactMap { self.sessions[$0] } }

        /// Returns idle sessions whose overlay connections should be closed, because there are too many connections or
        /// because they use too much memory. Starts with the session that has been idle the longest.
        func surplusWriters(_ configuration: EngineConfiguration) -> [any DatabaseSession] {
            var count = self.overlaySessions.count - configuration.maximumIdleWriters
            var memory = self.overlayMemory - configuration.maximumIdleWriterMemory
            guard count > 0 || memory > 0 else { return [] }
            let idle = self.writers.compactMap { writer in writer.idleSince.map { (writer, $0) } }
            return Array(
                idle.sorted { $0.1 < $1.1 }.map(\.0).prefix { writer in
                    defer {
                        count -= 1
                        memory -= self.overlaySessions[writer.number] ?? 0
                    }
                    return count > 0 || memory > 0
                })
        }

        /// The term in which this node is the leader, or `nil` if it is not the leader.
        var term: Term?
        var hasOverlay = false
        /// Whether new transactions have to wait in the lane, because a leadership transfer is in progress.
        var isPaused = false
        var admission = Admission()
        /// Increases when an overlay begins and when it is discarded.
        var generation: UInt64 = 0
        /// The number of proposed entries whose outcome is not known yet.
        var inFlight = 0
        /// The next entry of a commit group that was already cut from the overlay, but is not completely proposed.
        var held: HeldPart?
        /// A committed entry of this node for which the committed view had no space. It still counts as in flight.
        var unapplied: (cut: Cut, index: LogIndex, error: EngineError)?
        var pace = CommitGroupPace()
        /// The term of a group of which some parts are proposed, but not the last one.
        var unfinishedTerm: Term?
        /// The committed parts of a group whose last part is not committed yet.
        var parts: CommittedParts?
        /// Whether the next alarm wakes the lane.
        var wakesLane = false
        /// The sequence number of the newest transaction that was proposed.
        var proposedSequence: UInt64 = 0
        /// The sequence number of the newest transaction that was applied.
        var appliedSequence: UInt64 = 0
        var gates = Gates()
        var writes = UnsettledWrites()
        /// The index of the newest entry that is applied, or that the file contained when it was opened.
        var appliedIndex = LogIndex.zero
        /// The index of the newest entry that was applied since the database was opened. All entries before it in the
        /// log are applied too, including those of other databases.
        var newestEntry = LogIndex.zero
        var checkpoint = CheckpointState()
        var digests = DigestHistory()
        /// The index of the database's item in ``NeededEntries``, or `nil` if it has none.
        var listedIndex: LogIndex?

        /// The lowest index that the log must keep for this database, or `nil` if it needs no entry.
        var oldestNeeded: LogIndex? { self.checkpoint.oldestUnsaved ?? self.parts?.first }

        /// Whether the database must stay open, because the log has an unfinished group for it.
        var hasUnfinishedGroup: Bool { self.parts != nil || self.unfinishedTerm != nil }

        /// Records an applied entry. One call changes all properties, so that a thread that sees the new
        /// ``appliedIndex`` also sees that the file lacks the entry.
        ///
        /// - Returns: The time for a new alarm, or `nil` if no new alarm is needed.
        mutating func applied(
            _ index: LogIndex, digest: (value: UInt64, isBlank: Bool), now: Instant, idleLimit: Duration
        ) -> Instant? {
            // Recovery from an interrupted checkpoint starts with a file that can already contain pages of entries up
            // to the checkpoint's *intent* record. Before that index, the digest describes no real state.
            if index >= self.checkpoint.intent { self.digests.append(digest, at: index) }
            let before = self.checkpoint.idleDeadline
            self.appliedIndex = index
            self.newestEntry = index
            self.checkpoint.applied(self.parts.take()?.first ?? index, now: now, idleLimit: idleLimit)
            return before == nil ? self.checkpoint.idleDeadline : nil
        }
    }

    let name: String
    let label: AccountLabel
    let path: String
    /// The file that caches the checksums of the pages, or `nil`.
    let checksumPath: String?
    let pager: Pager
    let definitions: DefinitionLedger
    let parts: EngineParts
    let state = Mutex(State())
    /// Acquire this lock before that of the state.
    let claim = Mutex(SpaceClaim())
    /// Held while an overlay begins or is discarded.
    let overlayLock = Mutex(())
    /// A copy of the generation in the state, for comparisons without the lock.
    private let overlayGeneration = Atomic<UInt64>(0)
    private let newestTermValue = Atomic<UInt64>(0)
    private let loss = Mutex(OverlayLoss.leadershipLost)
    private let existsFlag: Atomic<Bool>
    /// Throws an error if no more databases can be created, because their number has reached the limit.
    let checkLimit: @Sendable () throws(EngineError) -> Void
    /// Called when a checkpoint has finished.
    let checkpointed: @Sendable () -> Void
    /// Opens a stateless session for the engine's own work.
    let openSession: @Sendable () throws(EngineError) -> EngineSession
    let indexWaits = Mutex(IndexWaits())
    let lane: Lane
    /// Whether a client or an entry has used the database since the last sweep.
    let wasUsed: Atomic<Bool> = Atomic(false)
    let idleReaders = Mutex(IdleConnections<Reader>())
    let spareWriters = Mutex(IdleConnections<Writer>())
    let watchers = Mutex(ChangeWatchers())
    #if PlantedDefects
        let sharedWriter = Mutex(SharedWriter())
    #endif
    /// Signaled when the outcome of a group is known and when a checkpoint ends.
    let settled = Condition()

    /// - Parameter checkpoint: The last checkpoint of the file, or `nil` if the log has no record of one.
    init(
        name: String, directory: String, exists: Bool, checkpoint: CheckpointProgress?, parts: EngineParts,
        checkLimit: @escaping @Sendable () throws(EngineError) -> Void, checkpointed: @escaping @Sendable () -> Void,
        openSession: @escaping @Sendable () throws(EngineError) -> EngineSession
    ) throws(EngineError) {
        self.name = name
        self.label = AccountLabel(name)
        self.path = "\(directory)/\(name)"
        self.checksumPath = parts.configuration.checksumDirectory.map { "\($0)/\(name)" }
        self.parts = parts
        var progress = checkpoint ?? CheckpointProgress()
        // Use a random version, so that connections do not confuse the schema with that of a deleted database of the
        // same name. A simulation must repeat itself, so its time takes the place of chance.
        let schemaVersion =
            parts.configuration.time == nil
            ? UInt32.random(in: 0...UInt32(Int32.max)) : UInt32(truncatingIfNeeded: parts.clock.now.nanoseconds) >> 1
        self.pager = try Pager(
            path: self.path, maximumTransactionPages: parts.transactionLimit / 4096,
            memoryPages: parts.configuration.memoryPages, schemaVersion: schemaVersion,
            temporaryFiles: parts.temporaryFiles, fileCalls: parts.configuration.fileCalls?.calls, checkpoint: progress,
            checksumPath: self.checksumPath, changes: parts.changes?.open(DatabaseKey(name), at: progress.done),
            plantingDefects: parts.configuration.plantDefects)
        self.definitions = DefinitionLedger(DefinitionRecord(progress.definitions), at: progress.intent)
        self.existsFlag = Atomic(exists)
        self.checkLimit = checkLimit
        self.checkpointed = checkpointed
        self.openSession = openSession
        let target = WeakDatabase()
        self.lane = Lane(pool: parts.lanePool) { target.value?.maintainOverlay() ?? true }
        target.value = self
        let (digest, isComplete) = (self.pager.digest, progress.intent == progress.done)
        if isComplete, progress.needsFile, progress.digest == 0, self.pager.damage.kind == RP_DAMAGE_NONE {
            progress.digest = digest.value
        }
        self.state.withLock { state in
            state.appliedIndex = progress.done
            state.checkpoint.progress = progress
            if isComplete { state.digests.append(digest, at: progress.done) }
        }
    }

    /// Whether the file contains all changes, and the database has no tables and no settings.
    var isBlank: Bool {
        let mayBeBlank = self.state.withLock {
            // Until the entries up to the checkpoint's intent record are applied, a file from a Raft snapshot can look
            // blank although the database is not.
            $0.checkpoint.oldestUnsaved == nil && $0.checkpoint.done > .zero && !$0.checkpoint.needsFile
                && $0.checkpoint.done >= $0.checkpoint.intent
        }
        return mayBeBlank && self.pager.isBlank
    }

    /// Whether the database exists. Its first committed entry creates it.
    var exists: Bool { self.existsFlag.load(ordering: .acquiring) }

    func noteExistence() { self.existsFlag.store(true, ordering: .releasing) }

    /// Throws an error if the database does not exist and cannot be created, because there are too many others.
    func checkCreation() throws(EngineError) {
        if !self.exists { try self.checkLimit() }
    }

    // MARK: The write lock

    /// Requests the write lock for the session with this number. A session that has to wait is notified by
    /// ``DatabaseSession/writeLockGranted(_:)`` or ``DatabaseSession/writeLockDenied(_:because:)``.
    func requestWriteLock(
        for session: UInt64, timeout: Duration, patience: Duration?, earlierGrants: Int, from origin: WriterQueue.Origin
    ) -> WriterQueue.LockResult {
        self.noteUse()
        let now = self.parts.clock.now
        let result = self.state.withLock {
            $0.queue.request(
                session, now: now, timeout: timeout, patience: patience, earlierGrants: earlierGrants, from: origin)
        }
        if case .waits = result { self.setAlarm(at: now + timeout) }
        return result
    }

    /// Releases the write lock, or stops waiting for it.
    func releaseWriteLock(_ session: UInt64) {
        let now = self.parts.clock.now
        let (next, refused) = self.state.withLock { state in
            let next = state.queue.leave(session, now: now).map { (state.sessions[$0.owner], $0.ticket) }
            return (next, exchange(&state.queue.refused, with: []).map { (state.sessions[$0.owner], $0.ticket) })
        }
        if let (session, ticket) = next { session?.writeLockGranted(ticket) }
        for (session, ticket) in refused { session?.writeLockDenied(ticket, because: .tooManyWriters) }
    }

    // MARK: Alarms

    /// Handles an alarm of the database, or of the session with this number.
    func alarm(for session: UInt64?, now: Instant) {
        if let session { self.state.withLock { $0.sessions[session] }?.alarm(now: now) } else { self.alarm(now: now) }
    }

    private func alarm(now: Instant) {
        var expired: [((any DatabaseSession)?, WriterQueue.Expiry)] = []
        let deadline = self.state.withLock { state -> Instant? in
            state.alarms.removeAll { $0 <= now }
            for expiry in state.queue.expire(now: now) {
                expired.append((state.sessions[expiry.waiter.owner], expiry))
            }
            return state.queue.nextDeadline
        }
        if let deadline { self.setAlarm(at: deadline) }
        for (session, expiry) in expired {
            session?.writeLockDenied(
                expiry.waiter.ticket, because: .writeTimeout(waited: expiry.waited, held: expiry.held))
        }
        self.checkpointAlarm(now: now)
        self.snapshotAlarm(now: now)
        self.closeUnusedConnections(now: now)
        if self.state.withLock({ exchange(&$0.wakesLane, with: false) || $0.held != nil }) { self.lane.wake() }
    }

    /// Lets the lane propose what is waiting, at the latest at `instant`.
    func wakeLane(at instant: Instant) {
        self.state.withLock { $0.wakesLane = true }
        self.setAlarm(at: instant)
    }

    /// Sets an alarm for a session.
    func setAlarm(for session: UInt64, at instant: Instant) {
        self.parts.clock.schedule(self, for: session, at: instant)
    }

    /// Sets an alarm for `instant`, unless an earlier one is set. That one sets the next alarm when it fires.
    func setAlarm(at instant: Instant) {
        let isNext = self.state.withLock { state in
            if let alarm = state.alarms.last, alarm <= instant { return false }
            state.alarms.append(instant)
            return true
        }
        if isNext { self.parts.clock.schedule(self, at: instant) }
    }

    // MARK: The overlay

    /// The current generation, which changes when an overlay begins and when it is discarded.
    var generation: UInt64 { self.overlayGeneration.load(ordering: .acquiring) }

    /// Why the last overlay was discarded.
    var lastLoss: OverlayLoss { self.loss.withLock { $0 } }

    /// Lets sessions write. Call this when this node is the leader in `term` and has applied the first entry of that
    /// term.
    func lead(in term: Term) {
        self.newestTermValue.store(term.rawValue, ordering: .releasing)
        self.state.withLock { state in
            state.term = term
            state.isPaused = false
        }
        self.releaseAdmission()
    }

    /// The newest term in which this node has been the leader. A proof of leadership counts only for snapshots that
    /// were opened in its own term, so read this before opening one, and compare it after the proof (rule 28).
    var newestTerm: Term { Term(self.newestTermValue.load(ordering: .acquiring)) }

    /// Returns `true` if this node is certainly the leader, and has not been elected again since `term`.
    func holdsLease(in term: Term) -> Bool { self.parts.replicator.holdsLease && self.newestTerm == term }

    /// Stops admitting transactions, even those of a turn. Open ones continue.
    func pause() {
        self.restrictAdmission(to: .closed)
        self.state.withLock { $0.isPaused = true }
    }

    var isLeading: Bool { self.state.withLock { $0.term != nil } }

    /// Rolls back open transactions because of a leadership transfer.
    func abortTransactions() {
        for session in self.state.withLock({ $0.writers }) {
            session.abortTransaction(because: .overlayLost(.leadershipLost), includingAutocommit: false)
        }
        self.lane.wake()
    }

    /// Whether all admitted transactions are committed and applied. A transaction is in the lane first, so that is
    /// checked first.
    var isIdle: Bool { self.lane.isIdle && self.state.withLock { !self.hasPendingWrites($0) } }

    func resumeWrites() {
        self.state.withLock { $0.isPaused = false }
        self.releaseAdmission()
        self.lane.wake()
    }

    /// Creates an overlay if there is none.
    ///
    /// - Returns: The generation of the overlay.
    func beginOverlay() throws(EngineError) -> UInt64 {
        let result = self.overlayLock.withLock { _ -> Result<UInt64, EngineError> in
            let (term, hasOverlay, isFree) = self.state.withLock { ($0.term, $0.hasOverlay, $0.inFlight == 0) }
            guard let term else {
                return .failure(EngineError(code: FailureCode.notLeader, message: "not leader"))
            }
            if hasOverlay { return .success(self.generation) }
            // An earlier overlay may still have groups in flight, whose pages the new one would lack.
            guard isFree else {
                return .failure(
                    EngineError(
                        code: FailureCode.busy,
                        message: "database is locked: the outcome of earlier writes is not known yet; try again"))
            }
            let result = self.pager.beginOverlay(term: term.rawValue)
            guard result.value == 0 else {
                return .failure(
                    EngineError(
                        code: UInt64(result.value), message: "cannot write to the database: \(result.text)"))
            }
            // Treat all earlier changes as applied. Those that were never applied are lost, and no session waits for
            // them.
            let captured = self.pager.statistics.captured_sequence
            return .success(
                self.state.withLock { state in
                    state.hasOverlay = true
                    state.writes.discard()
                    state.proposedSequence = captured
                    state.appliedSequence = captured
                    state.generation += 1
                    self.overlayGeneration.store(state.generation, ordering: .releasing)
                    return state.generation
                })
        }
        return try result.get()
    }

    /// Discards the overlay with everything on it that was not proposed, and ends open transactions.
    ///
    /// - Parameters:
    ///   - generation: If set, the overlay is discarded only if this is its generation.
    ///   - term: If set, ends this node's leadership in this term. A later term is not affected.
    /// - Returns: `true` if there was an overlay to discard.
    @discardableResult
    func doomOverlay(_ loss: OverlayLoss, generation: UInt64? = nil, endingTerm term: Term? = nil) -> Bool {
        let lost = self.overlayLock.withLock { _ -> (dropped: [Gates.Waiter], sessions: [any DatabaseSession])? in
            let isCurrent = self.state.withLock { state in
                if let term, state.term == term { state.term = nil }
                if state.term == nil { state.isPaused = false }
                return state.hasOverlay && state.generation == generation ?? state.generation
            }
            guard isCurrent else { return nil }
            self.loss.withLock { $0 = loss }
            self.pager.doomOverlay()
            return self.state.withLock { state in
                state.generation += 1
                self.overlayGeneration.store(state.generation, ordering: .releasing)
                state.hasOverlay = false
                state.held = nil
                return (state.gates.take(above: state.proposedSequence), state.writers)
            }
        }
        if let lost {
            self.closeSpareWriters()
            for waiter in lost.dropped { waiter.session.commitReached(waiter.ticket, .dropped(loss)) }
            let writer = self.state.withLock { $0.queue.holder?.owner }
            for session in lost.sessions {
                session.abortTransaction(because: .overlayLost(loss), includingAutocommit: session.number == writer)
            }
        }
        if !self.isLeading { self.releaseAdmission() }
        self.dropAbandonedParts()
        if lost != nil { self.releaseUnusedSpace() }
        self.lane.wake()
        return lost != nil
    }

    /// Records that the session with this number has an overlay connection, which uses `memory` bytes.
    func overlayOpened(by session: UInt64, memory: Int) {
        let surplus = self.state.withLock { state in
            let known = state.overlaySessions.updateValue(memory, forKey: session)
            state.overlayMemory += memory - (known ?? 0)
            return state.surplusWriters(self.parts.configuration)
        }
        for session in surplus { session.releaseOverlay() }
    }

    func overlayClosed(by session: UInt64) {
        self.state.withLock { $0.overlayMemory -= $0.overlaySessions.removeValue(forKey: session) ?? 0 }
    }

    /// Waits until the outcome of all writes is known, or until `end`, and then copies the remaining pages into the
    /// file. Close all sessions first.
    func finish(by end: Instant) {
        self.lane.wake()
        self.settled.withLock {
            while self.isUnsettled, Instant.now < end { _ = self.settled.wait(atMost: end - .now) }
        }
        let begins = self.state.withLock { state in
            guard state.checkpoint.oldestUnsaved != nil, !state.checkpoint.isScheduled, !state.checkpoint.isBroken
            else { return false }
            state.checkpoint.isScheduled = true
            return true
        }
        if begins { self.checkpoint() }
        self.stepDown()
    }

    /// Discards the overlay, because this node is no longer the leader.
    func stepDown() {
        self.doomOverlay(.leadershipLost, endingTerm: self.state.withLock { $0.term })
        if let cut = self.state.withLock({ $0.unapplied.take()?.cut }) { self.lose(cut, .leadershipLost) }
    }

    /// Whether the outcome of a write is not known yet, or a checkpoint is running or scheduled.
    var isUnsettled: Bool { self.state.withLock { $0.checkpoint.isScheduled || self.hasPendingWrites($0) } }

    /// Returns `true` if the outcome of a write is not known yet. A write's pages are first only on the overlay, then
    /// in a commit group in flight, and then applied but not in the file. Each step happens under the lock of the
    /// state. A caller that checks several of these stages must hold that lock throughout, or it can miss a write.
    func hasPendingWrites(_ state: borrowing State) -> Bool {
        if state.inFlight > 0 { return true }
        if state.held != nil { return true }
        return state.hasOverlay && self.pager.uncutPages > 0
    }

    /// Closes the file if it contains all changes and nothing uses the database.
    ///
    /// - Returns: The last checkpoint of the file, or `nil` if the database stays open.
    func closeIfComplete() -> CheckpointProgress? {
        let position = self.state.withLock { state -> CheckpointProgress? in
            guard state.checkpoint.oldestUnsaved == nil, !state.checkpoint.isBroken, !state.checkpoint.isFileRemoved,
                !state.hasUnfinishedGroup, !state.checkpoint.isScheduled, !self.hasPendingWrites(state)
            else { return nil }
            return state.checkpoint.progress
        }
        guard let position, self.close() else { return nil }
        return position
    }

    /// Closes the file.
    ///
    /// - Returns: `false` if something still uses the file. In that case, the database stays open.
    func close() -> Bool {
        self.doomOverlay(.leadershipLost)
        self.closeIdleReaders()
        self.closeSpareWriters()
        self.state.withLock { $0.parts = nil }
        return self.pager.close()
    }
}

/// Lets a closure refer to a database that is created after the closure.
///
/// @unchecked: `value` is set before any other thread can use the closure.
private final class WeakDatabase: @unchecked Sendable {
    weak var value: Database?
}
