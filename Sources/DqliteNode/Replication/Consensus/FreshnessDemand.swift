import DqliteEngine
package import DqliteRaft

/// How current a node's data must be for a read.
package struct FreshnessDemand: Sendable {
    /// How old the data may be. Zero asks for a linearizable read.
    package var bound: Duration
    /// An entry that the read must see, or zero.
    package var minimum: LogIndex
    /// Whether a follower runs the read only to save a trip to the leader. It then refuses the read if it is late, or
    /// if its result could differ from the leader's.
    package var replacesLeader: Bool

    package init(within bound: Duration = .zero, including minimum: LogIndex = .zero, replacesLeader: Bool = false) {
        self.bound = bound
        self.minimum = minimum
        self.replacesLeader = replacesLeader
    }

    /// Creates the demand of a client in this process, whose linearizable reads can always go to the leader instead.
    package init(maximumLag: Duration, minimumIndex: UInt64) {
        self.init(within: maximumLag, including: LogIndex(minimumIndex), replacesLeader: maximumLag == .zero)
    }

    init(_ context: RequestContext) {
        self.init(
            within: context.staleness ?? .zero, including: context.minimumIndex, replacesLeader: context.replacesLeader)
    }

    /// Returns the demand for a read that begins now. A linearizable one must see each commit that a follower can have
    /// shown (rule 28).
    func including(_ unappliedCommit: @autoclosure () -> LogIndex?) -> FreshnessDemand {
        guard self.bound == .zero, let index = unappliedCommit() else { return self }
        return FreshnessDemand(including: max(self.minimum, index), replacesLeader: self.replacesLeader)
    }
}
