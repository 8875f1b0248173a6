import DqliteThreads
import NIOCore
import Synchronization

/// Limits how many calls do something at the same time. The others wait in order until their deadlines, unless
/// there are too many.
final class CallSemaphore: Sendable {
    /// The calls of one database, which the semaphore counts separately so that busy databases cannot starve it.
    final class Share: Sendable {
        /// The number of permits that they have. It changes only under the lock of their ``CallSemaphore``.
        fileprivate let taken = Atomic(0)

        var isIdle: Bool { self.taken.load(ordering: .relaxed) == 0 }
    }

    private struct Waiter {
        let completion: Completion<Void>
        let deadline: NIODeadline
        let share: Share?
        let depth: Int
        let place: Backlog.Place
    }

    private struct Usage {
        var permits = 0
        /// The number of shares that have a permit.
        var shares = 0
    }

    private struct State {
        var taken = Usage()
        var waiting = CircularBuffer<Waiter>()
        var backlog: Backlog
        /// When the timer that all waiting calls share fires, or `nil` if it is not running.
        var timer: NIODeadline?
        var closeReason: DqliteError?
    }

    /// The number of further permits for calls within closures: two for each level, up to the eighth.
    static let nestedPermits = 16
    /// The number of levels of closures around the current task that hold permits.
    @TaskLocal private static var depth = 0

    /// Runs a closure of the program that holds a permit. Its own calls can have permits that calls of lower levels
    /// cannot take, because they would otherwise wait for their own callers (rule 71).
    ///
    /// - Parameter writeLock: Whether the closure holds a write lock too. That counts as another level, because the
    ///   calls in other closures may wait for the lock.
    static func holding<Value>(
        writeLock: Bool = false, _ body: () async throws -> Value
    ) async -> Result<Value, any Error> {
        await Self.$depth.bind(Self.depth + (writeLock ? 2 : 1)) { await Result.of { try await body() } }
    }

    private let limit: Int
    private let isHeldByClosures: Bool
    private let reserve: Int
    private let eventLoop: any EventLoop
    private let timeout: DqliteError
    private let state: Mutex<State>

    /// - Parameters:
    ///   - reserve: The number of further permits for shares that have none, so that other shares cannot keep them out.
    ///   - isHeldByClosures: Whether to add the ``nestedPermits``.
    ///   - timeout: The error of a call that gets no permit in time.
    init(
        limit: Int, reserve: Int = 0, isHeldByClosures: Bool = false, eventLoop: any EventLoop,
        timeout: DqliteError = CallSemaphore.defaultTimeout
    ) {
        self.timeout = timeout
        self.isHeldByClosures = isHeldByClosures
        self.limit = limit
        self.reserve = reserve
        self.eventLoop = eventLoop
        self.state = Mutex(State(backlog: Backlog(width: limit)))
    }

    static let defaultTimeout = DqliteError(
        .deadlineExceeded, reason: "the call waited for its turn behind other calls")

    /// Whether no call has a permit.
    var isIdle: Bool { self.state.withLock { $0.taken.permits == 0 } }

    /// Waits for a permit. Unless this throws, call ``release(_:)`` afterwards, with the same share.
    func take(for share: Share? = nil, until deadline: NIODeadline) async throws(DqliteError) {
        let depth: Int = self.isHeldByClosures ? Self.depth : 0
        let waiter = try self.state.withLock { state throws(DqliteError) -> Completion<Void>? in
            if let reason = state.closeReason { throw reason }
            if self.grant(to: share, at: depth, &state.taken) { return nil }
            // A task that is canceled while it gets its permit passes it on.
            let completion = Completion<Void>(onLate: { self.release(share) })
            let now = self.eventLoop.now.seconds
            let place = state.backlog.place(at: now, timeout: deadline.seconds - now)
            state.waiting.append(
                Waiter(completion: completion, deadline: deadline, share: share, depth: depth, place: place))
            self.setTimer(at: deadline, &state)
            return completion
        }
        try await waiter?.wait(onCancel: {}).get()
    }

