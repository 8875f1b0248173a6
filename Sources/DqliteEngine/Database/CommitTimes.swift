internal import Synchronization

/// Counts the entries that an engine has proposed and applied, and the time that they have taken.
final class CommitTimes: Sendable {
    private let totals = Mutex<(count: UInt64, time: Duration)>((0, .zero))

    var value: (count: UInt64, time: Duration) { self.totals.withLock { $0 } }

    func add(_ time: Duration) { self.totals.withLock { $0 = ($0.count + 1, $0.time + time) } }
}

extension Engine {
    /// The number of this engine's own entries that it has applied, and the sum of their times since the proposal.
    package var commitTimes: (count: UInt64, time: Duration) { self.parts.commitTimes.value }
}
