internal import DqliteRaft

/// Decides when a database proposes a commit group although others are in flight, or waits although none is.
///
/// While commits are fast, waiting for each one makes the groups large and cheap. While they are slow, as between
/// data centers, waiting would add up to a round trip to each write.
struct CommitGroupPace {
    private static let slowCommit = Duration.milliseconds(10)
    private static let groupsPerCommit = 8
    private static let longestGathering = Duration.milliseconds(5)

    /// How long the last commit has taken.
    var commitTime = Duration.zero
    private var lastProposal: Instant?
    /// When the group stops waiting for more transactions, or `nil` if it does not wait.
    private(set) var gatheringEnd: Instant?

    /// Returns when the next group may be proposed, or `nil` if it has to wait for a commit.
    func due(inFlight: Int) -> Instant? {
        guard self.commitTime > Self.slowCommit, inFlight < 2 * Self.groupsPerCommit else { return nil }
        return self.lastProposal.map { $0 + self.commitTime / Self.groupsPerCommit }
    }

    /// Returns `true` if the next group should wait for the transactions that are queued for the write lock.
    ///
    /// A log entry costs the nodes more CPU time than a transaction, so groups should not be small. A group therefore
    /// waits until it has as many `finished` transactions as are still `queued`. One half of the writers then share its
    /// entry, and the other half run while it is in flight.
    mutating func gathers(finished: Int, queued: Int, now: Instant) -> Bool {
        let end = self.gatheringEnd ?? now + Self.longestGathering
        self.gatheringEnd = finished > 0 && finished < queued && now < end ? end : nil
        return self.gatheringEnd != nil
    }

    mutating func proposed(at now: Instant, isPart: Bool) {
        self.lastProposal = isPart ? nil : now
        self.gatheringEnd = nil
    }
}
