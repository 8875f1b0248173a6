/// Replication to peers (figure 2, Leaders; pipelining: thesis 10.2.1).
extension Raft {
    /// Creates the messages that are due for all peers.
    mutating func sendAppends() {
        guard var leadership = self.leadership else { return }
        // Move the value out of `self` while it changes, so that its arrays are not copied.
        self.leadership = nil
        for position in leadership.peers.indices {
            let isAsked: Bool = leadership.reads.asks(leadership.peers[position].id)
            self.sendAppends(
                to: &leadership.peers[position], round: leadership.round, isAsked: isAsked,
                announcesCommit: leadership.announcesCommit)
        }
        leadership.announcesCommit = false
        self.leadership = leadership
    }

    private mutating func sendAppends(to peer: inout Progress, round: UInt64, isAsked: Bool, announcesCommit: Bool) {
        if peer.lostInRound != nil { return }
        if peer.state == .replicate {
            while peer.next <= self.log.lastIndex, !peer.inflights.isFull(self.settings) {
                let isFromDisk = self.needsDisk(peer)
                guard !isFromDisk || self.maySendFromDisk(peer), self.sendEntries(to: &peer, round: round) else {
                    break
                }
                // A peer that has received nothing would be due again at once, and keep the driver busy.
                if isFromDisk { peer.isPaced = self.settings.pacesCatchUp }
            }
        } else if peer.state == .probe, !peer.probeSent, self.sendEntries(to: &peer, round: round) {
            peer.probeSent = true
        }
        // Messages with entries also contain the commit index. If there are no entries to send, send the commit index
        // in a separate message. Unless the peer has readers, wait for the next tick.
        let isDue = announcesCommit || peer.hasReadersUntil.map { self.now < $0 } == true
        let hasNewCommit = isDue && peer.state == .replicate && peer.commitSent < self.commitIndex
        if (isAsked && peer.roundSent < round) || hasNewCommit { self.sendHeartbeat(to: &peer, round: round) }
    }

    /// Returns `true` if the next entries for a peer are no longer in memory.
    func needsDisk(_ peer: Progress) -> Bool { peer.next < self.log.firstInMemory }

    /// Returns `true` if the leader may now read entries from the disk and send them to a peer.
    func maySendFromDisk(_ peer: Progress) -> Bool {
        switch peer.state {
        case .replicate: !self.settings.pacesCatchUp || (!peer.isPaced && peer.inflights.count == 0)
        case .probe: !peer.probeSent
        case .snapshot: false
        }
    }

    private func waitsToCatchUp(_ peer: Progress) -> Bool {
        peer.state == .replicate && peer.isPaced && peer.inflights.count == 0 && self.needsDisk(peer)
    }

    /// Whether a peer has acknowledged all entries that the leader has sent it, and needs more from the leader's disk.
    /// See ``RaftSettings/pacesCatchUp``.
    package var waitsToCatchUp: Bool { self.leadership?.peers.contains { self.waitsToCatchUp($0) } ?? false }

