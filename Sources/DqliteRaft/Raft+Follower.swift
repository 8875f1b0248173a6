/// Followers (figure 2, AppendEntries RPC).
extension Raft {
    mutating func received(_ request: AppendEntries, from sender: NodeID) {
        guard self.isWellFormed(request) else { return }
        if request.term < self.term {
            // The response tells the sender the newer term.
            return self.reject(request.previousIndex, hint: self.log.lastIndex, round: request.round, to: sender)
        }
        guard self.follow(sender, term: request.term), !self.storageHasFailed else { return }
        self.isUrged = request.report.urges
        self.announcedCommit = max(self.announcedCommit, request.leaderCommit)
        if request.round > self.acknowledgment.round {
            let longest = self.settings.electionTimeout
            self.promise.renew(for: request.promise > .zero ? min(request.promise, longest) : longest)
            self.acknowledgment.round = request.round
        }
        // Entries cannot be appended while a snapshot is being installed, and must not pile up in memory if the disk is
        // slow. The leader notices the missing entries when its next heartbeat does not match.
        if !request.entries.isEmpty,
            self.installing != nil || self.log.unstableSize > self.settings.maximumUnstableSize
        {
            return
        }
        self.append(request, from: sender)
        self.endRestoration(after: request)
        self.followPulse(of: request)
        self.received(request.report.repair, round: request.round)
    }

    /// Follows the sender if it can be the leader of `term`, which must be at least this node's term.
    ///
    /// - Returns: `false` if the sender cannot be the leader.
    private mutating func follow(_ sender: NodeID, term: Term) -> Bool {
        if term > self.term || self.role == .preCandidate || self.role == .candidate || self.leader == nil {
            guard term > self.term || self.role != .leader else { return false }
            self.becomeFollower(term: term, leader: sender)
        }
        guard self.leader == sender else { return false }
        self.recordLeaderContact()
        return true
    }

    /// Returns `true` if the entries are consecutive and their terms are possible in a leader's log.
    private func isWellFormed(_ request: AppendEntries) -> Bool {
        guard request.previousIndex.rawValue <= Self.maximum - UInt64(request.entries.count),
            request.leaderCommit.rawValue <= Self.maximum, request.round <= Self.maximum,
            request.previousTerm <= request.term, request.previousIndex > .zero || request.previousTerm == .zero,
            request.term > .zero
        else { return false }
        var index = request.previousIndex
        var term = request.previousTerm
        for entry in request.entries {
            index = index.next
            guard entry.index == index, entry.term >= term, entry.term <= request.term else { return false }
            term = entry.term
            if entry.kind == .configuration {
                guard let configuration = try? Configuration(decoding: entry.data), self.isOurs(configuration) else {
                    return false
                }
            }
        }
        return true
    }

    /// Returns `true` if a configuration can belong to the cluster of this node.
    ///
    /// The log of a recovered cluster starts with entries of the earlier one, which has another number. Therefore, this
    /// compares only the time of creation. The greeting between nodes compares the whole ID.
    private func isOurs(_ configuration: Configuration) -> Bool {
        self.configuration.cluster == nil || configuration.cluster?.created == self.configuration.cluster?.created
    }

    private mutating func append(_ request: AppendEntries, from sender: NodeID) {
        if self.hasConflict(at: request.previousIndex, leaderTerm: request.previousTerm) { return }
        for entry in request.entries where entry.index <= self.knownCommit {
            if self.hasConflict(at: entry.index, leaderTerm: entry.term) { return }
        }
        let last = request.previousIndex.advanced(by: request.entries.count)
        // Committed entries match, even if the log no longer has them.
        let known = max(self.commitIndex, request.previousIndex)
        let matches =
            request.previousIndex <= self.commitIndex
            || self.log.term(at: request.previousIndex) == request.previousTerm
        guard matches else {
            self.acknowledgment.acknowledgedRound = self.acknowledgment.round
            return self.reject(
                request.previousIndex, hint: self.lastPossibleMatch(request), round: request.round, to: sender)
        }
        if self.hasOtherData(at: request.previousIndex, term: request.previousTerm, checksum: request.previousChecksum)
        {
            return
        }
        for entry in request.entries.dropFirst(request.previousIndex.distance(to: min(known, last))) {
            if let term = self.log.term(at: entry.index) {
                if term == entry.term { continue }
                // Remove the conflicting entry and all that follow it (figure 2, AppendEntries RPC, step 3).
                self.log.truncate(from: entry.index)
                self.membership.truncate(from: entry.index)
                self.acknowledgment.verified = min(self.acknowledgment.verified, self.log.lastIndex)
            }
            self.appendToLog(entry)
        }
        let verified = max(known, last)
        self.acknowledgment.verified = max(self.acknowledgment.verified, min(verified, self.log.lastIndex))
        if request.entries.isEmpty || verified > last { self.acknowledgment.isDue = true }
        #if PlantedDefects
            if self.defects.contains(.acknowledgesBeforeDurable) {
                let result = AppendEntriesResult(
                    term: self.term, lastLogIndex: self.acknowledgment.verified, round: request.round,
                    promise: self.promise.duration, directory: self.directory)
                self.send(.appendEntriesResult(result), to: sender)
            }
        #endif
        self.commit(through: min(request.leaderCommit, last))
    }

