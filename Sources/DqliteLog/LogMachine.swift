internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteWire

/// The state machine of a log. It decides which records to accept, where and when to write them, and what is durable.
///
/// It does not access files. ``nextAction()`` returns what to do, and ``finished(_:)`` receives the result. At most one
/// action is in progress at a time. An accepted record gets its position immediately, so that its disk space is
/// allocated before a caller relies on the record.
struct LogMachine: Sendable {
    typealias Completion = @Sendable (Result<LogIndex, LogError>) -> Void

    /// A file operation for the ``LogWorker``.
    enum Action: Sendable {
        /// Create the spare file with this size.
        case prepareSpare(size: Int)
        /// Remove the spare file, because something else needs its space.
        case removeSpare
        /// Turn the spare file into a segment: write its content, sync it, and rename it.
        case begin(Segment, content: [UInt8])
        /// Write a group of records, and sync it.
        case write(Group)
        /// Remove a segment.
        case retire(UInt64)
        /// Save the manifest.
        case saveManifest(LogManifest)
    }

    /// Consecutive records that are written and synced together.
    struct Group: Sendable {
        let segment: UInt64
        let offset: Int
        let end: Int
        let pieces: [[UInt8]]
    }

    /// A completion, and the result to pass to it. Call the completion after releasing the log's lock.
    struct Outcome: Sendable {
        let completion: Completion
        let result: Result<LogIndex, LogError>
    }

    private struct Pending: Sendable {
        let record: Record
        let offset: Int
        let sequence: UInt64
        /// The index of the log's last entry after this record.
        let lastIndex: LogIndex
        let completion: Completion?
    }

    private enum Item: Sendable {
        case record(Pending)
        case begin(Segment, content: [UInt8], lastRecord: UInt64)
    }

    /// The state of the file that becomes the next segment.
    private enum Spare {
        case none
        /// The file must be created. `ahead` is `false` if a caller is waiting for it.
        case requested(size: Int, ahead: Bool)
        case preparing(size: Int, ahead: Bool)
        case ready(size: Int)
        /// The file belongs to a new segment that is not on disk yet.
        case assigned
        case failed(FileError)
    }

    let configuration: LogConfiguration
    let logID: UInt64

    // The log, including all accepted records.
    private(set) var map: EntryMap
    private(set) var recent: RecentEntries
    private(set) var checkpoints: [DatabaseKey: CheckpointProgress]
    private(set) var configurations: StoredConfigurations
    private(set) var segments: [Segment]
    /// See ``deletedDatabase(_:)``.
    private var deletedDatabases: Set<DatabaseKey> = []
    private var nextRecord: UInt64
    /// The durable term and vote.
    var hardState = HardState()

    // The part of the log that is durable.
    private(set) var durableIndex: LogIndex
    private var durableRecord: UInt64
    private(set) var newestSegmentOnDisk: UInt64
    /// The offset at which the durable records of the newest segment on disk end.
    private(set) var durableEnd: Int
    /// The segments that the manifest requires, or `nil` if the log has no manifest.
    private var requiredSegments: ClosedRange<UInt64>?

    // The pending work.
    private var queue: [Item] = []
    private var queuedSize = 0
    private var retiring: [Segment] = []
    private var hasJustRetired = false
    private var spare = Spare.none
    private var cannotPrepareAhead = false
    private var removesSpare = false
    /// See ``LogConfiguration/awaitsAllocationLimit``.
    var awaitsAllocationLimit: Bool
    /// An index up to which checkpoints must release the entries before all segments but the newest can be removed.
    private var endOfOldSegments: LogIndex
    /// The size of the commands that fit into the spare file, if it is ready.
    private var spareRoom = 0
    private var allocationFailure: LogError?
    private var currentAction: Action?
    private var currentItems: [Item] = []
    private(set) var failure: LogError?

    /// Creates the state machine for a log that recovery has read. All of its records must be durable.
    init(
        configuration: LogConfiguration, logID: UInt64, map: EntryMap, checkpoints: [DatabaseKey: CheckpointProgress],
        configurations: StoredConfigurations = StoredConfigurations(), segments: [Segment], lastRecord: UInt64
    ) {
        self.configuration = configuration
        self.logID = logID
        self.map = map
        self.recent = RecentEntries(limit: configuration.recentEntriesSize)
        self.checkpoints = checkpoints
        self.configurations = configurations
        self.segments = segments
        self.nextRecord = lastRecord + 1
        self.durableRecord = lastRecord
        self.durableIndex = map.lastIndex
        self.endOfOldSegments = map.lastIndex
        self.awaitsAllocationLimit = configuration.awaitsAllocationLimit
        self.newestSegmentOnDisk = segments.last?.number ?? 0
        self.durableEnd = segments.last?.end ?? 0
    }

