/// Linearizable reads without a log entry (thesis 6.4, and rule 28).
extension Raft {
    /// Requests a read index. A read is linearizable if all entries up to this index are applied.
    ///
    /// `Ready` contains the index once a majority has confirmed that this node is still the leader. The reads that
    /// arrive before the next ``ready()`` share a heartbeat round.
    ///
    /// - Parameter context: A value that identifies the read in ``ReadState``.
    package mutating func readIndex(_ context: UInt64) throws(RaftError) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        if self.storageHasFailed { throw .storageFailed }
        guard let count = self.leadership?.reads.count, let round = self.leadership?.round else {
            throw .notLeader(leader: self.leader)
        }
        guard count < self.settings.maximumWaitingReads else {
            throw .queueFull(limit: self.settings.maximumWaitingReads)
        }
        self.leadership?.reads.add(context, round: round + 1)
    }

    /// Announces each commit to a peer immediately for the next two seconds, because clients read from that peer.
    package mutating func noteReaders(of peer: NodeID) {
        guard let position = self.leadership?.position(of: peer) else { return }
        let end = self.now + .seconds(2)
        self.leadership?.peers[position].hasReadersUntil = end
    }

    /// Starts a heartbeat round if a read has arrived since the last one.
    ///
    /// The round does not postpone the next regular heartbeat, because it may go to only some of the peers.
    mutating func beginReadRound() {
        // This is set after each tick. Asking all peers then replaces a voter that has failed or become slow.
        if self.leadership?.announcesCommit == true { self.leadership?.reads.quickest = [] }
        if self.leadership?.reads.newestRound ?? 0 > self.leadership?.round ?? 0 {
            let (now, settings) = (self.now, self.settings)
            self.leadership?.beginRound(now: now, settings: settings)
        }
        // An only voter gets no responses, and a configuration change can remove the voters for which a read waits.
        self.confirmReads()
    }

    /// Until an entry of its term is committed, the leader does not know the commit index, so reads must wait (thesis
    /// 6.4, step 1).
    mutating func confirmReads() {
        let index: LogIndex = self.commitIndex
        guard self.leadership?.reads.count ?? 0 > 0, self.hasCommittedInTerm,
            let round = self.quorum(own: UInt64.max, { $0?.roundAcknowledged ?? 0 }),
            let confirmed = self.leadership?.reads.end(through: round, index: index), !confirmed.isEmpty
        else { return }
        self.readStates += confirmed
        let quickest: [NodeID]? = self.leadership?.peers.compactMap { peer in
            peer.roundAcknowledged >= round && self.configuration.isVoter(peer.id) ? peer.id : nil
        }
        self.leadership?.reads.quickest = quickest ?? []
    }

    // MARK: Requests of followers

    /// Returns a request for a read index. Call this after the reads for it have begun.
    package mutating func readRequest(_ context: UInt64) -> ReadRequest {
        var request = ReadRequest(context: context, term: self.term, lastIndex: self.log.lastIndex)
        request.directory = self.directory
        request.report = self.ownReport()
        if self.has(.requestsInOldTerm) { request.term = Term(self.term.rawValue - 1) }
        return request
    }

    /// Returns the result for a request that needs no round, because its sender and this leader are a majority in the
    /// same term. Otherwise, returns `nil`. The request confirms no other read, which may have begun after it was sent.
    ///
    /// Pass its report to ``received(_:)`` first.
    package mutating func answer(_ request: ReadRequest, from sender: NodeID) -> ReadResult? {
        guard let peer = self.leadership?.peers.first(where: { $0.id == sender }) else { return nil }
        // These are the tests of `isReliable`. If one fails, a round finds out what has happened to the sender.
        let hasItsData: Bool =
            peer.directory == request.directory && peer.lostInRound == nil && !request.report.isRestored
            && request.lastIndex >= peer.match
        let voters: Int = self.configuration.servers.count { $0.role == .voter }
        guard request.term == self.term || self.has(.ignoresTermOfRequest),
            self.hasCommittedInTerm || self.has(.answersBeforeOwnCommit),
            self.hasValidVote || self.has(.countsRemovedLeader),
            self.configuration.isVoter(sender, in: request.directory) || self.has(.countsStandby),
            hasItsData || self.has(.countsExposedVoter), Quorum.isMajority(2, of: voters) || self.has(.countsTwoOfFive)
        else { return nil }
        if self.has(.requestConfirmsOthers) {
            let index: LogIndex = self.commitIndex
            self.readStates += self.leadership?.reads.end(through: .max, index: index) ?? []
        }
        var result = ReadResult(context: request.context, index: self.commitIndex, term: request.term)
        result.report = self.ownReport()
        return result
    }

    /// Returns `false` if a result rests on the term of this node, which may have forgotten a later one (rule 47).
    ///
    /// Pass its report to ``received(_:)`` first.
    package func mayUse(_ result: ReadResult) -> Bool {
        if result.term == .zero || self.has(.requestsInOldTerm) { return true }
        return result.term == self.term && (!self.isRestored || self.has(.countsExposedVoter))
    }

    /// Returns `true` if a message with the commit index is on its way to a peer.
    package func hasAnnouncedCommit(to node: NodeID) -> Bool {
        self.leadership?.peers.contains { $0.id == node && $0.commitSent >= self.commitIndex } ?? false
    }

    // MARK: Leases

    /// Whether a linearizable read needs a round of heartbeats even while the lease lasts (rule 28). A hypervisor can
    /// stop the clock that ends the lease, but no node can replace an only voter.
    package var needsRounds: Bool { !self.settings.leases && !self.isOnlyVoter }

    /// The time at which this leader's lease ends, or `nil` if it has no lease.
    ///
    /// A lease starts when the leader sends a heartbeat that a majority of voters then acknowledges. In its response,
    /// each of them promises not to vote for another node for a certain time (thesis 6.4.1). The lease lasts as long as
    /// a majority keeps that promise, minus 10%.
    ///
    /// A leader has no lease before an entry of its term is committed, or after it has sent TimeoutNow. It also has
    /// none while it is removing itself as a voter, because a single remaining voter can elect itself without asking
    /// other nodes.
    package var leaseEnd: MonotonicInstant? {
        guard self.hasCommittedInTerm, self.leadership?.leaseForfeited == false, self.configuration.isVoter(self.id)
        else { return nil }
        let never = MonotonicInstant(.seconds(-1 << 40))
        let end = self.quorum(own: self.now + self.settings.leaseDuration) { $0?.leaseEnd ?? never }
        return end == never ? nil : end
    }

    /// Returns `true` if a read may be served from a snapshot of this node's state.
    ///
    /// A leader knows all committed entries, but it may not have applied them yet. Other nodes may already have applied
    /// and served them, so the snapshot must contain them.
    ///
    /// - Parameters:
    ///   - now: The current time. Read the clock after opening the snapshot, because the process may have been paused
    ///     until after the end of the lease (rule 28).
    ///   - applied: The index of the last entry in the snapshot.
    package func holdsLease(at now: MonotonicInstant, applied: LogIndex) -> Bool {
        guard let end = self.leaseEnd else { return false }
        return applied >= self.commitIndex && now < end
    }
}
