/// The state of a node's pulse.
struct Pulse: Sendable {
    /// The newest pulse of this node. It may not be durable yet.
    var taken: UInt64 = 0
    /// When the node took that pulse, or started.
    var since: MonotonicInstant
    /// See ``WitnessState/needsWitness``.
    var needsWitness = true
    /// The commit index with which the node has caught up with a leader, or `nil` if it has not since its start.
    var caughtUp: LogIndex?
    /// The pulses that the node has taken in the last interval in which it had a leader, beginning with the oldest.
    var recent: [(value: UInt64, time: MonotonicInstant)] = []
    /// The ``WitnessState/shutdownPulse`` with which the node has started, until it has caught up.
    var ofShutdown: UInt64?
}

/// The reason why a member is not going to store another pulse.
enum Absence: Sendable { case stopping, unreachable }

/// The *pulse* is a counter that the leader raises regularly, so that an old copy of an idle directory differs from the
/// current one (rule 47).
///
/// The leader takes the next pulse only when a majority has its present one. After a power loss, the pulses of the
/// voters that were working therefore differ by at most one. A larger difference shows that a voter has left earlier.
extension Raft {
    /// The pulse that this node reports.
    package var durablePulse: UInt64 { self.saves.durable?.pulse ?? 0 }

    /// The highest pulse that this node has, or has seen on another one.
    var highestPulse: UInt64 {
        let reported: UInt64 = self.leadership?.peers.lazy.compactMap(\.pulse).max() ?? 0
        return self.sightings.reduce(max(self.pulse.taken, reported)) { max($0, $1.pulse) }
    }

    /// Whether no other member receives the log.
    var isAlone: Bool { self.configuration.servers.allSatisfy { $0.id == self.id || $0.role == .spare } }

    var hasCaughtUpOnce: Bool { self.pulse.caughtUp.map { $0 <= self.log.durableIndex } ?? false }

    /// Returns `true` if this follower has all entries that its leader had committed when it sent a request.
    func isCurrent(after request: AppendEntries) -> Bool {
        self.commitIndex >= request.leaderCommit && self.log.term(at: self.commitIndex) == self.term
    }

    mutating func take(pulse: UInt64) {
        guard pulse > self.pulse.taken else { return }
        self.pulse.taken = pulse
        self.pulse.since = self.now
        self.pulse.recent.append((pulse, self.now))
        self.saves.isDue = true
    }

    private mutating func forgetOldPulses() {
        while let oldest = self.pulse.recent.first, self.now - oldest.time > self.settings.pulseInterval {
            self.pulse.recent.removeFirst()
        }
    }

    private mutating func set(needsWitness: Bool) {
        guard needsWitness != self.pulse.needsWitness else { return }
        self.pulse.needsWitness = needsWitness
        self.saves.isDue = true
    }

    /// Tells the others at once that a pulse is durable, so that pulses differ only briefly.
    mutating func announcePulse() {
        guard self.role == .leader else { return self.acknowledgeSoon() }
        self.beginPulseRound()
        self.advancePulse()
    }

    /// Sends a heartbeat to all peers now.
    private mutating func beginPulseRound() {
        self.leadership?.announcesCommit = true
        self.beginRound()
    }

    private mutating func acknowledgeSoon() {
        if self.role == .follower, self.acknowledgment.verified > .zero { self.acknowledgment.isDue = true }
    }

    /// Takes the pulse of the leader.
    mutating func followPulse(of request: AppendEntries) {
        self.set(needsWitness: request.report.pulse != nil)
        self.forgetOldPulses()
        if request.report.dismisses, self.departure?.isDismissed == false {
            self.departure?.isDismissed = true
            // A supervisor may kill the process before its last save.
            self.saves.isDue = true
        }
        guard !self.isRestored else { return }
        if self.pulse.caughtUp == nil, self.isCurrent(after: request) { self.pulse.caughtUp = self.commitIndex }
        if let pulse = request.report.pulse, self.hasCaughtUpOnce, self.departure == nil { self.take(pulse: pulse) }
        self.endRollCall()
    }

    mutating func tickPulse() {
        guard self.hasCommittedInTerm, let peers = self.leadership?.peers else { return }
        if self.pulse.caughtUp == nil { self.pulse.caughtUp = self.commitIndex }
        self.forgetOldPulses()
        self.endRollCall()
        let hasOldVoter: Bool = peers.contains { peer in
            peer.pulse == nil && self.configuration.isVoter(peer.id)
                && peer.acknowledgedRoundStart.map { self.now - $0 < self.settings.pulseInterval } ?? false
        }
        self.set(needsWitness: !hasOldVoter)
        self.advancePulse()
    }