    /// The state of the log, including all accepted records.
    var status: Log.Status {
        Log.Status(
            firstIndex: self.map.previousIndex.next, lastIndex: self.map.lastIndex, lastTerm: self.map.lastTerm,
            durableIndex: self.durableIndex, checkpoints: self.checkpoints,
            configurations: self.configurations.elements, size: self.segments.reduce(0) { $0 + $1.size })
    }

    /// Whether no work is pending or in progress.
    var isIdle: Bool {
        self.currentAction == nil && self.queue.isEmpty && self.retiring.isEmpty && !self.manifestIsOutdated
    }

    // MARK: The manifest

    /// The segments that are on disk, except for those that are about to be removed.
    var segmentsOnDisk: [Segment] { self.segments.filter { $0.number <= self.newestSegmentOnDisk } }

    /// A manifest of everything that is durable.
    var manifest: LogManifest {
        LogManifest(
            logID: self.logID, segments: self.segmentsOnDisk, syncedRecord: self.durableRecord,
            hardState: self.hardState)
    }

    /// Records that a manifest is durable. From then on, the log keeps it up to date.
    mutating func saved(_ manifest: LogManifest) {
        self.requiredSegments = manifest.firstSegment...manifest.lastSegment
    }

    /// Whether the manifest must be saved before the log removes a segment or writes records to a new one.
    private var manifestIsOutdated: Bool {
        guard let required = self.requiredSegments else { return false }
        return required.upperBound < self.newestSegmentOnDisk
            || self.retiring.first.map { required.contains($0.number) } ?? false
    }

    // MARK: Damage

    /// The damage that has stopped the log, or `nil` if there is none.
    var damage: LogError? { self.failure?.isDamage == true ? self.failure : nil }

    /// Stops all further writes. Call ``stop(_:)`` afterwards to get the completions of the queued records.
    mutating func fail(_ error: LogError) { if self.failure == nil { self.failure = error } }

    // MARK: Accepting records

    /// Accepts a record and assigns its position. The record becomes durable after all records that were accepted
    /// before.
    ///
    /// - Returns: `true` if the record was accepted. If `false`, offer it again after the next action finishes.
    mutating func accept(_ record: Record, completion: Completion? = nil) throws(LogError) -> Bool {
        if let failure = self.failure { throw failure }
        var reserve = 0
        if case .entries(let entries) = record.effect {
            // Only commands must leave the reserve free. A leader needs the other entries to start its term and to
            // change the cluster's members. They are short, and can help to free disk space.
            if entries.contains(where: { $0.kind == .command }) { reserve = self.configuration.reserve }
            guard record.size <= self.configuration.maximumBatchSize else {
                throw .batchTooLarge(size: record.size, limit: self.configuration.maximumBatchSize)
            }
            guard self.queuedSize == 0 || self.queuedSize + record.size <= self.configuration.maximumQueuedSize else {
                throw .queueFull
            }
        }
        if let last = self.segments.last, last.end + record.size + reserve <= last.size {
            // The record fits into the last segment.
        } else if !(try self.beginSegment(for: record.size + reserve)) {
            return false
        }

        let last = self.segments.count - 1
        let offset = self.segments[last].end
        switch record.effect {
        case .entries(let entries):
            self.map.append(entries, segment: self.segments[last].number, offset: offset)
            self.recent.append(entries)
            self.configurations.append(entries)
        case .checkpoint(let database, let progress):
            self.checkpoints[DatabaseKey(database)] = progress == CheckpointProgress() ? nil : progress
            self.deletedDatabases.remove(DatabaseKey(database))
        case .cut(let index, let term):
            if self.map.term(of: index) == term {
                self.recent.truncate(after: index)
                self.configurations.truncate(after: index)
            } else {
                self.configurations = StoredConfigurations()
                self.recent = RecentEntries(limit: self.configuration.recentEntriesSize)
            }
            self.map.truncate(after: index, term: term)
            self.durableIndex = min(self.durableIndex, index)
        case .mark: break
        case .configuration(let stored): self.configurations.add(stored)
        }
        self.queue.append(
            .record(
                Pending(
                    record: record, offset: offset, sequence: self.nextRecord, lastIndex: self.map.lastIndex,
                    completion: completion)))
        self.nextRecord += 1
        self.queuedSize += record.size
        self.segments[last].end += record.size
        return true
    }

