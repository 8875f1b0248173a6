internal import CDqliteSQLite
internal import CReplicaPager
internal import DequeModule
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// Moves the changes of transactions from the overlay into the log, and from there into the committed view.
///
/// The lane *cuts* a commit group: it takes the newest image of each page that transactions have committed to the
/// overlay since the last cut. Until then, these pages are *uncut*. A group is *in flight* from its proposal until its
/// outcome is known. Transactions that finish meanwhile form the next group, so groups grow with the load.
extension Database {
    /// Proposes waiting changes, and rebuilds the overlay if that is due. Call this in the lane, while no session runs
    /// there.
    ///
    /// - Returns: `true` if the overlay accepts more transactions now. If `false`, the lane is woken later.
    func maintainOverlay() -> Bool {
        self.lane.assertIsRunning()
        let configuration = self.parts.configuration
        while let cut = self.nextCut(), self.propose(cut) {}
        let (generation, hasOverlay, wantsRebuild, isBusy, holdsWriters, due, isAbandoned) = self.state.withLock {
            (
                $0.generation, $0.hasOverlay, $0.checkpoint.wantsRebuild, $0.inFlight > 0 || $0.held != nil,
                $0.checkpoint.holdsWriters || $0.isPaused || ($0.writes.isFull && $0.hasOverlay),
                $0.held == nil ? $0.pace.gatheringEnd ?? $0.pace.due(inFlight: $0.inFlight) : nil,
                $0.unfinishedTerm != nil && $0.held == nil
            )
        }
        if isAbandoned { self.proposeDiscard() }
        if let due, hasOverlay, self.pager.uncutPages > 0 { self.wakeLane(at: due) }
        if hasOverlay, !self.pager.hasOverlay {
            let loss = OverlayLoss.noSpace("out of memory for changes to \(self.name)")
            // Report the loss only if no other thread is already discarding the overlay.
            if self.doomOverlay(loss, generation: generation) {
                self.parts.events(.overlayLost(database: self.name, reason: loss.text))
            }
        } else if hasOverlay, wantsRebuild {
            // If a transaction is open on the overlay, try again later.
            if self.pager.rebuildOverlay().value != SQLITE_BUSY {
                self.state.withLock { $0.checkpoint.wantsRebuild = false }
            }
        }
        if holdsWriters { return false }
        if self.awaitsOtherCheckpoints {
            self.wakeLane(at: self.parts.clock.now + .milliseconds(10))
            return false
        }
        let limit = min(
            configuration.maximumTransactionSize, configuration.maximumEntrySize, configuration.hardMemoryLimit / 2)
        return !isBusy || self.pager.uncutPages < limit / 4096
    }

    /// An entry to propose, and the state of the database when ``nextCut()`` returned it.
    struct Cut {
        var group: CommitGroup
        var part: Part
        var command: [UInt8]?
        /// The term in which this node was the leader. It can differ from the term of the commit group.
        var term: Term
        var generation: UInt64
        /// The sequence number of the newest transaction that was proposed before this group.
        var previous: UInt64
        var start: Instant
    }

    /// The number of parts that a database has in flight.
    private static let partsInFlight = 8

    /// Returns the entry to propose next, or `nil` if there is none or the maximum number is in flight.
    private func nextCut() -> Cut? {
        self.state.withLock { state in
            // Cut the group and count it as in flight under one lock, so that no thread sees its pages in neither
            // state. The group counts as proposed before the replicator has accepted it, and `rejected` takes that
            // back. An overlay that is discarded in between then never reports as *not committed* what may still reach
            // the log.
            guard state.hasOverlay, let term = state.term, !self.gathers(&state) else { return nil }
            let limit =
                state.held?.part.isFirst == false ? Self.partsInFlight : self.parts.configuration.batchesInFlight
            let change = { [generation = state.generation] in self.definitions.takeChange(ofOverlay: generation) }
            guard
                state.inFlight < limit
                    || state.pace.due(inFlight: state.inFlight).map({ $0 <= self.parts.clock.now }) == true,
                let next = state.held.take() ?? self.pager.cut(with: &state.writes, change).map(self.firstPart)
            else { return nil }
            let (previous, now) = (state.proposedSequence, self.parts.clock.now)
            state.inFlight += 1
            state.pace.proposed(at: now, isPart: next.part.count > 1)
            if next.part.isLast {
                state.proposedSequence = next.group.lastSequence
            } else {
                state.held = HeldPart(group: next.group, part: next.part.next)
            }
            return Cut(
                group: next.group, part: next.part, command: next.command, term: term, generation: state.generation,
                previous: previous, start: now)
        }
    }

