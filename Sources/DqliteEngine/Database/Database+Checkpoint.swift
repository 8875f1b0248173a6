internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// Copies committed pages into the file, and frees their memory.
extension Database {
    private var policy: EngineConfiguration { self.parts.configuration }

    /// Begins a checkpoint if the entry that was just applied makes one due.
    ///
    /// - Parameter alarm: The time for a new alarm, or `nil` if no new alarm is needed.
    func applied(alarm: Instant?) {
        let statistics = self.pager.statistics
        let now = self.parts.clock.now
        let isAboveBound = statistics.memory >= self.policy.hardMemoryLimit
        // Do not count frames that are already in the file and that only a reader keeps in memory.
        let frames = statistics.unsavedFrames
        // A deleted database has only one page left. Its file can be removed after a checkpoint, so do not wait.
        let isBlank = statistics.pages == 1
        let (begins, pause) = self.state.withLock { state -> (Bool, Instant?) in
            if state.checkpoint.isBroken { return (false, nil) }
            // Rebuilding the overlay drops the frames (page images) that the file contains, and copies the others. That
            // is worth it only if it drops at least as many as it copies.
            if Int(statistics.overlay_frames) >= 2 * max(self.policy.checkpointPages, frames) {
                state.checkpoint.wantsRebuild = true
            }
            if isBlank, state.checkpoint.oldestUnsaved != nil { state.checkpoint.idleDeadline = now }
            let isDue = frames >= state.checkpoint.postponedFrames + self.policy.checkpointPages || isAboveBound
            let begins = state.checkpoint.begin(isDue: isDue, now: now)
            if isAboveBound, state.checkpoint.isScheduled || self.isFull(statistics, state.checkpoint) {
                state.checkpoint.holdsWriters = true
                if !state.checkpoint.isScheduled { return (false, now + Self.pause) }
            }
            return (begins, nil)
        }
        if begins { self.scheduleCheckpoint() } else if isBlank { self.setAlarm(at: now + Self.pause) }
        if let alarm { self.setAlarm(at: alarm) }
        if let pause { self.setAlarm(at: pause) }
    }

    /// Returns `true` if there are so many pages in memory that writers must wait, even if no checkpoint can run. The
    /// limit is doubled if only readers can be the cause, because the engine soon ends the oldest one. It does not end
    /// a copy of the database, such as a backup, so the plain limit applies while one is running.
    private func isFull(_ statistics: rp_statistics, _ checkpoint: CheckpointState) -> Bool {
        statistics.memory >= (checkpoint.snapshotStarts.isEmpty ? 2 : 1) * self.policy.hardMemoryLimit
    }

    /// The usual pause after a checkpoint that made no progress.
    private static let pause = Duration.milliseconds(100)

    /// The time after which the database repeats a failed checkpoint, or tries again to free saved frames.
    private static let cleanupDelay = Duration.seconds(1)

    /// Lets the engine release entries soon, and try again to remove the file of a deleted database.
    func retryRemoval() {
        self.state.withLock { $0.checkpoint.awaitsRemoval = true }
        self.setAlarm(at: self.parts.clock.now + Self.pause)
    }

    /// Begins a checkpoint soon if the file lacks entries. Writers do not wait for it.
    func hastenCheckpoint() {
        let now = self.parts.clock.now
        self.state.withLock { $0.checkpoint.idleDeadline = $0.checkpoint.idleDeadline.map { min($0, now) } }
        self.setAlarm(at: now)
    }

    func checkpointAlarm(now: Instant) {
        if self.state.withLock({ exchange(&$0.checkpoint.awaitsRemoval, with: false) }) { self.checkpointed() }
        self.beginCheckpointIfDue(now: now)
    }

    /// Begins a checkpoint if writers wait for it or its time has come, and sets its alarm otherwise.
    func beginCheckpointIfDue(now: Instant) {
        let (begins, alarm) = self.state.withLock { state -> (Bool, Instant?) in
            let begins = state.checkpoint.begin(isDue: state.checkpoint.holdsWriters, now: now)
            guard !begins, let deadline = state.checkpoint.idleDeadline, !state.checkpoint.isScheduled else {
                return (begins, nil)
            }
            return (begins, max(deadline, state.checkpoint.notBefore ?? deadline))
        }
        if begins { self.scheduleCheckpoint() }
        if let alarm { self.setAlarm(at: alarm) }
    }

