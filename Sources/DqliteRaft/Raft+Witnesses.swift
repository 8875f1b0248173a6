/// Directories that were restored from an old copy, or have lost their newest entries (rule 47).
///
/// Such a node looks like a slow one, so it takes another node to expose it, which has seen a later pulse, term, or
/// committed entry. Each message therefore contains the latest known states of all directories, which are called
/// *sightings*. The receiver compares its own state with them. The sender could not do this comparison itself, because
/// a delayed message also shows an old state.
///
/// A voter that has left long ago has no recent sightings. A node that starts therefore votes only after it has heard a
/// *witness*: a voter whose pulse is at least its own minus one. ``RollCall`` decides which logs it then supports.
extension Raft {
    /// Whether another node has seen the directory of this one in a later state, and this node has neither caught up
    /// nor heard all voters. Until then, it does not vote or become a candidate, and its acknowledgments do not count.
    package var isRestored: Bool { self.lostState != nil && !self.rollCall.isComplete }

    /// Whether other nodes count the vote of this one, if it is a voter.
    package var hasValidVote: Bool { self.configuration.isVoter(self.id, in: self.directory) && !self.isRestored }

    /// Whether voters may wait for a pre-vote that only ``askWitnesses()`` sends, as this node starts no elections.
    /// It may not know yet that it is a voter itself.
    package var owesPreVote: Bool {
        self.configuration.isVoter(self.id) ? !self.mayCampaign || self.cannotServe : self.wasAskedByVoter
    }

