/// The Raft state of one node, as a value.
///
/// It receives messages, ticks, proposals, and completed writes. ``ready()`` returns the resulting actions. It reads no
/// clock, and does no I/O except for reading old log entries through a ``RaftLogReader``. The caller provides the
/// random numbers.
///
/// Sources: "In Search of an Understandable Consensus Algorithm" (cited as "paper"), Ongaro's thesis, and the Raft
/// implementation of C dqlite for behavior that other nodes can see.
package struct Raft: Sendable {
    /// The state from which a node starts.
    package struct Start: Sendable {
        package var hardState: HardState
        /// The index of the last entry that the state machine has applied. This entry is committed.
        package var applied: LogIndex
        /// The last configuration at or before `applied`, if any, and all later ones in the log, sorted by index.
        package var configurations: [(index: LogIndex, configuration: Configuration)]
        /// The data directory of the node.
        package var directory: DirectoryID?
        /// The longest election timeout that the node promised to leaders before it restarted.
        package var promise: Duration
        /// The state that the node has saved last, or `nil` if it has none.
        package var witnessState: WitnessState?

        package init(
            hardState: HardState = HardState(), applied: LogIndex = .zero,
            configurations: [(index: LogIndex, configuration: Configuration)] = [], directory: DirectoryID? = nil,
            promise: Duration = .zero, witnessState: WitnessState? = nil
        ) {
            self.hardState = hardState
            self.applied = applied
            self.configurations = configurations
            self.directory = directory
            self.promise = promise
            self.witnessState = witnessState
        }
    }

    /// The maximum term and index. Messages with larger values are ignored, so that arithmetic cannot overflow.
    static let maximum = UInt64(Int64.max)
    /// The maximum difference between the term of a message and that of this node. The limit allows a node to return
    /// after many years, but prevents a single message from using up all terms.
    static let maximumTermJump: UInt64 = 1 << 32
    /// The maximum number of messages that wait for a durable term and vote. Further messages are dropped.
    static let maximumHeld = 256

    package let id: NodeID
    /// The data directory of this node. The node's vote counts only if the configuration names this directory.
    package let directory: DirectoryID?
    let settings: RaftSettings
    #if PlantedDefects
        package var defects: RaftDefects = []
    #endif
    private var randomness: any RandomNumberGenerator & Sendable

    // The persistent state.
    var hardState: HardState
    var log: RaftLog
    var membership: Membership

    // The volatile state of every node.
    package internal(set) var role = RaftRole.follower
    package internal(set) var leader: NodeID?
    /// The index of the last entry that is known to be committed.
    package internal(set) var commitIndex: LogIndex
    /// The highest commit index that a leader has sent. The log may lack that entry.
    var announcedCommit: LogIndex = .zero
    /// The index of an entry that was committed before the node started. Only a leader lets the node apply it.
    var earlierCommit: LogIndex = .zero
    package internal(set) var terms = TermTable()
    var applying: Applying
    /// The latest time that was passed to Raft.
    var now: MonotonicInstant
    /// The time of the first tick after the last contact with a leader, or the time at which this node started if there
    /// was no contact. It is `nil` if the leader has sent something since the last tick.
    var contactSince: MonotonicInstant?
    /// The time until which this node keeps the promises that it made before it restarted.
    let promisedUntil: MonotonicInstant
    var promise: Promise
    /// Set from a failed attempt to connect to the leader until the next contact with one.
    var suspicion: Suspicion?
    var electionElapsed = 0
    var electionTimeout = 0
    /// The votes of the current election.
    var votes: [(voter: NodeID, granted: Bool)] = []
    /// Whether the leader requested this election.
    var disruptsLeader = false
    /// The acknowledgment that this follower has yet to send to its leader.
    var acknowledgment = Acknowledgment()
    /// The snapshot that is being installed.
    var installing: SnapshotMetadata?
    /// The terms that lead to that snapshot.
    var offeredTerms = TermTable()
    var leadership: Leadership?
    /// When this node last began a round that was not only for reads.
    var lastHeartbeat: MonotonicInstant?
    var storageHasFailed = false
    /// The latest known state of each member's directory.
    var sightings: [Sighting] = []
    /// The state in which other nodes have seen this node's directory, or `nil` if it is not known to have lost data.
    var lostState: Sighting?
    /// Whether this node relies on a witness, because it has not caught up since its start.
    var needsWitness = true
    var rollCall = RollCall()
    /// Whether a voter has asked for a vote since this node last asked for witnesses.
    var wasAskedByVoter = false
    var pulse: Pulse
    var saves: WitnessSaves
    /// Set once this node prepares to stop.
    var departure: Departure?
    /// The members that stop or refuse connections. A follower forgets them while it has a leader.
    var absences: [NodeID: Absence] = [:]
    /// Whether the databases of this node are damaged.
    package internal(set) var isDamaged = false
    /// Whether the databases are damaged, and the cluster no longer needs the log and the vote of this node.
    package internal(set) var mayReplaceData = false
    /// The capacity that this node reports to the leader. Its owner keeps it up to date.
    package var capacity = Capacity()
    /// Whether this node has much left to apply, so that other voters should lead. Its owner keeps this up to date.
    package var isBehind = false
    /// The value of ``DataReport/hasPermissions`` in this node's messages. Its owner keeps it up to date.
    package var reportsPermissions = false
    /// The newest committed entry that frees disk space. The owner keeps it up to date.
    package var lastDeletion = LogIndex.zero
    /// Whether this node may start an election while it is the only voter. Its owner knows if it has an old copy.
    package var mayElectItself = true
    /// Whether the last message of a leader had ``DataReport/urges``.
    package internal(set) var isUrged = false
    /// The number of election timeouts that this node has left to others since it last knew a leader.
    var skippedElections = 0

    // The output for the next `Ready`.
    var outbox: [Envelope] = []
    /// Messages that wait until the term and the vote are durable.
    var held: [Envelope] = []
    var writes: Writes
    var readStates: [ReadState] = []
    var snapshotsNeeded: [NodeID] = []
    /// The size of the entries that were read from the disk for peers since the last call to
    /// ``continueCatchUp(factor:)``, in bytes.
    package internal(set) var catchUpSent = 0
    var catchUpFactor = 1
    var offeredSnapshot: SnapshotMetadata?
    var failedPromotion: RaftError?
    var conflict: CommitConflict?
    var reportedSoftState: SoftState

    /// Creates the state of a node that starts.
    ///
    /// - Parameters:
    ///   - id: The ID of this node, which does not have to be a member yet.
    ///   - start: The state from storage.
    ///   - reader: The node's log. All of its entries must be durable.
    ///   - randomness: The generator for random election timeouts. Its numbers must differ between nodes.
    ///   - now: The current time. For at least one election timeout from now, the node votes only if it is the only
    ///     voter, or if a leader has requested the election (rule 28).
    package init(
        id: NodeID, settings: RaftSettings = RaftSettings(), start: Start, reader: any RaftLogReader,
        randomness: any RandomNumberGenerator & Sendable, now: MonotonicInstant
    ) {
        self.id = id
        self.directory = start.directory
        self.settings = settings
        self.randomness = randomness
        self.hardState = start.hardState
        self.log = RaftLog(reader: reader)
        self.membership = Membership(
            start.configurations.map { Membership.Element(index: $0.index, configuration: $0.configuration) })
        self.commitIndex = min(start.applied, self.log.lastIndex)
        self.applying = Applying(delivered: self.commitIndex)
        self.now = now
        self.contactSince = now
        self.promisedUntil = now + start.promise
        self.promise = Promise(settings.electionTimeout, now: now)
        self.writes = Writes(hardState: start.hardState)
        self.reportedSoftState = SoftState(role: .follower, term: start.hardState.term, leader: nil)
        self.pulse = Pulse(since: now)
        self.saves = WitnessSaves(nextCheck: now)
        self.resetElectionTimer()
        self.load(start.witnessState)
    }

    // MARK: Status

    package var term: Term { self.hardState.term }
    package var lastIndex: LogIndex { self.log.lastIndex }
    /// The index of the last entry that must never change (rule 40).
    var knownCommit: LogIndex { max(self.commitIndex, self.earlierCommit) }
    /// The index of the last entry that is durable in this node's log.
    package var durableIndex: LogIndex { self.log.durableIndex }
    /// The configuration in use, which is the last one appended.
    package var configuration: Configuration {
        #if PlantedDefects
            if self.defects.contains(.usesCommittedConfiguration),
                let committed = self.membership.newest(through: self.commitIndex)
            {
                return committed.configuration
            }
        #endif
        return self.membership.latest
    }
    package var configurationIndex: LogIndex { self.membership.latestIndex }
    /// Returns the term of an entry, or `nil` if the log does not have it.
    package func term(at index: LogIndex) -> Term? { self.log.term(at: index) }

    /// The time since a follower last heard from a leader, as of the last tick.
    package var leaderSilence: Duration { self.contactSince.map { self.now - $0 } ?? .zero }

    var isOnlyVoter: Bool {
        self.configuration.voters == [self.id] && self.configuration.isVoter(self.id, in: self.directory)
    }

    /// Returns the largest value that a majority of voters has reached (figure 2), or `nil` if this node is not the
    /// leader or there are no voters.
    ///
    /// - Parameter own: The value of this node.
    func quorum<Value: Comparable>(own: Value, _ value: (Progress?) -> Value) -> Value? {
        guard let leadership = self.leadership else { return nil }
        return Quorum.reached(
            self.configuration.voters.map { voter in
                voter == self.id ? own : value(leadership.position(of: voter).map { leadership.peers[$0] })
            })
    }

    // MARK: Time

    /// Advances the time. Leave at least `tickInterval` between two calls. Do not call this more often to make up for
    /// missed ticks.
    package mutating func tick(now: MonotonicInstant) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.advance(to: now)
        if self.contactSince == nil { self.contactSince = self.now }
        self.tickRollCall()
        self.tickSaves()
        if self.role == .leader {
            self.tickLeader()
        } else {
            self.electionElapsed += 1
            let canElectItself = self.role == .follower && self.leader == nil && self.isOnlyVoter
            if canElectItself || self.electionElapsed >= self.electionTimeout { self.electionTimedOut() }
        }
    }

    /// Records that bytes have arrived from a node. If it is the leader, this resets the election timer, even if no
    /// message is complete yet (rule 31).
    package mutating func contact(from node: NodeID) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard node == self.leader, self.role == .follower else { return }
        // Respond once per tick, because the leader's heartbeats may be waiting behind the message.
        if self.contactSince != nil, self.acknowledgment.verified > .zero { self.acknowledgment.isDue = true }
        self.recordLeaderContact()
    }

    mutating func recordLeaderContact() {
        self.electionElapsed = 0
        self.contactSince = nil
        self.suspicion = nil
        self.skippedElections = 0
        if !self.absences.isEmpty { self.absences = [:] }
    }

    /// Restarts the election timer. Its timeout is random, so that votes are rarely split (paper 5.2).
    mutating func resetElectionTimer() {
        self.electionElapsed = 0
        let ticks = max(1, self.settings.electionTicks)
        self.electionTimeout = ticks + self.random(through: ticks)
    }

    /// Returns a random number from 1 to `limit`.
    mutating func random(through limit: Int) -> Int {
        Int(UInt64.random(in: 1...UInt64(limit), using: &self.randomness))
    }

    // MARK: Messages

    /// Processes a message from another node. Invalid and outdated messages are ignored.
    package mutating func step(_ message: Message, from sender: NodeID) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        let report: DataReport = message.report
        guard sender != self.id, sender.rawValue != 0, self.isPossible(message.term), report.pulse ?? 0 <= Self.maximum
        else { return }
        self.received(report.sightings, havePulses: report.pulse != nil)
        if report.hasLostLog { return self.hearRemains(message, from: sender) }
        self.note(sender, isStopping: report.isStopping)
        if self.isInDoubt { self.hear(message, from: sender) }
        switch message {
        case .requestVote(let request): self.received(request, from: sender)
        case .requestVoteResult(let result): self.received(result, from: sender)
        case .appendEntries(let request): self.received(request, from: sender)
        case .appendEntriesResult(let result): self.received(result, from: sender)
        case .installSnapshot(let request): self.received(request, from: sender)
        case .timeoutNow(let request): self.received(request, from: sender)
        }
    }

    /// Returns `true` if a correct node can have reached `term`. A node with an empty log accepts any term up to the
    /// maximum.
    private func isPossible(_ term: Term) -> Bool {
        guard term.rawValue <= Self.maximum else { return false }
        return term <= self.term || term.rawValue - self.term.rawValue <= Self.maximumTermJump
            || self.log.lastIndex == .zero
    }

    mutating func send(_ message: Message, to node: NodeID) {
        self.outbox.append(Envelope(to: node, message: message))
    }

    /// Sends a message that depends on the term or the vote, once these are durable (rule 26).
    mutating func sendWhenDurable(_ message: Message, to node: NodeID) {
        #if PlantedDefects
            if self.defects.contains(.votesBeforeDurable) { return self.send(message, to: node) }
        #endif
        if self.hardStateIsDurable {
            self.send(message, to: node)
        } else if self.held.count < Self.maximumHeld, !self.storageHasFailed {
            self.held.append(Envelope(to: node, message: message))
        }
    }

    // MARK: Roles

    /// Becomes a follower in `term`. `leader` is `nil` if the leader is not known yet.
    mutating func becomeFollower(term: Term, leader: NodeID?) {
        if self.leadership != nil { self.rememberSightings() }
        if term > self.hardState.term {
            self.hardState = HardState(term: term)
            self.held.removeAll()
        }
        if var leadership = self.leadership.take() {
            self.readStates += leadership.reads.end(through: .max, index: nil)
        }
        self.role = .follower
        self.leader = leader
        self.votes = []
        self.disruptsLeader = false
        self.acknowledgment = Acknowledgment()
        self.resetElectionTimer()
    }

    var softState: SoftState { SoftState(role: self.role, term: self.term, leader: self.leader) }
}
