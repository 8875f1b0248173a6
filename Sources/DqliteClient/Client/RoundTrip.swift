import NIOCore
import Synchronization

/// The shortest time in which the leader has responded. On a distant link, it stretches the limits that detect failures
/// (rule 73).
final class RoundTrip: Sendable {
    private let nanoseconds: Atomic<Int64> = Atomic(0)

    /// Records the first response of a new leader.
    func reset(to time: TimeAmount) { self.nanoseconds.store(time.nanoseconds, ordering: .relaxed) }

    /// Records a later response. The first one may have been slow only because the node was busy.
    func note(_ time: TimeAmount) { self.nanoseconds.min(time.nanoseconds, ordering: .relaxed) }

    /// Returns a limit that leaves time for a new connection with TLS, and for one request.
    func stretching(_ limit: Duration) -> Duration {
        max(limit, .nanoseconds(4 * self.nanoseconds.load(ordering: .relaxed)))
    }
}
