import DqliteLog
import DqliteRaft

/// Lets a member that is catching up keep its entries beyond the log's maximum size, and slows writers down in the
/// meantime (rule 51). Otherwise, steady writes could make it need one snapshot after another.
struct LagThrottle {
    /// The rate of writes until the member has caught up, in bytes per second.
    static let rate = 1 << 20
    /// How long a member counts as catching up after it has stored entries, and after it has received a snapshot.
    private static let patience = (entries: Duration.seconds(10), snapshot: Duration.seconds(60))

    /// The time since which writers are slowed down, or `nil` if they are not.
    private(set) var since: MonotonicInstant?
    private var members: [NodeID: (match: LogIndex, until: MonotonicInstant)] = [:]
    private var nextProposal: MonotonicInstant?

    /// Records the progress of the leader's peers. Call this on each tick.
    mutating func observe(_ peers: [PeerStatus], now: MonotonicInstant) {
        self.members = peers.reduce(into: [:]) { members, peer in
            let known = self.members[peer.id] ?? (.zero, now)
            members[peer.id] = (peer.match, peer.match > known.match ? now + Self.patience.entries : known.until)
        }
    }

    mutating func sentSnapshot(to node: NodeID, now: MonotonicInstant) {
        self.members[node]?.until = now + Self.patience.snapshot
        self.since = self.since.map { _ in now }
    }

    func isCatchingUp(_ node: NodeID, now: MonotonicInstant) -> Bool {
        self.members[node].map { now < $0.until } == true
    }

    /// Returns `true` if writers have to slow down from now on.
    ///
    /// - Parameter isBehind: Whether such a member still lacks entries that the log could otherwise remove. If writers
    ///   sped up earlier, it might stay at the limit forever.
    mutating func truncated(_ truncation: LogTruncation, isBehind: Bool, now: MonotonicInstant) -> Bool {
        guard self.since == nil else {
            if !truncation.isOverdrawn, !isBehind { self.since = nil }
            return false
        }
        if truncation.isOverdrawn { self.since = now }
        return truncation.isOverdrawn
    }

    /// Returns `true` if a command of this size may be proposed now.
    mutating func admits(_ size: Int, now: MonotonicInstant) -> Bool {
        guard self.since != nil else { return true }
        guard now >= self.nextProposal ?? now else { return false }
        self.nextProposal = now + .seconds(size) / Self.rate
        return true
    }
}
