internal import DqliteRaft

/// Decides when a database proposes a batch although others are in flight.
///
/// While commits are fast, waiting for each one makes the batches large and cheap. While they are slow, as between
/// data centers, waiting would add up to a round trip to each write.
struct BatchPace {
    private static let slowCommit = Duration.milliseconds(10)
    private static let batchesPerCommit = 8

    /// How long the last commit has taken.
    var commitTime = Duration.zero
    private var lastProposal: Instant?

    /// Returns when the next batch may be proposed, or `nil` if it has to wait for a commit.
    func due(inFlight: Int) -> Instant? {
        guard self.commitTime > Self.slowCommit, inFlight < 2 * Self.batchesPerCommit else { return nil }
        return self.lastProposal.map { $0 + self.commitTime / Self.batchesPerCommit }
    }

    mutating func proposed(at now: Instant, isPart: Bool) { self.lastProposal = isPart ? nil : now }
}
