import Synchronization

/// The task that reads the rows of a result. If this task sent a request that must wait for the end of the result, the
/// request would wait forever. The client records the task to detect this.
final class ReaderTask: Sendable {
    private let task = Atomic(0)
    private let isReleased = Atomic(false)

    /// Records the current task as the reader.
    func note() { self.task.store(Self.current ?? 0, ordering: .relaxed) }

    /// Records that the result ends without its reader.
    func release() { self.isReleased.store(true, ordering: .releasing) }

    /// Returns `true` if `other` identifies the task that was last recorded as the reader.
    func isTask(_ other: Int?) -> Bool {
        guard let other, !self.isReleased.load(ordering: .acquiring) else { return false }
        return self.task.load(ordering: .relaxed) == other
    }

    /// An identifier of the current task, or `nil` outside of tasks. It is unique while the task runs.
    static var current: Int? {
        withUnsafeCurrentTask { task in
            guard let task else { return nil }
            let value = task.hashValue
            return value == 0 ? 1 : value
        }
    }
}