    /// Allocates disk space for a batch of entries. Other records may use the space before the batch arrives.
    ///
    /// - Returns: `true` if the log would accept the batch now. If `false`, call this again after the next action
    ///   finishes.
    mutating func prepare(_ size: Int) throws(LogError) -> Bool {
        if let failure = self.failure { throw failure }
        if self.hasSpace(for: size) { return true }
        return try self.prepareSpare(for: size + self.configuration.reserve) != nil
    }

    /// Returns `true` if records of this size fit into the last segment. If `false`, they need a new segment.
    func hasSpace(for size: Int) -> Bool {
        guard let last = self.segments.last else { return false }
        return last.end + size + self.configuration.reserve <= last.size
    }

    /// The space that is allocated and not used yet. A record never spans two files, so their rests do not add up.
    var space: LogSpace {
        let rest = self.segments.last.map { $0.size - $0.end - self.configuration.reserve } ?? 0
        return LogSpace(room: max(0, rest, self.spareSize > 0 ? self.spareRoom : 0), failure: self.allocationFailure)
    }

    private var spareSize: Int { if case .ready(let size) = self.spare { size } else { 0 } }

    /// Describes the files. One that is being created or removed does not count.
    ///
    /// - Parameter needed: The oldest entry that no checkpoint can release, or `nil` if there is none.
    func footprint(needing needed: LogIndex?) -> LogFootprint {
        var surplus = self.spareSize - self.configuration.segmentSize
        let first = self.firstSegment(keptAfter: needed?.previous ?? self.map.lastIndex)
        let isRetiring = if case .retire = self.currentAction { true } else { false }
        surplus += self.segments.reduce(0) { $0 + ($1.number < first ? $1.size : 0) }
        surplus += self.retiring.dropFirst(isRetiring ? 1 : 0).reduce(0) { $0 + $1.size }
        let isAllocating = if case .preparing = self.spare { true } else { false }
        let hasSeveral = self.segments.count > 1
        return LogFootprint(
            claim: self.spareSize > 0 || hasSeveral ? 0 : self.configuration.segmentSize, surplus: surplus,
            canShrink: surplus > 0 || (hasSeveral && self.spareSize > 0), isAllocating: isAllocating)
    }

    /// Removes the spare file, unless it is the second file that the log needs to replace its only segment.
    ///
    /// - Returns: `true` if there is a new action.
    mutating func releaseSpare() -> Bool {
        guard self.spareSize > 0, self.segments.count > 1 else { return false }
        self.spare = .none
        self.removesSpare = true
        self.cannotPrepareAhead = true
        return true
    }

    /// Whether the reserve for checkpoint records is running out. No checkpoint could then use the space that the log
    /// leaves to the database files, so the log may take it.
    var isDesperate: Bool { self.segments.last.map { $0.size - $0.end < self.configuration.reserve / 2 } ?? true }

    /// Tries again to create the spare file if that has failed, even if no record needs it.
    ///
    /// - Returns: `true` if there is a new action.
    mutating func retryAllocation() -> Bool {
        guard self.allocationFailure != nil else { return false }
        switch self.spare {
        case .none, .failed: self.spare = .requested(size: self.configuration.segmentSize, ahead: true)
        case .requested, .preparing, .ready, .assigned: return false
        }
        return true
    }

    /// Lets new segments omit the checkpoint progress of a database that no longer exists. They contain it as long as
    /// the log has entries that the last checkpoint includes.
    mutating func deletedDatabase(_ name: String) {
        if self.checkpoints[DatabaseKey(name)] != nil { self.deletedDatabases.insert(DatabaseKey(name)) }
    }

    private mutating func forgetDeletedDatabases() {
        for name in self.deletedDatabases {
            guard let progress = self.checkpoints[name], progress.intent == progress.done,
                progress.done <= self.map.previousIndex
            else { continue }
            self.checkpoints[name] = nil
            self.deletedDatabases.remove(name)
        }
    }

    /// The records that each new segment repeats, because the segments before it can be removed.
    private var carried: [Record] {
        self.checkpoints.keys.sorted().map { Record(.checkpoint(database: $0.name, self.checkpoints[$0]!)) }
            + self.configurations.carried.map { Record(.configuration($0)) }
    }

    /// The size of a new segment's header and of these records.
    private var startSize: Int {
        self.checkpoints.reduce(Segment.headerSize) { $0 + Record.checkpointSize($1.key.name, $1.value) }
            + self.configurations.carried.reduce(0) { $0 + Record.configurationSize($1) }
    }

