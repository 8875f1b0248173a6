internal import DequeModule
internal import Synchronization

/// A serial queue that runs a database's transactions on its overlay. A pool thread processes the queue.
///
/// Only the session that holds the write lock runs in the lane. Sessions that wait for the lock are in ``WriterQueue``,
/// with a deadline. Before and after each session's slice, the lane proposes commit groups, and rebuilds the overlay if
/// necessary.
final class Lane: Job {
    private struct State {
        var queue = Deque<any DatabaseSession>()
        /// Whether a thread is processing the queue or was requested.
        var isScheduled = false
        /// Whether to maintain the overlay even if no session is in the queue.
        var isWoken = false
    }

    private let state = Mutex(State())
    private let pool: WorkerPool
    /// Maintains the overlay.
    ///
    /// - Returns: `true` if the overlay accepts more transactions. If `false`, the lane is woken when the overlay
    ///   accepts transactions again. Open transactions continue in the meantime.
    private let betweenTransactions: @Sendable () -> Bool

    init(pool: WorkerPool, betweenTransactions: @escaping @Sendable () -> Bool) {
        self.pool = pool
        self.betweenTransactions = betweenTransactions
    }

    /// Runs a session's slice after those that are already in the queue.
    func enqueue(_ session: any DatabaseSession) {
        let mustSchedule = self.state.withLock { state in
            state.queue.append(session)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if mustSchedule { _ = self.pool.submit(self, isOptional: false) }
    }

    /// Lets the calling thread run the session that holds the write lock, if the lane has nothing to do. This saves two
    /// thread switches for a statement of an open transaction. If this returns `true`, call ``leave()`` soon.
    func enter() -> Bool {
        self.state.withLock { state in
            guard !state.isScheduled, !state.isWoken, state.queue.isEmpty else { return false }
            state.isScheduled = true
            return true
        }
    }

    /// Returns the lane to its own thread after ``enter()``.
    func leave() {
        let mustSchedule = self.state.withLock { state in
            state.isScheduled = state.isWoken || !state.queue.isEmpty
            return state.isScheduled
        }
        if mustSchedule { _ = self.pool.submit(self, isOptional: false) }
    }

    /// Whether the overlay has to be maintained before the lane runs another slice.
    var isWoken: Bool { self.state.withLock { $0.isWoken } }

    /// Whether sessions are waiting in the lane until the overlay accepts more transactions.
    var isHalted: Bool { self.state.withLock { !$0.isScheduled && !$0.queue.isEmpty } }

    /// Whether no thread is processing the queue. Sessions may still be waiting in it; see ``isHalted``.
    var isIdle: Bool { self.state.withLock { !$0.isScheduled } }

    /// Checks in debug builds that a thread is running the lane. It cannot check that this is the calling thread,
    /// because the simulator has no threads.
    func assertIsRunning(file: StaticString = #fileID, line: UInt = #line) {
        assert(!self.isIdle, "this must run in the database's lane", file: file, line: line)
    }

    /// Schedules maintenance of the overlay.
    func wake() {
        let mustSchedule = self.state.withLock { state in
            state.isWoken = true
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if mustSchedule { _ = self.pool.submit(self, isOptional: false) }
    }

    func runJob() {
        var acceptsTransactions = self.betweenTransactions()
        while true {
            let (session, isDone) = self.state.withLock { state -> ((any DatabaseSession)?, Bool) in
                if acceptsTransactions || (state.queue.first?.cannotWait ?? false), let session = state.queue.popFirst()
                {
                    return (session, false)
                }
                if state.isWoken {
                    state.isWoken = false
                    return (nil, false)
                }
                state.isScheduled = false
                return (nil, true)
            }
            if isDone { return }
            session?.runOnLane()
            acceptsTransactions = self.betweenTransactions()
        }
    }
}
