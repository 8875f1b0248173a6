import NIOCore
import Synchronization

/// Decides which events appear in the log, so that clients cannot flood it.
///
/// In each ``interval``, a kind of event appears once for each subject, and for at most ``maximumSubjects``.
final class LogRate<Kind: Hashable & Sendable>: Sendable {
    private struct History {
        /// When each subject was last logged, and how often it has occurred since then.
        var subjects: [String: (logged: NIODeadline, omitted: Int)] = [:]
        /// The omitted events of other subjects, which the next line counts.
        var omitted = 0
    }

    static var interval: TimeAmount { .seconds(10) }
    static var maximumSubjects: Int { 16 }

    private let histories = Mutex<[Kind: History]>([:])

    /// Returns the number of events for which a line stands, or `nil` if this event must not appear.
    func admit(_ kind: Kind, about subject: String = "", now: NIODeadline) -> Int? {
        self.histories.withLock { Self.admit(subject, to: &$0[kind, default: History()], now: now) }
    }

    private static func admit(_ subject: String, to history: inout History, now: NIODeadline) -> Int? {
        if let last = history.subjects[subject], now < last.logged + self.interval {
            history.subjects[subject]?.omitted += 1
            return nil
        }
        if history.subjects[subject] == nil, history.subjects.count >= self.maximumSubjects {
            guard let oldest = history.subjects.min(by: { $0.value.logged < $1.value.logged }),
                now >= oldest.value.logged + self.interval
            else {
                history.omitted += 1
                return nil
            }
            history.omitted += oldest.value.omitted
            history.subjects[oldest.key] = nil
        }
        let earlier = history.subjects.updateValue((now, 0), forKey: subject)?.omitted ?? 0
        return 1 + earlier + exchange(&history.omitted, with: 0)
    }
}
