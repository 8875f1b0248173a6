/// The progress of the writes that Raft has requested from storage.
struct Writes: Sendable {
    /// The number of the last requested write.
    var last: UInt64 = 0
    /// The number of the last durable write.
    var durable: UInt64 = 0
    /// The last term and vote that were sent to storage, and the number of that write.
    var hardState: HardState
    var hardStateNumber: UInt64 = 0
    /// The last term and vote that storage has saved ahead of earlier writes.
    var saved: HardState?

    init(hardState: HardState) { self.hardState = hardState }
}

/// Committed entries that are being applied to the state machine.
struct Applying: Sendable {
    /// The index of the last entry that was delivered to the state machine.
    var delivered: LogIndex
    /// The index of the last applied entry.
    var applied: LogIndex
    /// The ranges of entries that were delivered together and are not fully applied, with the last index and the size
    /// in bytes of each.
    private var batches: [(last: LogIndex, size: Int)] = []
    private(set) var size = 0

    init(delivered: LogIndex) {
        self.delivered = delivered
        self.applied = delivered
    }

    mutating func deliver(_ entries: [Entry]) {
        guard let last = entries.last else { return }
        let size = entries.reduce(0) { $0 + $1.size }
        self.batches.append((last.index, size))
        self.size += size
        self.delivered = last.index
    }

    mutating func applied(through index: LogIndex) {
        self.applied = max(self.applied, min(index, self.delivered))
        while let first = self.batches.first, first.last <= self.applied {
            self.size -= first.size
            self.batches.removeFirst()
        }
    }

    /// Resets the progress after a snapshot has replaced the state machine.
    mutating func reset(to index: LogIndex) { self = Applying(delivered: index) }
}
