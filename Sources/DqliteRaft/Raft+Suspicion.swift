/// The state of a follower whose leader refuses connections, probably because its process has ended.
struct Suspicion: Sendable {
    /// The time of the next pre-vote, or `nil` if only the election timer starts one.
    var campaign: MonotonicInstant?
    /// The shortest time between two pre-votes, which doubles with each.
    var pause: Duration
}

/// Elections that do not wait for the election timeout (rule 64).
///
/// A refused connection proves nothing, because the leader may still serve reads from its lease. It only lets a
/// follower act as soon as its *promise* has ended: the time for which it has told the leader that it will vote for no
/// other node, and on which the lease relies.
extension Raft {
    /// The time at which ``campaignIfDue()`` has something to do.
    package var nextCampaign: MonotonicInstant? { self.suspicion?.campaign }

    /// Sets the time between two ticks. Read the clock after the arrival of all messages that Raft has received.
    package mutating func advance(to now: MonotonicInstant) {
        self.now = max(self.now, now)
        self.promise.advance(to: self.now)
    }

    /// Records that an attempt to connect to a node has failed. Call ``advance(to:)`` first.
    ///
    /// - Returns: `true` if this node has just begun to suspect its leader.
    package mutating func cannotReach(_ node: NodeID) -> Bool {
        if self.configuration[node] != nil { self.absences[node] = .unreachable }
        guard node == self.leader, self.role == .follower, self.suspicion == nil else { return false }
        // The voters campaign one after another, in the order of their IDs, so that they rarely split their votes.
        let step = self.settings.tickInterval / 4
        let rank = self.configuration.voters.count { $0 != node && $0 < self.id }
        var start = max(self.now, self.promise.end, self.promisedUntil)
        #if PlantedDefects
            if self.defects.contains(.suspicionEndsPromise) { start = self.now }
        #endif
        // A node with many unapplied entries lets the others go first. Their promises can end a heartbeat later than
        // its own, so it waits that long.
        if self.isBehind { start = start + self.settings.tickInterval * self.settings.heartbeatTicks }
        self.suspicion = Suspicion(campaign: self.cannotServe ? nil : start + step * rank, pause: step * 2)
        return true
    }

    /// Begins a pre-vote if this node suspects its leader, and the time of its campaign has come.
    ///
    /// The others reject it while their own promises last, so it is repeated, with pauses up to the election timeout.
    package mutating func campaignIfDue() {
        guard let due = self.nextCampaign, self.now >= due else { return }
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.postponeCampaign()
        // A slow disk can delay the votes, and another pre-vote would discard them.
        let mayWin = self.role == .candidate && self.votes.allSatisfy(\.granted)
        if !mayWin, !self.protectsLeader { self.campaign(.preVote) }
    }

    mutating func postponeCampaign() {
        guard let due = self.nextCampaign, let pause = self.suspicion?.pause else { return }
        let next = max(due, self.now + pause + pause * self.random(through: 100) / 100)
        self.suspicion = Suspicion(campaign: pause < self.settings.electionTimeout ? next : nil, pause: pause * 2)
    }

    /// Returns the promise that this leader needs from a peer, or zero for the peer's election timeout.
    func promise(neededFrom peer: Progress) -> Duration {
        guard self.settings.shortensPromises else { return .zero }
        guard let gap = peer.leaseGap else { return .zero }
        let heartbeat = self.settings.tickInterval * self.settings.heartbeatTicks
        // A lease lasts for 90% of the promise. Messages contain whole microseconds.
        // A round for reads asks only for the time until the next heartbeat, so that it does not delay a failover.
        let rest: Duration = heartbeat - (self.now - (self.lastHeartbeat ?? self.now))
        return .microseconds(max(gap, rest).wholeMicroseconds * 10 / 9 + heartbeat.wholeMicroseconds / 4)
    }
}