    /// Allows the leader to read more entries from the disk and send them to peers.
    ///
    /// - Parameter factor: The factor by which to multiply ``RaftSettings/maximumCatchUpSize`` for the next messages.
    package mutating func continueCatchUp(factor: Int = 1) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.catchUpSent = 0
        self.catchUpFactor = factor
        for position in self.leadership?.peers.indices ?? 0..<0 { self.leadership?.peers[position].isPaced = false }
    }

    private var catchUpMessageSize: Int { self.settings.maximumCatchUpSize * self.catchUpFactor }

    /// Sends the next entries, or an empty probe.
    ///
    /// - Returns: `false` if nothing was sent.
    private mutating func sendEntries(to peer: inout Progress, round: UInt64) -> Bool {
        guard peer.next >= self.log.firstIndex, let term = self.log.term(at: peer.next.previous) else {
            self.requestSnapshot(&peer)
            return false
        }
        let entries = self.log.entries(
            from: peer.next, through: self.log.lastIndex,
            maximumSize: self.needsDisk(peer) ? self.catchUpMessageSize : self.settings.maximumMessageSize)
        if self.needsDisk(peer) { self.catchUpSent += entries.reduce(0) { $0 + $1.size } }
        if entries.isEmpty, peer.state == .replicate { return false }
        self.sendAppend(entries, to: &peer, previousIndex: peer.next.previous, previousTerm: term, round: round)
        if peer.state == .replicate, let last = entries.last {
            peer.inflights.add(through: last.index, size: entries.reduce(0) { $0 + $1.size })
            peer.next = last.index.next
        }
        return true
    }

    /// Sends a message without entries.
    ///
    /// If the log no longer has the entry before the peer's next one, the message refers to the last entry of the log
    /// instead. The lagging peer rejects the message, which shows that the peer is active.
    private mutating func sendHeartbeat(to peer: inout Progress, round: UInt64) {
        if peer.state != .snapshot, let term = self.log.term(at: peer.next.previous) {
            self.sendAppend([], to: &peer, previousIndex: peer.next.previous, previousTerm: term, round: round)
        } else {
            // The log no longer has the entries of the pending probe, so do not wait for the response.
            peer.probeSent = false
            self.sendAppend(
                [], to: &peer, previousIndex: self.log.lastIndex, previousTerm: self.log.lastTerm, round: round)
        }
    }

    private mutating func sendAppend(
        _ entries: [Entry], to peer: inout Progress, previousIndex: LogIndex, previousTerm: Term, round: UInt64
    ) {
        if peer.state != .probe {
            peer.previousChecksum = nil
        } else if peer.previousChecksum?.index != previousIndex {
            peer.previousChecksum = (previousIndex, self.log.checksum(at: previousIndex))
        }
        var request = AppendEntries(
            term: self.term, previousIndex: previousIndex, previousTerm: previousTerm, leaderCommit: self.commitIndex,
            entries: entries, round: round, previousChecksum: peer.previousChecksum?.value ?? 0)
        request.promise = self.promise(neededFrom: peer)
        self.send(.appendEntries(request), to: peer.id)
        peer.roundSent = round
        peer.commitSent = self.commitIndex
    }

    /// Requests a snapshot for a peer that needs entries which the log no longer has. An inactive peer receives only
    /// heartbeats until it responds.
    private mutating func requestSnapshot(_ peer: inout Progress) {
        guard peer.recentlyActive, peer.state != .snapshot, peer.becomeSnapshot() else { return }
        self.snapshotsNeeded.append(peer.id)
    }

    /// Reports the outcome of sending a snapshot that `Ready` requested.
    ///
    /// If the peer does not catch up, the leader requests another snapshot after some time.
    package mutating func reportSnapshot(to peer: NodeID, succeeded: Bool) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard let position = self.leadership?.position(of: peer) else { return }
        let ticks = max(1, self.settings.electionTicks)
        self.leadership?.peers[position].endSnapshot(succeeded: succeeded, electionTicks: ticks)
    }

    mutating func tickSnapshots() {
        #if PlantedDefects
            if self.defects.contains(.trustsSnapshots) { return }
        #endif
        for position in self.leadership?.peers.indices ?? 0..<0 { self.leadership?.peers[position].tickSnapshot() }
    }

    /// The status of the leader's peers, sorted by ID. It is empty if this node is not the leader.
    package var peers: [PeerStatus] {
        self.leadership?.peers.map {
            PeerStatus(
                id: $0.id, match: $0.match, isRecentlyActive: $0.recentlyActive, needsSnapshot: $0.state == .snapshot,
                isHealthy: $0.isHealthy, acknowledged: $0.acknowledgedRoundStart,
                stored: self.lastStored(by: $0), isFull: $0.capacity.isFull,
                isReceiving: $0.capacity.isReceiving || $0.awaitsSnapshot)
        } ?? []
    }

    /// A sighting from an earlier leader counts, unless the peer has lost that state.
    private func lastStored(by peer: Progress) -> LogIndex {
        guard peer.isHealthy, let sighting = self.sightings.first(where: { $0.node == peer.id }),
            sighting.directory == peer.directory, peer.pulse ?? sighting.pulse >= sighting.pulse
        else { return peer.match }
        return max(peer.match, sighting.index)
    }
}

/// The status of a peer, as the leader knows it.
package struct PeerStatus: Hashable, Sendable {
    package var id: NodeID
    /// The index of the last entry that is durable on the peer and matches the leader's log.
    package var match: LogIndex
    /// Whether the peer has responded since the last quorum check.
    package var isRecentlyActive: Bool
    /// Whether the peer needs entries that the leader's log no longer has.
    package var needsSnapshot: Bool
    /// Whether the peer has neither damaged nor lost data.
    package var isHealthy: Bool
    /// The start of the newest heartbeat round to which the peer has responded within a lease.
    package var acknowledged: MonotonicInstant?
    /// The index of the last entry that the peer is known to have stored, even under an earlier leader.
    package var stored: LogIndex
    /// Whether the peer's log has no space for another entry.
    package var isFull = false
    /// Whether the peer waits for the rest of a message with entries, or of a snapshot.
    package var isReceiving = false
}
