/// The state that a node saves outside its log, so that it can judge all directories after a start (rule 47).
/// No commit and no election waits for it.
package struct WitnessState: Hashable, Sendable {
    /// The number of sightings that fit into the files. Those of voters come first.
    package static let maximumSightings = 64

    /// The state is void in another cluster or directory.
    package var cluster: ClusterID?
    package var directory: DirectoryID?
    package var pulse: UInt64 = 0
    /// The pulse with which the node compares a witness instead, if it has stopped cleanly while no majority stayed.
    /// It is the oldest one of the last interval, so a voter that has stopped in that time is still a witness.
    package var shutdownPulse: UInt64?
    /// Whether the node must hear a witness after a start. The pulses of a cluster mean nothing while it depends on
    /// nodes that have none.
    package var needsWitness = true
    /// The index of a committed entry that is durable in the log.
    package var commitIndex = LogIndex.zero
    package var sightings: [Sighting] = []
    package var terms = TermTable()

    package init() {}

    /// The pulses of the sightings, and then ``shutdownPulse``. Release 0.10.0 ignores that further word.
    package var pulseBytes: [UInt8] {
        var bytes: [UInt8] = self.sightings.pulseBytes
        if let shutdownPulse { bytes.append(word: shutdownPulse) }
        return bytes
    }

    /// Sets the sightings and ``shutdownPulse`` from their stored form.
    package mutating func decode(directories: [UInt8], pulses: [UInt8]) {
        self.sightings = [Sighting](directories: directories, pulses: pulses)
        self.shutdownPulse = pulses.count / 8 > self.sightings.count ? pulses.word(self.sightings.count) : nil
    }

    /// Returns the pre-vote with which a node answers the other voters while its log is damaged, or `nil` if this state
    /// does not name the node. The files may be a second older than the log, and the log may have lost its end, so the
    /// later one counts.
    ///
    /// - Parameters:
    ///   - last: The last entry that can be read from the log.
    ///   - term: The term that the node has saved, as far as that can be read.
    package func answer(endingAt last: (term: Term, index: LogIndex), in term: Term) -> RequestVote? {
        guard let own = self.sightings.first(where: { $0.directory == self.directory }) else { return nil }
        let committed = RollCall.LogEnd(term: self.terms.term(at: self.commitIndex) ?? .zero, index: self.commitIndex)
        let end: RollCall.LogEnd = max(committed, RollCall.LogEnd(term: last.term, index: last.index))
        var request = RequestVote(
            term: Term(max(term, own.term, end.term).rawValue &+ 1), candidate: own.node, lastLogIndex: end.index,
            lastLogTerm: end.term, preVote: true)
        request.directory = self.directory
        request.report.hasLostLog = true
        // The node may have lost its promotion.
        request.report.isVoter = true
        request.report.sightings = self.sightings
        // Release 0.10.0 ignores `hasLostLog`, but takes no node with this pulse for a witness either.
        request.report.pulse = 0
        return request
    }
}

/// The progress of saving the ``WitnessState``.
struct WitnessSaves: Sendable {
    /// The last state that is known to be durable, or `nil` if there is none.
    var durable: WitnessState?
    /// The state that storage is saving.
    var pending: WitnessState?
    var isDue = false
    /// The time at which the node next checks whether its indexes have changed.
    var nextCheck: MonotonicInstant
}

extension Raft {
    /// Continues with a saved state. Its sightings count like those in a message.
    mutating func load(_ saved: WitnessState?) {
        if let saved, saved.cluster == self.configuration.cluster, saved.directory == self.directory {
            self.saves.durable = saved
            self.pulse.taken = saved.pulse
            self.pulse.needsWitness = saved.needsWitness
            self.terms = saved.terms
            // Release 0.9.0 may have changed the log since.
            if let term = self.log.term(at: saved.commitIndex), term == saved.terms.term(at: saved.commitIndex) {
                self.earlierCommit = saved.commitIndex
            }
            self.received(saved.sightings, havePulses: true)
        }
        if self.isOnlyVoter { self.earlierCommit = self.log.lastIndex }
        self.terms.connect(to: self.log)
        self.terms.extend(through: self.knownCommit, of: self.log)
        // Any voter is a witness for the first two pulses, and no election succeeds without hearing one.
        self.needsWitness = self.pulse.taken > 1 && self.pulse.needsWitness && !self.isOnlyVoter
        if self.needsWitness { self.pulse.ofShutdown = saved?.shutdownPulse }
    }

    mutating func currentWitnessState() -> WitnessState {
        self.rememberSightings()
        var state = WitnessState()
        state.cluster = self.configuration.cluster
        state.directory = self.directory
        state.pulse = self.pulse.taken
        state.shutdownPulse = self.shutdownPulse
        state.needsWitness = self.pulse.needsWitness
        // With an older term, the node would accept a leader that may lack entries which a later one has committed.
        state.commitIndex =
            self.hardStateIsDurable
            ? min(self.knownCommit, self.log.durableIndex) : self.saves.durable?.commitIndex ?? .zero
        let voters: [NodeID] = self.configuration.voters
        let ordered: [Sighting] =
            self.sightings.filter { voters.contains($0.node) } + self.sightings.filter { !voters.contains($0.node) }
        state.sightings = Array(ordered.prefix(WitnessState.maximumSightings))
        state.terms = self.terms
        return state
    }

    /// Requests a save if an index has changed, or if the last save has failed. The pulses of other nodes wait for the
    /// next own one, so that an idle node saves once per pulse.
    mutating func tickSaves() {
        guard self.now >= self.saves.nextCheck else { return }
        self.saves.nextCheck = self.now + self.settings.saveInterval
        let isAlone: Bool = self.isAlone
        func essence(_ state: WitnessState) -> WitnessState {
            var state: WitnessState = state
            for position in state.sightings.indices { state.sightings[position].pulse = 0 }
            // Such a node has no directory to watch, and its whole log is committed.
            if isAlone { (state.sightings, state.commitIndex) = ([], .zero) }
            return state
        }
        let latest: WitnessState? = self.saves.pending ?? self.saves.durable
        if essence(self.currentWitnessState()) != latest.map(essence) { self.saves.isDue = true }
    }

    /// Returns the state to save now, or `nil` if none is due, or another one is being saved.
    mutating func takeWitnessState() -> WitnessState? {
        guard self.saves.isDue, self.saves.pending == nil else { return nil }
        self.saves.isDue = false
        self.saves.pending = self.lastWitnessState()
        return self.saves.pending
    }

    /// Returns the state that a node must save before it ends, or `nil` if there is nothing to save.
    package mutating func lastWitnessState() -> WitnessState? {
        guard !self.storageHasFailed, self.configurationIndex > .zero else { return nil }
        let state: WitnessState = self.currentWitnessState()
        return state == self.saves.durable ? nil : state
    }

    /// Records the outcome of saving the state that `Ready` contained. After a failure, the node keeps reporting its
    /// old pulse, and tries again.
    package mutating func savedWitnessState(succeeded: Bool) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard let state = self.saves.pending.take(), succeeded else { return }
        let hasNewPulse: Bool = state.pulse != self.durablePulse
        self.saves.durable = state
        if hasNewPulse { self.announcePulse() }
    }
}