    /// Returns `true` if the next group waits for more transactions.
    private func gathers(_ state: inout State) -> Bool {
        guard self.parts.configuration.pacesGroups, state.inFlight == 0, state.held == nil else { return false }
        // If the holder of the write lock itself waits for this group to commit, no queued transaction can run and join
        // the group, so waiting for them would be in vain.
        let isBlocked = state.gates.waiters.last?.session.number == state.queue.holder?.owner
        return state.pace.gathers(
            finished: state.gates.count, queued: isBlocked ? 0 : state.queue.waiters.count, now: self.parts.clock.now)
    }

    /// Proposes an entry.
    ///
    /// - Returns: `true` if the next one may be proposed immediately.
    private func propose(_ next: Cut) -> Bool {
        var cut = next
        var command = cut.command.take()
        // A group in parts takes the part lock only if it fits into memory. A larger one would keep the other databases
        // waiting for too long.
        let partLock =
            cut.part.count > 1 && cut.group.pageCount <= self.parts.configuration.memoryPages
            ? self.parts.partLock : nil
        do throws(ProposalRejection) {
            // A group records the term of its overlay, so that pages from one term are never proposed in another.
            guard self.isOfItsTerm(cut) else { throw .notLeader }
            if partLock?.take(for: self) == false, cut.part.isFirst { throw .queueFull }
            if cut.part.isFirst, command == nil { try self.reserveSpace(for: cut.group) }
            command = command ?? FramesCommand.bytes(of: cut.part, of: cut.group, in: self.name)
            guard let command else { throw .failed("cannot read the pages of a large transaction from the disk") }
            let demand = self.demand(of: cut.part, of: cut.group)
            try self.parts.replicator.propose(command, demand: demand, term: cut.term) { [cut] in
                self.completed(cut, $0)
            }
            self.state.withLock { $0.unfinishedTerm = cut.part.isLast ? nil : cut.term }
            self.usedLog(command.count, isLast: cut.part.isLast)
            if cut.part.isLast { partLock?.end(for: self) }
            return true
        } catch {
            if cut.part.isFirst || error != .queueFull { partLock?.end(for: self) }
            cut.command = command
            self.rejected(cut, because: error)
            return false
        }
    }

    private func isOfItsTerm(_ cut: Cut) -> Bool {
        #if PlantedDefects
            if self.parts.configuration.defects.contains(.ignoresTerm) { return true }
        #endif
        return cut.group.term == cut.term.rawValue
    }

    /// Handles a group that the replicator rejected. The group is held if it can be proposed again. Otherwise, it will
    /// never be committed.
    private func rejected(_ cut: Cut, because rejection: ProposalRejection) {
        let loss = OverlayLoss(rejection)
        let dropped = self.state.withLock { state -> [Gates.Waiter]? in
            state.proposedSequence = cut.previous
            state.inFlight -= 1
            if rejection == .queueFull, state.generation == cut.generation, state.term?.rawValue == cut.group.term {
                state.held = HeldPart(group: cut.group, part: cut.part, command: cut.command)
                return nil
            }
            // Remove the waiting sessions under the same lock, because another overlay can begin as soon as this group
            // is no longer in flight.
            return state.gates.take(above: cut.previous)
        }
        guard let dropped else { return self.setAlarm(at: self.parts.clock.now + .milliseconds(2)) }
        // Groups are proposed in order and without gaps, so no later group of this overlay can be proposed.
        self.doomOverlay(
            loss, generation: cut.generation, endingTerm: rejection == .notLeader ? Term(cut.group.term) : nil)
        self.releaseUnusedSpace()
        for waiter in dropped { waiter.session.commitReached(waiter.ticket, .dropped(loss)) }
        if case .noSpace = loss { return }
        self.parts.events(.overlayLost(database: self.name, reason: loss.text))
    }

