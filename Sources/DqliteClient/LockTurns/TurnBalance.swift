import NIOCore

/// Decides whether turns pay. They save round trips, but wait for a commit, and run each statement twice.
///
/// They do not pay with slow disks on a fast network, on a replica that lags, or for single statements. A wrong
/// decision only costs time.
struct TurnBalance {
    /// The number of turns that are judged together.
    private static let sample = 8
    /// After turns have lost time, they pause for so many times as long, within these limits.
    private static let pauseFactor: Int64 = 50
    private static let pauses: ClosedRange<TimeAmount> = .seconds(1)...(.seconds(30))
    /// A pause also ends when one round trip for each of its transactions adds up to this time. On a slow network,
    /// they would otherwise fill the queue for the lock for much longer than the pause itself.
    private static let pauseBudget: TimeAmount = .milliseconds(300)

    private var roundTrip: TimeAmount?
    private var turns = 0
    private var savedTrips: Int64 = 0
    private var cost: TimeAmount = .zero
    private var pauseEnd: NIODeadline = .distantPast
    private var budget: TimeAmount = .zero
    /// The budget of the next pause. It doubles while turns keep losing because their closures need the leader. Unlike
    /// a stall, that does not pass.
    private var nextBudget: TimeAmount = Self.pauseBudget

    /// Returns whether a transaction should take a turn, and counts it if not.
    mutating func admits(now: NIODeadline) -> Bool {
        guard now < self.pauseEnd, self.budget > .zero else { return true }
        self.budget -= self.roundTrip ?? .zero
        return false
    }

    private mutating func pause(until end: NIODeadline) {
        self.pauseEnd = end
        self.budget = self.nextBudget
    }

    /// Records how long the leader has taken to respond to a trivial request.
    mutating func note(roundTrip: TimeAmount) {
        self.roundTrip = self.roundTrip.map { .nanoseconds(($0 * 7 + roundTrip).nanoseconds / 8) } ?? roundTrip
    }

    /// Records that a repeatable closure of a turn has to run again. If its replica differs from the leader, for
    /// example in its time zone, the next ones would too.
    mutating func noteSecondRun(now: NIODeadline) {
        self.pause(until: max(self.pauseEnd, now + Self.pauses.lowerBound))
    }

    /// Records a turn that has ended.
    ///
    /// - Parameters:
    ///   - savedTrips: The number of round trips that its transactions would have needed besides.
    ///   - cost: How long the turn has waited for earlier commits and for the copy.
    ///   - neededLeader: Whether a closure has ended the turn before its time limit.
    mutating func note(savedTrips: Int, cost: TimeAmount, neededLeader: Bool, now: NIODeadline) {
        self.turns += 1
        self.savedTrips += Int64(savedTrips)
        self.cost += cost
        guard let roundTrip else { return }
        let loss: TimeAmount = self.cost - roundTrip * self.savedTrips
        guard self.turns >= Self.sample || loss >= LockTurn.timeLimit else { return }
        if loss <= .zero || !neededLeader { self.nextBudget = Self.pauseBudget }
        if loss > .zero {
            self.pause(until: now + min(max(loss * Self.pauseFactor, Self.pauses.lowerBound), Self.pauses.upperBound))
            if neededLeader { self.nextBudget = min(self.nextBudget * 2, Self.pauses.upperBound) }
        }
        self.turns = 0
        self.savedTrips = 0
        self.cost = .zero
    }
}
