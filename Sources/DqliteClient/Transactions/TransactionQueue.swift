import NIOCore

/// Decides when the tasks of a transaction may send their requests (rule 70).
///
/// A *scope* is a nested `write` or `read`. Its savepoint or its `query_only` applies to the whole session, so the
/// requests of other tasks wait for its end. If the scope is itself waiting for one of these tasks, that task fails at
/// its timeout.
struct TransactionQueue {
    typealias ScopeID = UInt64

    struct Request {
        /// The scopes within which the request was made. Some may have ended, or belong to other transactions.
        var scopes: [ScopeID]
        var onlyReads: Bool
        /// Whether the request begins or ends a scope, so that no other one may be in flight.
        var runsAlone: Bool
    }

    struct Waiter {
        let request: Request
        let completion: Completion<Void>
        let arrival: NIODeadline
        /// How long the request waits while no other request ends. As long as requests keep ending, it can wait behind
        /// any number of them.
        let timeout: TimeAmount
        /// Whether the timeout is the statement's own, which also runs while the queue moves.
        let limitsWholeWait: Bool
    }

    private struct Scope {
        let id: ScopeID
        var isReadOnly = false
        /// When it began, or when its last write ended while a request was waiting.
        var progress: NIODeadline = .distantPast
        /// Whether its closure has failed while tasks that it had started could still write within it.
        var isDisowned = false
        /// The requests for which this is the innermost open scope.
        var waiting: ArraySlice<Waiter> = []
    }

    /// The number of requests that may be in flight.
    private let width: Int
    /// The transaction itself, and then the open scopes in the order in which they began.
    private var scopes: [Scope] = [Scope(id: 0)]
    /// The number of requests in flight, and of results that have not arrived completely.
    private(set) var running = 0
    private var runsAlone = false
    /// Whether a request may write that has got its permit since nothing was in flight.
    private var isWriting = false
    private var lastMove: NIODeadline = .distantPast

    init(width: Int) { self.width = width }

    var hasWaiters: Bool { self.scopes.contains { !$0.waiting.isEmpty } }

    // MARK: Permits

    /// Takes a permit and returns `true` if the request need not wait.
    mutating func admit(_ request: Request) -> Bool {
        self.scopes[self.home(of: request)...].allSatisfy { $0.waiting.isEmpty } && self.grant(request)
    }

    mutating func add(_ waiter: Waiter) { self.scopes[self.home(of: waiter.request)].waiting.append(waiter) }

    /// Takes another permit for the rest of a result.
    mutating func extend() { self.running += 1 }

    mutating func release(now: @autoclosure () -> NIODeadline) {
        self.running -= 1
        self.runsAlone = false
        guard self.hasWaiters else { return }
        self.lastMove = now()
        for index in self.scopes.indices where self.isWriting { self.scopes[index].progress = self.lastMove }
    }

    /// Gives permits to the waiting requests that may run now, and returns them.
    mutating func advance() -> [Completion<Void>] {
        var granted: [Completion<Void>] = []
        for home in self.scopes.indices.reversed() {
            while let next = self.scopes[home].waiting.first {
                if !next.completion.isOver {
                    guard self.grant(next.request) else { break }
                    granted.append(next.completion)
                }
                self.scopes[home].waiting.removeFirst()
            }
        }
        return granted
    }

    private func home(of request: Request) -> Int { self.scopes.lastIndex { request.scopes.contains($0.id) } ?? 0 }

    private mutating func grant(_ request: Request) -> Bool {
        guard !self.runsAlone, self.running < (request.runsAlone ? 1 : self.width) else { return false }
        guard self.obstacle(to: request) == nil else { return false }
        self.isWriting = !request.onlyReads || self.isWriting && self.running > 0
        self.running += 1
        self.runsAlone = request.runsAlone
        return true
    }

    /// Returns the oldest open scope of another task.
    private func obstacle(to request: Request) -> Int? {
        self.scopes.indices.dropFirst().first { !request.scopes.contains(self.scopes[$0].id) }
    }

    // MARK: Scopes

    mutating func open(_ id: ScopeID, isReadOnly: Bool, now: NIODeadline) {
        self.scopes.append(Scope(id: id, isReadOnly: isReadOnly, progress: now))
    }

    /// Returns `true` if the rollback of a scope would undo no write of a task that may continue.
    func canUndo(_ id: ScopeID) -> Bool { self.scopes.contains { $0.id == id && !$0.isDisowned } }

    /// Records that the closure of a scope has failed. Tasks that it has started may still have writes waiting. These
    /// would succeed within the savepoint, and then be undone with it, so the scope can no longer be undone alone.
    mutating func disown(_ id: ScopeID) {
        guard let index = self.scopes.firstIndex(where: { $0.id == id }) else { return }
        let awaitsWrite: Bool = self.scopes[index].waiting.contains { !$0.request.onlyReads && !$0.completion.isOver }
        self.scopes[index].isDisowned = awaitsWrite || self.scopes[(index + 1)...].contains { !$0.isReadOnly }
    }

    mutating func close(_ id: ScopeID) {
        guard let index = self.scopes.firstIndex(where: { $0.id == id }) else { return }
        for waiter in self.scopes.remove(at: index).waiting { self.add(waiter) }
    }

    /// Ends all scopes. Returns `true` if one of them was a savepoint.
    mutating func closeAll() -> Bool {
        let open: ArraySlice<Scope> = self.scopes.dropFirst()
        for scope in open { self.close(scope.id) }
        return open.contains { !$0.isReadOnly }
    }

    // MARK: Time

    /// Returns when a request times out, unless the queue moves before.
    func deadline(of waiter: Waiter) -> NIODeadline {
        // A scope that polls for a row of the waiting task keeps reading, so only its writes count.
        let progress: NIODeadline = self.obstacle(to: waiter.request).map { self.scopes[$0].progress } ?? self.lastMove
        return (waiter.limitsWholeWait ? waiter.arrival : max(waiter.arrival, progress)) + waiter.timeout
    }

    /// Removes the requests that have timed out. Tells for each whether it has waited for a scope.
    mutating func expire(now: NIODeadline) -> (late: [(Completion<Void>, forScope: Bool)], nextCheck: NIODeadline?) {
        var (late, next): ([(Completion<Void>, forScope: Bool)], NIODeadline?) = ([], nil)
        for home in self.scopes.indices {
            for waiter in exchange(&self.scopes[home].waiting, with: []) where !waiter.completion.isOver {
                let end: NIODeadline = self.deadline(of: waiter)
                if end <= now {
                    late.append((waiter.completion, self.obstacle(to: waiter.request) != nil))
                } else {
                    self.scopes[home].waiting.append(waiter)
                    next = min(next ?? end, end)
                }
            }
        }
        return (late, next)
    }
}
