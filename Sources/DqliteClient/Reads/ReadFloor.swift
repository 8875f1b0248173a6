import Synchronization

/// The newest entry that a client has written or read. Its local reads must see this entry (rule 52).
final class ReadFloor: Sendable {
    /// The highest commit index in a response from another process.
    private let received = Atomic<UInt64>(0)
    /// Whether the client does not know its own writes, because the dqlite encoding has no commit indexes.
    private let isUnknown = Atomic(false)
    private let localIndex: @Sendable () -> UInt64

    /// - Parameter localIndex: Returns the newest entry that a request can have seen on the node in this process.
    init(localIndex: @escaping @Sendable () -> UInt64 = { 0 }) { self.localIndex = localIndex }

    func raise(to index: UInt64) {
        if index > self.received.load(ordering: .relaxed) { _ = self.received.max(index, ordering: .releasing) }
    }

    /// Call this before the client uses a new leader.
    func foundLeader(servingLocalReads: Bool) { self.isUnknown.store(!servingLocalReads, ordering: .releasing) }

    /// The token. If the client does not know its own writes, a read with this token waits for all committed entries.
    var token: DqliteReadToken {
        DqliteReadToken(index: self.isUnknown.load(ordering: .acquiring) ? .max : self.minimumIndex(isLocal: false))
    }

    /// Returns the entry that a node must have applied. It is never zero, so that the node waits only briefly.
    ///
    /// - Parameter isLocal: Whether the node is in this process. Its own data never goes backward.
    func minimumIndex(isLocal: Bool) -> UInt64 {
        max(1, self.received.load(ordering: .acquiring), isLocal ? 0 : self.localIndex())
    }

    /// Returns what a node needs for a read, or `nil` if only the leader can run it.
    func freshness(for consistency: DqliteCallOptions.ReadConsistency, isLocal: Bool) -> ReadFreshness? {
        guard let lag = consistency.maximumLag else { return nil }
        guard lag > .zero else { return .linearizable }
        guard let token = consistency.tokenIndex else { return ReadFreshness(maximumLag: lag, minimumIndex: 0) }
        guard !self.isUnknown.load(ordering: .acquiring) else { return nil }
        return ReadFreshness(maximumLag: lag, minimumIndex: max(token, self.minimumIndex(isLocal: isLocal)))
    }
}
