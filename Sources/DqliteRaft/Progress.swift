/// A leader's view of another member's log (thesis 3.5 and 10.2.1; the states are those of etcd's Raft).
struct Progress: Sendable {
    enum State: Hashable, Sendable {
        /// The leader does not know yet where the logs match. It sends one message at a time.
        case probe
        /// The leader sends new entries without waiting for acknowledgments.
        case replicate
        /// The peer needs a snapshot, because the log no longer has its next entries. In this state, the leader sends
        /// the peer only heartbeats.
        case snapshot
    }

    let id: NodeID
    /// The data directory whose log this value describes.
    let directory: DirectoryID?
    /// The heartbeat round in which the leader noticed that the peer has lost its data directory, or entries in it.
    /// Until a configuration change removes the peer's vote, the leader sends it no messages and ignores its responses.
    var lostInRound: UInt64?
    /// The heartbeat round in which the leader learned that the peer's databases are damaged, or `nil` if they are not.
    private(set) var damagedInRound: UInt64?
    /// Whether the peer knows that it has lost data, and has not caught up yet.
    private var isRestored = false
    /// The capacity in the peer's newest response.
    private(set) var capacity = Capacity()
    /// The pulse in the peer's newest response, or `nil` if it has not responded, or its release has no pulse.
    private(set) var pulse: UInt64?
    var state = State.probe
    /// The index of the last entry that is known to be durable on the peer and to match (`matchIndex` in figure 2).
    var match = LogIndex.zero
    /// The heartbeat round of the response that acknowledged `match`.
    private var matchRound: UInt64 = 0
    /// The index of the next entry to send (`nextIndex` in figure 2).
    var next: LogIndex
    /// Whether a probe was sent to which the peer has not responded yet.
    var probeSent = false
    /// The checksum of the entry before ``next``, and the index of that entry. Only probes contain the checksum.
    var previousChecksum: (index: LogIndex, value: UInt64)?
    /// Whether the peer has responded since the last quorum check.
    var recentlyActive = false
    var inflights = Inflights()
    /// Whether the leader has sent the peer entries that it had to read from the disk. The leader sends no more such
    /// entries until ``Raft/continueCatchUp(factor:)`` is called.
    var isPaced = false
    /// Whether a snapshot was requested for the peer, and the outcome has not been reported yet.
    private(set) var awaitsSnapshot = false
    /// The number of ticks until another snapshot may be requested.
    private var ticksToSnapshot = 0
    /// The number of failed attempts to send a snapshot, up to 4. A successful attempt and new acknowledged entries
    /// reset it.
    private var failedSnapshots = 0
    /// The last commit index that was sent to the peer.
    var commitSent = LogIndex.zero
    /// The time until which the peer learns of each commit immediately, because it has readers.
    var hasReadersUntil: MonotonicInstant?
    /// The last heartbeat round that was sent to the peer, and the newest one that it has acknowledged.
    var roundSent: UInt64 = 0
    var roundAcknowledged: UInt64 = 0
    /// The time at which the newest acknowledged round started.
    var acknowledgedRoundStart: MonotonicInstant?
    /// How long the peer promises not to vote for another node, starting when it receives the newest acknowledged
    /// round.
    var promise = Duration.zero {
        didSet { if self.promise != oldValue { self.leaseDuration = RaftSettings.leaseDuration(for: self.promise) } }
    }
    /// The part of ``promise`` on which the leader relies.
    private(set) var leaseDuration = Duration.zero
    /// The longest recent time from the start of a round to the acknowledgment of the next one, or `nil` if it is not
    /// known yet. A shorter lease would have lapsed.
    private(set) var leaseGap: Duration?
    private var latestLeaseGap = Duration.zero

    init(id: NodeID, next: LogIndex, directory: DirectoryID?) {
        self.id = id
        self.next = next
        self.directory = directory
    }

    /// The time until which the peer does not vote for another node, or `nil` if it has not promised this yet. The
    /// margin of 10% allows for clock drift.
    var leaseEnd: MonotonicInstant? { self.acknowledgedRoundStart.map { $0 + self.leaseDuration } }

    mutating func note(leaseGap gap: Duration) {
        self.leaseGap = max(gap, self.leaseGap ?? .zero)
        self.latestLeaseGap = gap
    }

    /// Lets a single slow round count less with each heartbeat.
    mutating func shrinkLeaseGap() { self.leaseGap = self.leaseGap.map { max($0 * 7 / 8, self.latestLeaseGap) } }