    /// Handles a group that is committed, or whose outcome this node will not learn.
    private func completed(_ cut: Cut, _ result: Result<LogIndex, ReplicationFailure>) {
        let group = cut.group
        switch result {
        case .success(let index) where !cut.part.isLast: self.committed(cut.part, of: group, at: index)
        case .success(let index):
            let change = group.schemaChange
            self.definitions.willApply(
                change?.record, at: index, from: .this(changesSchema: change?.changesSchema == true))
            let code = self.pager.apply(group, at: index.rawValue)
            guard code.value == SQLITE_OK else { return self.postpone(cut, at: index, because: code) }
            self.definitions.didApply()
            self.noteExistence()
            let (receipts, digest) = (group.receipts, self.pager.digest)
            if receipts.count > 0 { self.parts.receipts.add(receipts.bytes, of: DatabaseKey(self.name), at: index) }
            let (waiters, alarm, isHolding) = self.state.withLock { state in
                state.inFlight -= 1
                state.writes.applied(receipts.count)
                let now = self.parts.clock.now
                self.parts.commitTimes.add(now - cut.start)
                if self.parts.configuration.pacesGroups, cut.part.count == 1 {
                    state.pace.commitTime = now - cut.start
                }
                let alarm = state.applied(
                    index, digest: digest, now: now,
                    idleLimit: self.parts.configuration.checkpointIdleLimit)
                self.parts.needed.note(&state, of: self.name)
                state.appliedSequence = max(state.appliedSequence, group.lastSequence)
                return (state.gates.take(through: state.appliedSequence), alarm, state.held != nil)
            }
            // Start the next group before notifying clients of this one. The lane itself picks up transactions that
            // finish later.
            if self.lane.isHalted || self.pager.uncutPages > 0 || isHolding { self.lane.wake() }
            for waiter in waiters { waiter.session.commitReached(waiter.ticket, .committed) }
            self.notifyWatchers(of: group)
            self.applied(alarm: alarm)
            if cut.part.count > 1 { self.report(cut.part, of: group) }
        case .failure(let failure):
            self.lose(cut, OverlayLoss(failure))
        }
        self.settled.withLock { self.settled.broadcast() }
    }

    /// Keeps a committed group that could not be applied, for ``retryUnapplied()``. Its clients continue to wait.
    private func postpone(_ cut: Cut, at index: LogIndex, because code: ResultCode) {
        do throws(EngineError) {
            let obstacle = try self.obstacle(code, at: index)
            self.state.withLock { $0.unapplied = (cut, index, obstacle.error) }
            self.parts.unappliedGroup.exists.store(true, ordering: .releasing)
        } catch {
            self.lose(cut, .failed(error.message))
            self.parts.events(.failed(error))
        }
    }

    /// Tries again to apply this node's own group.
    ///
    /// - Returns: The reason why it still has to wait, or `nil` if it does not.
    func retryUnapplied() -> Obstacle? {
        guard let (cut, index, _) = self.state.withLock({ $0.unapplied.take() }) else { return nil }
        self.completed(cut, .success(index))
        self.parts.unappliedGroup.exists.store(false, ordering: .releasing)
        return self.state.withLock { $0.unapplied?.error }.map { Obstacle(error: $0, database: self) }
    }

    /// Discards the overlay after a group whose outcome this node will not learn.
    func lose(_ cut: Cut, _ loss: OverlayLoss) {
        self.doomOverlay(loss, generation: cut.generation, endingTerm: Term(cut.group.term))
        let waiters = self.state.withLock { state in
            state.inFlight -= 1
            return state.gates.take(through: cut.part.isLast ? cut.group.lastSequence : cut.previous)
        }
        self.dropAbandonedParts()
        self.releaseUnusedSpace()
        for waiter in waiters { waiter.session.commitReached(waiter.ticket, .unknown(loss)) }
        self.lane.wake()
    }

    // MARK: Held responses

