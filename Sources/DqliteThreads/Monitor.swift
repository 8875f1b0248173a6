/// State that a lock protects, with a way to wait for changes.
///
/// @unchecked: the state is used only under the lock.
@usableFromInline
package final class Monitor<State: Sendable>: @unchecked Sendable {
    @usableFromInline let condition = Condition()
    // The lock prevents overlapping accesses, so Swift does not have to check for them.
    @exclusivity(unchecked) @usableFromInline var state: State

    @inlinable package init(_ state: State) { self.state = state }

    /// Runs `body` under the lock. Call ``wake()`` afterwards if other threads wait for the change.
    @inlinable package func withLock<Result, Failure>(
        _ body: (inout State) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        self.condition.lock()
        defer { self.condition.unlock() }
        return try body(&self.state)
    }

    /// Runs `body` under the lock, and again after each ``wake()``, until it returns a result.
    @inlinable package func wait<Result, Failure>(
        _ body: (inout State) throws(Failure) -> Result?
    ) throws(Failure) -> Result {
        self.condition.lock()
        defer { self.condition.unlock() }
        while true {
            if let result = try body(&self.state) { return result }
            self.condition.wait()
        }
    }

    /// Like ``wait(_:)``, but waits for at most `duration`.
    ///
    /// - Returns: `nil` if the wait has timed out.
    @inlinable package func wait<Result>(atMost duration: Duration, _ body: (inout State) -> Result?) -> Result? {
        let end = ContinuousClock.now + duration
        self.condition.lock()
        defer { self.condition.unlock() }
        while true {
            if let result = body(&self.state) { return result }
            let rest = end - .now
            guard rest > .zero else { return nil }
            _ = self.condition.wait(atMost: rest)
        }
    }

    /// Like ``wait(_:)``, but wakes the other waiting threads after each attempt, because `body` can change the state
    /// even if it returns `nil`.
    @inlinable package func update<Result, Failure>(
        _ body: (inout State) throws(Failure) -> Result?
    ) throws(Failure) -> Result {
        self.condition.lock()
        defer {
            // Wake the other threads after releasing the lock, so that they can acquire it immediately.
            self.condition.unlock()
            self.wake()
        }
        while true {
            if let result = try body(&self.state) { return result }
            self.wake()
            self.condition.wait()
        }
    }

    /// Wakes all waiting threads, which then try again.
    @inlinable package func wake() { self.condition.broadcast() }
}
