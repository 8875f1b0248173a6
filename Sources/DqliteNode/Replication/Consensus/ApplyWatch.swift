import DqliteRaft

/// Notices that a node does not apply its committed entries (rule 51).
struct ApplyWatch {
    /// How long the engine may wait before the node leaves the leadership to others, and before it reports that.
    private static let limits = (yielding: Duration.seconds(1), reporting: Duration.seconds(3))
    /// The limit for both if the engine names no obstacle. Its disk may hang, but a large transaction also takes time.
    private static let limitWithoutObstacle = Duration.seconds(10)

    /// Whether other voters should lead.
    private(set) var yields = false
    /// The reason to report, or `nil` if the node applies its entries.
    private(set) var problem: String?
    private var applied = LogIndex.zero
    /// The time without progress. It is counted in ticks, so that a process that was paused does not blame its engine.
    private var waited = Duration.zero

    /// - Parameter isDue: Whether a committed entry waits for the engine.
    mutating func tick(_ interval: Duration, applied: LogIndex, isDue: Bool, obstacle: String?) {
        self.waited = isDue && applied == self.applied ? self.waited + interval : .zero
        self.applied = applied
        let hangs = self.waited >= Self.limitWithoutObstacle
        guard self.waited >= Self.limits.yielding, obstacle != nil || hangs else {
            (self.yields, self.problem) = (false, nil)
            return
        }
        self.yields = true
        if self.waited >= Self.limits.reporting {
            self.problem = obstacle ?? "applying entry \(applied.next) does not end; the disk may hang"
        }
    }
}
