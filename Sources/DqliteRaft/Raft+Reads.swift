/// Linearizable reads without a log entry (thesis 6.4).
extension Raft {
    /// Requests a read index. A read is linearizable if all entries up to this index are applied.
    ///
    /// `Ready` contains the index once a majority has confirmed that this node is still the leader. All waiting reads
    /// share a heartbeat round.
    ///
    /// - Parameter context: A value that identifies the read in ``ReadState``.
    package mutating func readIndex(_ context: UInt64) throws(RaftError) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        if self.storageHasFailed { throw .storageFailed }
        guard let count = self.leadership?.reads.count else { throw .notLeader(leader: self.leader) }
        guard count < self.settings.maximumWaitingReads else {
            throw .queueFull(limit: self.settings.maximumWaitingReads)
        }
        self.leadership?.reads.add(context)
    }

    /// Announces each commit to a peer immediately for the next two seconds, because clients read from that peer.
    package mutating func noteReaders(of peer: NodeID) {
        guard let position = self.leadership?.position(of: peer) else { return }
        let end = self.now + .seconds(2)
        self.leadership?.peers[position].hasReadersUntil = end
    }

    /// Starts a heartbeat round if reads are waiting. Until an entry of its term is committed, the leader does not know
    /// the commit index, so reads must wait (thesis 6.4, step 1).
    ///
    /// The round does not postpone the next regular heartbeat, because it may go to only some of the peers.
    mutating func beginReadRound() {
        // This is set after each tick. Asking all peers then replaces a voter that has failed or become slow.
        if self.leadership?.announcesCommit == true { self.leadership?.reads.quickest = [] }
        guard self.leadership?.reads.needsRound == true, self.hasCommittedInTerm else { return }
        let (now, settings) = (self.now, self.settings)
        self.leadership?.beginRound(now: now, settings: settings)
        self.startWaitingReads()
    }

    mutating func startWaitingReads() {
        guard let round = self.leadership?.round else { return }
        if self.leadership?.reads.needsRound == true, self.hasCommittedInTerm {
            self.leadership?.reads.start(round: round, index: self.commitIndex)
        }
        // A configuration change can remove the voters for which a pending read waits.
        self.confirmReads()
    }

    mutating func confirmReads() {
        guard self.leadership?.reads.inFlight.isEmpty == false,
            let round = self.quorum(own: UInt64.max, { $0?.roundAcknowledged ?? 0 }),
            let confirmed = self.leadership?.reads.confirmed(through: round), !confirmed.isEmpty
        else { return }
        self.readStates += confirmed
        let quickest: [NodeID]? = self.leadership?.peers.compactMap { peer in
            peer.roundAcknowledged >= round && self.configuration.isVoter(peer.id) ? peer.id : nil
        }
        self.leadership?.reads.quickest = quickest ?? []
    }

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
