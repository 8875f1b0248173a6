internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// A part of a commit group that the replicator has not accepted yet.
struct HeldPart {
    var group: CommitGroup
    var part: Part
    /// The encoded part, if it was rejected before.
    var command: [UInt8]?
}

/// The committed parts of a group, which have no effect yet.
struct CommittedParts {
    /// The index of the first one that this node has seen.
    var first: LogIndex
    var group: CommitGroup
    /// Whether this node has cut the group, which then has the pages of all parts.
    var isOwn = false
    /// The index of the newest part that was added to the group.
    var last = LogIndex.zero
}

/// Replicates large groups in several entries (rule 50).
extension Database {
    // MARK: The leader

    func firstPart(of group: CommitGroup) -> HeldPart {
        let size = self.parts.configuration.partPages
        return HeldPart(group: group, part: Part(count: max(1, (group.pageCount + size - 1) / size)))
    }

    /// Records that a part of this node's own group is committed, but not the last one. This node may have lost its
    /// leadership when that arrives.
    func committed(_ part: Part, of group: CommitGroup, at index: LogIndex) {
        self.state.withLock { state in
            state.inFlight -= 1
            state.newestEntry = index
            if part.isFirst { state.parts = CommittedParts(first: index, group: group, isOwn: true) }
            self.parts.needed.note(&state, of: self.name)
        }
        self.dropAbandonedParts()
        self.lane.wake()
        self.report(part, of: group)
    }

    func report(_ part: Part, of group: CommitGroup) {
        let size = group.pageCount * Int(RP_PAGE_SIZE)
        self.parts.events(.progressed(database: self.name, done: size * (part.position + 1) / part.count, total: size))
    }

    /// Frees this node's own group if its last part will never be proposed.
    func dropAbandonedParts() {
        let isAbandoned = self.state.withLock { state in
            guard let parts = state.parts, parts.isOwn, !state.hasOverlay, state.inFlight == 0 else { return false }
            guard parts.group.lastSequence > state.proposedSequence else { return false }
            state.parts = nil
            return true
        }
        if isAbandoned { self.retryRemoval() }
    }

    /// Tells the other nodes to free the parts of an abandoned group. Call this in the lane.
    func proposeDiscard() {
        self.lane.assertIsRunning()
        let term = self.state.withLock { $0.unfinishedTerm == $0.term ? $0.term : nil }
        if let term, let command = FramesCommand.bytes(of: Part(count: 2), of: nil, in: self.name) {
            do throws(ProposalRejection) {
                try self.parts.replicator.propose(command, demand: SpaceDemand(), term: term) { _ in }
            } catch .queueFull, .noSpace {
                return self.wakeLane(at: self.parts.clock.now + .milliseconds(100))
            } catch {
                // Nothing more is needed, because the first entry of the next leader's term discards the parts.
            }
        }
        self.state.withLock { $0.unfinishedTerm = nil }
    }

    // MARK: Entries from the log

    /// Frees the parts of a group that will never be finished.
    func discardParts() {
        if self.state.withLock({ $0.parts.take() }) != nil { self.retryRemoval() }
    }

    /// Keeps the pages of a part, and applies the group if it is complete.
    ///
    /// The log or a Raft snapshot can begin after the first part if the file already contains the group. Applying the
    /// other parts again is harmless.
    ///
    /// - Returns: The reason why the part has to be passed again, or `nil` if it is done.
    func collect(_ pages: [rp_page_image], _ part: Part, at index: LogIndex) throws(EngineError) -> Obstacle? {
        let parts = self.state.withLock { state in
            state.parts = state.parts ?? self.pager.beginGroup().map { CommittedParts(first: index, group: $0) }
            self.parts.needed.note(&state, of: self.name)
            return state.parts
        }
        guard let parts else { return try self.obstacle(ResultCode(SQLITE_NOMEM), at: index) }
        if !parts.isOwn, parts.last < index {
            if let obstacle = try self.add(pages, of: part, to: parts.group, at: index) { return obstacle }
            self.state.withLock { $0.parts?.last = index }
        }
        guard part.isLast else { return nil }
        let code = self.pager.apply(parts.group, at: index.rawValue)
        return code.value == SQLITE_OK ? nil : try self.obstacle(code, at: index)
    }

    /// Copies pages into a group. If the disk is full, uses memory up to its limit.
    private func add(_ pages: [rp_page_image], of part: Part, to group: CommitGroup, at index: LogIndex)
        throws(EngineError)
        -> Obstacle?
    {
        var code: ResultCode
        do throws(SpaceLedger.Shortage) {
            let space = try self.parts.space.reserveSpill(of: part, pages: pages.count, at: index)
            code = group.add(pages, maySpill: true)
            space?.use(.max)
        } catch {
            code = ResultCode(SQLITE_FULL)
        }
        if code.value == SQLITE_FULL {
            self.parts.replicator.reclaimSpace()
            guard self.pager.statistics.memory < self.parts.configuration.hardMemoryLimit else {
                let text = "the disk has no space for the pages of a large transaction on \(self.path)"
                return Obstacle(error: EngineError(code: FailureCode.full, message: text), database: self)
            }
            code = group.add(pages, maySpill: false)
        }
        return code.value == SQLITE_OK ? nil : try self.obstacle(code, at: index)
    }
}