    /// Whether a change has to wait, because it would add to too many checkpoints that have no thread yet (rule 80).
    /// That ends without further entries, even if these checkpoints fail.
    var awaitsOtherCheckpoints: Bool {
        // An engine without threads runs no checkpoint while an entry waits.
        self.policy.time == nil && self.parts.sweeper.lacksRoom.load(ordering: .relaxed)
            && self.parts.waitingCheckpoints.withLock { $0 } > self.policy.maximumIdleDatabases / 4
            && self.state.withLock { $0.oldestNeeded == nil && $0.inFlight == 0 }
    }

    private func scheduleCheckpoint() {
        self.parts.waitingCheckpoints.withLock { $0 += 1 }
        if !self.parts.checkpointPool.submit(CheckpointJob(self), isOptional: false) {
            self.parts.waitingCheckpoints.withLock { $0 -= 1 }
            self.state.withLock { state in
                state.checkpoint.isScheduled = false
                state.checkpoint.holdsWriters = false
            }
        }
    }

    /// Copies as many pages as possible into the file, and frees the memory that is no longer needed.
    func checkpoint() {
        let hasProgressed = self.copyPages()
        // Drop the frames that the file now contains. This can fail while a read snapshot from before the last reset is
        // open. That snapshot then also stops further checkpoints, and is ended below if memory runs out (rule 54).
        _ = self.pager.reset()
        var statistics = self.pager.statistics
        if statistics.memory > self.policy.softMemoryLimit || statistics.spill_files > 0 {
            self.pager.shed()
            statistics = self.pager.statistics
        }
        let isAboveBound = statistics.memory > self.policy.hardMemoryLimit
        // If pages are waiting for this node's log to become durable, closing a snapshot would not help.
        if isAboveBound, !hasProgressed,
            self.parts.replicator.durableIndex >= self.state.withLock({ $0.appliedIndex })
        {
            self.closeOldestSnapshot(Int(statistics.page_buffers))
        }
        let now = self.parts.clock.now
        let alarm = self.state.withLock { state -> Instant? in
            state.checkpoint.isScheduled = false
            state.checkpoint.postponedFrames = 0
            // After a failed sync there are no more checkpoints, so writers must not wait for one.
            state.checkpoint.holdsWriters = self.isFull(statistics, state.checkpoint) && !state.checkpoint.isBroken
            if state.checkpoint.oldestUnsaved == nil, !state.checkpoint.isBroken {
                // The database may get no further entry that would start a checkpoint. So set a time at which to free
                // the frames that open read snapshots still keep.
                state.checkpoint.idleDeadline = statistics.hasFrames ? now + Self.cleanupDelay : nil
            }
            // Retry a failed checkpoint without waiting for another entry, because the node is reported as failing
            // until an attempt succeeds.
            if state.checkpoint.isFailing, let deadline = state.checkpoint.idleDeadline {
                state.checkpoint.idleDeadline = min(deadline, now + Self.cleanupDelay)
            }
            if Int(statistics.overlay_frames) > 2 * statistics.unsavedFrames || statistics.retired_frames > 0 {
                state.checkpoint.wantsRebuild = true
            }
            if !hasProgressed { state.checkpoint.notBefore = now + (isAboveBound ? Self.pause / 10 : Self.pause) }
            if state.checkpoint.holdsWriters { return now + Self.pause }
            return state.checkpoint.idleDeadline.map { max($0, state.checkpoint.notBefore ?? $0) }
        }
        if let alarm { self.setAlarm(at: alarm) }
        self.lane.wake()
        self.settled.withLock { self.settled.broadcast() }
        // This may close the database.
        if hasProgressed { self.checkpointed() }
    }