    /// Returns `true` if an entry that is committed on this node has another term in the leader's log. Raft makes this
    /// impossible (state machine safety) unless a node has lost data. In that case, this node stops, because continuing
    /// would mix two histories.
    private mutating func hasConflict(at index: LogIndex, leaderTerm: Term) -> Bool {
        guard index <= self.knownCommit, let term = self.log.term(at: index), term != leaderTerm else { return false }
        self.conflict = CommitConflict(index: index, term: term, leaderTerm: leaderTerm)
        self.storageFailed()
        return true
    }

    /// Returns `true` if an entry has the same term as in the leader's log, but other data. Raft makes this impossible
    /// (log matching) unless a node has lost data. In that case, this node stops, because all later entries would build
    /// on the wrong data.
    private mutating func hasOtherData(at index: LogIndex, term: Term, checksum: UInt64) -> Bool {
        guard checksum != 0, self.log.term(at: index) == term else { return false }
        let own = self.log.checksum(at: index)
        guard own != 0, own != checksum else { return false }
        self.conflict = CommitConflict(index: index, term: term, leaderTerm: term)
        self.storageFailed()
        return true
    }

    /// Appends an entry to the log. A configuration takes effect immediately (thesis 4.1).
    mutating func appendToLog(_ entry: Entry) {
        self.log.append(entry)
        if entry.kind == .configuration, let configuration = try? Configuration(decoding: entry.data) {
            self.membership.append(configuration, at: entry.index)
        }
    }

    private mutating func reject(_ index: LogIndex, hint: LogIndex, round: UInt64, to sender: NodeID) {
        let result = AppendEntriesResult(
            term: self.term, rejected: index, lastLogIndex: hint, round: round,
            promise: self.promise.duration, directory: self.directory)
        self.sendWhenDurable(.appendEntriesResult(result), to: sender)
    }

    /// Returns the last index before the rejected one whose entry has no newer term than the leader's entry at the
    /// rejected index. Later entries cannot match, so the leader can skip a whole term per message instead of one entry
    /// (paper, end of 5.3).
    private func lastPossibleMatch(_ request: AppendEntries) -> LogIndex {
        var index = min(request.previousIndex.previous, self.log.lastIndex)
        while index > self.commitIndex, let term = self.log.term(at: index), term > request.previousTerm {
            index = index.previous
        }
        return index
    }

    mutating func commit(through index: LogIndex) {
        let index = min(index, self.log.lastIndex)
        guard index > self.commitIndex else { return }
        self.commitIndex = index
        self.membership.commit(through: index)
        self.terms.extend(through: index, of: self.log)
    }

    // MARK: Snapshots

    /// Processes a snapshot offer from the leader (paper, figure 13). If this node already has the snapshot's last
    /// entry, it acknowledges that entry instead.
    mutating func received(_ request: InstallSnapshot, from sender: NodeID) {
        let snapshot = request.snapshot
        guard snapshot.index > .zero, snapshot.index.rawValue < Self.maximum, snapshot.term <= request.term,
            snapshot.configurationIndex <= snapshot.index, self.isOurs(snapshot.configuration)
        else { return }
        if request.term < self.term {
            return self.reject(snapshot.index, hint: self.log.lastIndex, round: 0, to: sender)
        }
        guard self.follow(sender, term: request.term), !self.storageHasFailed, self.installing == nil,
            !self.hasConflict(at: snapshot.index, leaderTerm: snapshot.term)
        else { return }
        if snapshot.index <= self.commitIndex || self.log.term(at: snapshot.index) == snapshot.term {
            self.commit(through: snapshot.index)
            self.acknowledgment.verified = max(self.acknowledgment.verified, snapshot.index)
            self.acknowledgment.isDue = true
        } else {
            // The snapshot replaces the whole log, so it must continue the entries that are committed here.
            let terms: TermTable = request.terms.term(at: snapshot.index) == snapshot.term ? request.terms : TermTable()
            if let term = terms.term(at: self.knownCommit), self.hasConflict(at: self.knownCommit, leaderTerm: term) {
                return
            }
            self.offeredTerms = terms
            self.installing = snapshot
            self.offeredSnapshot = snapshot
        }
    }

    /// Replaces the log with a snapshot that `Ready` offered. Call this when the snapshot is durable and installed, and
    /// the log is empty and starts after it.
    package mutating func snapshotInstalled(_ snapshot: SnapshotMetadata) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard snapshot == self.installing else { return }
        self.installing = nil
        self.offeredSnapshot = nil
        self.log.reset(to: snapshot.index, term: snapshot.term)
        self.membership.reset(to: snapshot.configuration, at: snapshot.configurationIndex)
        self.commitIndex = snapshot.index
        self.terms = self.offeredTerms
        self.terms.connect(to: self.log)
        self.applying.reset(to: snapshot.index)
        if self.role == .follower, self.leader != nil {
            self.acknowledgment.verified = snapshot.index
            self.acknowledgment.isDue = true
        }
    }

    /// Abandons a snapshot that `Ready` offered. Call this if the node could not receive the snapshot, and its log and
    /// databases have not changed.
    package mutating func snapshotFailed() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.installing = nil
        self.offeredSnapshot = nil
    }
}
