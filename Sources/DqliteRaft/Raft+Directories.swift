/// Members whose data directory was lost, replaced, or restored from an old copy.
///
/// Such a member has lost entries and votes. If it voted again, a second leader could be elected in a term, or a
/// committed entry could be lost. The leader replaces the directory in two changes: the member first loses its vote,
/// and becomes a voter again after it has caught up. A single change would allow two majorities that have no directory
/// in common.
extension Raft {
    /// Returns `false` if the leader must ignore a response, because the sender is a voter that has lost its data
    /// directory, or entries that it had acknowledged.
    ///
    /// If a member has a new directory or has lost acknowledged entries, this also discards the leader's knowledge
    /// about the member's log.
    mutating func isReliable(_ result: AppendEntriesResult, from server: Configuration.Server, at position: Int) -> Bool
    {
        guard let leadership = self.leadership else { return false }
        let peer = leadership.peers[position]
        // There are three signs that the member no longer has what it once acknowledged: it responds from another
        // directory, it reports in a new heartbeat round that it was restored, or its response shows that it lacks
        // acknowledged entries. For a voter, `lostInRound` then makes the leader ignore its responses until
        // `maintainVotes` has removed its vote. Other members only start again with unknown progress.
        let isRestoredVoter: Bool = result.report.isRestored && server.role == .voter
        let admitsLoss: Bool = isRestoredVoter && result.round > peer.roundAcknowledged
        let hasForgotten = admitsLoss || (result.directory == peer.directory && peer.hasForgotten(result))
        // A report in an old round may be outdated, but a leader that was paused must not commit with it either.
        guard hasForgotten || result.directory != peer.directory else {
            return peer.lostInRound == nil && !isRestoredVoter
        }
        // Nothing is known about the log of this directory.
        var new = Progress(id: server.id, next: self.log.lastIndex.next, directory: result.directory)
        if server.role == .voter, hasForgotten || !server.accepts(result.directory) {
            new.lostInRound = leadership.round
        }
        self.leadership?.peers[position] = new
        return new.lostInRound == nil
    }

    /// Removes the vote of a member that has lost its directory or is damaged, and promotes the member again once it is
    /// healthy and has caught up. The voters that remain must be able to commit, and to keep two copies (rule 46).
    mutating func maintainVotes() {
        guard let leadership = self.leadership, self.hasCommittedInTerm, self.configurationIndex <= self.commitIndex,
            leadership.promotion == nil, leadership.transfer == nil, self.log.lastIndex.rawValue < Self.maximum
        else { return }
        for peer in leadership.peers {
            guard let round = peer.lostInRound else { continue }
            let changed = self.configuration.withoutVote(of: peer.id, in: peer.directory)
            // If the other voters cannot commit the change, the old directory may still be needed to elect a leader.
            guard changed.keepsTwoCopies, self.areReachable(changed.voters, since: round) else { continue }
            self.appendConfiguration(changed)
            return
        }
        if self.bindVoter() || self.returnVote() { return }
        self.removeDamagedVote()
    }

    /// Begins the promotion of a member that awaits its vote. Returns `false` if no such member is ready.
    private mutating func returnVote() -> Bool {
        // The promotion of a member that does not respond would block all other changes.
        let returning = self.leadership?.peers.first { peer in
            self.configuration[peer.id]?.awaitsVote == true && peer.mayLead && self.keepsUp(peer)
        }
        guard let returning else { return false }
        let isAutomatic = self.configuration[returning.id]?.isAutomatic == true
        self.leadership?.promotion = Promotion(
            server: returning.id, change: .place(returning.id, .voter, isAutomatic: isAutomatic),
            roundEnd: self.log.lastIndex)
        self.continuePromotion()
        return true
    }

    /// Removes the vote of a damaged member (rule 46), unless the cluster needs it.
    private mutating func removeDamagedVote() {
        guard !self.isDamaged, let peers = self.leadership?.peers else { return }
        for peer in peers where self.configuration.isVoter(peer.id) {
            guard let round = peer.damagedInRound else { continue }
            let changed = self.configuration.withoutVote(of: peer.id, in: peer.directory)
            #if PlantedDefects
                if self.defects.contains(.removesAnyVote), self.areReachable(changed.voters, since: round) {
                    self.appendConfiguration(changed)
                    return
                }
            #endif
            // The member gives up its log next, so the voters that remain must be a majority of the seats. With
            // only two seats, that would forbid every repair, so the other member then commits alone.
            guard changed.seats <= 2 || Quorum.isMajority(changed.voters.count, of: changed.seats) else { return }
            // The member still helps to commit entries, so wait until the others can do this as quickly without it.
            guard self.areReachable(changed.voters, since: round, where: self.keepsUp) else { continue }
            self.appendConfiguration(changed)
            return
        }
    }

    /// Records in the configuration from which data directory a voter responds, if the configuration names none yet, as
    /// after `dqlite recover`. Returns `false` if there is no such voter.
    private mutating func bindVoter() -> Bool {
        for (position, server) in self.configuration.servers.enumerated()
        where server.directory == .unbound {
            let peer = self.leadership?.peers.first { $0.id == server.id }
            guard let directory = server.id == self.id ? self.directory : peer?.directory, directory != .unbound else {
                continue
            }
            var bound = self.configuration
            bound.servers[position].directory = directory
            self.appendConfiguration(bound)
            return true
        }
        return false
    }

    /// Returns `true` if a majority of the voters has acknowledged a heartbeat round that is later than `round`.
    ///
    /// - Parameter counts: Returns `false` for peers to leave out.
    private func areReachable(
        _ voters: [NodeID], since round: UInt64, where counts: (Progress) -> Bool = { _ in true }
    ) -> Bool {
        let count = voters.count { voter in
            guard let peer = self.leadership?.peers.first(where: { $0.id == voter }) else { return voter == self.id }
            return peer.roundAcknowledged > round && counts(peer)
        }
        return Quorum.isMajority(count, of: voters.count)
    }
}

extension Configuration {
    /// The number of members that are voters, or await a vote. No change by the cluster itself alters it.
    package var seats: Int { self.servers.count(where: \.hasSeat) }

    /// Whether each commit needs two disks, or the cluster has too few seats for that. With two seats, one member must
    /// commit alone while the other is being repaired.
    package var keepsTwoCopies: Bool { self.voters.count >= 2 || self.seats <= 2 }

    /// Returns this configuration with a member as a standby that is bound to a new directory.
    fileprivate func withoutVote(of id: NodeID, in directory: DirectoryID?) -> Configuration {
        var changed = self
        guard let position = self.servers.firstIndex(where: { $0.id == id }) else { return self }
        changed.servers[position].role = .standBy
        changed.servers[position].directory = directory
        changed.servers[position].awaitsVote = true
        return changed
    }
}
