package import DqliteRaft

/// Raft's writes to the log, in order, and which of them are finished. Terms and votes overtake entries, because their
/// files need no new disk space.
///
/// The owner repeatedly performs ``nextStep``, and reports the result of each step.
package struct RaftStorage: Sendable {
    /// A change to the log.
    package enum Step: Sendable {
        /// Saves the term and the vote, which are durable when the step ends.
        case save(HardState)
        /// Removes all entries after an index.
        case truncate(after: LogIndex)
        /// Appends entries. If they complete a write, report its number to ``persisted(_:)`` when they are durable.
        case append([Entry], completes: UInt64?)

        /// The approximate number of bytes that the step adds to the log.
        var size: Int {
            guard case .append(let entries, _) = self else { return 0 }
            return entries.reduce(0) { $0 + $1.size }
        }
    }

    /// The writes that have not been reported to Raft as finished, in order.
    private var outstanding: [(number: UInt64, isDone: Bool)] = []
    /// The writes that the log has not accepted yet, in order. Each has at least one step left.
    private var waiting: [StorageWrite] = []
    /// Whether the log has rejected the next step that changes entries, and the next one that saves a term.
    private var isRejected = (entries: false, term: false)
    /// The last term and vote that were saved, until Raft has learned of it.
    package var saved: HardState?
    /// Whether a snapshot is about to replace the log. While this is `true`, there is no next step.
    private(set) var isSuspended = false
    /// The maximum size of the entries in one step, in bytes.
    private let maximumBatchSize: Int
    /// The maximum number of entries in the next step that has any.
    private var maximumCount = Int.max

    package init(maximumBatchSize: Int = 32 << 20) { self.maximumBatchSize = maximumBatchSize }

    /// Whether a write waits for the log to accept it.
    package var isStalled: Bool { !self.waiting.isEmpty }

    /// The index of the first entry that waits for the log, or `nil` if none does.
    var nextIndex: LogIndex? { self.waiting.lazy.compactMap(\.entries.first).first?.index }

    /// The highest index that the node may report as durable. It excludes entries that a waiting write will truncate,
    /// although the log still has them.
    package var durableLimit: LogIndex { self.waiting.compactMap { $0.truncateFrom?.previous }.min() ?? Self.noLimit }

    package static let noLimit = LogIndex(.max)

    /// Adds a write after all earlier ones.
    package mutating func add(_ write: StorageWrite) {
        self.outstanding.append((write.number, false))
        self.waiting.append(write)
    }

    /// The next step, or `nil` if there is none or the log cannot accept one now: see ``rejected()`` and ``suspend()``.
    package var nextStep: Step? {
        guard !self.isSuspended, !self.isRejected.term, let write = self.waiting.first else { return nil }
        if let hardState = self.nextSave.flatMap({ self.waiting[$0].hardState }) { return .save(hardState) }
        guard !self.isRejected.entries else { return nil }
        if let index = write.truncateFrom { return .truncate(after: index.previous) }
        let count = self.batchCount(of: write.entries)
        guard count < write.entries.count else { return .append(write.entries, completes: write.number) }
        return .append(Array(write.entries[..<count]), completes: nil)
    }

    /// The position of the first waiting write with a term and a vote.
    private var nextSave: Int? { self.waiting.firstIndex { $0.hardState != nil } }

    private func batchCount(of entries: [Entry]) -> Int {
        var size = 0
        let count = entries.prefix { entry in
            size += entry.size
            return size <= self.maximumBatchSize
        }.count
        return max(1, min(count, self.maximumCount))
    }

    /// Limits the next step to its first entries.
    package mutating func shortenNextStep(to count: Int) { self.maximumCount = count }

    /// Records that the log has accepted the next step.
    package mutating func accepted() {
        guard !self.waiting.isEmpty else { return }
        let position = self.nextSave ?? 0
        var write = self.waiting[position]
        if write.hardState != nil {
            self.saved = write.hardState.take()
        } else if write.truncateFrom != nil {
            write.truncateFrom = nil
        } else {
            let count = self.batchCount(of: write.entries)
            self.maximumCount = .max
            guard count < write.entries.count else {
                self.waiting.removeFirst()
                return
            }
            write.entries.removeFirst(count)
        }
        if write.truncateFrom == nil, write.entries.isEmpty {
            self.waiting.remove(at: position)
            self.persisted(write.number)
        } else {
            self.waiting[position] = write
        }
    }

    /// Records that the log has rejected the next step.
    package mutating func rejected() {
        if self.nextSave == nil { self.isRejected.entries = true } else { self.isRejected.term = true }
    }

    /// Lets ``nextStep`` return the rejected step again.
    package mutating func retry() { self.isRejected = (false, false) }

    /// Records that the entries of a write are durable.
    package mutating func persisted(_ number: UInt64) {
        if let position = self.outstanding.firstIndex(where: { $0.number == number }) {
            self.outstanding[position].isDone = true
        }
    }

    /// Returns the number of the newest write up to which all writes are finished, or `nil` if it has not changed since
    /// the last call.
    package mutating func takeFinished() -> UInt64? {
        let count = self.outstanding.prefix { $0.isDone }.count
        guard count > 0 else { return nil }
        defer { self.outstanding.removeFirst(count) }
        return self.outstanding[count - 1].number
    }

    /// Holds back all steps, because a snapshot is about to replace the log.
    package mutating func suspend() { self.isSuspended = true }

    /// Continues after a snapshot has replaced the log. Entries that were waiting are dropped, but terms and votes are
    /// not.
    package mutating func resume() {
        self.isSuspended = false
        let waiting = self.waiting
        self.waiting = []
        for var write in waiting {
            write.truncateFrom = nil
            write.entries = []
            if write.hardState == nil { self.persisted(write.number) } else { self.waiting.append(write) }
        }
    }
}
