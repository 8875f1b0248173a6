/// Starts threads, and waits for their end.
package final class ThreadOwner: Sendable {
    private let state = Monitor((running: 0, isClosed: false))

    package init() {}

    /// Runs `body` on a new thread.
    ///
    /// - Returns: `false` if ``join(interrupt:)`` was called, or if the system could not create a thread.
    package func start(_ body: @escaping @Sendable () -> Void) -> Bool {
        // The thread releases the closure before it counts as ended, because a `deinit` can still use files.
        let pending = Monitor<(@Sendable () -> Void)?>(body)
        return self.state.withLock { state in
            guard !state.isClosed else { return false }
            let hasBegun = startThread {
                pending.withLock { $0.take() }?()
                self.state.withLock { $0.running -= 1 }
                self.state.wake()
            }
            if hasBegun { state.running += 1 }
            return hasBegun
        }
    }

    /// Whether ``join(interrupt:)`` was called.
    package var isClosed: Bool { self.state.withLock { $0.isClosed } }

    /// Rejects further threads, and waits until all have ended. Do not call this on one of them.
    ///
    /// - Parameter interrupt: Asks the threads to end. It runs when no further thread can start.
    package func join(interrupt: () -> Void = {}) {
        self.state.withLock { $0.isClosed = true }
        interrupt()
        self.state.wait { $0.running == 0 ? () : nil }
    }
}
