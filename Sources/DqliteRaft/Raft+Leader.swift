/// Leaders (figure 2).
extension Raft {
    /// Becomes the leader, and appends an entry of the new term. Entries of earlier terms can be committed only
    /// together with it (paper 5.4.2).
    mutating func becomeLeader() {
        self.role = .leader
        self.leader = self.id
        self.votes = []
        self.skippedElections = 0
        self.suspicion = nil
        self.leadership = Leadership(firstOwnIndex: self.log.lastIndex.next, settings: self.settings)
        self.updatePeers()
        self.appendOwn(kind: .barrier, data: [UInt8](repeating: 0, count: 8))
        self.beginRound()
    }

    /// Appends an entry of the current term.
    @discardableResult
    mutating func appendOwn(kind: Entry.Kind, data: [UInt8], demand: Int = 0) -> LogIndex {
        let entry = Entry(index: self.log.lastIndex.next, term: self.term, kind: kind, data: data)
        self.appendToLog(entry)
        self.leadership?.proposed(entry, demand: demand)
        return entry.index
    }

    /// Updates the list of peers, which are all members that receive entries: voters, standbys, and a member that is
    /// being promoted.
    mutating func updatePeers() {
        guard let leadership = self.leadership else { return }
        var peers: [Progress] = []
        for server in self.configuration.servers where server.id != self.id {
            guard server.role != .spare || server.id == leadership.promotion?.server else { continue }
            var peer =
                leadership.position(of: server.id).map { leadership.peers[$0] }
                ?? Progress(id: server.id, next: self.log.lastIndex.next, directory: server.directory)
            if server.role != .voter { peer.lostInRound = nil }
            peers.append(peer)
        }
        self.leadership?.peers = peers.sorted { $0.id < $1.id }
    }

    mutating func tickLeader() {
        self.leadership?.announcesCommit = true
        self.leadership?.ticksToHeartbeat -= 1
        if let ticks = self.leadership?.ticksToHeartbeat, ticks <= 0 {
            for position in self.leadership?.peers.indices ?? 0..<0 {
                self.leadership?.peers[position].shrinkLeaseGap()
            }
            self.beginRound()
        }
        self.leadership?.ticksToQuorumCheck -= 1
        if let ticks = self.leadership?.ticksToQuorumCheck, ticks <= 0, !self.checkQuorum() { return }
        self.tickSnapshots()
        self.tickTransfer()
        self.tickPromotion()
        self.maintainVotes()
        self.tickPulse()
    }

    /// Starts a heartbeat round. Messages with entries also belong to the current round, so their responses confirm it.
    mutating func beginRound() {
        let (now, settings) = (self.now, self.settings)
        self.lastHeartbeat = now
        self.leadership?.ticksToHeartbeat = settings.heartbeatTicks
        self.leadership?.beginRound(now: now, settings: settings)
    }

    /// Steps down if no majority has responded within an election timeout (thesis 6.2).
    ///
    /// - Returns: `true` if this node is still the leader.
    private mutating func checkQuorum() -> Bool {
        guard let active = self.quorum(own: 1, { $0?.recentlyActive == true ? 1 : 0 }) else { return true }
        if active == 0 {
            self.becomeFollower(term: self.term, leader: nil)
            return false
        }
        let ticks = self.settings.electionTicks
        self.leadership?.ticksToQuorumCheck = ticks
        for position in self.leadership?.peers.indices ?? 0..<0 {
            self.leadership?.peers[position].recentlyActive = false
        }
        return true
    }