    /// Takes a permit and returns `true` if one is free for the share.
    private func grant(to share: Share?, at depth: Int, _ taken: inout Usage) -> Bool {
        // The limit depends on the caller. Suppose that closures hold all permits, and each of them makes a call that
        // needs another one. With a single limit, they would wait for each other until they time out. Each level of
        // nesting therefore has a higher limit than the level around it. Likewise, a database without any permit may
        // use the reserve, so that it does not wait for the write lock of another one.
        var limit: Int = self.limit + min(2 * depth, Self.nestedPermits)
        if share?.isIdle == true {
            limit += self.reserve
        } else if depth > 0 {
            // A nested call also has to get past the permits that shares have taken from the reserve, one each. It may
            // use a further third of the reserve, so that most of the rest remains for shares without a permit.
            limit += min(self.reserve, taken.shares + self.reserve / 3)
        }
        guard taken.permits < limit else { return false }
        taken.permits += 1
        if share?.taken.wrappingAdd(1, ordering: .relaxed).oldValue == 0 { taken.shares += 1 }
        return true
    }

    func release(_ share: Share? = nil) {
        var refused: [Completion<Void>] = []
        let next = self.state.withLock { state -> Completion<Void>? in
            state.taken.permits -= 1
            if share?.taken.wrappingSubtract(1, ordering: .relaxed).newValue == 0 { state.taken.shares -= 1 }
            while state.waiting.first?.completion.isOver == true { state.waiting.removeFirst() }
            // A loop over `indices` would keep a second reference to the queue, so that the removal would copy it.
            var taken = state.taken
            let index = state.waiting.firstIndex { self.grant(to: $0.share, at: $0.depth, &taken) }
            state.taken = taken
            guard let next = index.map({ state.waiting.remove(at: $0) }) else { return nil }
            let now = self.eventLoop.now.seconds
            if state.backlog.served(next.place, before: state.waiting.count, at: now) {
                refused = Self.refuseExcess(&state, at: now)
            }
            return next.completion
        }
        next?.complete(.success(()))
        guard !refused.isEmpty else { return }
        let error = self.timeout.asOverload
        for completion in refused { completion.complete(.failure(error)) }
    }

    private static func refuseExcess(_ state: inout State, at now: Double) -> [Completion<Void>] {
        var refused: [Completion<Void>] = []
        for rest in (0..<state.waiting.count).reversed() {
            let waiter = state.waiting.removeFirst()
            if waiter.completion.isOver { continue }
            let isRefused = rest > 0 && state.backlog.refuses(waiter.place, at: now)
            if isRefused { refused.append(waiter.completion) } else { state.waiting.append(waiter) }
        }
        return refused
    }

    /// Fails all waiting and future calls.
    func close(_ error: DqliteError) {
        let waiting = self.state.withLock { state in
            state.closeReason = error
            defer { state.waiting.removeAll() }
            return state.waiting
        }
        for waiter in waiting { waiter.completion.complete(.failure(error)) }
    }

    private func setTimer(at deadline: NIODeadline, _ state: inout State) {
        if let timer = state.timer, timer <= deadline { return }
        let time = min(deadline, self.eventLoop.now + ConnectionLimits.longestTimer)
        state.timer = time
        self.eventLoop.scheduleTask(deadline: time) { [weak self] in self?.timerFired(time) }
    }

    private func timerFired(_ time: NIODeadline) {
        let now = max(time, self.eventLoop.now)
        let expired = self.state.withLock { state -> [Completion<Void>] in
            if state.timer == time { state.timer = nil }
            let expired = state.waiting.filter { $0.deadline <= now }.map(\.completion)
            state.waiting.removeAll { $0.deadline <= now || $0.completion.isOver }
            // Calls of a burst expire at nearly the same time, so do not search the queue for each of them.
            if let next = state.waiting.lazy.map(\.deadline).min() {
                let pause = TimeAmount.nanoseconds(Int64(Backlog.searchInterval(for: state.waiting.count) * 1e9))
                self.setTimer(at: max(next, now + pause), &state)
            }
            return expired
        }
        for completion in expired { completion.complete(.failure(self.timeout)) }
    }
}

extension NIODeadline {
    fileprivate var seconds: Double { Double(self.uptimeNanoseconds) / 1e9 }
}
