import DqliteRaft

/// Measures how long each follower has answered heartbeats without storing the committed entries that it lacks, as with
/// a disk that hangs (rule 89). The leader only reports this.
///
/// It counts ticks, so a pause of the leader's own process does not count against a follower.
struct FollowerStalls {
    /// How recent the last answered heartbeat must be. A follower that is down is silent, and not stalled. On a slow
    /// link, heartbeats wait behind entries.
    private static let recent = Duration.seconds(3)

    private var stalls: [NodeID: (match: LogIndex, duration: Duration)] = [:]

    subscript(node: NodeID) -> Duration { self.stalls[node]?.duration ?? .zero }

    mutating func tick(_ peers: [PeerStatus], committed: LogIndex, interval: Duration, now: MonotonicInstant) {
        let former = exchange(&self.stalls, with: [:])
        for peer in peers where peer.stored < committed {
            var duration = former[peer.id].flatMap { $0.match == peer.match ? $0.duration : nil } ?? .zero
            let answers = peer.acknowledged.map { now - $0 < max(Self.recent, interval * 4) } ?? false
            // Do not begin again instead, because a link that drops large packets also breaks its connections.
            if answers, !peer.isReceiving { duration += interval }
            self.stalls[peer.id] = (peer.match, duration)
        }
    }
}
