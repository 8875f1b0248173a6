import DqliteRaft

/// Notices that a node does not apply its committed entries, or has many left to apply (rule 51).
struct ApplyWatch {
    /// How long the engine may be stuck at one entry before the node lets other voters lead, and before it reports the
    /// problem.
    private static let limits = (yielding: Duration.seconds(1), reporting: Duration.seconds(3))
    /// The time after which the node does both if the engine gives no reason for the wait, such as a full disk. It is
    /// longer, because the cause may be a hanging disk, but may also be just a large transaction.
    private static let limitWithoutObstacle = Duration.seconds(10)
    /// The age and the number of unapplied entries above which a node is behind. `dqlite status` uses the same number.
    static let backlog: (age: Duration, count: UInt64) = (.seconds(1), 1000)

    /// How long the node has been behind, or zero if it is not. As the leader, it would let its clients wait.
    private(set) var timeBehind: Duration = .zero
    /// The commit indexes of the latest ticks, as far as they are not applied.
    private var commits: [LogIndex] = []
    /// Whether other voters should lead.
    private(set) var yields = false
    /// The reason to report, or `nil` if the node applies its entries.
    private(set) var problem: String?
    private var applied = LogIndex.zero
    /// The time without progress. It is counted in ticks, so that a process that was paused does not blame its engine.
    private var waited = Duration.zero

    /// - Parameters:
    ///   - due: The newest entry that the engine could have applied.
    ///   - obstacle: The reason why the engine cannot apply the next entry, or `nil` if it has given none.
    mutating func tick(_ interval: Duration, applied: LogIndex, due: LogIndex, obstacle: String?) {
        // There are two checks. The node is *behind* if an entry has stayed unapplied for too many ticks, or if too
        // many entries are unapplied, even while it makes progress. It is stuck if it applies nothing at all.
        self.commits.append(due)
        self.commits.removeAll { $0 <= applied }
        let isLate: Bool = interval * (self.commits.count - 1) >= Self.backlog.age
        if isLate { self.commits.removeFirst() }
        let isBehind: Bool = isLate || due.rawValue > applied.rawValue + Self.backlog.count
        self.timeBehind = isBehind ? self.timeBehind + interval : .zero

        self.waited = applied < due && applied == self.applied ? self.waited + interval : .zero
        self.applied = applied
        let hangs = self.waited >= Self.limitWithoutObstacle
        guard self.waited >= Self.limits.yielding, obstacle != nil || hangs else {
            self.yields = false
            self.problem = nil
            return
        }
        self.yields = true
        if self.waited >= Self.limits.reporting {
            self.problem = obstacle ?? "applying entry \(applied.next) does not end; the disk may hang"
        }
    }
}
