package import DqliteLog
package import DqliteRaft

/// Decides which entries the log keeps.
extension RaftCore {
    /// Lets the log remove entries that only serve to bring other members up to date faster, because the disk is full.
    /// Otherwise, a node whose own data has filled the disk could never write again, not even to delete rows.
    mutating func truncateBecauseFull() {
        self.mayTruncate = true
        self.isDiskFull = true
    }

    func retention(now: MonotonicInstant) -> LogRetention {
        var retention = LogRetention(checkpoints: self.released)
        for peer in self.raft.peers {
            // A member that needs a Raft snapshot cannot use the old entries. The transfer of the snapshot keeps those
            // that it needs afterwards.
            if peer.needsSnapshot, !self.throttle.isCatchingUp(peer.id, now: now) { continue }
            // A member with a full disk may never catch up, and must not fill this node's disk too.
            if peer.isFull, self.shortages.log.exists || self.filesAreFull { continue }
            if let lastContact = self.lastContact[peer.id], now - lastContact < self.settings.memberTimeout {
                retention.holders[.follower(peer.id)] = peer.match
            }
        }
        if self.raft.configuration.servers.count > 1, !self.isDiskFull {
            let last = self.raft.lastIndex.rawValue
            retention.holders[.follower(self.raft.id)] = LogIndex(last - min(last, self.settings.trailingEntries))
        }
        for (stream, start) in self.streams { retention.holders[.snapshot(stream)] = start }
        if !self.isDiskFull { retention.exempt = self.holdersThatCatchUp(now: now) }
        return retention
    }

    /// Returns the members and snapshot transfers that make progress, and for which the log may therefore exceed its
    /// maximum size. A member that receives entries must catch up within the member timeout.
    private func holdersThatCatchUp(now: MonotonicInstant) -> Set<LogRetention.Holder> {
        let peers = self.raft.peers.filter { peer in
            self.lastContact[peer.id].map { now - $0 < self.settings.electionTimeout * 2 } ?? false
        }
        let isSending = !self.streams.isEmpty && peers.contains(where: \.needsSnapshot)
        guard isSending || now - (self.throttle.since ?? now) < self.settings.memberTimeout else { return [] }
        let members = peers.filter { self.throttle.isCatchingUp($0.id, now: now) }
        return Set(members.map { .follower($0.id) } + (isSending ? self.streams.keys.map { .snapshot($0) } : []))
    }

    /// Records that the log has removed entries.
    package mutating func truncated(_ truncation: LogTruncation, now: MonotonicInstant) {
        if self.shortages.freesLog { self.actions.checkpointsThrough = truncation.endOfOldSegments }
        let retention = self.retention(now: now)
        let isBehind = retention.exempt.contains { retention.holders[$0] ?? self.released < self.released }
        if self.throttle.truncated(truncation, isBehind: isBehind, now: now) {
            self.actions.notices.append(.writesSlowed)
        }
        let dropped = truncation.dropped.filter { $0 != .follower(self.raft.id) }
        // A member that has just failed holds entries until the member timeout, so each truncation drops it again.
        guard exchange(&self.droppedHolders, with: dropped) != dropped, !dropped.isEmpty else { return }
        for case .snapshot(let number) in dropped {
            // The log no longer has the entries that follow the snapshot.
            self.streams[number] = nil
            self.actions.droppedStreams.append(number)
        }
        self.actions.notices.append(.logLimitReached(dropped: dropped, size: truncation.size))
    }
}