    /// Notifies a session when the outcome of all transactions up to `sequence` on an overlay is known.
    ///
    /// - Returns: The outcome if it is already known. If `nil`, ``DatabaseSession/commitReached(_:_:)`` is called
    ///   later.
    func awaitCommit(
        through sequence: UInt64, of generation: UInt64, for session: any DatabaseSession, _ ticket: UInt64
    ) -> CommitOutcome? {
        let loss = self.lastLoss
        var endsGathering = false
        defer { if endsGathering { self.lane.wake() } }
        return self.state.withLock { state in
            if state.generation == generation {
                if sequence <= state.appliedSequence { return .committed }
            } else {
                // The overlay was discarded, but its groups in flight can still be committed. The two sequence numbers
                // describe it only until another overlay begins. After that, the outcome is no longer known here,
                // because it was reported only to the sessions that were already waiting for it.
                if state.hasOverlay || state.generation != generation + 1 { return .unknown(loss) }
                if sequence > state.proposedSequence { return .dropped(loss) }
                if sequence <= state.appliedSequence { return .committed }
                // No group is in flight anymore, so this node will not learn the outcome.
                if state.inFlight == 0 { return .unknown(loss) }
            }
            state.gates.insert(Gates.Waiter(sequence: sequence, session: session, ticket: ticket))
            endsGathering = state.pace.gatheringEnd != nil && state.queue.holder?.owner == session.number
            return nil
        }
    }

    /// Returns the outcome of a transaction on an overlay, as far as it is known now.
    func outcome(of transaction: OverlayTransaction) -> WriteOutcome {
        let (sequence, generation) = (transaction.sequence, transaction.generation)
        return self.state.withLock { state in
            guard state.generation == generation || (!state.hasOverlay && state.generation == generation + 1) else {
                return .unknown
            }
            if sequence <= state.appliedSequence { return .committed }
            return sequence > state.proposedSequence && !state.hasOverlay ? .notCommitted : .unknown
        }
    }

    // MARK: Entries from the log

    /// Applies an entry that does not belong to a group in flight, for example an entry from another leader. Call this
    /// only while there is no overlay.
    ///
    /// - Returns: The reason why the entry has to wait, or `nil` if it is applied.
    func apply(_ frames: FramesView, at index: LogIndex) throws(EngineError) -> Obstacle? {
        let (pages, part) = (frames.pages, frames.part)
        let (applied, isHeld) = self.state.withLock { ($0.appliedIndex, $0.checkpoint.holdsWriters) }
        // Skip an entry that was applied before, or that the file already contained when it was opened.
        if index <= applied { return nil }
        if isHeld {
            let text = "entry \(index) waits until a checkpoint has copied pages into \(self.path)"
            return Obstacle(
                error: EngineError(code: FailureCode.busy, message: text), database: self, isBackpressure: true)
        }
        if self.awaitsOtherCheckpoints {
            let text = "entry \(index) waits for the checkpoints of other databases"
            return Obstacle(
                error: EngineError(code: FailureCode.busy, message: text), database: self, isBackpressure: true)
        }
        try self.checkDamage()
        if part.isFirst { self.discardParts() }
        if part.isLast, part.count == 1 || !pages.isEmpty {
            let version = frames.header.map { UnsafeRawPointer($0 + 40).loadUnaligned(as: UInt32.self) }
            self.definitions.willApply(
                frames.definitions.map(DefinitionRecord.init), at: index, from: .other(schemaVersion: version))
        }
        if part.count == 1 {
            let code = self.pager.apply(pages, at: index.rawValue)
            guard code.value == SQLITE_OK else { return try self.obstacle(code, at: index) }
        } else {
            if pages.isEmpty { return nil }
            if let obstacle = try self.collect(pages, part, at: index) { return obstacle }
            guard part.isLast else { return nil }
        }
        self.definitions.didApply()
        self.noteExistence()
        self.recordSize(Int(self.pager.statistics.pages), at: index)
        let whole = part.count > 1 ? self.state.withLock { $0.parts?.group } : nil
        if let whole { self.notifyWatchers(of: whole) } else { self.notifyWatchers(of: pages) }
        let idleLimit = self.parts.configuration.checkpointIdleLimit
        let (now, digest) = (self.parts.clock.now, self.pager.digest)
        let alarm = self.state.withLock { state -> Instant? in
            defer { self.parts.needed.note(&state, of: self.name) }
            return state.applied(index, digest: digest, now: now, idleLimit: idleLimit)
        }
        self.applied(alarm: alarm)
        // After an interrupted checkpoint, the pager can verify the database's digest only once the entry of the
        // checkpoint's intent record is applied. So this entry may have revealed damage.
        try self.checkDamage()
        return nil
    }
}
