internal import DequeModule
internal import DqliteRaft
internal import DqliteThreads

/// A FIFO queue for a database's write lock. One session holds the lock at a time.
struct WriterQueue {
    /// The number of a session.
    typealias Owner = UInt64
    /// The number of a wait, which is never reused.
    typealias Ticket = UInt64

    /// A session that waits for the lock.
    struct Waiter: Equatable {
        var owner: Owner
        var ticket: Ticket
        var since: Instant
        var deadline: Instant
        /// The waiter's place in the ``Backlog``, which can refuse it in an overload. It is `nil` if earlier statements
        /// of the same request have already run, because such a request must not be refused halfway.
        var place: Backlog.Place?
        var origin = Origin()
        /// The deadline that the waiter had before a turn extended it, or `nil` if it is not in a turn.
        var deadlineBeforeTurn: Instant?

        /// Whether its client knows it as a part of another transaction's turn.
        var isInTurn: Bool { self.deadlineBeforeTurn != nil }
    }

    /// A wait that timed out.
    struct Expiry: Equatable {
        var waiter: Waiter
        /// How long the session waited.
        var waited: Duration
        /// How long the holder has had the lock.
        var held: Duration
    }

    enum LockResult: Equatable {
        case granted
        case waits(Ticket)
    }

    /// The number of statements of one script that get the lock ahead of the other waiters. After that many, the script
    /// goes to the end of the queue, so that a long script does not starve the others.
    private static let grantsInARow = 16

    /// The session that holds the lock, and the time at which it acquired the lock.
    private(set) var holder: (owner: Owner, since: Instant)?
    /// See ``Waiter/isInTurn``.
    private(set) var isHolderInTurn = false
    var waiters = Deque<Waiter>()
    private var lastTicket: Ticket = 0
    var backlog = Backlog()
    /// The waiters that an overload has removed. Tell their sessions, and empty this list.
    var refused: [Waiter] = []

    /// Requests the lock. If the session already holds the lock, the request succeeds immediately.
    ///
    /// - Parameters:
    ///   - patience: The timeout of the whole request, within which its client would try again.
    ///   - earlierGrants: How often the same request has had the lock, for earlier statements.
    mutating func request(
        _ owner: Owner, now: Instant, timeout: Duration, patience: Duration? = nil, earlierGrants: Int = 0,
        from origin: Origin = Origin()
    ) -> LockResult {
        guard let holder else {
            self.holder = (owner, now)
            return .granted
        }
        if holder.owner == owner { return .granted }
        self.lastTicket += 1
        let place = self.backlog.place(at: Self.seconds(now), timeout: (patience ?? timeout) / .seconds(1))
        let waiter = Waiter(
            owner: owner, ticket: self.lastTicket, since: now, deadline: now + timeout,
            place: earlierGrants == 0 ? place : nil, origin: origin)
        if earlierGrants.isMultiple(of: Self.grantsInARow) {
            self.waiters.append(waiter)
        } else {
            self.insertAfterTurn(waiter)
        }
        return .waits(self.lastTicket)
    }

    /// Returns `true` if a session holds the lock or waits for it.
    func contains(_ owner: Owner) -> Bool {
        self.holder?.owner == owner || (0..<self.waiters.count).contains { self.waiters[$0].owner == owner }
    }

    /// Records that a client has stopped a request that has no timeout. Call this before its session leaves the queue.
    mutating func noteHangUp(of owner: Owner) {
        // Only the holder and the next waiter count. If a client further back hangs up, it was only less patient than
        // those ahead of it, and no time with the lock is wasted on it.
        guard self.waiters.count > 0, self.holder?.owner == owner || self.waiters[0].owner == owner else { return }
        self.backlog.oldestWasAbandoned()
    }

    /// Releases the lock or stops waiting for it. Does nothing if the session neither holds the lock nor waits for it.
    ///
    /// - Returns: The session that now holds the lock, or `nil` if the lock was not passed on.
    mutating func leave(_ owner: Owner, now: Instant) -> Waiter? {
        guard let holder, holder.owner == owner else {
            self.waiters.removeAll { $0.owner == owner }
            return nil
        }
        let next = self.waiters.popFirst()
        self.holder = next.map { ($0.owner, now) }
        self.isHolderInTurn = next?.isInTurn ?? false
        if let place = next?.place, self.backlog.served(place, before: self.waiters.count, at: Self.seconds(now)) {
            self.refuseExcess(at: Self.seconds(now))
        }
        return next
    }

    private mutating func refuseExcess(at now: Double) {
        for rest in (0..<self.waiters.count).reversed() {
            guard let waiter = self.waiters.popFirst() else { return }
            let isRefused =
                rest > 0 && !waiter.isInTurn && waiter.place.map { self.backlog.refuses($0, at: now) } == true
            if isRefused { self.refused.append(waiter) } else { self.waiters.append(waiter) }
        }
    }

    static func seconds(_ instant: Instant) -> Double { instant.sinceStart / .seconds(1) }

    /// Removes and returns the waits that have timed out.
    mutating func expire(now: Instant) -> [Expiry] {
        guard let holder else { return [] }
        var expired: [Expiry] = []
        for index in 0..<self.waiters.count {
            let waiter = self.waiters[index]
            guard waiter.deadline <= now else { continue }
            expired.append(
                Expiry(
                    waiter: waiter, waited: now - waiter.since, held: now - holder.since))
        }
        if !expired.isEmpty { self.waiters.removeAll { $0.deadline <= now } }
        return expired
    }

    /// The earliest time at which a wait times out, or `nil` if no session is waiting.
    var nextDeadline: Instant? {
        var next: Instant?
        for index in 0..<self.waiters.count {
            next = min(next ?? self.waiters[index].deadline, self.waiters[index].deadline)
        }
        return next
    }
}
