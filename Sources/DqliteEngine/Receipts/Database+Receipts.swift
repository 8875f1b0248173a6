internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import DqliteWire
internal import Synchronization

/// The exactly-once writes on an overlay that are not applied yet.
struct UnsettledWrites {
    /// The total size in bytes of the receipts that are in no commit group yet, at which the lane stops running
    /// transactions until the next group is cut.
    private static let maximumSize = 4 << 20

    /// The write that runs in the lane.
    var running: WriteID?
    /// The writes whose receipts are in a group, oldest first.
    private var cut: [WriteID] = []
    private var uncut = Receipts()
    private var uncutSize = 0

    var isFull: Bool { self.uncutSize >= Self.maximumSize }

    func hasReceipt(of write: WriteID) -> Bool {
        self.cut.contains(write) || self.uncut.receipts.contains { $0.write == write }
    }

    mutating func add(_ receipt: Receipt) {
        self.uncut.receipts.append(receipt)
        self.uncutSize += receipt.rows.reduce(64) { $0 + $1.count }
    }

    /// Returns the receipts for a new group, encoded, and their number.
    mutating func takeForGroup() -> (bytes: [UInt8], count: Int) {
        guard !self.uncut.receipts.isEmpty else { return ([], 0) }
        defer {
            self.uncut.receipts.removeAll(keepingCapacity: true)
            self.uncutSize = 0
        }
        for receipt in self.uncut.receipts { self.cut.append(receipt.write) }
        return (self.uncut.protobufBytes(), self.uncut.receipts.count)
    }

    /// Forgets the receipts of the oldest group.
    mutating func applied(_ count: Int) { self.cut.removeFirst(count) }

    /// Forgets all receipts, because their overlay was discarded.
    mutating func discard() {
        self.cut = []
        self.uncut = Receipts()
        self.uncutSize = 0
    }
}

extension Engine {
    /// Returns the number of a new exactly-once session, or `nil` if this node is not the leader, or needs a new term.
    package func beginWriteSession() -> UInt64? {
        let (number, term) = self.parts.writeSessions.withLock { ($0.begin(), $0.term) }
        if number == nil, let term { self.parts.replicator.endTerm(term) }
        return number
    }
}

/// Records exactly-once writes, and finds their outcomes (rule 35).
extension Database {
    /// Returns `true` if a write may run in the lane. Always call ``endWrite(_:generation:)`` before the slice ends.
    func beginWrite(_ write: WriteID) -> Bool {
        // A delayed write can arrive while its client already asks `resolve` about it. The client must never hear "not
        // committed" about a write that then runs. This function marks the write as running, and then checks its
        // exactly-once session. `resolve` ends that session, and then checks the mark. However the two interleave,
        // either the write finds its session ended, or `resolve` finds the write running.
        self.state.withLock { $0.writes.running = write }
        return self.parts.writeSessions.withLock { $0.isOpen(write.session) }
    }

    /// Ends a write's slice in the lane, so that its receipt becomes part of the same group as its pages.
    ///
    /// - Parameters:
    ///   - receipt: The receipt, or `nil` if the slice has changed no page, so that the write can run again.
    ///   - generation: The generation of the overlay on which the write ran.
    func endWrite(_ receipt: Receipt?, generation: UInt64?) {
        self.state.withLock { state in
            state.writes.running = nil
            if let receipt, state.hasOverlay, state.generation == generation { state.writes.add(receipt) }
        }
    }

    /// Returns the receipt of a write, and prevents all further writes of its session.
    ///
    /// - Parameter floor: An entry that was committed before the write was sent.
    /// - Throws: ``FailureCode/noReceipt`` if there is none, SQLITE_BUSY while the write may still be committed, or an
    ///   error that says that this node is not the leader.
    func resolve(_ write: WriteID, after floor: LogIndex) throws(EngineError) -> Receipt {
        self.parts.writeSessions.withLock { $0.end(write.session) }
        try self.state.withLock { state throws(EngineError) in
            // If this node has become the leader in a later term than that of the write, it has applied every entry of
            // the write's term that can ever be committed (rule 7). Its answer is true even if it was deposed since.
            guard let term = state.term, WriteSessions.hasBegun(write.session, by: term) else {
                throw EngineError(code: FailureCode.notLeader, message: "not leader")
            }
            let mayCommit = state.hasOverlay || state.inFlight > 0
            if state.writes.running == write || (mayCommit && state.writes.hasReceipt(of: write)) {
                throw EngineError(code: FailureCode.busy, message: "the write is still running; ask again")
            }
        }
        switch self.parts.receipts.find(write, in: DatabaseKey(self.name), after: floor) {
        case .receipt(let receipt): return receipt
        case .absent: throw EngineError(code: FailureCode.noReceipt, message: "the write was not committed")
        case .forgotten:
            throw EngineError(
                code: FailureCode.noReceipt, message: "the node no longer knows whether the write was committed",
                outcome: .unknown)
        }
    }
}
