import Synchronization

/// Tells a live query whether its client has written while the loop was handling a result.
///
/// Writes of all tasks count, because a loop can write in child tasks, which the client cannot recognize.
final class WriteCounter: Sendable {
    private let begun = Atomic<UInt64>(0)
    private let newestEnded = Atomic<UInt64>(0)
    private let sessions = Atomic(0)

    /// The number of the last write that has begun.
    var mark: UInt64 { self.begun.load(ordering: .acquiring) }

    /// Returns the number of a new write. Pass it to ``end(_:)`` afterwards, even if the write has failed.
    func begin() -> UInt64 { self.begun.wrappingAdd(1, ordering: .acquiringAndReleasing).newValue }

    func end(_ write: UInt64) { _ = self.newestEnded.max(write, ordering: .releasing) }

    /// Records that the program has a session of its own, on which it can write at any time.
    func beginSession() { self.sessions.add(1, ordering: .acquiringAndReleasing) }

    func endSession() {
        self.end(self.begin())
        self.sessions.subtract(1, ordering: .acquiringAndReleasing)
    }

    /// Returns `true` if a write may have begun and ended since `mark` was read.
    func hasWritten(since mark: UInt64) -> Bool {
        self.sessions.load(ordering: .acquiring) > 0 || self.newestEnded.load(ordering: .acquiring) > mark
    }
}
