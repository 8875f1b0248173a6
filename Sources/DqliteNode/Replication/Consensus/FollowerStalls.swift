import DqliteMembership
import DqliteRaft

/// Measures how long each follower has answered heartbeats without storing the committed entries that it lacks, as with
/// a disk that hangs (rule 89). Each node also measures that for itself.
///
/// It counts ticks, so a pause of the node's own process does not count against a member.
struct FollowerStalls {
    /// The stall of one member.
    private struct Watch {
        private var stored: LogIndex?
        private(set) var duration = Duration.zero

        mutating func tick(stored: LogIndex, committed: LogIndex, counting time: Duration) {
            let continues: Bool = Stall.continues(stored: stored, earlier: self.stored, committed: committed)
            self.duration = continues ? self.duration + time : .zero
            self.stored = stored
        }
    }

    /// How recent the last answered heartbeat must be. A follower that is down is silent, and not stalled. On a slow
    /// link, heartbeats wait behind entries.
    private static let recent = Duration.seconds(3)

    private var followers: [NodeID: Watch] = [:]
    private var ownLog = Watch()

    subscript(node: NodeID) -> Duration { self.followers[node]?.duration ?? .zero }

    /// The stall of this node. The time for which its disk is full does not count.
    var own: Duration { self.ownLog.duration }

    mutating func tick(_ raft: Raft, isFull: Bool, interval: Duration, now: MonotonicInstant) {
        self.ownLog.tick(stored: raft.durableIndex, committed: raft.commitIndex, counting: isFull ? .zero : interval)
        let former = exchange(&self.followers, with: [:])
        for peer in raft.peers {
            var watch: Watch = former[peer.id] ?? Watch()
            let answers = peer.acknowledged.map { now - $0 < max(Self.recent, interval * 4) } ?? false
            // Do not begin again instead, because a link that drops large packets also breaks its connections.
            let time: Duration = answers && !peer.isReceiving ? interval : .zero
            watch.tick(stored: peer.stored, committed: raft.commitIndex, counting: time)
            self.followers[peer.id] = watch
        }
    }
}
