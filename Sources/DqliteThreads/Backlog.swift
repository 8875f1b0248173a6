/// Decides which calls a queue refuses, so that an overload fails only the calls that exceed the capacity.
///
/// The queue always serves its oldest call. A *grant* is the moment when a waiting call is served, for example when it
/// gets the write lock. If calls keep arriving faster than they are served, each call eventually gets its grant just
/// before its timeout. It then uses the resource and fails anyway, so that almost no call succeeds.
///
/// The queue is therefore *overloaded* when a call is served too late to finish, and the queue has not become shorter
/// during that wait. Until the overload ends, the queue refuses calls that have waited for 1/32 of their timeout. The
/// calls that it serves then have enough time left.
///
/// Some callers do not state their timeout, and just hang up. Grants also count as late if the caller of the oldest
/// call hangs up during most of them.
///
/// Times are seconds since any fixed moment.
package struct Backlog: Sendable {
    /// A call in the queue.
    package struct Place: Hashable, Sendable {
        fileprivate let arrival: Double
        fileprivate let timeout: Double
        fileprivate let earlierGrants: Int
    }

    private struct Overload {
        /// Calls with a longer timeout wait as usual.
        var timeout: Double
        let start: Double
        /// When a call was last late or refused.
        var lastSign: Double

        /// Returns `true` if the overload has not ended. It ends when no call was late or refused for a quarter of the
        /// timeout, and at the latest after ten timeouts. That limit is necessary because a fixed number of callers
        /// that try again after each refusal would otherwise keep it alive forever.
        func lasts(at now: Double) -> Bool {
            now < min(self.lastSign + self.timeout / 4, self.start + self.timeout * 10)
        }
    }

    /// The number of grants that a call must have waited for before its wait can show an overload. A few long
    /// transactions say nothing about the next ones.
    private static let sample = 8

    private let width: Double
    private var grants = 0
    private var lastGrant = -Double.infinity
    /// The longest time without a grant that the oldest call has seen.
    private var pause = (length: 0.0, end: -Double.infinity)
    /// Rises with each grant before which the caller of the oldest call hung up, and falls with each other grant.
    private var abandonedGrants = 0
    private var isGrantAbandoned = false
    private var overload: Overload?
    private var nextSearch = -Double.infinity
    /// The earliest time at which ``endOverloadOnTrial(at:)`` works again, and how long after its last success that is.
    private var trial = (next: -Double.infinity, interval: 0.0)

    /// - Parameter width: The number of calls that are served at the same time.
    package init(width: Int = 1) { self.width = Double(width) }

    /// Returns the time between two searches for calls to refuse in a queue of `count` calls. It grows with the queue,
    /// so that the searches take only a small share of the time.
    package static func searchInterval(for count: Int) -> Double { max(0.01, Double(count) * 1e-5) }

    /// Returns the place of a call that has to wait, for at most `timeout`.
    package func place(at now: Double, timeout: Double) -> Place {
        Place(arrival: now, timeout: timeout, earlierGrants: self.grants)
    }

    /// Records that a caller has hung up whose call is being served, or is the next one.
    package mutating func oldestWasAbandoned() { self.isGrantAbandoned = true }

    /// Records a grant, after which `others` calls still wait. Returns `true` if the queue should now pass each of them
    /// to ``refuses(_:at:)``. It should skip the newest one, so that a call is left for the next grant.
    package mutating func served(_ place: Place, before others: Int, at now: Double) -> Bool {
        let pause = now - max(self.lastGrant, place.arrival)
        if pause > self.pause.length || self.pause.end <= place.arrival { self.pause = (pause, now) }
        if self.overload?.lasts(at: now) == false { self.overload = nil }
        let step: Int = exchange(&self.isGrantAbandoned, with: false) ? 1 : -1
        self.abandonedGrants = min(max(self.abandonedGrants + step, 0), Self.sample)
        if self.showsOverload(place, before: others, at: now) {
            // The calls of one kind have used different parts of their timeout before they arrive.
            let timeout = max(place.timeout * 1.25, self.overload?.timeout ?? 0)
            self.overload = Overload(timeout: timeout, start: self.overload?.start ?? now, lastSign: now)
        }
        self.grants += 1
        self.lastGrant = now
        guard self.overload != nil, now >= self.nextSearch else { return false }
        self.nextSearch = now + Self.searchInterval(for: others)
        return true
    }

    private func showsOverload(_ place: Place, before others: Int, at now: Double) -> Bool {
        let (grants, wait) = (self.grants - place.earlierGrants, now - place.arrival)
        guard grants >= Self.sample else { return false }
        // The pace is the average time between the grants that this call has waited for. The longest gap does not
        // count, so that a single stall, such as one long transaction, does not look like a slow queue.
        let pace = (wait - self.pause.length) / Double(grants)
        // The call is late if the rest of its timeout is not clearly more than the time that a call usually takes after
        // its grant, which is `width * pace`. The margin of a quarter is necessary because a call without enough time
        // ends at its deadline, which shortens the measured pace to just the time that was left.
        //
        // A late call alone can be the end of a burst. It is an overload only if a call that arrives now would wait
        // about as long, behind the `others`.
        let isLate = place.timeout - wait < max(place.timeout / 16, 1.25 * self.width * pace)
        return (isLate || self.abandonedGrants == Self.sample) && Double(others) * pace > 0.9 * wait
    }

    /// Returns `true` if a waiting call has to fail now.
    package mutating func refuses(_ place: Place, at now: Double) -> Bool {
        guard let overload, place.timeout <= overload.timeout, now - place.arrival > place.timeout / 32 else {
            return false
        }
        self.overload?.lastSign = now
        return true
    }

    /// Ends an overload to find out whether the queue is faster without it, which is called a *trial*. If the excess is
    /// real, the overload returns when calls are late again, and further trials become rarer: after 2, 4, 8, and then
    /// every 10 timeouts.
    package mutating func endOverloadOnTrial(at now: Double) {
        guard let overload, now >= self.trial.next else { return }
        let (shortest, longest) = (overload.timeout * 2, overload.timeout * 10)
        let interval = now > self.trial.next + longest ? shortest : min(self.trial.interval * 2, longest)
        self.overload = nil
        self.trial = (now + interval, interval)
    }

    /// Returns `true` while the queue refuses the calls that have waited too long.
    package func isOverloaded(at now: Double) -> Bool { self.overload?.lasts(at: now) ?? false }
}