    /// Returns `true` if a response proves that the peer lacks entries that it has acknowledged.
    ///
    /// A rejection contains the last index that may match. This index is below an acknowledged one only if the peer has
    /// lost entries, or if it sent the rejection before the acknowledgment. The heartbeat rounds show the order.
    func hasForgotten(_ result: AppendEntriesResult) -> Bool {
        result.rejected != .zero && result.lastLogIndex < self.match && result.round > self.matchRound
    }

    /// Whether the peer may become a voter or the leader.
    var isHealthy: Bool { self.damagedInRound == nil && !self.isRestored && self.lostInRound == nil }

    /// Whether the peer could serve clients as the leader.
    var mayLead: Bool { self.isHealthy && !self.capacity.cannotApply }

    /// Records the report in a response to `round`, before the round counts as acknowledged. Responses to the same
    /// round can overtake each other, so only a newer round ends a problem.
    mutating func received(_ report: DataReport, of round: UInt64, in currentRound: UInt64) {
        guard round >= self.roundAcknowledged else { return }
        self.capacity = report.capacity
        self.pulse = report.pulse
        let isNewer = round > self.roundAcknowledged
        if report.isDamaged || isNewer {
            self.damagedInRound = report.isDamaged ? self.damagedInRound ?? currentRound : nil
        }
        if report.isRestored || isNewer { self.isRestored = report.isRestored }
    }

    mutating func becomeProbe() {
        self.state = .probe
        self.probeSent = false
        self.isPaced = false
        self.inflights.reset()
        self.next = self.match.next
    }

    mutating func becomeReplicate() {
        self.state = .replicate
        self.inflights.reset()
        self.next = max(self.next, self.match.next)
    }

    /// Stops sending entries, because the peer needs a snapshot.
    ///
    /// - Returns: `true` if a snapshot must be requested now.
    mutating func becomeSnapshot() -> Bool {
        self.state = .snapshot
        self.probeSent = false
        self.inflights.reset()
        guard !self.awaitsSnapshot, self.ticksToSnapshot == 0 else { return false }
        self.awaitsSnapshot = true
        return true
    }

    /// Records whether a snapshot was sent successfully.
    ///
    /// The peer acknowledges the snapshot after installing it. If the acknowledgment is lost, or the peer does not
    /// finish the installation, the leader finds out when it probes the peer again. After each failure, the leader
    /// waits longer before the next probe, up to eight election timeouts.
    mutating func endSnapshot(succeeded: Bool, electionTicks: Int) {
        guard self.awaitsSnapshot else { return }
        self.awaitsSnapshot = false
        self.failedSnapshots = succeeded ? 0 : min(self.failedSnapshots + 1, 4)
        self.ticksToSnapshot = electionTicks << (succeeded ? 2 : self.failedSnapshots - 1)
    }

    /// Counts down to the time at which another snapshot may be requested. If the peer still needs a snapshot at that
    /// time, the leader probes it again.
    mutating func tickSnapshot() {
        if self.ticksToSnapshot > 0 { self.ticksToSnapshot -= 1 }
        if self.state == .snapshot, !self.awaitsSnapshot, self.ticksToSnapshot == 0 { self.becomeProbe() }
    }

    /// Records that the peer has all entries up to `index`, according to its response to `round`.
    mutating func matched(through index: LogIndex, round: UInt64, firstIndex: LogIndex) {
        if index > self.match {
            self.failedSnapshots = 0
            self.match = index
            self.matchRound = max(self.matchRound, round)
        }
        self.next = max(self.next, self.match.next)
        switch self.state {
        case .probe: self.becomeReplicate()
        case .replicate: self.inflights.free(through: index)
        case .snapshot: if self.match.next >= firstIndex { self.becomeProbe() }
        }
    }

    /// Records that the peer has rejected a message, because its log does not match at the entry that precedes the sent
    /// ones.
    ///
    /// - Parameters:
    ///   - index: The index of the entry that did not match.
    ///   - hint: The last index that may match.
    ///   - firstIndex: The index of the first entry in the leader's log.
    mutating func rejected(at index: LogIndex, hint: LogIndex, firstIndex: LogIndex) {
        switch self.state {
        case .snapshot:
            // The peer no longer needs a snapshot if the log has the next entry for it. The peer may have installed a
            // snapshot whose acknowledgment was lost, or received entries from another leader.
            guard hint < index, hint >= self.match, hint.next >= firstIndex else { return }
            self.becomeProbe()
            self.next = hint.next
        case .replicate: if index > self.match { self.becomeProbe() }
        case .probe:
            // Ignore responses to older probes.
            guard index.next == self.next, index > self.match else { return }
            self.next = max(self.match.next, min(index, LogIndex(hint.rawValue &+ 1)))
            self.probeSent = false
        }
    }
}
