/// Elections (paper 5.2 and 5.4.1; pre-vote: thesis 9.6; transfers: thesis 3.10).
extension Raft {
    /// The reason for an election.
    enum Campaign {
        /// This node asks whether it could win an election, without changing its term.
        case preVote
        case election
        /// The leader has requested the election.
        case transfer
    }

    /// Whether a vote could break the lease of a leader (rule 28).
    ///
    /// This is the case if this node is the leader, if it has started or heard from a leader within the minimum
    /// election timeout, or if a promise that it may have made to a leader before it restarted is still valid. The
    /// result can be `true` for up to one tick too long, because the exact time of a contact is not recorded. A node
    /// that suspects its leader only keeps its promises.
    var protectsLeader: Bool {
        if self.role == .leader || self.now < self.promisedUntil { return true }
        #if PlantedDefects
            if self.suspicion != nil, self.defects.contains(.suspicionEndsPromise) { return false }
        #endif
        if self.suspicion != nil { return self.promise.holds(at: self.now) }
        guard let contact = self.contactSince else { return true }
        return self.now - contact < self.settings.electionTimeout
    }

    /// Whether this node would serve no clients as the leader, or not for all databases.
    var cannotServe: Bool { self.isDamaged || self.capacity.cannotApply }

    mutating func electionTimedOut() {
        self.resetElectionTimer()
        guard self.isOnlyVoter ? self.mayElectItself : !self.protectsLeader else { return }
        // Such a node must still lead if the healthy voters lack some of its entries.
        let leftToOthers: Int = self.cannotServe ? Self.electionsLeftToOthers : self.isBehind ? 1 : 0
        if !self.isOnlyVoter, self.skippedElections < leftToOthers {
            self.skippedElections += 1
            return self.becomeFollower(term: self.term, leader: nil)
        }
        self.campaign(.preVote)
    }

    /// Whether this node is a voter in at least one configuration that may be in use. The cluster may need a node to
    /// commit its own removal (thesis 4.2.2).
    var mayBeVoter: Bool { self.membership.elements.contains { $0.configuration.isVoter(self.id, in: self.directory) } }

    /// Whether this node may become a candidate.
    ///
    /// Its storage must work, its whole log must be durable, it must not be installing a snapshot, and rule 47 must
    /// allow it.
    var mayCampaign: Bool {
        self.mayBeVoter && self.log.durableIndex == self.log.lastIndex && self.installing == nil
            && !self.storageHasFailed && !self.isWaiting && self.term.rawValue < Self.maximum
            && self.maySupport(index: self.log.lastIndex, term: self.log.lastTerm)
    }

    mutating func campaign(_ campaign: Campaign) {
        guard self.role != .leader, self.mayCampaign else { return }
        self.becomeFollower(term: self.term, leader: nil)
        if campaign == .preVote, !self.isOnlyVoter {
            self.role = .preCandidate
        } else {
            self.role = .candidate
            self.disruptsLeader = campaign == .transfer
            self.hardState = HardState(term: Term(self.term.rawValue + 1), vote: self.id)
            self.held.removeAll()
            // The candidate's own vote counts once it is durable.
            #if PlantedDefects
                if self.defects.contains(.votesBeforeDurable) { self.countVote(of: self.id, granted: true) }
            #endif
        }
        for voter in self.configuration.voters where voter != self.id { self.requestVote(of: voter) }
        if self.role == .preCandidate { self.countVote(of: self.id, granted: true) }
    }

    private mutating func requestVote(of voter: NodeID) {
        let preVote = self.role == .preCandidate
        var request = RequestVote(
            term: preVote ? Term(self.term.rawValue + 1) : self.term, candidate: self.id,
            lastLogIndex: self.log.lastIndex, lastLogTerm: self.log.lastTerm, disruptLeader: self.disruptsLeader,
            preVote: preVote)
        request.directory = self.directory
        if preVote {
            self.send(.requestVote(request), to: voter)
        } else {
            self.sendWhenDurable(.requestVote(request), to: voter)
        }
    }

