import DqliteProtocol
import NIOCore
import Synchronization

/// Lets the tasks of a transaction wait in its ``TransactionQueue``, and keeps their results from blocking it.
final class TransactionScheduler: Sendable {
    private struct State {
        var queue: TransactionQueue
        /// The results that have not arrived completely.
        var results: [ResponseStream] = []
        /// The writes whose tasks were canceled, and that may still finish.
        var canceled: Set<UInt64> = []
        /// When the timer that all waiting requests share fires, or `nil` if it is not running.
        var timer: NIODeadline?
    }

    /// How long a write may continue after its task was canceled.
    private static let gracePeriod: TimeAmount = .seconds(1)

    private let link: ConnectionLink
    private let state: Mutex<State>

    init(on link: ConnectionLink) {
        self.link = link
        // The dqlite encoding cannot mark a request as part of a transaction. If an earlier one ended the transaction,
        // the node would commit it alone.
        let width: Int = link.encoding == .dqlite ? 1 : CallLimits.maximumRequests
        self.state = Mutex(State(queue: TransactionQueue(width: width)))
    }

    /// Waits for a permit. Unless this throws, call ``release()`` afterwards.
    func take(
        for request: TransactionQueue.Request, timeout: Duration?, limitsWholeWait: Bool = false,
        ignoringCancellation: Bool
    ) async throws(DqliteError) {
        let (permit, results) = self.state.withLock { state -> (Completion<Void>?, [ResponseStream]) in
            if state.queue.admit(request) { return (nil, state.results) }
            // A task that is canceled while it gets its permit passes it on.
            let waiter = TransactionQueue.Waiter(
                request: request, completion: Completion(onLate: { self.release() }), arrival: self.link.now,
                timeout: timeout.map { TimeAmount(clamping: $0) } ?? .nanoseconds(.max),
                limitsWholeWait: limitsWholeWait)
            state.queue.add(waiter)
            self.setTimer(at: state.queue.deadline(of: waiter), &state)
            return (waiter.completion, state.results)
        }
        // The request cannot run before these results have ended.
        for result in results { result.buffer() }
        try await permit?.wait(ignoringCancellation: ignoringCancellation, onCancel: {}).get()
    }

    func release() { self.change { $0.release(now: self.link.now) } }

    /// Changes the queue, and resumes the tasks that may run afterwards.
    func change<Value: Sendable>(_ body: (inout TransactionQueue) -> Value) -> Value {
        let (value, granted) = self.state.withLock { (body(&$0.queue), $0.queue.advance()) }
        for permit in granted { permit.complete(.success(())) }
        return value
    }

    // MARK: Requests that outlast their calls

    /// Keeps a permit until a result has arrived completely. Call this while its query has one.
    func follow(_ result: ResponseStream, onFailure: @escaping @Sendable (DqliteError) -> Void) {
        let holdsUpOthers: Bool = self.state.withLock { state in
            defer { state.queue.extend() }
            state.results.append(result)
            return state.queue.running > 1 || state.queue.hasWaiters
        }
        if holdsUpOthers { result.buffer() }
        result.whenOver { [id = result.id] error in
            if let error { onFailure(error) }
            self.state.withLock { $0.results.removeAll { $0.id == id } }
            self.release()
        }
    }

    /// Stops a write unless it finishes soon. If SQLite interrupts it, it rolls back the whole transaction, whose
    /// closure may want to continue.
    func stopLater(_ request: UInt64) {
        self.state.withLock { _ = $0.canceled.insert(request) }
        self.link.eventLoop.scheduleTask(in: Self.gracePeriod) {
            if self.state.withLock({ $0.canceled.remove(request) }) != nil { self.link.cancel(request) }
        }
    }

    /// Stops all results and canceled writes, so that ROLLBACK need not wait for them.
    func stopAll() {
        let (results, canceled) = self.state.withLock { ($0.results, exchange(&$0.canceled, with: [])) }
        for request in canceled.sorted(by: >) { self.link.cancel(request) }
        for result in results { result.stop() }
    }

    // MARK: Time

    /// Names the cause of a timeout behind a result that could not move to a file. Returns other errors unchanged.
    func explainingTimeout(_ error: DqliteError) -> DqliteError {
        guard error.code == .deadlineExceeded, error.end == nil,
            let problem: String = self.state.withLock({ $0.results }).compactMap(\.spoolProblem).first
        else { return error }
        return DqliteError(
            .deadlineExceeded, outcome: error.outcome,
            reason: "the statement waited for unread rows that need a temporary file: \(problem); set TMPDIR to a "
                + "writable directory with enough space",
            server: error.server, sql: error.sql, file: error.file, line: error.line)
    }

    private func setTimer(at time: NIODeadline?, _ state: inout State) {
        guard let time, time < state.timer ?? .distantFuture else { return }
        state.timer = time
        self.link.eventLoop.scheduleTask(deadline: time) { [weak self] in self?.timerFired(time) }
    }

    private func timerFired(_ time: NIODeadline) {
        let now: NIODeadline = max(time, self.link.now)
        let late: [(Completion<Void>, forScope: Bool)] = self.state.withLock { state in
            if state.timer == time { state.timer = nil }
            let (late, next) = state.queue.expire(now: now)
            // Requests of a burst are due at nearly the same time, so do not search the queue for each of them.
            self.setTimer(at: next.map { max($0, now + .milliseconds(10)) }, &state)
            return late
        }
        for (permit, forScope) in late {
            let reason: String =
                forScope
                ? "the statement waited for another task's nested write or read in its transaction; such a closure "
                    + "must not wait for a statement of a task that was started outside of it"
                : "the statement waited for an earlier statement or an unread result of its transaction"
            permit.complete(.failure(self.explainingTimeout(DqliteError(.deadlineExceeded, reason: reason))))
        }
        self.change { _ in }
    }
}
