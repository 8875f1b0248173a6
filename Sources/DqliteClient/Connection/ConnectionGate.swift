import NIOCore
import Synchronization

/// Lets a call have its connection to itself while the client runs a transaction for it (rule 70).
///
/// Other calls would join that transaction, succeed, and then be rolled back with it. They therefore wait in the order
/// of their arrival. Each task has at most one waiting call.
final class ConnectionGate: Sendable {
    private struct Waiter {
        let isExclusive: Bool
        let completion: Completion<Void>
    }

    private struct State {
        /// The number of calls that have passed, and have not ended.
        var calls = 0
        var isExclusive = false
        var waiting: ArraySlice<Waiter> = []

        mutating func admit(exclusive: Bool) -> Bool {
            guard self.calls == 0 || !exclusive && !self.isExclusive else { return false }
            self.calls += 1
            self.isExclusive = exclusive
            return true
        }
    }

    private let state = Mutex(State())

    var hasWaiters: Bool { self.state.withLock { !$0.waiting.isEmpty } }

    /// Waits until the call may use the connection. Unless this throws, call ``leave()`` afterwards.
    ///
    /// - Parameter timeout: The call's own time limit. Without one, the timeouts of the earlier calls end the wait.
    func enter(exclusive: Bool, timeout: Duration?, on eventLoop: any EventLoop) async throws(DqliteError) {
        let completion: Completion<Void>? = self.state.withLock { state in
            if state.waiting.isEmpty, state.admit(exclusive: exclusive) { return nil }
            // A task that stops waiting while it is admitted leaves at once.
            let completion = Completion<Void>(onLate: { self.leave() })
            state.waiting.append(Waiter(isExclusive: exclusive, completion: completion))
            return completion
        }
        guard let completion else { return }
        let timer: Scheduled<Void>? = timeout.map { timeout in
            eventLoop.scheduleTask(in: TimeAmount(clamping: timeout)) {
                guard self.remove(completion) else { return }
                let reason = "the call waited for a batch or an INSERT of many rows that uses the same connection"
                completion.complete(.failure(DqliteError(.deadlineExceeded, reason: reason)))
            }
        }
        defer { timer?.cancel() }
        try await completion.wait { _ = self.remove(completion) }.get()
    }

    func leave() { self.change { $0.calls -= 1 } }

    /// Returns `false` if the call is no longer in the queue.
    private func remove(_ completion: Completion<Void>) -> Bool {
        self.change { state in
            guard let index = state.waiting.firstIndex(where: { $0.completion === completion }) else { return false }
            state.waiting.remove(at: index)
            return true
        }
    }

    /// Changes the state, and resumes the calls that may run afterwards.
    private func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        var admitted: [Completion<Void>] = []
        let value: Value = self.state.withLock { state in
            let value: Value = body(&state)
            while let next = state.waiting.first, state.admit(exclusive: next.isExclusive) {
                admitted.append(state.waiting.removeFirst().completion)
            }
            return value
        }
        for completion in admitted { completion.complete(.success(())) }
        return value
    }
}

extension DqliteConnection {
    /// Waits at the gate. Unless this throws, leave it afterwards.
    func enterGate(
        exclusive: Bool = false, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) {
        do throws(DqliteError) {
            try await self.gate.enter(exclusive: exclusive, timeout: options.timeout, on: self.link.eventLoop)
        } catch {
            throw error.at(file: file, line: line)
        }
    }

    /// Runs a call of the program in `transaction`, or else in the transaction that the program has open, if any.
    func join<Value>(
        _ transaction: DqliteTransaction? = nil, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteTransaction?) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        if let transaction { return try await body(transaction) }
        try await self.enterGate(options, file, line)
        defer { self.gate.leave() }
        return try await body(self.transaction)
    }

    /// Returns the transaction that the program has open, or else this connection, for a call that may need the
    /// connection to itself.
    func receiver(
        _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> any DqliteQueryable {
        try await self.join(nil, options, file, line) { $0 } ?? self
    }
}
