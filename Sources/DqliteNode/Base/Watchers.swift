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
    /// The watchers to remove. A canceled task must not wait for the other lock, whose holder may be resuming it.
    private let ended = Mutex<[UInt64]>([])
    private let changed: @Sendable (Value) -> Void

    /// - Parameters:
    ///   - backlog: The number of values that wait for a slow reader. It misses older ones.
    ///   - changed: Called under the lock with each new value, until ``finish()``.
    init(_ value: Value, backlog: Int = 1, changed: @escaping @Sendable (Value) -> Void = { _ in }) {
        self.backlog = backlog
        self.changed = changed
        self.state = Mutex(State(current: value))
    }

    var current: Value { self.state.withLock { $0.current } }

    func change(_ body: (inout Value) -> Void) {
        self.state.withLock { state in
            let former = state.current
            body(&state.current)
            guard state.current != former, !state.isFinished else { return }
            self.changed(state.current)
            for watcher in state.watchers.values { watcher.yield(state.current) }
        }
    }

    /// Waits until a condition holds. Throws only if the task is canceled.
    ///
    /// - Returns: `false` if `limit` has passed first, or if the value is finished.
    @discardableResult
    func wait(until condition: @escaping @Sendable (Value) -> Bool, atMost limit: Duration? = nil) async throws -> Bool
    {
        if condition(self.current) { return true }
        return try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask { await self.watch().contains(where: condition) }
            if let limit {
                group.addTask {
                    try await Task.sleep(for: limit)
                    return false
                }
            }
            defer { group.cancelAll() }
            let isMet = try await group.next() ?? false
            try Task.checkCancellation()
            return isMet
        }
    }

    /// Returns a stream of the current value and every later one.
    func watch() -> AsyncStream<Value> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: Value.self, bufferingPolicy: .bufferingNewest(self.backlog))
        let number = self.state.withLock { state -> UInt64? in
            continuation.yield(state.current)
            guard !state.isFinished else { return nil }
            for number in self.ended.withLock({ exchange(&$0, with: []) }) { state.watchers[number] = nil }
            state.next += 1
            state.watchers[state.next] = continuation
            return state.next
        }
        guard let number else {
            continuation.finish()
            return stream
        }
        continuation.onTermination = { [weak self] _ in self?.ended.withLock { $0.append(number) } }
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
