import Synchronization

/// Lets tasks wait until a service is ready or has failed to start.
package final class Readiness<Value: Sendable>: Sendable {
    private enum State {
        case starting([UInt64: CheckedContinuation<Value, any Error>], nextID: UInt64)
        case ready(Value)
        case stopped(any Error)
    }

    private let state = Mutex(State.starting([:], nextID: 0))
    /// A copy of the state for ``isReady``, which every call of a database reads.
    private let hasSucceeded = Atomic(false)

    package init() {}

    /// Whether the service is ready and has not stopped.
    package var isReady: Bool { self.hasSucceeded.load(ordering: .acquiring) }

    package func succeed(_ value: Value) { self.end(.ready(value)) { $0.resume(returning: value) } }

    package func fail(_ error: any Error) { self.end(.stopped(error)) { $0.resume(throwing: error) } }

    private func end(_ end: State, _ resume: (CheckedContinuation<Value, any Error>) -> Void) {
        let waiting = self.state.withLock { state -> [UInt64: CheckedContinuation<Value, any Error>] in
            defer { state = end }
            let isReady = if case .ready = end { true } else { false }
            self.hasSucceeded.store(isReady, ordering: .releasing)
            guard case .starting(let waiting, _) = state else { return [:] }
            return waiting
        }
        for continuation in waiting.values { resume(continuation) }
    }

    package func wait() async throws -> Value {
        let id = self.state.withLock { state -> UInt64 in
            guard case .starting(let waiting, let id) = state else { return 0 }
            state = .starting(waiting, nextID: id + 1)
            return id
        }
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                let result = self.state.withLock { state -> Result<Value, any Error>? in
                    switch state {
                    case .starting(var waiting, let nextID):
                        // If the task is already canceled, the cancellation handler may have run before the
                        // continuation was stored, and does not run again.
                        if Task.isCancelled { return .failure(CancellationError()) }
                        waiting[id] = continuation
                        state = .starting(waiting, nextID: nextID)
                        return nil
                    case .ready(let value): return .success(value)
                    case .stopped(let error): return .failure(error)
                    }
                }
                if let result { continuation.resume(with: result) }
            }
        } onCancel: {
            let continuation = self.state.withLock { state -> CheckedContinuation<Value, any Error>? in
                guard case .starting(var waiting, let nextID) = state else { return nil }
                let continuation = waiting.removeValue(forKey: id)
                state = .starting(waiting, nextID: nextID)
                return continuation
            }
            continuation?.resume(throwing: CancellationError())
        }
    }
}
