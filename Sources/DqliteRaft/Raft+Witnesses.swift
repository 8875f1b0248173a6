/// Directories that were restored from an old copy, or have lost their newest entries (rule 47).
///
/// Such a node looks like a slow one, so only a *witness* can expose it: another node that has seen it with a later
/// term or a later committed entry. Each message therefore contains the latest known states of all directories, which
/// are called *sightings*. The receiver compares its own state with them. A witness could not do this comparison
/// itself, because a delayed message also shows an old state.
extension Raft {
    /// Whether another node has seen the directory of this one in a later state, and this node has not caught up yet.
    /// Until then, it neither votes nor becomes a candidate.
    package var isRestored: Bool { self.lostState != nil }

    /// Whether other nodes count the vote of this one, if it is a voter.
    package var hasValidVote: Bool { self.configuration.isVoter(self.id, in: self.directory) && !self.isRestored }

    /// Asks the other members what they have seen of this node's directory. Call this while a node that has started may
    /// not vote yet, so that a witness can expose it before a lagging voter elects it.
    ///
    /// The question is a pre-vote, which changes nothing, and which a follower does not count.
    package mutating func askWitnesses() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard self.role == .follower, !self.storageHasFailed, self.term.rawValue < Self.maximum else { return }
        let request = RequestVote(
            term: Term(self.term.rawValue + 1), candidate: self.id, lastLogIndex: self.log.lastIndex,
            lastLogTerm: self.log.lastTerm, preVote: true)
        for server in self.configuration.servers where server.id != self.id {
            self.send(.requestVote(request), to: server.id)
        }
    }

    /// Processes the sightings in a message. Call this before the message changes the term or the log.
    mutating func received(_ sightings: [Sighting]) {
        for sighting in sightings {
            guard sighting.node == self.id else {
                self.remember(sighting)
                continue
            }
            guard sighting.directory == self.directory, !self.hasReached(sighting) else { continue }
            // This directory once had a later term or more committed entries, so the node may have forgotten votes and
            // acknowledgments. If it voted now, it could elect a second leader for a term, or one that lacks a
            // committed entry. It therefore stays a follower without a vote until `endRestoration`.
            self.lostState = self.lostState?.merged(with: sighting) ?? sighting
            self.held.removeAll()
            if self.role != .follower { self.becomeFollower(term: self.term, leader: nil) }
        }
    }

    private func hasReached(_ sighting: Sighting) -> Bool {
        self.term >= sighting.term && self.log.lastIndex >= sighting.index
    }

    /// Lets a restored node vote again if it has caught up, and the leader has removed its old vote.
    mutating func endRestoration(after request: AppendEntries) {
        guard let lost = self.lostState, self.hasReached(lost), self.commitIndex >= request.leaderCommit,
            self.log.term(at: self.commitIndex) == self.term, self.isCommittedNonVoter
        else { return }
        self.lostState = nil
        // The node may have forgotten a vote in this term. Record one for the leader, so that it cannot vote twice.
        if self.hardState.vote == nil { self.hardState.vote = self.leader }
    }

    /// Remembers a state of the directory to which the configuration binds a member. Other directories have no vote.
    private mutating func remember(_ sighting: Sighting) {
        guard let server = self.configuration[sighting.node], server.directory == sighting.directory else { return }
        guard let position = self.sightings.firstIndex(where: { $0.node == sighting.node }) else {
            self.sightings.removeAll { [configuration] in configuration[$0.node] == nil }
            return self.sightings.append(sighting)
        }
        let known = self.sightings[position]
        let latest = known.directory == sighting.directory ? known.merged(with: sighting) : sighting
        if latest != known { self.sightings[position] = latest }
    }

    /// Remembers the state of this node and, if it is the leader, what its followers have acknowledged.
    mutating func rememberSightings() {
        self.remember(
            Sighting(
                node: self.id, directory: self.directory, term: self.hardStateIsDurable ? self.term : .zero,
                index: min(self.log.durableIndex, self.commitIndex)))
        for peer in self.leadership?.peers ?? [] where peer.match > .zero {
            self.remember(
                Sighting(
                    node: peer.id, directory: peer.directory, term: self.term,
                    index: min(peer.match, self.commitIndex)))
        }
    }

    /// Returns the index of the last committed entry that a member's directory is known to have stored, or zero.
    package func sightedIndex(of id: NodeID, in directory: DirectoryID?) -> LogIndex {
        self.sightings.first { $0.node == id && $0.directory == directory }?.index ?? .zero
    }

    /// Adds a report to each message in the outbox.
    mutating func addReports() {
        guard !self.outbox.isEmpty else { return }
        self.rememberSightings()
        var report = DataReport()
        report.isDamaged = self.isDamaged
        report.isRestored = self.isRestored
        report.sightings = self.sightings
        for position in self.outbox.indices {
            if case .appendEntries = self.outbox[position].message {
                report.repair = self.mayRepair(self.outbox[position].to) ? .proceed : .wait
                report.urges = self.urges(self.outbox[position].to)
            } else {
                report.repair = .undecided
                report.urges = false
            }
            self.outbox[position].message.report = report
        }
    }
}

extension Sighting {
    fileprivate func merged(with other: Sighting) -> Sighting {
        Sighting(
            node: self.node, directory: self.directory, term: max(self.term, other.term),
            index: max(self.index, other.index))
    }
}