    /// Asks the other members what they have seen of this node's directory, and tells them where its log ends. Call
    /// this while a node that has started may not vote yet, so that it is exposed before a lagging voter elects it.
    ///
    /// The question is a pre-vote, which changes nothing, and which a follower does not count.
    package mutating func askWitnesses() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard self.role == .follower, let question = self.question else { return }
        self.wasAskedByVoter = false
        for server in self.configuration.servers where server.id != self.id {
            self.send(.requestVote(question), to: server.id)
        }
    }

    /// Answers the pre-vote of a node that became a voter after this log ends. It may wait for a pre-vote of this node,
    /// whose elections ask only the voters that it knows.
    mutating func answerUnknownVoter(_ request: RequestVote) {
        guard request.preVote, request.report.isVoter, !self.configuration.isVoter(request.candidate),
            self.configurationIndex > .zero, self.hasNoLeader, let question = self.question,
            (request.lastLogTerm, request.lastLogIndex) > (question.lastLogTerm, question.lastLogIndex)
        else { return }
        self.send(.requestVote(question), to: request.candidate)
    }

    /// Asks the members that do not vote on behalf of a restored voter, which may know neither them nor their
    /// addresses. They then send a pre-vote to all members, for which that voter may wait.
    mutating func askForRestoredVoter(_ request: RequestVote) {
        guard request.preVote, request.report.isRestored, self.configuration.isVoter(request.candidate),
            self.hasValidVote,
            self.hasNoLeader, let question = self.question
        else { return }
        for server in self.configuration.servers where server.role != .voter {
            self.send(.requestVote(question), to: server.id)
        }
    }

    /// Whether this node has no leader that responds, and has not asked for real votes.
    private var hasNoLeader: Bool {
        (self.role == .follower || self.role == .preCandidate)
            && (self.leader == nil || self.leaderSilence > self.settings.electionTimeout)
    }

    /// A pre-vote that says where the durable log ends, or `nil` if this node cannot send one.
    private var question: RequestVote? {
        guard !self.storageHasFailed, self.term.rawValue < Self.maximum,
            let lastTerm = self.log.term(at: self.log.durableIndex)
        else { return nil }
        var request = RequestVote(
            term: Term(self.term.rawValue + 1), candidate: self.id, lastLogIndex: self.log.durableIndex,
            lastLogTerm: lastTerm, preVote: true)
        request.directory = self.directory
        return request
    }

    /// Processes the report of a ``ReadRequest`` or a ``ReadResult``.
    package mutating func received(_ report: DataReport) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.received(report.sightings, havePulses: report.pulse != nil)
    }

    /// Returns `true` if a report shows that this node has lost data.
    package func isExposed(by report: DataReport) -> Bool {
        report.sightings.contains { self.loss(in: $0, hasPulse: report.pulse != nil) != nil }
    }

    /// Returns the state that this node's directory has lost, or `nil` if a sighting shows none.
    private func loss(in sighting: Sighting, hasPulse: Bool) -> Sighting? {
        var sighting: Sighting = sighting
        if !hasPulse { sighting.pulse = self.pulse.taken }
        let isOwn: Bool = sighting.node == self.id && sighting.directory == self.directory
        return isOwn && !self.hasReached(sighting) ? sighting : nil
    }

    /// Processes the sightings in a message. Call this before the message changes the term or the log.
    ///
    /// - Parameter havePulses: `false` if the sender knows no pulses. Only terms and indexes are compared then.
    mutating func received(_ sightings: [Sighting], havePulses: Bool) {
        for sighting in sightings where sighting.pulse <= Self.maximum {
            guard sighting.node == self.id else {
                self.remember(sighting, hasPulse: havePulses)
                continue
            }
            guard let sighting = self.loss(in: sighting, hasPulse: havePulses) else { continue }
            // This directory was once in a later state, so the node may have forgotten votes and acknowledgments. If it
            // voted now, it could elect a second leader for a term, or one that lacks a committed entry.
            if self.lostState == nil {
                self.rollCall = RollCall()
                self.saves.isDue = true
                self.held.removeAll()
                if self.role != .follower { self.becomeFollower(term: self.term, leader: nil) }
            }
            self.lostState = self.lostState?.merged(with: sighting) ?? sighting
            // The saved sighting exposes the node again after a restart.
            self.remember(sighting)
        }
    }

    func hasReached(_ sighting: Sighting) -> Bool { self.reaches(sighting, with: self.pulse.taken) }

    private func reaches(_ sighting: Sighting, with pulse: UInt64) -> Bool {
        guard pulse == sighting.pulse else { return pulse > sighting.pulse }
        return self.term >= sighting.term && self.log.lastIndex >= sighting.index
    }

    /// Lets a restored node vote again if it has caught up, and the leader has removed its old vote.
    mutating func endRestoration(after request: AppendEntries) {
        guard let lost = self.lostState, self.isCurrent(after: request), self.isCommittedNonVoter else { return }
        let pulse: UInt64 = max(self.pulse.taken, request.report.pulse ?? lost.pulse)
        guard self.reaches(lost, with: pulse) else { return }
        self.take(pulse: pulse)
        self.endDoubt()
        // The node may have forgotten a vote in this term. Record one for the leader, so that it cannot vote twice.
        if self.hardState.vote == nil { self.hardState.vote = self.leader }
    }

    /// Remembers a state of the directory to which the configuration binds a member. Other directories have no vote.
    mutating func remember(_ sighting: Sighting, hasPulse: Bool = true) {
        guard let server = self.configuration[sighting.node], server.directory == sighting.directory else { return }
        guard let position = self.sightings.firstIndex(where: { $0.node == sighting.node }) else {
            return self.sightings.append(sighting)
        }
        let known = self.sightings[position]
        var latest: Sighting = sighting
        if known.directory == sighting.directory {
            if !hasPulse { latest.pulse = known.pulse }
            latest = known.merged(with: latest)
        }
        if latest != known { self.sightings[position] = latest }
    }

    /// Remembers the state of this node and, if it is the leader, what its followers have acknowledged.
    mutating func rememberSightings() {
        // A restored voter would wait for a removed member.
        self.sightings.removeAll { [membership] sighting in
            !membership.elements.contains { $0.configuration.servers.contains { $0.id == sighting.node } }
        }
        self.remember(
            Sighting(
                node: self.id, directory: self.directory, pulse: self.durablePulse,
                term: self.hardStateIsDurable ? self.term : .zero, index: min(self.log.durableIndex, self.knownCommit)))
        for peer in self.leadership?.peers ?? [] where peer.match > .zero {
            self.remember(
                Sighting(
                    node: peer.id, directory: peer.directory, pulse: peer.pulse ?? 0, term: self.term,
                    index: min(peer.match, self.commitIndex)), hasPulse: peer.pulse != nil)
        }
    }

    /// Returns the part of a report that is the same for all recipients.
    mutating func ownReport() -> DataReport {
        self.rememberSightings()
        var report = DataReport()
        report.isDamaged = self.isDamaged
        report.isRestored = self.isRestored
        report.sightings = self.sightings
        report.pulse = self.durablePulse
        report.isVoter = self.mayBeVoter
        report.hasPermissions = self.reportsPermissions
        // The two pulses must follow the last one that this node has.
        report.isStopping =
            self.departure != nil && self.configuration.isVoter(self.id, in: self.directory)
            && self.pulse.taken == self.durablePulse
        return report
    }

    /// Adds a report to each message in the outbox.
    mutating func addReports() {
        guard !self.outbox.isEmpty else { return }
        var report: DataReport = self.ownReport()
        for position in self.outbox.indices {
            if case .appendEntries = self.outbox[position].message {
                report.repair = self.mayRepair(self.outbox[position].to) ? .proceed : .wait
                report.urges = self.urges(self.outbox[position].to)
                report.dismisses = self.dismisses(self.outbox[position].to)
            } else {
                report.repair = .undecided
                report.urges = false
                report.dismisses = false
            }
            self.outbox[position].message.report = report
        }
    }
}
