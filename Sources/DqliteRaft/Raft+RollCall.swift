/// The answers of the other voters to a node that is restored, or has not caught up since its start.
struct RollCall: Sendable {
    /// The last entry of a log. A later one belongs to a log that is more up to date (paper 5.4.1).
    struct LogEnd: Comparable, Sendable {
        var term: Term
        var index: LogIndex

        static func < (one: Self, other: Self) -> Bool { (one.term, one.index) < (other.term, other.index) }
    }

    struct Answer: Sendable {
        /// When the voter last sent any message.
        var heard: MonotonicInstant
        /// The end of its log, or `nil` if it has sent no pre-vote.
        var log: LogEnd?
        var term = Term.zero
        /// Whether it responds as no voter, for example from another directory than the one that has its vote, or from
        /// the remains of its log.
        var isEmpty = false
        var directory: DirectoryID?
    }

    var answers: [NodeID: Answer] = [:]
    /// Whether all voters have answered, or an operator has given up on the others.
    var isComplete = false
    /// The oldest log that contains every committed entry which the node may have forgotten, or `nil` if none is known.
    var safeLog: LogEnd?
    /// The sightings that an exposed node has received. Unlike its own, they include members that it does not know.
    var sightings: [NodeID: Sighting] = [:]
    /// When a voter last began to respond.
    var lastArrival: MonotonicInstant?

    /// Takes the newest log of the answers for safe, because no other voter counts.
    mutating func trustAnswers() {
        let newest: LogEnd = self.answers.values.compactMap(\.log).max() ?? LogEnd(term: .zero, index: .zero)
        self.safeLog = min(newest, self.safeLog ?? newest)
    }
}

/// The reason why a node that waits does not continue with the voters that respond.
package enum ResumeRefusal: Error, Hashable, Sendable {
    case noMajority
    /// This voter responds, but has sent no pre-vote, so it may follow a leader.
    case undecided(NodeID)
}

/// Voters that may have lost data, because they are restored or have not caught up since their start (rule 47).
///
/// Such a voter can still learn an upper bound of what it has promised. A node that sends a pre-vote is neither a
/// leader nor a candidate. Once all other voters have sent one, each forgotten vote belongs to one of their terms, and
/// each forgotten acknowledgment of a committed entry is covered by the newest of their logs.
///
/// The log of one witness is enough for a voter that is not exposed. The witness's sightings alone are not, because it
/// may have crashed before it saved the last ones.
///
/// A voter with a damaged log answers from what it can still read. It is no witness, because an absent voter may have
/// the entries that it has lost.
extension Raft {
    /// The number of election timeouts after which a voter no longer counts as responding. A node that waits asks the
    /// others in each one.
    private static let timeoutsUntilAbsent = 3
    /// The number after which a voter that responds is not expected to win an election. A damaged one needs up to 8.
    private static let timeoutsUntilHopeless = 12
    /// The number of pulses that the cluster skips when it is resumed: those of eight years. The sightings of absent
    /// voters belong to a history that was given up, and must not stop the cluster again when they return.
    private static let skippedPulses: UInt64 = 1 << 24
    /// The number of terms that it skips. The absent voters may have reached terms that these have never seen, and
    /// could then replace the resumed leader, or have other entries with the same term.
    private static let skippedTerms: UInt64 = 1 << 16

    /// Whether this node may have forgotten votes or acknowledgments.
    var isInDoubt: Bool { self.lostState != nil || self.needsWitness }

    /// Whether this node neither votes nor campaigns for that reason.
    var isWaiting: Bool {
        #if PlantedDefects
            if self.defects.contains(.needsNoWitness) { return self.isRestored }
        #endif
        return self.isInDoubt && self.rollCall.safeLog == nil
    }

