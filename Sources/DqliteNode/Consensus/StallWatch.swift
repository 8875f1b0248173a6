import DqliteRaft

/// Notices that the disk of a leader hangs or is full, while another voter could take over (rule 51).
struct StallWatch {
    static let limit = Duration.seconds(3)

    /// Whether the leader is transferring its leadership because of a stall.
    var isHandingOver = false
    /// When a proposal last waited in vain for the log to allocate space.
    var lastWaitForSpace: MonotonicInstant?
    private var stall: (durable: LogIndex, since: MonotonicInstant)?

    /// Returns `true` if the log has made no progress for too long. Call this on each tick.
    mutating func isStalled(_ raft: Raft, now: MonotonicInstant) -> Bool {
        // If the disks of the others are just as slow, a new leader would not help.
        let isBehind = raft.peers.contains { raft.configuration.isVoter($0.id) && $0.match > raft.durableIndex }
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
}
