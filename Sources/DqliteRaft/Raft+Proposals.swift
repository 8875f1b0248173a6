/// Proposals and leadership transfers.
extension Raft {
    /// Proposes a command.
    ///
    /// - Parameters:
    ///   - data: The data of the new entry.
    ///   - term: The term for which the command was created (rule 4).
    /// - Returns: The index of the new entry. It is not committed yet.
    /// - Throws: An error if the command was not proposed.
    package mutating func propose(_ data: [UInt8], term: Term) throws(RaftError) -> LogIndex {
        try self.propose(data, demand: SpaceDemand(), term: term)
    }

    /// Proposes a command, whose demand counts for later ones until it is committed.
    package mutating func propose(_ data: [UInt8], demand: SpaceDemand, term: Term) throws(RaftError) -> LogIndex {
        self.checkInvariants()
        defer { self.checkInvariants() }
        try self.requireLeadership(term: term)
        // The command may have a newer format than the stored version, so it must follow the raise (rule 43).
        if self.configuration.version < .minimum { throw .noCommitInTerm }
        guard data.count <= self.settings.maximumEntrySize else {
            throw .entryTooLarge(limit: self.settings.maximumEntrySize)
        }
        let limit = self.settings.maximumUncommittedSize
        let size = self.leadership?.uncommittedSize ?? 0
        guard size == 0 || data.count <= limit - size else {
            throw .queueFull(limit: limit)
        }
        return self.appendOwn(kind: .command, data: data, demand: demand.entry)
    }

    /// Returns the leader's state, or throws an error if this node cannot accept a proposal.
    ///
    /// - Parameter term: The required term, or `nil` for any.
    @discardableResult
    func requireLeadership(term: Term? = nil) throws(RaftError) -> Leadership {
        if self.storageHasFailed { throw .storageFailed }
        guard let leadership = self.leadership else { throw .notLeader(leader: self.leader) }
        guard term ?? self.term == self.term else { throw .staleTerm(current: self.term) }
        guard self.log.lastIndex.rawValue < Self.maximum else { throw .queueFull(limit: Int.max) }
        if let transfer = leadership.transfer { throw .transferring(to: transfer.target) }
        return leadership
    }

    // MARK: Leadership transfer (thesis 3.10)

    /// Transfers leadership to another voter, whose data must not be damaged or lost, and which must apply its entries.
    ///
    /// During the transfer, this node rejects proposals. Once the target has the complete log, this node asks it to
    /// start an election. If the target is not elected within an election timeout, this node accepts proposals again.
    ///
    /// - Parameters:
    ///   - target: The new leader, or `nil` to choose the voter with the longest matching log, preferably among those
    ///     that have responded recently, and are not stopping.
    ///   - preferred: The voters to choose first, if they keep up.
    package mutating func transferLeadership(to target: NodeID?, preferring preferred: Set<NodeID> = [])
        throws(RaftError)
    {
        self.checkInvariants()
        defer { self.checkInvariants() }
        let leadership = try self.requireLeadership()
        let voters = leadership.peers.filter { self.configuration.isVoter($0.id) && $0.mayLead }
        func rank(_ peer: Progress) -> (Int, Int, LogIndex) {
            let isPresent: Bool = peer.recentlyActive && self.absences[peer.id] == nil
            return (isPresent ? 1 : 0, preferred.contains(peer.id) && self.keepsUp(peer) ? 1 : 0, peer.match)
        }
        let best = voters.max { rank($0) < rank($1) }
        guard let chosen = target ?? best?.id, voters.contains(where: { $0.id == chosen }) else {
            throw .invalidTransferTarget(target)
        }
        let transfer = Transfer(target: chosen, ticksLeft: self.settings.electionTicks)
        self.leadership?.transfer = transfer
        self.continueTransfer()
    }

    /// The target of the current leadership transfer, or `nil` if there is none.
    package var transferTarget: NodeID? { self.leadership?.transfer?.target }

    /// Whether this leader has asked the target of its transfer to start an election.
    package var hasSentTimeoutNow: Bool { self.leadership?.transfer?.timeoutNowSent ?? false }

    mutating func continueTransfer() {
        guard let leadership = self.leadership, let transfer = leadership.transfer, !transfer.timeoutNowSent,
            let position = leadership.position(of: transfer.target),
            leadership.peers[position].match == self.log.lastIndex, leadership.peers[position].mayLead
        else { return }
        self.leadership?.transfer?.timeoutNowSent = true
        self.leadership?.leaseForfeited = true
        #if PlantedDefects
            if self.defects.contains(.leaseAfterTimeoutNow) { self.leadership?.leaseForfeited = false }
        #endif
        let request = TimeoutNow(
            term: self.term, lastLogIndex: self.log.lastIndex, lastLogTerm: self.log.lastTerm)
        self.send(.timeoutNow(request), to: transfer.target)
    }

    mutating func tickTransfer() {
        guard let transfer = self.leadership?.transfer else { return }
        if transfer.ticksLeft <= 1 {
            self.leadership?.transfer = nil
        } else {
            self.leadership?.transfer?.ticksLeft -= 1
        }
    }
}
