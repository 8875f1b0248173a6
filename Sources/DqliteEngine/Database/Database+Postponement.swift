internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// Postpones a checkpoint that would write pages all over the file, as after inserts with random keys, until the pages
/// need too much memory. The longer the checkpoint waits, the more changes share the write of each page.
extension Database {
    /// Frees the page images that newer ones have superseded, instead of writing a checkpoint. Returns `false` if the
    /// checkpoint has to run.
    func postponeCheckpoint() -> Bool {
        let policy = self.parts.configuration
        guard policy.postponedPages > 0 else { return false }
        let (statistics, now) = (self.pager.statistics, self.parts.clock.now)
        let frames = statistics.unsavedFrames
        let fits = frames < policy.postponedPages && statistics.memory < policy.hardMemoryLimit / 8 * 3
        // Postponing pays only if the checkpoint would overwrite many existing pages, at least one for five frames. A
        // checkpoint of a few pages is cheap, and pages that extend the file are rarely written again.
        let pays = fits && statistics.spill_files == 0 && self.canWait(at: now) && self.thinPages() ?? -1 >= frames / 5
        let isPostponed = self.parts.postponement.withLock { holder in
            let own = ObjectIdentifier(self)
            guard holder.map({ $0.database == own || $0.end <= now }) ?? true else { return false }
            holder = pays ? (own, now + policy.checkpointIdleLimit) : nil
            return pays
        }
        let alarm = self.state.withLock { state -> Instant?? in
            // Writers may have begun to wait for this checkpoint meanwhile.
            guard isPostponed, !state.checkpoint.holdsWriters else { return nil }
            // The overlay has the superseded images too.
            state.checkpoint.postponedFrames = frames
            state.checkpoint.wantsRebuild = true
            state.checkpoint.isScheduled = false
            return .some(state.checkpoint.idleDeadline)
        }
        guard let alarm else { return false }
        if let alarm { self.setAlarm(at: alarm) }
        self.lane.wake()
        self.settled.withLock { self.settled.broadcast() }
        return true
    }

    private func canWait(at now: Instant) -> Bool {
        self.state.withLock { !$0.checkpoint.isFailing && $0.checkpoint.idleDeadline.map { now < $0 } == true }
    }

    /// Frees superseded images. Returns how many pages a checkpoint would overwrite, or `nil` if none can run.
    private func thinPages() -> Int? {
        guard self.pager.beginBackfill(limit: self.parts.replicator.durableIndex.rawValue).0.value == SQLITE_OK else {
            return nil
        }
        defer { self.pager.endBackfill(isComplete: false) }
        return self.pager.thinBackfill()
    }

    /// Frees the overlay and the superseded images of a database that waits for its checkpoint (rule 80). No session
    /// may exist or begin meanwhile. Returns `false` if a write or a checkpoint is in progress.
    func rest() -> Bool {
        let hasOverlay: Bool? = self.state.withLock { state -> Bool? in
            guard !state.checkpoint.isScheduled, !state.hasUnfinishedGroup, !self.hasPendingWrites(state) else {
                return nil
            }
            // The pager allows one backfill at a time.
            state.checkpoint.isScheduled = true
            return state.hasOverlay
        }
        guard let hasOverlay else { return false }
        if hasOverlay { self.doomOverlay(.leadershipLost) }
        if self.pager.statistics.spill_files == 0 { _ = self.thinPages() }
        self.state.withLock { $0.checkpoint.isScheduled = false }
        self.beginCheckpointIfDue(now: self.parts.clock.now)
        return true
    }
}
