internal import DequeModule
internal import DqliteRaft
internal import DqliteThreads

/// Lets the transactions of a follower have the write lock one after another (rule 86).
extension WriterQueue {
    /// The client of a session that waits for the lock.
    struct Origin: Equatable {
        var connection: ObjectIdentifier?
        /// The ticket of its BeginTurnRequest, or `nil` for any other request.
        var ticket: UInt64?
    }

    /// The number of transactions that can follow the first one of a turn.
    private static let maximumTurnLength = 128
    /// The number of followers with which a turn may raise the capacity enough to end an overload.
    private static let promisingTurnLength = 8

    /// Moves the waiting transactions of the holder's connection to the front.
    ///
    /// - Returns: Their tickets, and how long the holder has had the lock, or `nil` if it belongs to another turn.
    mutating func beginTurn(
        of owner: Owner, on connection: ObjectIdentifier?, now: Instant
    ) -> (tickets: [UInt64], wait: Duration)? {
        guard let holder, holder.owner == owner, !self.isHolderInTurn else { return nil }
        // An overload has no turns, so it would last even if they could serve everybody.
        if self.backlog.isOverloaded(at: Self.seconds(now)) {
            let origins = (0..<self.waiters.count).map { self.waiters[$0].origin }
            let followers: Int = origins.count { $0.connection == connection && $0.ticket != nil }
            if followers >= Self.promisingTurnLength { self.backlog.endOverloadOnTrial(at: Self.seconds(now)) }
        }
        var (turn, others): ([Waiter], [Waiter]) = ([], [])
        // An overload refuses those that have waited longest, so a client that passed them would take their share.
        var isOpen: Bool = connection != nil && !self.backlog.isOverloaded(at: Self.seconds(now))
        while var waiter = self.waiters.popFirst() {
            // A closure may wait for an earlier write of its own process, so it must not pass one.
            let isOwn: Bool = waiter.origin.connection == connection
            if isOwn, waiter.origin.ticket == nil || turn.count == Self.maximumTurnLength { isOpen = false }
            // A script that has begun would be left half done if it timed out.
            if waiter.place == nil { isOpen = false }
            guard isOwn, isOpen else {
                others.append(waiter)
                continue
            }
            // Its closure runs before it gets the lock, and would lose its transaction if the wait failed.
            waiter.deadlineBeforeTurn = waiter.deadlineBeforeTurn ?? waiter.deadline
            waiter.deadline = max(waiter.deadline, now + .seconds(1))
            turn.append(waiter)
        }
        for waiter in turn + others { self.waiters.append(waiter) }
        return (turn.compactMap(\.origin.ticket), now - holder.since)
    }

    /// Puts a waiter at the front, but not into the middle of a turn, whose transactions may have run on their replica.
    mutating func insertAfterTurn(_ waiter: Waiter) {
        var turn: [Waiter] = []
        while self.waiters.first?.isInTurn == true, let first = self.waiters.popFirst() { turn.append(first) }
        for waiter in [waiter] + turn.reversed() { self.waiters.prepend(waiter) }
    }

    /// Returns the rest of the holder's turn to their places and deadlines, because they have not run on their replica.
    /// Each of them can then begin or join another turn. Scripts that have begun come first.
    mutating func endTurn(of owner: Owner) {
        guard self.holder?.owner == owner, self.waiters.first?.isInTurn == true else { return }
        var all: [Waiter] = []
        while var waiter = self.waiters.popFirst() {
            waiter.deadline = waiter.deadlineBeforeTurn.take() ?? waiter.deadline
            all.append(waiter)
        }
        let (scripts, others): ([Waiter], [Waiter]) = (all.filter { $0.place == nil }, all.filter { $0.place != nil })
        for waiter in scripts + others.sorted(by: { $0.ticket < $1.ticket }) { self.waiters.append(waiter) }
    }
}