    /// Returns `true` if this node may help to elect a log, because it has all entries that this node may have lost.
    func maySupport(index: LogIndex, term: Term) -> Bool {
        #if PlantedDefects
            if self.defects.contains(.supportsAnyLog) { return true }
        #endif
        return self.rollCall.safeLog.map { RollCall.LogEnd(term: term, index: index) >= $0 } ?? true
    }

    /// Records what a message says about its sender. Call this after its sightings are processed.
    mutating func hear(_ message: Message, from sender: NodeID) {
        var isVoter: Bool = message.report.isVoter
        var log: RollCall.LogEnd?
        var preVoteTerm: Term?
        var directory: DirectoryID?
        switch message {
        case .appendEntries(let request):
            // A log with any entry of this term has all that were committed earlier. The leader's sightings cover the
            // later ones, because it has not restarted since.
            isVoter = true
            log = RollCall.LogEnd(term: request.term, index: .zero)
        case .requestVote(let request):
            directory = request.directory
            isVoter = isVoter || self.configuration.isVoter(sender, in: request.directory)
            guard isVoter, request.lastLogTerm < request.term else { break }
            log = RollCall.LogEnd(term: request.lastLogTerm, index: request.lastLogIndex)
            if request.preVote { preVoteTerm = Term(request.term.rawValue - 1) }
        case .requestVoteResult(let result):
            directory = result.directory
            isVoter = isVoter || self.configuration.isVoter(sender, in: result.directory)
        case .appendEntriesResult, .installSnapshot, .timeoutNow: return
        }
        if isVoter, message.report.pulse == nil { self.needsWitness = false }
        guard self.isInDoubt else { return self.endDoubt() }
        if let log, self.isFromWitness(message.report), self.lostState == nil,
            self.rollCall.safeLog.map({ log < $0 }) ?? true
        {
            self.rollCall.safeLog = log
            if let preVoteTerm { self.abstain(through: preVoteTerm) }
        }
        for sighting in message.report.sightings where self.lostState != nil {
            self.rollCall.sightings[sighting.node] =
                self.rollCall.sightings[sighting.node]?.merged(with: sighting) ?? sighting
        }
        guard self.calledMembers.contains(sender) else { return }
        if self.rollCall.answers[sender].map(self.isRecent) != true { self.rollCall.lastArrival = self.now }
        var answer: RollCall.Answer = self.rollCall.answers[sender] ?? RollCall.Answer(heard: self.now)
        answer.heard = self.now
        answer.isEmpty = !isVoter || message.report.hasLostLog
        answer.directory = directory
        if let log, let preVoteTerm {
            // Each pre-vote is a bound, and the lowest one excludes the fewest candidates.
            answer.log = min(log, answer.log ?? log)
            answer.term = max(answer.term, preVoteTerm)
        } else if answer.isEmpty, self.lostState == nil {
            answer.log = nil
        }
        self.rollCall.answers[sender] = answer
        guard self.unansweredVoters.isEmpty else { return }
        if self.rollCall.isComplete { self.rollCall.trustAnswers() } else { self.completeRollCall() }
    }

    private func isFromWitness(_ report: DataReport) -> Bool {
        guard let pulse = report.pulse, !report.hasLostLog else { return false }
        return pulse + 1 >= self.pulse.ofShutdown ?? self.durablePulse
    }

    /// Processes the answer of a voter whose log is damaged. It needs no response.
    mutating func hearRemains(_ message: Message, from sender: NodeID) {
        guard self.isInDoubt, case .requestVote(let request) = message,
            self.configuration[sender]?.accepts(request.directory) != false
        else { return }
        self.hear(message, from: sender)
    }

    /// Ends the search of a node that has become the only voter.
    mutating func tickRollCall() {
        if self.lostState == nil, self.needsWitness, self.isOnlyVoter { self.endDoubt() }
    }