    /// Processes a response to entries, a heartbeat, or a snapshot.
    mutating func received(_ result: AppendEntriesResult, from sender: NodeID) {
        guard let server = self.configuration[sender] else { return }
        if result.term > self.term { return self.becomeFollower(term: result.term, leader: nil) }
        let firstIndex = self.log.firstIndex
        let lastIndex = self.log.lastIndex
        // Ignore responses with an index or a round that this leader cannot have sent.
        guard result.term == self.term, result.rejected <= lastIndex, result.round <= self.leadership?.round ?? 0,
            let position = self.leadership?.position(of: sender), self.isReliable(result, from: server, at: position)
        else { return }
        self.leadership?.peers[position].recentlyActive = true
        let round = self.leadership?.round ?? 0
        if self.leadership?.peers[position].pulse != result.report.pulse { self.leadership?.hasPulseNews = true }
        self.leadership?.peers[position].received(result.report, of: result.round, in: round)
        self.acknowledged(round: result.round, promise: result.promise, by: position)
        if result.rejected != .zero {
            #if PlantedDefects
                let needsSnapshot = self.leadership?.peers[position].state == .snapshot
                if self.defects.contains(.trustsSnapshots), needsSnapshot { return }
            #endif
            self.leadership?.peers[position].rejected(
                at: result.rejected, hint: result.lastLogIndex, firstIndex: firstIndex)
        } else if result.lastLogIndex <= lastIndex {
            self.leadership?.peers[position].matched(
                through: result.lastLogIndex, round: result.round, firstIndex: firstIndex)
            self.advanceCommit()
        }
        self.confirmReads()
        self.continueTransfer()
        self.continuePromotion()
        self.continuePulse()
    }

    private mutating func acknowledged(round: UInt64, promise: Duration, by position: Int) {
        guard let leadership = self.leadership, round <= leadership.round,
            round > leadership.peers[position].roundAcknowledged
        else { return }
        if let previous = leadership.peers[position].acknowledgedRoundStart {
            let gap = min(self.now - previous, self.settings.electionTimeout)
            self.leadership?.peers[position].note(leaseGap: gap)
        }
        self.leadership?.peers[position].roundAcknowledged = round
        self.leadership?.peers[position].promise = promise
        if let start = leadership.start(of: round) { self.leadership?.peers[position].acknowledgedRoundStart = start }
        #if PlantedDefects
            if self.defects.contains(.leaseFromResponse) {
                self.leadership?.peers[position].acknowledgedRoundStart = self.now
            }
        #endif
    }

    /// Commits the entries that are durable on a majority of voters, if the last of them is from the current term. This
    /// node counts like any other voter.
    mutating func advanceCommit() {
        guard self.role == .leader, let index = self.quorum(own: self.log.durableIndex, { $0?.match ?? .zero }),
            index > self.commitIndex, self.mayCommit(index)
        else { return }
        let hadCommittedInTerm = self.hasCommittedInTerm
        self.commit(through: index)
        self.leadership?.committed(through: index)
        #if PlantedDefects
            if self.defects.contains(.usesCommittedConfiguration) { self.updatePeers() }
        #endif
        if self.configurationIndex <= self.commitIndex, !self.configuration.isVoter(self.id) {
            // This leader has committed its own removal as a voter (thesis 4.2.2). Its last messages announce this to
            // the other members.
            self.leadership?.announcesCommit = true
            self.sendAppends()
            self.becomeFollower(term: self.term, leader: nil)
        } else if !hadCommittedInTerm, self.hasCommittedInTerm {
            self.raiseToMinimumVersion()
        }
    }

    /// Returns `true` if an entry of the current term is at `index`. Entries of earlier terms are committed only
    /// together with a later entry of the current term (figure 2, last rule; paper 5.4.2).
    private func mayCommit(_ index: LogIndex) -> Bool {
        #if PlantedDefects
            if self.defects.contains(.countsEarlierTerms) { return true }
        #endif
        return self.log.term(at: index) == self.term
    }

    /// Whether an entry of the current term is committed.
    var hasCommittedInTerm: Bool {
        guard let leadership = self.leadership else { return false }
        return self.commitIndex >= leadership.firstOwnIndex
    }

    /// The index of the first entry of this leader's term, or `nil` if the entry is committed or this node is not the
    /// leader.
    package var uncommittedFirstIndex: LogIndex? {
        self.hasCommittedInTerm ? nil : self.leadership?.firstOwnIndex
    }
}

extension Raft {
    /// Steps down without transferring leadership to another node.
    package mutating func resign() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        if self.role == .leader { self.becomeFollower(term: self.term, leader: nil) }
    }
}
