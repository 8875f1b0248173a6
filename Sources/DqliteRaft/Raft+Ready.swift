/// The output of Raft, and the completion of its actions.
extension Raft {
    /// Returns the actions to perform now. Each action is returned only once. ``Ready`` describes their order.
    package mutating func ready() -> Ready {
        defer { self.requireInvariants() }
        var ready = Ready()
        self.beginReadRound()
        self.sendAppends()
        self.acknowledge()
        ready.write = self.takeWrite()
        ready.witnessState = self.takeWitnessState()
        ready.committedEntries = self.takeCommitted()
        self.addReports()
        self.addCapacity()
        ready.messages = self.outbox
        ready.readStates = self.readStates
        ready.snapshotsNeeded = self.snapshotsNeeded
        ready.snapshot = self.offeredSnapshot
        ready.failedPromotion = self.failedPromotion
        ready.conflict = self.conflict
        self.outbox.removeAll(keepingCapacity: true)
        self.readStates = []
        self.snapshotsNeeded = []
        self.offeredSnapshot = nil
        self.failedPromotion = nil
        self.conflict = nil
        if self.softState != self.reportedSoftState {
            self.reportedSoftState = self.softState
            ready.softState = self.softState
        }
        return ready
    }

    /// Whether ``ready()`` can run without reading entries from the disk.
    package var isUpToDateInMemory: Bool {
        guard self.applying.delivered.next >= self.log.firstInMemory else { return false }
        return self.leadership?.peers.allSatisfy { peer in
            // A probe also contains the checksum of the previous entry.
            let first = peer.state == .probe ? peer.next.previous : peer.next
            return first >= self.log.firstInMemory || !self.maySendFromDisk(peer)
        } ?? true
    }

    /// Returns `true` if a message is expected to need neither a read from the disk nor a truncation of the log.
    ///
    /// This covers the frequent messages: heartbeats, entries that follow the last one, and acknowledgments from
    /// members that keep up.
    package func isPlain(_ message: Message, from sender: NodeID) -> Bool {
        guard message.term == self.term, self.leader != nil, self.isUpToDateInMemory else { return false }
        switch message {
        case .appendEntries(let append):
            return append.previousChecksum == 0 && (append.entries.isEmpty || append.previousIndex == self.lastIndex)
        case .appendEntriesResult(let result):
            return result.rejected == .zero
                && self.leadership?.peers.first { $0.id == sender }?.state == .replicate
        default: return false
        }
    }

    private mutating func acknowledge() {
        guard self.role == .follower, let leader = self.leader, self.hardStateIsDurable,
            let index = self.acknowledgment.take(durable: self.log.durableIndex)
        else { return }
        let result = AppendEntriesResult(
            term: self.term, lastLogIndex: index, round: self.acknowledgment.round,
            promise: self.promise.duration, directory: self.directory)
        self.send(.appendEntriesResult(result), to: leader)
    }

    private mutating func takeWrite() -> StorageWrite? {
        let hardStateChanged = self.hardState != self.writes.hardState
        guard hardStateChanged || self.log.hasUnwritten, !self.storageHasFailed else { return nil }
        self.writes.last += 1
        var write = StorageWrite(number: self.writes.last)
        if hardStateChanged {
            write.hardState = self.hardState
            self.writes.hardState = self.hardState
            self.writes.hardStateNumber = write.number
        }
        if self.log.hasUnwritten {
            (write.truncateFrom, write.entries) = self.log.takeUnwritten(number: write.number)
        }
        return write
    }

    private mutating func takeCommitted() -> [Entry] {
        let available = self.settings.maximumApplyingSize - self.applying.size
        guard self.applying.delivered < self.commitIndex, available > 0 else { return [] }
        let entries = self.log.entries(
            from: self.applying.delivered.next, through: self.commitIndex, maximumSize: available)
        self.applying.deliver(entries)
        return entries
    }

    /// Whether the current term and vote are durable.
    var hardStateIsDurable: Bool {
        self.hardState == self.writes.hardState
            && (self.writes.hardStateNumber <= self.writes.durable || self.writes.saved == self.hardState)
    }

    /// Records that a term and a vote are durable, even if earlier writes are not. Their entries were never
    /// acknowledged, so a node whose disk is full can still vote.
    package mutating func saved(_ hardState: HardState) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.writes.saved = hardState
        self.sendHeld()
    }

    private mutating func sendHeld() {
        guard self.hardStateIsDurable else { return }
        self.outbox += self.held
        self.held.removeAll(keepingCapacity: true)
        if self.role == .candidate, self.hardState.vote == self.id { self.countVote(of: self.id, granted: true) }
    }

    /// Records that all writes up to `number` are durable.
    package mutating func persisted(through number: UInt64) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.writes.durable = max(self.writes.durable, min(number, self.writes.last))
        self.log.persisted(through: self.writes.durable)
        self.log.shrinkCache(to: self.settings.maximumCacheSize)
        self.sendHeld()
        self.advanceCommit()
    }

    /// Records that the state machine has applied all entries up to `index`.
    package mutating func applied(through index: LogIndex) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.applying.applied(through: index)
    }

    /// The index of the last entry that is known to be applied.
    package var appliedIndex: LogIndex { self.applying.applied }

    /// Records that storage has failed. A leader steps down. The node neither votes nor becomes the leader until it
    /// restarts (rules 20 and 32).
    package mutating func storageFailed() {
        self.checkInvariants()
        defer { self.checkInvariants() }
        self.storageHasFailed = true
        self.held.removeAll()
        self.becomeFollower(term: self.term, leader: self.role == .leader ? nil : self.leader)
    }
}