    /// The other members that are voters, or may be voters in a configuration that this node has lost.
    private var calledMembers: [NodeID] {
        let later: [NodeID] = self.rollCall.sightings.values.filter {
            // An unknown node with later entries has joined since. One without them was removed earlier.
            self.configuration[$0.node] == nil ? $0.index > self.knownCommit : !self.hasReached($0)
        }.map(\.node)
        return Set(self.configuration.voters + later).subtracting([self.id]).sorted()
    }

    /// An empty directory has nothing newer. But if this node has lost entries too, a voter's was their last copy.
    private var unansweredVoters: [NodeID] {
        self.calledMembers.filter { member in
            let answer: RollCall.Answer? = self.rollCall.answers[member]
            // Only the directory that was seen can say that the member has not become a voter.
            let isNonVoter: Bool =
                !self.configuration.isVoter(member) && answer?.directory == self.rollCall.sightings[member]?.directory
            return answer?.log == nil && !(answer?.isEmpty == true && (self.lostState == nil || isNonVoter))
        }
    }

    private mutating func completeRollCall() {
        self.rollCall.isComplete = true
        self.rollCall.trustAnswers()
        // A leader that the node has followed so far may have been replaced.
        self.pulse.caughtUp = nil
        self.abstain(through: self.rollCall.answers.values.map(\.term).max() ?? .zero)
    }

    /// Gives up the votes of all terms up to one, because this node may have forgotten that it has cast them.
    private mutating func abstain(through term: Term) {
        if term > self.term { self.becomeFollower(term: term, leader: nil) }
        // A vote for itself keeps the node from casting another one.
        if term == self.term, self.hardState.vote == nil { self.hardState.vote = self.id }
    }

    /// Makes this node an ordinary voter again once it has everything that it may have lost.
    mutating func endRollCall() {
        guard self.isInDoubt, self.rollCall.safeLog != nil, self.hasCaughtUpOnce,
            self.lostState.map(self.hasReached) ?? true
        else { return }
        self.endDoubt()
    }

    mutating func endDoubt() {
        self.lostState = nil
        self.needsWitness = false
        self.rollCall = RollCall()
        #if PlantedDefects
            if self.defects.contains(.keepsShutdownPulse) { return }
        #endif
        if self.pulse.ofShutdown.take() != nil { self.saves.isDue = true }
    }

    // MARK: Waiting

    private var ownLog: RollCall.LogEnd { RollCall.LogEnd(term: self.log.lastTerm, index: self.log.lastIndex) }

    private func isRecent(_ answer: RollCall.Answer) -> Bool {
        self.now - answer.heard <= self.settings.electionTimeout * Self.timeoutsUntilAbsent
    }

    /// The answers of the voters that respond now with their data.
    ///
    /// A voter with a safe log can respond and still never win, for example if it receives nothing, or if its disk
    /// hangs. It then counts as absent, so that this node names it, and an operator can resume without it.
    private var presentAnswers: [NodeID: RollCall.Answer] {
        let members: [NodeID] = self.calledMembers
        let responding: [NodeID: RollCall.Answer] = self.rollCall.answers.filter {
            !$1.isEmpty && self.isRecent($1) && members.contains($0)
        }
        guard let safe = self.rollCall.safeLog, self.ownLog < safe, let arrival = self.rollCall.lastArrival,
            min(self.leaderSilence, self.now - arrival) > self.settings.electionTimeout * Self.timeoutsUntilHopeless
        else { return responding }
        let others: [NodeID: RollCall.Answer] = responding.filter { $1.log ?? self.ownLog < safe }
        return self.formsMajority(with: others) ? others : responding
    }

    /// An answer can be from a voter that an old configuration lacks. The election still needs a real majority.
    private func formsMajority(with answers: [NodeID: RollCall.Answer]) -> Bool {
        Quorum.isMajority(answers.count + 1, of: self.configuration.voters.count)
    }

