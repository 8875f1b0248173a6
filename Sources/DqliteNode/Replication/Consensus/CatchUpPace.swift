import DqliteRaft

/// Decides when a lagging member gets the next entries from the leader's disk.
///
/// If clients write while a member catches up, the leader pauses before it sends more entries. The pause is usually
/// twice as long as the member needed for the last entries, so that catching up is active for about a third of the
/// time. The member must receive entries twice as fast as clients write, and at a minimum rate, so the pause is shorter
/// if necessary. If even that is too slow, the leader also sends more entries each time, up to a limit.
struct CatchUpPace {
    /// When the waiting member gets more entries, or `nil` if no member is waiting.
    private(set) var due: MonotonicInstant?
    /// The factor by which to multiply the maximum size of the next entries.
    private(set) var factor = 1
    private var begun: MonotonicInstant?
    /// The lowest rate of catching up, in bytes per second. If the rate only had to be twice that of the writes, a
    /// member with long round trips would need as long to catch up as it had been away.
    private let minimumRate: Double

    /// The longest pause. The limit ensures that a member also catches up if the disks are slow.
    private static let longestPause = Duration.milliseconds(100)
    private static let largestFactor = 32

    /// - Parameter messageSize: The size that ``factor`` multiplies. A node's size gives at least 20 MiB per second.
    init(messageSize: Int) { self.minimumRate = 80 * Double(messageSize) }

    /// Records that a member has stored the last entries and needs more.
    ///
    /// - Parameters:
    ///   - sent: The size of the last entries, in bytes.
    ///   - proposed: The size of the entries that were proposed while the member received the last ones, in bytes.
    mutating func wait(sent: Int, proposed: Int, now: MonotonicInstant) {
        guard self.due == nil else { return }
        self.due = now
        guard let begun = self.begun else { return }
        let duration = now - begun
        if duration > .seconds(1) { self.factor = 1 }
        let needed = max(Double(2 * proposed), self.minimumRate * (duration / .seconds(1)))
        if Double(sent) < needed {
            self.factor = min(self.factor * 2, Self.largestFactor)
        } else if proposed > 0 {
            self.due = now + min(duration * min(2, Double(sent) / needed - 1), Self.longestPause)
        }
    }

    /// Returns `true` if the waiting member gets more entries now. In that case, also records that no member is
    /// waiting.
    mutating func isDue(now: MonotonicInstant) -> Bool {
        guard let due = self.due, now >= due else { return false }
        self.due = nil
        self.begun = now
        return true
    }
}