    /// Responds to a candidate (figure 2, RequestVote RPC).
    ///
    /// Neither the candidate nor this node has to be a voter in this node's configuration, because the candidate may
    /// have a newer one (thesis 4.1).
    mutating func received(_ request: RequestVote, from sender: NodeID) {
        guard request.candidate == sender, request.lastLogIndex.rawValue <= Self.maximum, !self.storageHasFailed,
            request.lastLogTerm < request.term
        else { return }
        if request.report.isVoter { self.wasAskedByVoter = true }
        self.answerUnknownVoter(request)
        self.askForRestoredVoter(request)
        func response(_ granted: Bool, term: Term) -> Message {
            .requestVoteResult(
                RequestVoteResult(term: term, granted: granted, preVote: request.preVote, directory: self.directory))
        }
        if request.term < self.term {
            return self.sendWhenDurable(response(false, term: self.term), to: sender)
        }
        if self.isWaiting || (self.protectsLeader && !request.disruptLeader) {
            let term = request.preVote ? request.term : self.term
            return self.sendWhenDurable(response(false, term: term), to: sender)
        }
        let isUpToDate =
            self.log.isUpToDate(index: request.lastLogIndex, term: request.lastLogTerm)
            && self.maySupport(index: request.lastLogIndex, term: request.lastLogTerm)
        if request.preVote {
            if isUpToDate { self.postponeCampaign() }
            // A pre-vote neither depends on the vote that this node has cast, nor changes its term.
            return self.sendWhenDurable(response(isUpToDate, term: request.term), to: sender)
        }
        if request.term > self.term { self.becomeFollower(term: request.term, leader: nil) }
        let mayVote = self.hardState.vote == nil || self.hardState.vote == sender
        let granted = isUpToDate && mayVote && self.leader == nil && self.role == .follower
        if granted {
            self.hardState.vote = sender
            self.electionElapsed = 0
            self.suspicion?.campaign = nil
        }
        self.sendWhenDurable(response(granted, term: self.term), to: sender)
    }

    /// Processes a vote. A rejection with a newer term makes this node a follower in that term. Other votes count only
    /// if they belong to the current phase and term, and come from a voter whose data directory is the one in the
    /// configuration.
    mutating func received(_ result: RequestVoteResult, from sender: NodeID) {
        guard let server = self.configuration[sender] else { return }
        let requestedTerm = result.preVote ? Term(self.term.rawValue + 1) : self.term
        if result.term > requestedTerm {
            if !result.granted { self.becomeFollower(term: result.term, leader: nil) }
            return
        }
        guard result.term == requestedTerm, self.role == (result.preVote ? .preCandidate : .candidate),
            server.accepts(result.directory)
        else { return }
        self.countVote(of: sender, granted: result.granted)
    }

    /// Counts a vote. A majority of granted votes wins the election (figure 2, Candidates), and a majority of
    /// rejections ends it.
    mutating func countVote(of voter: NodeID, granted: Bool) {
        let voters = self.configuration.voters
        guard voters.contains(voter), !self.votes.contains(where: { $0.voter == voter }) else { return }
        self.votes.append((voter, granted))
        let count = self.votes.count { $0.granted }
        if Quorum.isMajority(count, of: voters.count) {
            if self.role == .preCandidate { self.campaign(.election) } else { self.becomeLeader() }
        } else if Quorum.isMajority(self.votes.count - count, of: voters.count) {
            self.becomeFollower(term: self.term, leader: nil)
        }
    }

    /// Starts an election because the leader has requested it (thesis 3.10). The request is valid only if this node has
    /// the leader's complete log, and could serve clients.
    mutating func received(_ request: TimeoutNow, from sender: NodeID) {
        guard request.term == self.term, sender == self.leader, self.role == .follower, !self.cannotServe,
            request.lastLogIndex == self.log.lastIndex, request.lastLogTerm == self.log.lastTerm
        else { return }
        self.campaign(.transfer)
    }
}
