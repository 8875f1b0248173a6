import Synchronization
import UntidyPrograms

/// The times at which a run has given causes for errors.
///
/// Faults follow each other so closely, and clients compete so much, that an outage is a cause throughout.
final class CauseLog: Sendable {
    /// The time after a fault in which nodes notice its end. They repeat failed work after growing pauses.
    private static let aftermath = Duration.seconds(30)

    private let periods = Mutex<[(cause: Cause, began: Duration, ended: Duration?)]>([(.outage, .zero, nil)])

    func begin(_ cause: Cause, at time: Duration) { self.periods.withLock { $0.append((cause, time, nil)) } }

    /// Ends all faults that give a cause.
    func end(_ cause: Cause, at time: Duration) {
        self.periods.withLock { periods in
            for index in periods.indices where periods[index].cause == cause && periods[index].ended == nil {
                periods[index].ended = time
            }
        }
    }

    func hasAny(of causes: Set<Cause>, at time: Duration) -> Bool {
        self.periods.withLock { periods in
            periods.contains {
                causes.contains($0.cause) && $0.began <= time && time <= ($0.ended ?? time) + Self.aftermath
            }
        }
    }
}
