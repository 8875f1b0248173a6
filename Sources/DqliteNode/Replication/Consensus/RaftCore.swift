package import DqliteEngine
package import DqliteLog
import DqliteProtocol
package import DqliteRaft
import NIOCore

/// The consensus part of a node as a value: Raft, its writes, and the operations that wait for it.
///
/// It receives events and the time, and returns what to do. It does not read a clock, perform I/O, or use locks.
/// ``RaftDriver`` runs it. After each call of ``handle(_:now:)``, ``advance(to:)``, or another method that may change
/// Raft, the owner must do the following:
///
/// 1. Perform the work that ``nextWork(now:)`` returns, and the steps of ``storage``, until there are none left.
/// 2. Perform the actions that ``takeActions(now:)`` returns. These may lead to new events.
package struct RaftCore: Sendable {
    package typealias Committed = @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    package typealias Done = @Sendable (Result<Void, EngineError>) -> Void

    package enum Event: Sendable {
        case message(Message, from: NodeID)
        /// A part of a message has arrived from a node.
        case contact(NodeID)
        /// An attempt to connect to a node has failed.
        case unreachable(NodeID)
        /// The entries of a write are durable.
        case persisted(UInt64)
        /// The log has failed.
        case failed(DqliteNodeError)
        /// The data is damaged, but the log still stores entries (rule 46). This lasts until the node restarts.
        case damaged
        case applied(LogIndex)
        /// The databases no longer need the log up to an index.
        case release(LogIndex)
        /// The disk has no space for something other than the log.
        case diskIsFull
        /// The engine needs a later term than this one.
        case endTerm(Term)
        /// Requests a read index. The closure receives `nil` if this node is not the leader.
        case read(@Sendable (LogIndex?) -> Void)
        case readIndex(ReadEvent)
        case change(ClusterChange, Done)
        /// Creates a cluster, if the node has no entries.
        case form(Configuration)
        /// The engine has finished its transactions before a leadership transfer, or has failed to do so in time.
        case quiesced(Bool)
        /// The start index of a snapshot that is being sent, or `nil` if the transfer has ended.
        case stream(UInt64, start: LogIndex?)
        /// A leader offers a snapshot. The closure receives `true` if Raft needs the snapshot.
        case offer(InstallSnapshot, from: NodeID, @Sendable (Bool) -> Void)
        case snapshotSent(NodeID, succeeded: Bool)
        /// A received snapshot is about to replace the log. Until the snapshot is installed, the log gets no more
        /// steps.
        case installing
        case snapshotInstalled(SnapshotMetadata)
        case snapshotFailed
        /// The log has saved ``Work/witnessState``, or has failed to.
        case savedWitnessState(LogError?)
        /// Prepares a clean stop (rule 47). The closure is called when the node may stop.
        case leave(@Sendable () -> Void)
        /// Ends the wait for absent voters (rule 47).
        case resume(Done)
        /// The node begins to stop, before it transfers its leadership.
        case stopping
    }

    /// Work that must be done in order, before anything else changes the ``RaftCore``.
    package struct Work {
        /// The new configuration of the cluster, or `nil` if it has not changed. Apply it before you send `messages`,
        /// which may be for new members.
        package var configuration: Configuration?
        package var messages: [Envelope]
        /// Committed entries and leadership changes for the applier.
        package var items: [Applier.Item] = []
        /// The entries that the log must keep when you truncate it, or `nil` if you must not truncate it now. Report
        /// the result to ``truncated(_:now:)``.
        package var retention: LogRetention?
        /// The state to save. Report the result with ``Event/savedWitnessState(_:)``.
        package var witnessState: WitnessState?
    }

    /// Actions that may be performed in any order, even after other threads have changed the ``RaftCore``.
    package struct Actions {
        package var done: [@Sendable () -> Void] = []
        var reads: [ReadAction] = []
        package var view: ClusterView?
        /// The engine must finish its transactions, which get this time. Report the result with ``Event/quiesced(_:)``.
        package var pausesWrites: Duration?
        /// Whether to let the engine accept transactions again.
        package var resumesWrites = false
        /// The reason why the node must stop, or `nil` if it can continue.
        package var failure: DqliteNodeError?
        /// Whether the node may now replace its damaged databases and its log. This is `true` at most once.
        package var mayReplaceData = false
        package var snapshotsNeeded: [NodeID] = []
        /// The voters to which to connect now, because an election is about to begin.
        var greetings: [NodeID] = []
        /// The numbers of snapshot transfers to cancel, because the log no longer has the entries that follow the
        /// snapshot.
        package var droppedStreams: [UInt64] = []
        /// Stop receiving snapshots from the leaders of terms before this one, and report that they have failed.
        package var abandonsSnapshotsBefore: Term?
        package var notices: [Notice] = []
        /// Whether a tick has passed.
        package var hasTicked = false
        /// Begin the checkpoints that release the entries up to this index, because the disk is full.
        package var checkpointsThrough: LogIndex?
        /// Whether the log must give up the file that it has allocated ahead.
        package var releasesSpare = false
    }

    /// A command that this node has proposed and that is not known to be committed.
    private struct Proposal {
        var index: LogIndex
        var start: MonotonicInstant
        var size: Int
        var completion: Committed
    }

    /// A leadership transfer.
    struct Transfer {
        var target: NodeID?
        var done: Done
        /// When the transfer times out. It is `nil` until the engine has finished its transactions and Raft has started
        /// the transfer.
        var deadline: MonotonicInstant?
        var hasStarted: Bool { self.deadline != nil }
    }

    package internal(set) var raft: Raft
    package var storage: RaftStorage
    let settings: Settings
    /// The term in which this node is the leader, or `nil` if it is not.
    package private(set) var leadingTerm: Term?
    package private(set) var hasFailed = false
    /// The reason why the next committed entry waits, or `nil`. Set it before ``advance(to:)``.
    package var obstacle: String?

    private var proposals = CircularBuffer<Proposal>()
    private var stall = StallWatch()
    var throttle = LagThrottle()
    /// The size of the proposals since the last write to the log, in bytes. The log has preallocated space for them.
    var preparedSize = 0
    var reads: [UInt64: Reader] = [:]
    var lastRead: UInt64 = 0
    /// A configuration change that is not committed yet. Its index is `nil` while a member catches up before its
    /// promotion.
    var change: (index: LogIndex?, term: Term, done: Done)?
    var transfer: Transfer?
    /// The last term that this leader has tried to end with a transfer.
    var endingTerm: Term?
    var offers = SnapshotOffers()
    private var view = ClusterView()
    /// The last configuration that was returned in a ``Work``. Its index would not identify it, because a leader can
    /// replace an uncommitted configuration with another one.
    private var sentConfiguration = Configuration()
    var actions = Actions()
    var repair = Repair()
    var witnesses = Witnesses()
    var permissions = PermissionWatch()

    // Ticks and catching up.

    private var nextTick: MonotonicInstant
    private var pace: CatchUpPace
    /// The size of the entries that were proposed since a lagging member last got entries from the disk, in bytes.
    var proposedSize = 0
    var lastTransferBecauseFull: MonotonicInstant?

    // Contact with other nodes, and truncating the log.

    /// The time since this node last knew a leader, or `nil` if it knows one or is not a voter.
    private var leaderless: LeaderlessPeriod?
    /// The first entry of this leader's term, or `nil` if it is committed or this node is not the leader.
    private var firstCommit: FirstCommit?
    /// When each member last sent a message, while this node is the leader.
    private(set) var lastContact: [NodeID: MonotonicInstant] = [:]
    /// When this leader began to contact each peer.
    private(set) var firstAttempt: [NodeID: MonotonicInstant] = [:]
    private(set) var followerStalls = FollowerStalls()
    /// When a part of a message with entries last arrived.
    private var lastPart: MonotonicInstant?
    /// The databases no longer need the log up to this index.
    var released = LogIndex.zero
    /// Whether the databases have released entries since the log was last truncated.
    var mayTruncate = false
    /// Whether the log has had no disk space since it was last truncated.
    var isDiskFull = false
    var shortages = Shortages()
    /// The start indexes of the snapshots that are being sent.
    var streams: [UInt64: LogIndex] = [:]
    /// The holders that the last truncation has dropped.
    var droppedHolders: [LogRetention.Holder] = []

    package init(raft: Raft, settings: Settings, now: MonotonicInstant) {
        self.raft = raft
        self.settings = settings
        self.storage = RaftStorage(maximumBatchSize: settings.maximumBatchSize)
        self.nextTick = now + settings.raft.tickInterval
        self.pace = CatchUpPace(messageSize: settings.raft.maximumCatchUpSize)
        self.updatePermissions()
    }

    // MARK: Events

    package mutating func handle(_ event: Event, now: MonotonicInstant) {
        self.raft.advance(to: now)
        switch event {
        case .message(let message, let sender):
            self.leaderless?.received(message, from: sender, self.raft.configuration, now: now)
            self.note(sender, isRestored: message.report.isRestored)
            self.raft.step(message, from: sender)
            self.notePermissions(in: message, from: sender)
        case .contact(let node):
            self.lastPart = now
            self.raft.contact(from: node)
        case .unreachable(let node):
            guard self.raft.cannotReach(node) else { break }
            self.actions.greetings = self.raft.configuration.voters.filter { $0 != node && $0 != self.raft.id }
        case .persisted(let number):
            self.storage.persisted(number)
            self.storage.retry()
            self.reportWrites()
        case .failed(let reason): self.fail(reason)
        case .damaged:
            self.raft.databasesDamaged()
            self.transferIfDamaged(now: now)
        case .applied(let index): self.raft.applied(through: index)
        case .release(let index):
            self.released = max(self.released, index)
            self.mayTruncate = true
        case .diskIsFull: self.truncateBecauseFull()
        case .endTerm(let term): self.end(term)
        case .read(let completion): self.beginRound(for: .own(completion))
        case .readIndex(let event): self.handle(event, now: now)
        case .change(.member(let change), let done): self.begin(change, done)
        case .change(.transfer(let target, let grace), let done): self.beginTransfer(to: target, grace: grace, done)
        case .form(let configuration): self.raft.form(configuration)
        case .quiesced(let isQuiet): self.quiesced(isQuiet, now: now)
        case .stream(let number, let start): self.streams[number] = start
        case .offer(let request, let sender, let reply):
            self.received(SnapshotOffers.Offer(request: request, sender: sender, reply: reply))
        case .snapshotSent(let node, let succeeded):
            if succeeded { self.throttle.sentSnapshot(to: node, now: now) }
            self.raft.reportSnapshot(to: node, succeeded: succeeded)
        case .installing: self.storage.suspend()
        case .snapshotInstalled(let snapshot):
            self.raft.snapshotInstalled(snapshot)
            self.storage.resume()
            self.reportWrites()
            self.endReception()
        case .snapshotFailed:
            self.raft.snapshotFailed()
            self.endReception()
        case .savedWitnessState(let error): self.savedWitnessState(error)
        case .leave(let done):
            self.raft.prepareToStop()
            self.witnesses.leaving = done
        case .resume(let done): self.resume(done)
        case .stopping:
            self.permissions.isStopping = true
            self.updatePermissions()
        }
    }

    /// Returns `true` if an event can be processed without reading from the disk. In that case, even a thread that must
    /// not block can process the event.
    func isPrompt(_ event: Event) -> Bool {
        guard !self.hasFailed, !self.storage.isStalled else { return false }
        return switch event {
        case .message(let message, let sender): self.raft.isPlain(message, from: sender)
        case .persisted, .read, .readIndex: self.raft.isUpToDateInMemory
        default: false
        }
    }

    // MARK: Work

    /// Returns the next work, or `nil` if there is none. Also adds new writes to ``storage``.
    package mutating func nextWork(now: MonotonicInstant) -> Work? {
        // The next term would have to be saved before clients learn of it, and the disk may never finish that.
        if self.stall.isHandingOver, self.raft.hasSentTimeoutNow { self.raft.resign() }
        let ready = self.raft.ready()
        // A node that starts needs the addresses of the members, even if Raft has nothing to do yet.
        let hasNewMembers = self.raft.configuration != self.sentConfiguration
        if ready.isEmpty, !self.mayTruncate, !hasNewMembers { return nil }
        var work = Work(messages: ready.messages, witnessState: ready.witnessState)
        if self.mayTruncate {
            self.mayTruncate = false
            work.retention = self.retention(now: now)
            self.shortages.freesLog = exchange(&self.isDiskFull, with: false)
        }
        if let softState = ready.softState { self.roleChanged(softState, &work) }
        if hasNewMembers {
            self.sentConfiguration = self.raft.configuration
            work.configuration = self.raft.configuration
        }
        if let write = ready.write { self.add(write) }
        for entry in ready.committedEntries { self.committed(entry, &work, now: now) }
        for state in ready.readStates {
            guard let reader = self.reads.removeValue(forKey: state.context) else { continue }
            self.endRound(for: reader, index: state.index)
        }
        self.actions.snapshotsNeeded += ready.snapshotsNeeded
        if let snapshot = ready.snapshot { self.offers.wanted = snapshot }
        if let conflict = ready.conflict { self.fail(DqliteNodeError(.engine, "\(conflict)")) }
        if let error = ready.failedPromotion, let change = self.change, change.index == nil {
            self.change = nil
            self.actions.done.append { change.done(.failure(EngineError(error))) }
        }
        return work
    }

    private mutating func add(_ write: StorageWrite) {
        self.preparedSize = 0
        if let entry = write.entries.last(where: { $0.kind == .configuration }), let change = self.change,
            change.index == nil, self.raft.role == .leader
        {
            // This entry promotes the member, which has caught up.
            self.change?.index = entry.index
        }
        self.storage.add(write)
    }

    /// Records that the log has performed the next step of ``storage``, or has rejected it.
    package mutating func finishedStep(_ result: Result<Void, LogError>) {
        switch result {
        case .success:
            if self.shortages.log.exists, self.shortages.log.accepted(self.storage.nextStep?.size ?? 0) {
                self.actions.notices.append(.logCanGrow)
            }
            self.storage.accepted()
            self.reportWrites()
        case .failure(let error):
            switch error {
            case .noSpace, .notPrepared: self.cannotGrow(by: self.storage.nextStep?.size ?? 0, because: error)
            case .queueFull: break
            default: self.fail(DqliteNodeError(log: error))
            }
            // Also after a failure, because the owner performs steps until there are none.
            self.storage.rejected()
        }
    }

    /// Records that the log has rejected `size` bytes. If the disk is full, also removes old entries.
    mutating func cannotGrow(by size: Int, because error: LogError) {
        if self.shortages.log.rejected(size) { self.actions.notices.append(.logCannotGrow(error.description)) }
        if case .noSpace = error { self.truncateBecauseFull() }
    }

    private mutating func reportWrites() {
        if let hardState = self.storage.saved.take() { self.raft.saved(hardState) }
        if let number = self.storage.takeFinished() { self.raft.persisted(through: number) }
    }

    /// Steps down and accepts no more proposals, because the node is shutting down.
    package mutating func stop() {
        self.hasFailed = true
        self.raft.resign()
        self.rejectWaitingOffer()
    }

    private mutating func fail(_ reason: DqliteNodeError) {
        guard !self.hasFailed else { return }
        self.hasFailed = true
        self.raft.storageFailed()
        self.actions.failure = reason
    }

    /// Returns the actions since the last call.
    package mutating func takeActions(now: MonotonicInstant) -> Actions {
        if self.raft.waitsToCatchUp {
            self.pace.wait(sent: self.raft.catchUpSent, proposed: self.proposedSize, now: now)
        }
        self.updateView()
        self.addRepairActions()
        self.finishLeaving()
        self.answerOffers()
        defer { self.actions = Actions() }
        return self.actions
    }

    private mutating func committed(_ entry: Entry, _ work: inout Work, now: MonotonicInstant) {
        if entry.isDeletion { self.raft.lastDeletion = entry.index }
        if let proposal = self.proposals.first, proposal.index == entry.index {
            self.proposals.removeFirst()
            if !self.proposals.isEmpty { self.proposals[self.proposals.startIndex].start = now }
            work.items.append(.own(entry, proposal.completion))
        } else if entry.kind == .barrier, entry.term == self.raft.term, self.raft.role == .leader {
            work.items.append(.lead(entry))
            self.updatePermissions()
        } else {
            work.items.append(.foreign(entry))
        }
        if let change = self.change, let index = change.index, entry.index >= index {
            self.change = nil
            let isOurs = entry.index == index && entry.term == change.term
            self.actions.done.append {
                change.done(isOurs ? .success(()) : .failure(.leadershipLost))
            }
        }
    }

    private mutating func roleChanged(_ state: SoftState, _ work: inout Work) {
        if let lost = self.leadingTerm, state.role != .leader || state.term != lost {
            self.leadingTerm = nil
            work.items.append(.stepDown(self.proposals.map(\.completion)))
            self.proposals.removeAll()
            self.lastContact = [:]
            self.firstAttempt = [:]
            // A leader that has removed itself steps down when the change is committed. In that case, the change has
            // succeeded.
            if let change = self.change, change.index.map({ $0 > self.raft.commitIndex }) ?? true {
                self.change = nil
                self.actions.done.append { change.done(.failure(.leadershipLost)) }
            }
        }
        if state.role == .leader { self.leadingTerm = state.term }
        if let transfer = self.transfer, state.role != .leader, state.leader != nil || !transfer.hasStarted {
            self.transfer = nil
            self.actions.done.append { transfer.done(transfer.hasStarted ? .success(()) : .failure(.notLeader)) }
        }
    }

    private mutating func updateView() {
        let hasChanged =
            self.view.role != self.raft.role || self.view.leader != self.raft.leader
            || self.view.term != self.raft.term || self.view.configuration != self.raft.configuration
            || self.view.wait != self.witnesses.reported?.wait || self.view.access != self.permissions.access
        guard hasChanged else { return }
        self.view = ClusterView(
            number: self.view.number + 1, term: self.raft.term, role: self.raft.role, leader: self.raft.leader,
            configuration: self.raft.configuration, wait: self.witnesses.reported?.wait,
            access: self.permissions.access)
        self.actions.view = self.view
    }

    // MARK: Time

    /// The latest time for the next call of ``advance(to:)``.
    package var deadline: MonotonicInstant {
        min(self.nextTick, self.pace.due ?? self.nextTick, self.raft.nextCampaign ?? self.nextTick)
    }

    /// Processes a tick or an election if one is due, and lets lagging members continue to catch up if their pause is
    /// over.
    package mutating func advance(to now: MonotonicInstant) {
        self.raft.advance(to: now)
        self.raft.campaignIfDue()
        if now >= self.nextTick {
            self.nextTick = now + self.settings.raft.tickInterval
            self.tick(now: now)
        }
        if self.pace.isDue(now: now) {
            self.proposedSize = 0
            self.raft.continueCatchUp(factor: self.pace.factor)
        }
    }

    private mutating func tick(now: MonotonicInstant) {
        self.actions.hasTicked = true
        self.raft.tick(now: now)
        let peers = self.raft.peers
        for peer in peers where peer.isRecentlyActive { self.lastContact[peer.id] = now }
        self.firstAttempt = peers.reduce(into: [:]) { $0[$1.id] = self.firstAttempt[$1.id] ?? now }
        self.followerStalls.tick(
            self.raft, isFull: self.shortages.log.exists, interval: self.settings.raft.tickInterval, now: now)
        let getsParts = self.lastPart.map { now - $0 < self.settings.electionTimeout } ?? false
        self.raft.capacity.isReceiving = getsParts && self.raft.durableIndex == self.raft.lastIndex
        self.searchLeader(now: now)
        self.awaitFirstCommit(now: now)
        self.storage.retry()
        self.throttle.observe(peers, now: now)
        if self.throttle.since != nil { self.mayTruncate = true }
        if self.stall.isStalled(self.raft, now: now), (try? self.raft.transferLeadership(to: nil)) != nil {
            self.stall.isHandingOver = true
            self.actions.notices.append(.logStalled)
        }
        // Step down, so that waiting clients get a response. The outcome of their writes is unknown.
        // A small entry is synced together with the large ones after it.
        if let first = self.proposals.first, let size = self.proposals.lazy.map(\.size).max(),
            now - first.start > self.settings.commitTimeout + .seconds(size) / Self.slowestLink
        {
            self.actions.notices.append(.commitTimedOut(first.index))
            self.raft.resign()
        }
        if let deadline = self.transfer?.deadline {
            // A former leader waits for its successor, but only until the deadline, because there may be no majority to
            // elect one.
            let isOver = self.raft.role == .leader ? self.raft.transferTarget == nil : now > deadline
            if isOver { self.failTransfer() }
        }
        self.transferIfDamaged(now: now)
        self.tickWitnesses(now: now)
        self.tickCapacity(now: now)
        self.updatePermissions()
    }

    private mutating func searchLeader(now: MonotonicInstant) {
        guard self.raft.leader == nil, self.raft.configuration.isVoter(self.raft.id) else {
            self.leaderless = nil
            return
        }
        var period = self.leaderless ?? LeaderlessPeriod(start: now)
        let own: Configuration.Server? = self.raft.configuration[self.raft.id]
        period.record(self.raft.id, hasData: own?.accepts(self.raft.directory) == true)
        let missing = period.report(
            by: self.raft.id, self.raft.configuration, electionTimeout: self.settings.electionTimeout, now: now)
        if let missing { self.actions.notices.append(.noMajority(missing)) }
        self.leaderless = period
    }

    private mutating func awaitFirstCommit(now: MonotonicInstant) {
        guard let index = self.raft.uncommittedFirstIndex else {
            self.firstCommit = nil
            return
        }
        var commit = self.firstCommit.flatMap { $0.index == index ? $0 : nil } ?? FirstCommit(index: index, start: now)
        let missing = commit.report(
            by: self.raft, contacts: self.lastContact, electionTimeout: self.settings.electionTimeout, now: now)
        if let missing { self.actions.notices.append(.cannotCommit(missing)) }
        self.firstCommit = commit
    }

    // MARK: Proposals

    /// The rate at which a leader expects to replicate a large entry at least, in bytes per second.
    private static let slowestLink = 256 << 10

    /// Records that a proposal has waited in vain for the log to allocate space.
    package mutating func waitedForSpace(now: MonotonicInstant) { self.stall.lastWaitForSpace = now }

    /// Returns the size, in bytes, of the entries for which the log must have space before a command is proposed. The
    /// leader thus detects a full disk before other nodes can store and commit the command.
    package func sizeToPrepare(for command: [UInt8], term: Term) throws(ProposalRejection) -> Int {
        if self.hasFailed { throw .failed("the log has failed") }
        guard self.raft.role == .leader, self.raft.term == term else { throw .notLeader }
        if self.storage.isStalled { throw .queueFull }
        return self.preparedSize + self.space(for: command)
    }

    /// Proposes a command. The log must have space for it: see ``sizeToPrepare(for:term:)``.
    package mutating func propose(
        _ command: [UInt8], demand: SpaceDemand = SpaceDemand(), term: Term, now: MonotonicInstant,
        completion: @escaping Committed
    ) throws(ProposalRejection) {
        try self.admit(command, demand: demand, now: now)
        guard self.throttle.admits(command.count, now: now) else { throw .queueFull }
        self.stall.lastWaitForSpace = nil
        do throws(RaftError) {
            let index = try self.raft.propose(command, demand: demand, term: term)
            self.preparedSize += command.count + 16
            self.proposedSize += command.count
            self.proposals.append(
                Proposal(index: index, start: now, size: command.count, completion: completion))
        } catch {
            switch error {
            case .queueFull, .transferring, .noCommitInTerm: throw .queueFull
            case .notLeader, .staleTerm: throw .notLeader
            default: throw .failed("\(error)")
            }
        }
    }
}