    /// Requests a spare file that is large enough for a segment with `size` bytes of new records.
    ///
    /// - Returns: The size of the spare file, or `nil` if the file is not ready yet.
    private mutating func prepareSpare(for size: Int) throws(LogError) -> Int? {
        let needed = self.startSize + size
        let request = Spare.requested(
            size: needed <= self.configuration.segmentSize ? self.configuration.segmentSize : (needed + 4095) & ~4095,
            ahead: false)
        switch self.spare {
        case .ready(let available) where available >= needed: return available
        case .failed(let error):
            self.spare = .none
            throw error.isDiskFull ? .noSpace(error) : .notPrepared(error)
        case .none, .ready: self.spare = request
        case .requested(let size, let ahead) where ahead || size < needed: self.spare = request
        case .requested, .preparing, .assigned: break
        }
        return nil
    }

    /// Starts a new segment with space for `size` bytes of new records. Returns `false` if the spare file is not ready
    /// yet.
    private mutating func beginSegment(for size: Int) throws(LogError) -> Bool {
        guard let available = try self.prepareSpare(for: size) else { return false }
        self.forgetDeletedDatabases()
        let carried = self.carried
        let number = (self.segments.last?.number ?? 0) + 1
        let header = SegmentHeader(
            sequence: number, firstRecord: self.nextRecord, previousIndex: self.map.lastIndex.rawValue,
            previousTerm: self.map.lastTerm.rawValue, logID: self.logID, carriedRecords: UInt64(carried.count))
        var content = header.sealedBytes()
        for record in carried {
            content += record.pieces(sequence: self.nextRecord, synced: self.durableRecord, logID: self.logID)[0]
            self.nextRecord += 1
        }
        let segment = Segment(number: number, size: available, end: content.count)
        self.segments.append(segment)
        self.endOfOldSegments = self.map.lastIndex
        self.queue.append(.begin(segment, content: content, lastRecord: self.nextRecord - 1))
        self.spare = .assigned
        return true
    }

    // MARK: Performing actions

    /// Returns the next action, or `nil` if there is none, another one is in progress, or the log has failed. Call
    /// ``finished(_:)`` with the result of the action.
    mutating func nextAction() -> Action? {
        guard self.currentAction == nil, self.failure == nil else { return nil }
        self.currentAction = self.chooseAction()
        return self.currentAction
    }

    /// Whether the last record is the mark with which the log closes. The log finishes its removals before that.
    private var isClosing: Bool {
        if case .record(let pending) = self.queue.last, case .mark = pending.record.effect { true } else { false }
    }

    private mutating func chooseAction() -> Action? {
        if exchange(&self.removesSpare, with: false) { return .removeSpare }
        if case .requested(let size, let ahead) = self.spare {
            self.spare = .preparing(size: size, ahead: ahead)
            return .prepareSpare(size: size)
        }
        if self.manifestIsOutdated { return .saveManifest(self.manifest) }
        // Removing gigabytes takes seconds, so removals and writes alternate.
        let hasRetired = exchange(&self.hasJustRetired, with: false)
        if let number = self.retiring.first?.number, self.queue.isEmpty || !hasRetired || self.isClosing {
            self.hasJustRetired = true
            return .retire(number)
        }
        if case .none = self.spare, !self.cannotPrepareAhead, !self.awaitsAllocationLimit,
            let last = self.segments.last, last.end > last.size / 2
        {
            self.spare = .preparing(size: self.configuration.segmentSize, ahead: true)
            return .prepareSpare(size: self.configuration.segmentSize)
        }
        guard let item = self.queue.first else { return nil }
        if case .begin(let segment, let content, _) = item {
            self.currentItems = [self.queue.removeFirst()]
            return .begin(segment, content: content)
        }
        var pieces: [[UInt8]] = []
        var range = 0..<0
        for case .record(let pending) in self.queue.prefix(while: { if case .record = $0 { true } else { false } }) {
            if pieces.isEmpty { range = pending.offset..<pending.offset }
            range = range.lowerBound..<pending.offset + pending.record.size
            pieces += pending.record.pieces(
                sequence: pending.sequence, synced: self.durableRecord, logID: self.logID)
            self.currentItems.append(.record(pending))
        }
        self.queue.removeFirst(self.currentItems.count)
        return .write(
            Group(
                segment: self.newestSegmentOnDisk, offset: range.lowerBound, end: range.upperBound, pieces: pieces))
    }

