internal import CReplicaPager
internal import CSQLite
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// A part of a batch that the replicator has not accepted yet.
struct HeldPart {
    var batch: Batch
    var part: Part
    /// The encoded part, if it was rejected before.
    var command: [UInt8]?
}

/// The committed parts of a batch, which have no effect yet.
struct CommittedParts {
    /// The index of the first one that this node has seen.
    var first: LogIndex
    var batch: Batch
    /// Whether this node has cut the batch, which then has the pages of all parts.
    var isOwn = false
}

/// Replicates large batches in several entries (rule 50).
extension Database {
    // MARK: The leader

    func firstPart(of batch: Batch) -> HeldPart {
        let size = self.parts.configuration.partPages
        let isSplit = batch.pageCount > size && self.parts.configuration.usesParts()
        return HeldPart(batch: batch, part: Part(count: isSplit ? (batch.pageCount + size - 1) / size : 1))
    }

    /// Throws an error unless this node and a majority have space for a large batch, both in the log and in the file.
    /// If there were space only in the log, no checkpoint could ever free that again.
    func checkSpace(for batch: Batch) throws(ProposalRejection) {
        let configuration = self.parts.configuration
        guard batch.pageCount > configuration.memoryPages else { return }
        let size = batch.pageCount * Int(RP_PAGE_SIZE)
        let needed = size + max(0, batch.commitSize - self.storedPages) * Int(RP_PAGE_SIZE)
        if let free = configuration.freeSpace(String(self.path.dropLast(self.name.count))), free < needed {
            configuration.lacksSpace()
            throw .noSpace(
                "the transaction needs \((needed + size) >> 20) MiB of disk space, but the leader has only "
                    + "\((free + size) >> 20) MiB")
        }
        // The others have no spill file yet.
        if let shortage = configuration.shortageOnOthers(needed + size) { throw .noSpace(shortage) }
    }

    /// Records that a part of this node's own batch is committed, but not the last one. This node may have lost its
    /// leadership when that arrives.
    func committed(_ part: Part, of batch: Batch, at index: LogIndex) {
        self.state.withLock { state in
            state.inFlight -= 1
            state.newestEntry = index
            if part.isFirst { state.parts = CommittedParts(first: index, batch: batch, isOwn: true) }
        }
        self.dropAbandonedParts()
        self.lane.wake()
        self.report(part, of: batch)
    }

    func report(_ part: Part, of batch: Batch) {
        let size = batch.pageCount * Int(RP_PAGE_SIZE)
        self.parts.configuration.progressed(self.name, size * (part.position + 1) / part.count, size)
    }

    /// Frees this node's own batch if its last part will never be proposed.
    func dropAbandonedParts() {
        let isAbandoned = self.state.withLock { state in
            guard let parts = state.parts, parts.isOwn, !state.hasOverlay, state.inFlight == 0 else { return false }
            guard parts.batch.lastSequence > state.proposedSequence else { return false }
            state.parts = nil
            return true
        }
        if isAbandoned { self.retryRemoval() }
    }

    /// Tells the other nodes to free the parts of an abandoned batch. Call this in the lane.
    func proposeDiscard() {
        let term = self.state.withLock { $0.unfinishedTerm == $0.term ? $0.term : nil }
        if let term, let command = FramesCommand.bytes(of: Part(count: 2), of: nil, in: self.name) {
            do throws(ProposalRejection) {
                try self.parts.replicator.propose(command, term: term) { _ in }
            } catch .queueFull, .noSpace {
                return self.wakeLane(at: self.parts.clock.now + .milliseconds(100))
            } catch {
                // The barrier of the next leader discards the parts.
            }
        }
        self.state.withLock { $0.unfinishedTerm = nil }
    }

    // MARK: Entries from the log

    /// Frees the parts of a batch that will never be finished.
    func discardParts() {
        if self.state.withLock({ $0.parts.take() }) != nil { self.retryRemoval() }
    }

    /// Keeps the pages of a part.
    ///
    /// The log or a snapshot can begin after the first part if the file already contains the batch. Applying the other
    /// parts again is harmless.
    ///
    /// - Returns: The batch if it is complete.
    func collect(_ pages: [rp_page_image], _ part: Part, at index: LogIndex) throws(EngineError) -> Batch? {
        if pages.isEmpty { return nil }
        let parts = self.state.withLock { state in
            state.parts = state.parts ?? self.pager.beginBatch().map { CommittedParts(first: index, batch: $0) }
            return state.parts
        }
        guard let parts else { throw self.cannotCollect(index, ResultCode(SQLITE_NOMEM)) }
        if !parts.isOwn { try self.add(pages, to: parts.batch, at: index) }
        return part.isLast ? parts.batch : nil
    }

    /// Copies pages into a batch. If the disk is full, uses memory up to its limit, and then waits.
    private func add(_ pages: [rp_page_image], to batch: Batch, at index: LogIndex) throws(EngineError) {
        var code = batch.add(pages, maySpill: true)
        var hasWaited = false
        if code.value == SQLITE_FULL { self.parts.configuration.lacksSpace() }
        while code.value == SQLITE_FULL, !self.state.withLock({ $0.isClosing }) {
            let maySpill = self.pager.statistics.memory >= self.parts.configuration.hardMemoryLimit
            if maySpill {
                let reason = "the disk has no space for the pages of a large transaction"
                if !hasWaited { self.parts.events(.checkpointFailed(database: self.name, reason: reason)) }
                hasWaited = true
                self.settled.withLock { _ = self.settled.wait(atMost: .milliseconds(100)) }
            }
            code = batch.add(pages, maySpill: maySpill)
        }
        guard code.value == SQLITE_OK else { throw self.cannotCollect(index, code) }
        if hasWaited { self.parts.events(.checkpointRecovered(database: self.name)) }
    }

    private func cannotCollect(_ index: LogIndex, _ code: ResultCode) -> EngineError {
        EngineError(code: UInt64(code.value), message: "entry \(index) cannot be kept for \(self.path): \(code.text)")
    }
}
