/// The state that only a leader has.
struct Leadership: Sendable {
    /// The time at which a heartbeat round started.
    private struct RoundStart: Sendable {
        var round: UInt64
        var instant: MonotonicInstant
    }

    /// All other members that receive entries, sorted by ID.
    var peers: [Progress] = []
    /// The index of this term's first entry. Until it is committed, the leader serves no reads and changes no
    /// configuration.
    var firstOwnIndex: LogIndex
    var ticksToHeartbeat: Int
    var ticksToQuorumCheck: Int
    /// The newest heartbeat round.
    private(set) var round: UInt64 = 0
    private var roundStarts: [RoundStart] = []
    var reads = WaitingReads()
    /// Whether to send a new commit index to peers even if there are no entries to send.
    var announcesCommit = false
    var transfer: Transfer?
    /// Whether the lease is invalid for the rest of the term, because this leader has sent TimeoutNow, so another node
    /// may win an election.
    var leaseForfeited = false
    var promotion: Promotion?
    /// The pulse that the leader has chosen, and the heartbeat round that must confirm its present one.
    var nextPulse: (value: UInt64, round: UInt64)?
    /// Whether a peer has just reported another pulse, or that it stops.
    var hasPulseNews = false
    /// Uncommitted proposals, and their total size in bytes.
    private var uncommitted: [(index: LogIndex, size: Int, demand: Int)] = []
    private(set) var uncommittedSize = 0
    /// The total of their ``SpaceDemand/entry``.
    private(set) var uncommittedDemand = 0
    var uncommittedCount: Int { self.uncommitted.count }

    init(firstOwnIndex: LogIndex, settings: RaftSettings) {
        self.firstOwnIndex = firstOwnIndex
        self.ticksToHeartbeat = settings.heartbeatTicks
        self.ticksToQuorumCheck = settings.electionTicks
    }

    func position(of id: NodeID) -> Int? { self.peers.firstIndex { $0.id == id } }

    mutating func beginRound(now: MonotonicInstant, settings: RaftSettings) {
        self.round += 1
        // Reads can cause thousands of rounds per second. An earlier start only shortens the lease.
        if let last = self.roundStarts.last, now - last.instant < .milliseconds(1) { return }
        // Rounds that started more than a lease duration ago cannot extend the lease.
        let expired = self.roundStarts.prefix { now - $0.instant > settings.leaseDuration }.count
        self.roundStarts.removeFirst(max(expired, self.roundStarts.count - 1024))
        self.roundStarts.append(RoundStart(round: self.round, instant: now))
    }

    func start(of round: UInt64) -> MonotonicInstant? {
        guard let first = self.roundStarts.first, round >= first.round, round <= self.round else { return nil }
        return self.roundStarts.last { $0.round <= round }?.instant
    }

    mutating func proposed(_ entry: Entry, demand: Int) {
        self.uncommitted.append((entry.index, entry.size, demand))
        self.uncommittedDemand += demand
        self.uncommittedSize += entry.size
    }

    mutating func committed(through index: LogIndex) {
        let count = self.uncommitted.prefix { $0.index <= index }.count
        self.uncommittedSize -= self.uncommitted[..<count].reduce(0) { $0 + $1.size }
        self.uncommittedDemand -= self.uncommitted[..<count].reduce(0) { $0 + $1.demand }
        self.uncommitted.removeFirst(count)
    }
}

/// A leadership transfer in progress (thesis 3.10).
struct Transfer: Sendable {
    var target: NodeID
    var ticksLeft: Int
    var timeoutNowSent = false
}

/// A member that catches up with the log before it becomes a voter (thesis 4.2.1).
struct Promotion: Sendable {
    var server: NodeID
    /// The change to append once the member has caught up.
    var change: ConfigurationChange
    /// The index of the last entry that the member needs to finish the current round.
    var roundEnd: LogIndex
    var round = 1
    var roundTicks = 0
    var ticks = 0
}

/// Reads that wait until a heartbeat round confirms that this node is still the leader (thesis 6.4).
struct WaitingReads: Sendable {
    /// The reads in the order of their arrival, each with the first round that begins after it. If the messages of
    /// that round are lost, the responses to a later one confirm the read too.
    private var queue: [(context: UInt64, round: UInt64)] = []
    /// The other voters of the majority that has confirmed the last reads since the last tick, if there were any.
    var quickest: [NodeID] = []

    var count: Int { self.queue.count }

    /// The newest round for which a read waits, or zero.
    var newestRound: UInt64 { self.queue.last?.round ?? 0 }

    /// Returns `true` if a peer gets a message for the newest round. A round needs only the answers of a majority.
    func asks(_ peer: NodeID) -> Bool { self.quickest.isEmpty || self.quickest.contains(peer) }

    mutating func add(_ context: UInt64, round: UInt64) { self.queue.append((context, round)) }

    /// Removes the reads of all rounds up to `round`, and returns them with their result.
    mutating func end(through round: UInt64, index: LogIndex?) -> [ReadState] {
        let ended = self.queue.prefix { $0.round <= round }.map { ReadState(context: $0.context, index: index) }
        self.queue.removeFirst(ended.count)
        return ended
    }
}