    /// Ends the action in progress, and returns the completions to call.
    mutating func finished(_ result: Result<Void, FileError>) -> [Outcome] {
        guard let action = self.currentAction else { preconditionFailure("no action is in progress") }
        self.currentAction = nil
        let items = self.currentItems
        self.currentItems = []
        switch (action, result) {
        case (.prepareSpare(let size), .success):
            self.spare = .ready(size: size)
            self.spareRoom = size - self.startSize - self.configuration.reserve
            self.allocationFailure = nil
        case (.prepareSpare, .failure(let error)) where error.operation != .sync:
            self.allocationFailure = error.isDiskFull ? .noSpace(error) : .notPrepared(error)
            if case .preparing(_, ahead: false) = self.spare {
                self.spare = .failed(error)
            } else {
                self.spare = .none
                self.cannotPrepareAhead = true
            }
        case (.removeSpare, _): break
        case (.retire(let number), .success):
            self.retiring.removeAll { $0.number == number }
            self.cannotPrepareAhead = false
        case (.begin(let segment, _), .success):
            self.newestSegmentOnDisk = segment.number
            self.durableEnd = segment.end
            self.spare = .none
            self.cannotPrepareAhead = false
            if case .begin(_, _, let lastRecord)? = items.first { self.durableRecord = lastRecord }
        case (.saveManifest(let manifest), .success): self.saved(manifest)
        case (.write(let group), .success):
            self.durableEnd = group.end
            return self.finishedWriting(items)
        case (.begin, .failure(let error)) where error.isDamage:
            self.queue = items + self.queue
            return self.stop(LogError(reading: error))
        case (_, .failure(let error)):
            self.queue = items + self.queue
            return self.stop(.failed(error))
        }
        return []
    }

    private mutating func finishedWriting(_ items: [Item]) -> [Outcome] {
        var outcomes: [Outcome] = []
        for case .record(let pending) in items {
            self.durableRecord = pending.sequence
            self.durableIndex = pending.lastIndex
            self.queuedSize -= pending.record.size
            guard let completion = pending.completion else { continue }
            let index =
                if case .entries(let entries) = pending.record.effect { entries.last!.index } else { pending.lastIndex }
            outcomes.append(Outcome(completion: completion, result: .success(index)))
        }
        // Do not count entries that a queued truncation removes. They may be durable, but the entries that replace them
        // are not.
        for case .record(let pending) in self.queue {
            if case .cut(let index, _) = pending.record.effect { self.durableIndex = min(self.durableIndex, index) }
        }
        self.recent.trim(durable: self.durableIndex)
        return outcomes
    }

    /// Stops all further writes, and returns the completions of the queued records with the error.
    mutating func stop(_ error: LogError) -> [Outcome] {
        self.fail(error)
        let queue = self.queue
        self.queue = []
        return queue.compactMap { item in
            guard case .record(let pending) = item, let completion = pending.completion else { return nil }
            return Outcome(completion: completion, result: .failure(error))
        }
    }

    // MARK: Truncating the head

    /// Removes the segments that are no longer needed.
    mutating func truncateHead(_ retention: LogRetention) -> LogTruncation {
        var retention = retention
        var dropped: [LogRetention.Holder] = []
        while true {
            let slowest = retention.holders.min { ($0.value, $0.key) < ($1.value, $1.key) }
            let keptAfter = min(retention.checkpoints, slowest?.value ?? retention.checkpoints, self.durableIndex)
            let first = self.firstSegment(keptAfter: keptAfter)
            let size = self.segments.reduce(0) { $0 + ($1.number >= first ? $1.size : 0) }
            // Never drop the entries that database files lack, because the log has this node's only copy of them.
            let isTooLarge =
                size > self.configuration.maximumLogSize && slowest?.value ?? .init(.max) < retention.checkpoints
            if isTooLarge, let slowest, !retention.exempt.contains(slowest.key) {
                retention.holders[slowest.key] = nil
                dropped.append(slowest.key)
                continue
            }
            self.retiring += self.segments.filter { $0.number < first }
            self.segments.removeAll { $0.number < first }
            self.map.truncateHead(before: first)
            self.configurations.truncateHead(before: self.map.previousIndex.next)
            return LogTruncation(
                firstIndex: self.map.previousIndex.next, size: size, dropped: dropped, isOverdrawn: isTooLarge,
                endOfOldSegments: self.segments.count > 1 ? self.endOfOldSegments : nil)
        }
    }

    /// Returns the first segment that is needed if the log keeps all entries after `index`.
    private func firstSegment(keptAfter index: LogIndex) -> UInt64 {
        let last = max(index, self.map.previousIndex)
        let needed =
            last < self.map.lastIndex ? self.map.location(of: last.next).0.segment : self.newestSegmentOnDisk
        // Keep the newest segment on disk, because the segments after it do not exist there yet.
        return min(needed, self.newestSegmentOnDisk)
    }
}
