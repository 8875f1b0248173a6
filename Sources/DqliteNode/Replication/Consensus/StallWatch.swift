import DqliteRaft

/// Notices that the disk of a leader hangs or is full, while another voter could take over (rule 51).
struct StallWatch {
    static let limit = Duration.seconds(3)
    /// The time in which a voter with a healthy disk stores new entries.
    private static let healthyDelay = Duration.seconds(1)

    /// Whether the leader is transferring its leadership because of a stall.
    var isHandingOver = false
    /// When a proposal last waited in vain for the log to allocate space.
    var lastWaitForSpace: MonotonicInstant?
    private var stall: (durable: LogIndex, since: MonotonicInstant)?
    /// The last entry at some time. It is replaced as soon as another voter has stored it.
    private var awaited: (index: LogIndex, since: MonotonicInstant)?

    /// Returns `true` if the log has made no progress for too long. Call this on each tick.
    mutating func isStalled(_ raft: Raft, now: MonotonicInstant) -> Bool {
        let isBehind = self.hasHealthierVoter(raft, now: now)
        let lacksSpace = self.lastWaitForSpace.map { now - $0 < .milliseconds(500) } ?? false
        if raft.transferTarget == nil { self.isHandingOver = false }
        guard raft.role == .leader, isBehind || lacksSpace else {
            self.stall = nil
            return false
        }
        guard let stall = self.stall, stall.durable == raft.durableIndex else {
            self.stall = (raft.durableIndex, now)
            return false
        }
        guard now - stall.since >= Self.limit else { return false }
        self.stall = nil
        return true
    }

    /// Returns `true` if another voter is ahead of this node, and keeps up with new entries. If its disk is nearly as
    /// slow, a new leader would not help, and would abort a large transaction.
    private mutating func hasHealthierVoter(_ raft: Raft, now: MonotonicInstant) -> Bool {
        let best = raft.peers.lazy.filter { raft.configuration.isVoter($0.id) }.map(\.match).max() ?? .zero
        let awaited = self.awaited.flatMap { $0.index > best ? $0 : nil } ?? (index: raft.lastIndex, since: now)
        self.awaited = raft.role == .leader ? awaited : nil
        return best > raft.durableIndex && now - awaited.since < Self.healthyDelay
    }
}
