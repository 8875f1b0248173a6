import NIOCore

/// Decides when the tasks of a transaction may send their requests (rule 70).
///
/// A *scope* is a nested `write` or `read`. Its savepoint or its `query_only` applies to the whole session, so the
/// requests of other tasks wait for its end. But the scope may itself be waiting for one of these tasks, which would be
/// a deadlock. If it sends nothing for a while, or does not end, it therefore becomes *shared*, and the other tasks run
/// within it. Once they have written there, or have read its changes, it can no longer be undone alone.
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
        /// This is `false` for the client's own savepoints, which wait for no other task.
        var canBeShared = true
        /// Whether the requests of other tasks no longer wait.
        var isShared = false
        /// Whether other tasks have written within the scope, or may have read its changes.
        var hasDependents = false
        var hasWrites = false
        /// Whether a read of another task may be in flight. A write that gets its permit later can overtake it.
        var isBeingRead = false
        /// When the scope was first seen to hold up a request.
        var blocksSince: NIODeadline?
        /// The requests for which this is the innermost open scope.
        var waiting: ArraySlice<Waiter> = []
    }

    /// How long a scope may send nothing before it is shared, unless that takes half of a waiting request's timeout.
    private static let patience: TimeAmount = .seconds(1)

    /// The number of requests that may be in flight.
    private let width: Int
    /// The transaction itself, and then the open scopes in the order in which they began.
    private var scopes: [Scope] = [Scope(id: 0)]
    /// The number of requests in flight, and of results that have not arrived completely.
    private(set) var running = 0
    private var runsAlone = false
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
        if self.hasWaiters { self.lastMove = now() }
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
        let others: [Int] = (1..<self.scopes.count).filter { !request.scopes.contains(self.scopes[$0].id) }
        for index in others {
            guard self.scopes[index].isShared, request.onlyReads || !self.scopes[index].isReadOnly else { return false }
        }
        for index in 1..<self.scopes.count { self.note(request, within: index, isOwn: !others.contains(index)) }
        self.running += 1
        self.runsAlone = request.runsAlone
        return true
    }

    private mutating func note(_ request: Request, within index: Int, isOwn: Bool) {
        if self.running == 0 { self.scopes[index].isBeingRead = false }
        if !request.onlyReads {
            self.scopes[index].hasWrites = true
            if !isOwn || self.scopes[index].isBeingRead { self.scopes[index].hasDependents = true }
        } else if !isOwn, !request.runsAlone {
            self.scopes[index].isBeingRead = true
            if self.scopes[index].hasWrites { self.scopes[index].hasDependents = true }
        }
    }

    // MARK: Scopes

    mutating func open(_ id: ScopeID, isReadOnly: Bool, canBeShared: Bool = true) {
        self.scopes.append(Scope(id: id, isReadOnly: isReadOnly, canBeShared: canBeShared))
    }

    /// Returns `true` if no other task depends on the savepoint of a scope, or has an open savepoint within it.
    func isAlone(_ id: ScopeID) -> Bool {
        let innermost: Scope? = self.scopes.last { !$0.isReadOnly }
        return innermost?.id == id && innermost?.hasDependents == false
    }

    /// Records that the closure of a scope has failed. Tasks that it has started may still have writes waiting. These
    /// would succeed within the savepoint, and then be undone with it, so the scope can no longer be undone alone.
    mutating func disown(_ id: ScopeID) {
        guard let index = self.scopes.firstIndex(where: { $0.id == id }) else { return }
        let awaitsWrite: Bool = self.scopes[index].waiting.contains { !$0.request.onlyReads && !$0.completion.isOver }
        if awaitsWrite || !self.isAlone(id) { self.scopes[index].hasDependents = true }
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

    /// Returns when ``expire(now:)`` next has to look at a request.
    func nextCheck(of waiter: Waiter, now: NIODeadline) -> NIODeadline {
        let (sharing, end) = self.deadlines(of: waiter)
        return min(end, sharing > now ? sharing : now + Self.patience)
    }

    /// Shares the scopes that hold up requests for nothing, and removes the requests that have timed out.
    mutating func expire(now: NIODeadline) -> (late: [Completion<Void>], nextCheck: NIODeadline?) {
        var (late, next): ([Completion<Void>], NIODeadline?) = ([], nil)
        for home in self.scopes.indices {
            for waiter in exchange(&self.scopes[home].waiting, with: []) where !waiter.completion.isOver {
                let (sharing, end) = self.deadlines(of: waiter)
                for index in self.scopes.indices.dropFirst(home + 1) where self.scopes[index].canBeShared {
                    let since: NIODeadline = self.scopes[index].blocksSince ?? now
                    let isIdle: Bool = sharing <= now && self.running == 0
                    // A scope that polls for a row that another task will write is never idle, but is waiting too.
                    let isEndless: Bool = max(since, waiter.arrival) + waiter.timeout <= now
                    self.scopes[index].blocksSince = since
                    if isIdle || isEndless { self.scopes[index].isShared = true }
                }
                if end <= now {
                    late.append(waiter.completion)
                } else {
                    self.scopes[home].waiting.append(waiter)
                    next = min(next ?? .distantFuture, self.nextCheck(of: waiter, now: now))
                }
            }
        }
        return (late, next)
    }

    private func deadlines(of waiter: Waiter) -> (sharing: NIODeadline, end: NIODeadline) {
        let start: NIODeadline = max(waiter.arrival, self.lastMove)
        let end: NIODeadline = (waiter.limitsWholeWait ? waiter.arrival : start) + waiter.timeout
        return (start + min(Self.patience, .nanoseconds(waiter.timeout.nanoseconds / 2)), end)
    }
}
