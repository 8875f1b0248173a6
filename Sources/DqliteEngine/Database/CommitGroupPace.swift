internal import DqliteRaft

/// Decides when a database proposes a commit group although others are in flight, or waits although none is.
///
/// While commits are fast, waiting for each one makes the groups large and cheap. While they are slow, as between
/// data centers, waiting would add up to a round trip to each write.
struct CommitGroupPace {
    private static let slowCommit = Duration.milliseconds(10)
    private static let groupsPerCommit = 8
    /// How long a group waits for each further transaction, and for all of them.
    private static let longestGap = Duration.milliseconds(10)
    private static let longestGathering = Duration.milliseconds(50)

    /// How long the last commit has taken.
    var commitTime = Duration.zero
    private var lastProposal: Instant?
    /// When the group stops waiting for more transactions, or `nil` if it does not wait.
    private(set) var gatheringEnd: Instant?

    /// When the group has begun to wait, and how many transactions it had at the last check.
    private var gathering: (start: Instant, finished: Int) = (Instant(.zero), 0)

    /// Returns when the next group may be proposed, or `nil` if it has to wait for a commit.
    func due(inFlight: Int) -> Instant? {
        guard self.commitTime > Self.slowCommit, inFlight < 2 * Self.groupsPerCommit else { return nil }
        return self.lastProposal.map { $0 + self.commitTime / Self.groupsPerCommit }
    }

    /// Returns `true` if the next group should wait for the transactions that are queued for the write lock.
    ///
    /// A log entry costs the nodes more CPU time than a transaction, so groups should not be small. A group therefore
    /// waits until it has as many `finished` transactions as are still `queued`. One half of the writers then share its
    /// entry, and the other half run while it is in flight. It waits only as long as transactions keep finishing, so a
    /// holder of the lock that pauses delays it little.
    mutating func gathers(finished: Int, queued: Int, now: Instant) -> Bool {
        if self.gatheringEnd == nil { self.gathering = (now, finished) }
        var end = self.gatheringEnd ?? now + Self.longestGap
        if exchange(&self.gathering.finished, with: finished) < finished {
            end = min(now + Self.longestGap, self.gathering.start + Self.longestGathering)
        }
        self.gatheringEnd = finished > 0 && finished < queued && now < end ? end : nil
        return self.gatheringEnd != nil
    }

    mutating func proposed(at now: Instant, isPart: Bool) {
        self.lastProposal = isPart ? nil : now
        self.gatheringEnd = nil
    }
}