    /// The voters that may have newer data than this node and those that respond.
    private var missingVoters: [NodeID] {
        guard self.isInDoubt, self.role != .leader, self.configuration.isVoter(self.id, in: self.directory) else {
            return []
        }
        guard let safe = self.rollCall.safeLog else { return self.unansweredVoters }
        let own: RollCall.LogEnd = self.ownLog
        let best: RollCall.LogEnd = self.presentAnswers.values.compactMap(\.log).reduce(own, max)
        guard best < safe else { return [] }
        let unanswered: [NodeID] = self.rollCall.isComplete ? [] : self.unansweredVoters
        return self.calledMembers.filter {
            unanswered.contains($0) || self.rollCall.answers[$0]?.log ?? own > best
        }
    }

    /// The voters for which this node waits, although a majority responds, and none of them has a leader. The
    /// configuration of a restored node can lack some of them.
    package var awaitedVoters: [NodeID] {
        let missing: [NodeID] = self.missingVoters
        guard !missing.isEmpty, self.leaderSilence > self.settings.electionTimeout else { return [] }
        let present: [NodeID: RollCall.Answer] = self.presentAnswers
        return self.formsMajority(with: present) && present.values.allSatisfy { $0.log != nil } ? missing : []
    }

    /// Continues with the voters that respond now, and gives up the writes that only the others have. Does nothing if
    /// this node waits for nobody.
    ///
    /// - Returns: The voters that the node has given up.
    @discardableResult
    package mutating func resume() throws(ResumeRefusal) -> [NodeID] {
        self.checkInvariants()
        defer { self.checkInvariants() }
        let missing: [NodeID] = self.missingVoters
        guard !missing.isEmpty, self.leader == nil || self.leaderSilence > self.settings.electionTimeout else {
            return []
        }
        let present: [NodeID: RollCall.Answer] = self.presentAnswers
        guard self.formsMajority(with: present) else { throw .noMajority }
        if let voter = present.filter({ $1.log == nil }).keys.min() { throw .undecided(voter) }
        self.rollCall.answers = present
        self.completeRollCall()
        self.becomeFollower(term: Term(min(self.term.rawValue + Self.skippedTerms, Self.maximum)), leader: nil)
        let goal: Sighting = self.sightingAfterResume(of: self.directory)
        self.lostState = goal
        self.remember(goal)
        return missing
    }

    /// Returns a sighting that exposes this node until a leader has taken its pulse, as each leader does.
    private func sightingAfterResume(of directory: DirectoryID?) -> Sighting {
        Sighting(
            node: self.id, directory: directory, pulse: self.highestPulse + Self.skippedPulses, term: .zero,
            index: .zero)
    }

    // MARK: New directory IDs

    /// Whether this node has a seat, but no vote, because its directory has got a new ID, as with `--restored`.
    package var isRenewed: Bool {
        self.configuration[self.id].map { $0.hasSeat && $0.directory != nil && !$0.accepts(self.directory) } ?? false
    }

    /// Whether such a node has had no leader for longer than an election takes. Only a leader can return its vote.
    package var isStranded: Bool {
        self.isRenewed && self.leaderSilence > self.settings.electionTimeout * Self.timeoutsUntilAbsent
    }

    /// Returns the state with which a renewed node can start again under the ID that its configuration names.
    ///
    /// It is then exposed, like any old copy of that directory. So it waits for all voters, and supports only the
    /// newest of their logs.
    ///
    /// - Returns: `nil` if the node is not renewed, or has a leader.
    package func stateUnderFormerID() -> WitnessState? {
        guard self.isRenewed, self.leader == nil || self.leaderSilence > self.settings.electionTimeout else {
            return nil
        }
        var copy: Raft = self
        var state: WitnessState = copy.currentWitnessState()
        state.directory = self.configuration[self.id]?.directory
        let others: [Sighting] = state.sightings.filter { $0.node != self.id }
        state.sightings =
            [self.sightingAfterResume(of: state.directory)] + others.prefix(WitnessState.maximumSightings - 1)
        return state
    }
}
