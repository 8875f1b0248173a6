import Synchronization

/// A value, and the tasks that watch its changes.
final class Watchers<Value: Equatable & Sendable>: Sendable {
    private struct State {
        var current: Value
        var watchers: [UInt64: AsyncStream<Value>.Continuation] = [:]
        var next: UInt64 = 0
        var isFinished = false
    }

    private let backlog: Int
    private let state: Mutex<State>

    /// - Parameter backlog: The number of values that wait for a slow reader. It misses older ones.
    init(_ value: Value, backlog: Int) {
        self.backlog = backlog
        self.state = Mutex(State(current: value))
    }

    func change(_ body: (inout Value) -> Void) {
        self.state.withLock { state in
            let former = state.current
            body(&state.current)
            guard state.current != former else { return }
            for watcher in state.watchers.values { watcher.yield(state.current) }
        }
    }

    /// Returns a stream of the current value and every later one.
    func watch() -> AsyncStream<Value> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: Value.self, bufferingPolicy: .bufferingNewest(self.backlog))
        let number = self.state.withLock { state -> UInt64? in
            continuation.yield(state.current)
            guard !state.isFinished else { return nil }
            state.next += 1
            state.watchers[state.next] = continuation
            return state.next
        }
        guard let number else {
            continuation.finish()
            return stream
        }
        continuation.onTermination = { [weak self] _ in
            self?.state.withLock { $0.watchers[number] = nil }
        }
        return stream
    }

    func finish() {
        let watchers = self.state.withLock { state in
            state.isFinished = true
            defer { state.watchers = [:] }
            return Array(state.watchers.values)
        }
        for watcher in watchers { watcher.finish() }
    }
}
