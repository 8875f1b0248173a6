internal import DqliteRaft

/// The progress of a database's checkpoints, and when the next one is due.
struct CheckpointState {
    /// The index up to which checkpoints may write pages into the file. It is durable in the log.
    var intent = LogIndex.zero
    var done = LogIndex.zero
    /// See ``CheckpointProgress/needsFile``.
    var needsFile = false
    /// See ``CheckpointProgress/digest``.
    var digest: UInt64 = 0
    /// See ``CheckpointProgress/definitions``.
    var definitions: [UInt8] = []
    /// The first entries of the applied commit groups that the file may lack, in order. Each group has frames in the
    /// pager, so their limits bound this list too.
    private var unsaved: [LogIndex] = []
    /// The number of unsaved frames when the checkpoint was last postponed, or zero.
    var postponedFrames = 0
    /// Whether a checkpoint is running or scheduled.
    var isScheduled = false
    /// The earliest time for the next checkpoint, if the last one made no progress.
    var notBefore: Instant?
    /// The time at which to run a checkpoint even if only a few pages are in memory.
    var idleDeadline: Instant?
    /// Whether to rebuild the overlay, to free frames that are already in the file or superseded.
    var wantsRebuild = false
    /// Whether writers have to wait because there are too many pages in memory.
    var holdsWriters = false
    /// The times at which the open ``PageSnapshot``s began.
    var snapshotStarts: [Instant] = []
    /// Whether the file is damaged or a sync has failed. After that, the contents of the file are unknown, and another
    /// sync could report success although data was lost.
    private(set) var isBroken = false
    /// Whether the last attempt to copy pages failed.
    var isFailing = false
    /// Whether the engine has reported that the file was removed.
    var isFileRemoved = false
    /// Whether the database was deleted, but was in use when the engine tried to remove its file.
    var awaitsRemoval = false

    /// The lowest index whose applied entry the file may lack, or `nil` if the file is complete.
    var oldestUnsaved: LogIndex? { self.unsaved.first }

    /// The progress that the log has recorded.
    var progress: CheckpointProgress {
        get {
            CheckpointProgress(
                intent: self.intent, done: self.done, needsFile: self.needsFile, digest: self.digest,
                definitions: self.definitions)
        }
        set {
            self.intent = newValue.intent
            self.done = newValue.done
            self.needsFile = newValue.needsFile
            self.digest = newValue.digest
            self.definitions = newValue.definitions
        }
    }

    /// Records an applied entry, unless a checkpoint has already included it.
    mutating func applied(_ index: LogIndex, now: Instant, idleLimit: Duration) {
        guard index > self.done else { return }
        if self.unsaved.isEmpty, !self.isBroken { self.idleDeadline = now + idleLimit }
        self.unsaved.append(index)
    }

    /// Records that the file contains the changes of all entries up to `index`.
    mutating func completed(_ index: LogIndex, now: Instant, idleLimit: Duration) {
        self.done = index
        self.unsaved = self.unsaved.filter { $0 > index }
        self.idleDeadline = self.unsaved.isEmpty || self.isBroken ? nil : now + idleLimit
        self.notBefore = nil
    }

    /// Records damage or a failed sync. No checkpoint runs until the node restarts.
    mutating func stop() {
        self.isBroken = true
        self.holdsWriters = false
        self.idleDeadline = nil
    }

    /// Returns `true` if a checkpoint should begin now, and marks it as scheduled.
    mutating func begin(isDue: Bool, now: Instant) -> Bool {
        let isLate = self.idleDeadline.map { $0 <= now } ?? false
        guard isDue || isLate, !self.isScheduled, !self.isBroken, self.notBefore.map({ $0 <= now }) ?? true else {
            return false
        }
        self.isScheduled = true
        return true
    }
}
