import Synchronization

/// A value that one task waits for and another thread provides. If the waiting task is canceled, it resumes
/// immediately, unless it ignores cancellation.
final class Completion<Value: Sendable>: Sendable {
    typealias Outcome = Result<Value, DqliteError>

    private enum State {
        case open
        case waiting(CheckedContinuation<Outcome, Never>)
        case completed(Outcome)
        /// The waiting task has received the outcome or was canceled.
        case over
    }

    private struct Storage {
        var state: State = .open
        var isSent = false
    }

    private let storage = Mutex(Storage())
    private let mayWrite: Bool
    private let onLate: (@Sendable (Value) -> Void)?

    /// - Parameters:
    ///   - mayWrite: Whether the outcome is unknown if the task is canceled after the request was sent.
    ///   - onLate: Called with a value that arrives after the task has stopped waiting.
    init(mayWrite: Bool = false, onLate: (@Sendable (Value) -> Void)? = nil) {
        self.mayWrite = mayWrite
        self.onLate = onLate
    }

    /// Whether the task has stopped waiting.
    var isOver: Bool {
        self.storage.withLock { storage in
            if case .over = storage.state { true } else { false }
        }
    }

    /// Whether the outcome is available, so that waiting would take no time.
    var isCompleted: Bool {
        self.storage.withLock { storage in
            if case .completed = storage.state { true } else { false }
        }
    }

    /// Marks the request as sent, or returns `false` if the waiting task was already canceled. In that case, do not
    /// send the request, because the task has already reported that the request was not sent.
    func markSent() -> Bool {
        self.storage.withLock { storage in
            if case .over = storage.state { return false }
            storage.isSent = true
            return true
        }
    }

    /// Provides the outcome. If the task has already stopped waiting, passes the value to `onLate` instead.
    func complete(_ outcome: Outcome) {
        let (continuation, isLate) = self.storage.withLock {
            storage -> (CheckedContinuation<Outcome, Never>?, Bool) in
            switch storage.state {
            case .open: storage.state = .completed(outcome)
            case .waiting(let continuation):
                storage.state = .over
                return (continuation, false)
            case .completed: break
            case .over: return (nil, true)
            }
            return (nil, false)
        }
        continuation?.resume(returning: outcome)
        if isLate, case .success(let value) = outcome { self.onLate?(value) }
    }

    /// Waits for the outcome. Call this once.
    ///
    /// - Parameters:
    ///   - ignoringCancellation: Whether to keep waiting if the task is canceled.
    ///   - onCancel: Called if the task is canceled before the outcome is available.
    func wait(ignoringCancellation: Bool = false, onCancel: @escaping @Sendable () -> Void) async -> Outcome {
        if ignoringCancellation { return await self.suspend() }
        return await withTaskCancellationHandler {
            await self.suspend()
        } onCancel: {
            if self.cancel() { onCancel() }
        }
    }

    private func suspend() async -> Outcome {
        await withCheckedContinuation { continuation in
            let outcome = self.storage.withLock { storage -> Outcome? in
                switch storage.state {
                case .open:
                    storage.state = .waiting(continuation)
                    return nil
                case .completed(let outcome):
                    storage.state = .over
                    return outcome
                case .over: return .failure(self.cancellation(storage))
                case .waiting: preconditionFailure("only one task can wait for a completion")
                }
            }
            if let outcome { continuation.resume(returning: outcome) }
        }
    }

    /// Resumes the task because it was canceled. Returns `false` if the outcome was already available.
    private func cancel() -> Bool {
        let (wasOpen, continuation, error) = self.storage.withLock {
            storage -> (Bool, CheckedContinuation<Outcome, Never>?, DqliteError) in
            let error = self.cancellation(storage)
            switch storage.state {
            case .open:
                storage.state = .over
                return (true, nil, error)
            case .waiting(let continuation):
                storage.state = .over
                return (true, continuation, error)
            case .completed, .over: return (false, nil, error)
            }
        }
        continuation?.resume(returning: .failure(error))
        return wasOpen
    }

    private func cancellation(_ storage: borrowing Storage) -> DqliteError {
        DqliteError(.cancelled, outcome: storage.isSent && self.mayWrite ? .unknown : .notCommitted)
    }
}
