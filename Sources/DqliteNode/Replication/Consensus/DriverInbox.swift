import DqliteEngine
import DqliteRaft
import DqliteThreads
import Synchronization

/// A queue of events for the thread of a ``RaftDriver``.
final class DriverInbox: Sendable {
    private struct State {
        var events: [RaftCore.Event] = []
        /// Whether the driver's thread is processing events.
        var isBusy = false
        var isWoken = false
        var isStopped = false
    }

    private let state = Mutex(State())
    private let condition = Condition()

    func append(_ event: RaftCore.Event) {
        let isFirst = self.state.withLock { state in
            guard !state.isStopped else { return false }
            state.events.append(event)
            return state.events.count == 1
        }
        if isFirst { self.condition.withLock { self.condition.signal() } }
    }

    /// Ends the current wait, even if there are no events.
    func wake() {
        self.state.withLock { $0.isWoken = true }
        self.condition.withLock { self.condition.signal() }
    }

    /// Whether all events have been processed, and the driver has not stopped.
    var isIdle: Bool { self.state.withLock { $0.events.isEmpty && !$0.isBusy && !$0.isStopped } }

    func stop() {
        self.state.withLock { $0.isStopped = true }
        self.condition.withLock { self.condition.signal() }
    }

    /// Returns the events, which may be none, or `nil` if the driver's thread has no reason to act.
    ///
    /// - Parameter isDue: Whether the thread's deadline has passed.
    func take(isDue: Bool) -> (events: [RaftCore.Event]?, isStopped: Bool) {
        self.state.withLock { state in
            defer {
                state.events = []
                state.isWoken = false
            }
            state.isBusy = !state.events.isEmpty
            let acts = !state.isStopped && (state.isBusy || state.isWoken || isDue)
            return (acts ? state.events : nil, state.isStopped)
        }
    }

    /// Waits until there are events, `instant` has passed, or ``wake()`` is called.
    ///
    /// - Returns: The events, which may be none, or `nil` if the driver must stop.
    func wait(until instant: MonotonicInstant) -> [RaftCore.Event]? {
        self.condition.withLock {
            while true {
                let rest = instant - MonotonicInstant.now
                let (events, isStopped) = self.take(isDue: rest <= .zero)
                if events != nil || isStopped { return events }
                _ = self.condition.wait(atMost: rest)
            }
        }
    }
}
