import DqliteRaft
import Synchronization

/// The clock of an engine without threads. It advances only when the test lets time pass.
final class ManualTime: Sendable {
    private let span = Mutex(Duration.zero)

    var now: MonotonicInstant { MonotonicInstant(self.span.withLock { $0 }) }
    func pass(_ duration: Duration) { self.span.withLock { $0 += duration } }
}
