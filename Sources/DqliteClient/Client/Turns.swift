import NIOCore
import Synchronization

/// Limits how many calls do something at the same time. The others wait in order until their deadlines.
final class Turns: Sendable {
    private struct State {
        var taken = 0
        var waiting = CircularBuffer<(completion: Completion<Void>, deadline: NIODeadline)>()
        /// When the timer that all waiting calls share fires, or `nil` if it is not running.
        var timer: NIODeadline?
        var closeReason: DqliteError?
    }

    private let limit: Int
    private let eventLoop: any EventLoop
    private let timeout: DqliteError
    private let state = Mutex(State())

    /// - Parameter timeout: The error of a call that gets no turn in time.
    init(limit: Int, eventLoop: any EventLoop, timeout: DqliteError = Turns.defaultTimeout) {
        self.timeout = timeout
        self.limit = limit
        self.eventLoop = eventLoop
    }

    static let defaultTimeout = DqliteError(
        .deadlineExceeded, message: "the call waited for its turn behind other calls")

    /// Whether no call has a turn.
    var isIdle: Bool { self.state.withLock { $0.taken == 0 } }

    /// Waits for a turn. Unless this throws, call ``release()`` afterwards.
    func take(until deadline: NIODeadline) async throws(DqliteError) {
        let waiter = try self.state.withLock { state throws(DqliteError) -> Completion<Void>? in
            if let reason = state.closeReason { throw reason }
            guard state.taken >= self.limit else {
                state.taken += 1
                return nil
            }
            // A task that is canceled while it gets its turn passes it on.
            let completion = Completion<Void>(onLate: { self.release() })
            state.waiting.append((completion, deadline))
            self.setTimer(at: deadline, &state)
            return completion
        }
        try await waiter?.wait(onCancel: {}).get()
    }

    func release() {
        let next = self.state.withLock { state -> Completion<Void>? in
            while let (completion, _) = state.waiting.popFirst() { if !completion.isOver { return completion } }
            state.taken -= 1
            return nil
        }
        next?.complete(.success(()))
    }

    /// Fails all waiting and future calls.
    func close(_ error: DqliteError) {
        let waiting = self.state.withLock { state in
            state.closeReason = error
            defer { state.waiting.removeAll() }
            return state.waiting
        }
        for (completion, _) in waiting { completion.complete(.failure(error)) }
    }

    private func setTimer(at deadline: NIODeadline, _ state: inout State) {
        if let timer = state.timer, timer <= deadline { return }
        state.timer = deadline
        self.eventLoop.scheduleTask(deadline: deadline) { [weak self] in self?.timerFired(deadline) }
    }

    private func timerFired(_ time: NIODeadline) {
        let now = max(time, self.eventLoop.now)
        let expired = self.state.withLock { state -> [Completion<Void>] in
            if state.timer == time { state.timer = nil }
            let expired = state.waiting.filter { $0.deadline <= now }.map(\.completion)
            state.waiting.removeAll { $0.deadline <= now || $0.completion.isOver }
            // Calls of a burst expire at nearly the same time, so do not search the queue for each of them.
            if let next = state.waiting.lazy.map(\.deadline).min() {
                self.setTimer(at: max(next, now + .milliseconds(10)), &state)
            }
            return expired
        }
        for completion in expired { completion.complete(.failure(self.timeout)) }
    }
}