    /// Lets a leader choose its next pulse if one is due, and take it once a majority has the present one.
    mutating func advancePulse() {
        let present: UInt64 = self.pulse.taken
        guard self.hasCommittedInTerm, self.departure == nil, present == self.durablePulse else { return }
        if self.leadership?.nextPulse == nil {
            let highest: UInt64 = self.highestPulse
            let isDue: Bool = self.now + self.settings.tickInterval > self.pulse.since + self.settings.pulseInterval
            guard highest > present || (isDue && !self.isAlone) || self.owesPulse, highest < Self.maximum else {
                return
            }
            self.beginPulseRound()
            let round: UInt64 = self.leadership?.round ?? 0
            self.leadership?.nextPulse = (max(highest, present + 1), round)
        }
        #if PlantedDefects
            if self.defects.contains(.pulsesWithoutRound) { self.leadership?.nextPulse?.round = 1 }
        #endif
        guard let next = self.leadership?.nextPulse else { return }
        // Only responses to a new round count. A leader that was paused has old ones, and would otherwise become a
        // witness for states that it has never seen.
        let confirmed: UInt64? = self.quorum(own: UInt64.max) { peer in
            peer?.pulse ?? present >= present ? peer?.roundAcknowledged ?? 0 : 0
        }
        guard let confirmed, confirmed >= next.round else { return }
        self.leadership?.nextPulse = nil
        self.take(pulse: next.value)
    }

    // MARK: Stopping

    /// The state of a voter that is about to stop.
    struct Departure: Sendable {
        var deadline: MonotonicInstant
        var isDismissed = false
    }

    /// Prepares a clean stop, which may happen once ``mayStop`` is `true`. Transfer the leadership first.
    ///
    /// The node keeps its pulse, and watches the others store two more. Any copy of their directories then either has
    /// too high a pulse for this node to be its witness, or is older than this node's sighting.
    package mutating func prepareToStop() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard self.departure == nil else { return }
        self.departure = Departure(deadline: self.now + self.settings.electionTimeout)
        self.acknowledgeSoon()
    }

    /// Whether a node that prepares to stop has seen its two pulses, or cannot expect them. It must then save
    /// ``lastWitnessState()``.
    package var mayStop: Bool {
        guard let departure = self.departure else { return false }
        #if PlantedDefects
            if self.defects.contains(.stopsWithoutPulses) { return true }
        #endif
        if departure.isDismissed || self.now >= departure.deadline || self.role == .leader { return true }
        if !self.hasValidVote || !self.pulse.needsWitness || self.storageHasFailed { return true }
        return (self.leader == nil || self.suspicion != nil) && !self.majorityStays
    }

    /// See ``WitnessState/shutdownPulse``. A node that stops without its two pulses leaves no majority behind.
    var shutdownPulse: UInt64? {
        #if PlantedDefects
            if self.defects.contains(.ignoresShutdown) { return nil }
        #endif
        guard self.departure != nil, self.highestPulse < self.pulse.taken + 2 else { return self.pulse.ofShutdown }
        return self.pulse.ofShutdown ?? self.pulse.recent.first?.value
    }

    /// Records whether a member that has sent a message is about to stop.
    mutating func note(_ sender: NodeID, isStopping: Bool) {
        if isStopping, self.configuration[sender] != nil {
            if self.absences[sender] != .stopping { self.leadership?.hasPulseNews = true }
            self.absences[sender] = .stopping
        } else if !self.absences.isEmpty {
            self.absences[sender] = nil
        }
    }

    /// Acts on a response that may complete a pulse, or the wait of a voter that stops.
    mutating func continuePulse() {
        if self.leadership?.hasPulseNews == true {
            self.leadership?.hasPulseNews = false
            if self.absences.values.contains(.stopping) { self.beginPulseRound() }
        } else if self.leadership?.nextPulse == nil {
            return
        }
        self.advancePulse()
    }

    /// The voters that are expected to keep running. A silent one counts, because it may only have stalled.
    private var stayingVoters: [NodeID] {
        self.configuration.voters.filter { voter in
            if voter == self.id { return self.departure == nil }
            let peer: Progress? = self.leadership?.peers.first { $0.id == voter }
            return self.absences[voter] == nil && peer?.lostInRound == nil
        }
    }

    private var majorityStays: Bool { Quorum.isMajority(self.stayingVoters.count, of: self.configuration.voters.count) }

    /// Whether a voter that stops waits for another pulse of this leader.
    private var owesPulse: Bool {
        let isOwed: Bool =
            self.leadership?.peers.contains { peer in
                self.absences[peer.id] == .stopping && peer.pulse.map { self.pulse.taken < $0 + 2 } == true
            } ?? false
        return isOwed && self.majorityStays
    }

    /// Returns `true` if a follower that stops need not wait any longer. The same message contains the sightings.
    func dismisses(_ id: NodeID) -> Bool {
        guard !self.absences.isEmpty, self.absences[id] == .stopping, let peers = self.leadership?.peers,
            let last = peers.first(where: { $0.id == id })?.pulse
        else { return false }
        guard self.departure == nil, self.majorityStays else { return true }
        return self.stayingVoters.allSatisfy { voter in
            guard let peer = peers.first(where: { $0.id == voter }) else { return self.durablePulse >= last + 2 }
            return peer.pulse.map { $0 >= last + 2 } ?? (peer.roundAcknowledged > 0)
        }
    }
}