    /// Copies pages into the file, and records the progress in the log.
    ///
    /// - Returns: `true` if the checkpoint finished.
    private func copyPages() -> Bool {
        // Copy only entries that are durable in this node's log. The other nodes may have committed later ones, but
        // redo could not repair a file that is ahead of the log.
        let (begun, target) = self.pager.beginBackfill(limit: self.parts.replicator.durableIndex.rawValue)
        guard begun.value == SQLITE_OK else {
            try? self.checkDamage()
            return false
        }
        guard self.parts.space.allowsCheckpoint(of: DatabaseKey(self.name)) else {
            self.pager.endBackfill(isComplete: false)
            return false
        }
        let (index, digest) = (LogIndex(target), self.pager.backfillDigest)
        do throws(ReplicationFailure) {
            // An earlier attempt that failed may have written this record already. Do not write it again, because disk
            // space may be running out.
            if index > self.state.withLock({ $0.checkpoint.intent }) {
                let definitions = self.definitions.recordForCheckpoint(at: index).bytes
                try self.parts.checkpointGate.pass { () throws(ReplicationFailure) in
                    try self.parts.replicator.beginCheckpoint(
                        of: self.name, through: index, digest: digest, definitions: definitions)
                }
                self.state.withLock {
                    $0.checkpoint.progress.begin(through: index, digest: digest, definitions: definitions)
                }
            }
        } catch {
            self.pager.endBackfill(isComplete: false)
            self.reportCheckpoint(OverlayLoss(error).text)
            return false
        }
        // The pager syncs the directory to make a file's name durable. It can skip that for a file that already had
        // content: either a checkpoint or a repair has done it, or the file is older than this engine, and then this
        // engine's first sync of the directory has covered it.
        if self.parts.hasSyncedDirectory.withLock({ $0 }), self.state.withLock({ $0.checkpoint.needsFile }) {
            self.pager.trustDirectory()
        }
        let result = self.pager.runBackfill()
        guard result.value == SQLITE_OK else {
            self.pager.endBackfill(isComplete: false)
            let text = "cannot write the file \(self.path): \(result.text)"
            if result.isFailedSync {
                // The contents of the file are now unknown. Redo repairs them from the log, but only after a restart.
                self.state.withLock { $0.checkpoint.stop() }
                self.parts.events(.failed(EngineError(code: UInt64(result.value), message: text)))
            } else if result.value != SQLITE_ABORT {
                self.reportCheckpoint(text)
            }
            return false
        }
        self.parts.hasSyncedDirectory.withLock { $0 = true }
        self.checkName()
        let needsFile = !self.pager.isBlank
        do throws(ReplicationFailure) {
            try self.parts.checkpointGate.pass { () throws(ReplicationFailure) in
                try self.parts.replicator.endCheckpoint(of: self.name, at: index, needsFile: needsFile, digest: digest)
            }
        } catch {
            self.pager.endBackfill(isComplete: false)
            self.reportCheckpoint(OverlayLoss(error).text)
            return false
        }
        self.pager.endBackfill(isComplete: true)
        let idleLimit = self.pager.statistics.pages == 1 ? .zero : self.policy.checkpointIdleLimit
        let wasFailing = self.state.withLock { state in
            state.checkpoint.progress.end(at: index, needsFile: needsFile, digest: digest)
            state.checkpoint.completed(index, now: self.parts.clock.now, idleLimit: idleLimit)
            defer { state.checkpoint.isFailing = false }
            return state.checkpoint.isFailing
        }
        if wasFailing { self.parts.events(.checkpointRecovered(database: self.name)) }
        return true
    }

    /// Reports a failed checkpoint, unless the previous one failed too.
    private func reportCheckpoint(_ reason: String) {
        let wasFailing = self.state.withLock { state in
            defer { state.checkpoint.isFailing = true }
            return state.checkpoint.isFailing
        }
        if !wasFailing { self.parts.events(.checkpointFailed(database: self.name, reason: reason)) }
    }

    /// Closes the oldest snapshot, because it prevents pages from being copied into the file.
    private func closeOldestSnapshot(_ pages: Int) {
        let now = self.parts.clock.now
        let (sessions, copyStart) = self.state.withLock {
            (Array($0.sessions.values), $0.checkpoint.snapshotStarts.min())
        }
        let oldest = sessions.compactMap { session in session.snapshotStart.map { (session, $0) } }
            .min { $0.1 < $1.1 }
        // Spare a read snapshot that was just opened, because it is not the cause. Also spare one that is newer than a
        // running copy of the database, because that copy would still keep the pages in memory.
        guard let (session, start) = oldest, start + Self.pause <= now, start <= copyStart ?? now else { return }
        self.parts.events(.snapshotClosed(database: self.name, pages: pages))
        session.abortTransaction(because: .snapshotTooOld(self.policy.hardMemoryLimit), includingAutocommit: true)
    }
}

/// Runs a checkpoint of one database on a thread that may wait for the disk.
private final class CheckpointJob: Job {
    private let database: Database

    init(_ database: Database) { self.database = database }

    func runJob() {
        self.database.parts.waitingCheckpoints.withLock { $0 -= 1 }
        if !self.database.postponeCheckpoint() { self.database.checkpoint() }
    }
}
