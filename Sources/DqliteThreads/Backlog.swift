/// Decides which calls a queue refuses, so that an overload costs only the excess.
///
/// The queue always serves its oldest call. It is overloaded when a call is served too late to finish, and the
/// queue has not become shorter during that wait. Calls then wait only briefly, until the excess ends.
///
/// Some callers do not state their timeout, and just hang up. Grants count as late if the oldest call does that in most
/// of them.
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

        /// Callers that wait for each other look like an overload while they are refused, so it ends regularly.
        func lasts(at now: Double) -> Bool {
            now < min(self.lastSign + self.timeout / 4, self.start + self.timeout * 10)
        }
    }

    /// The number of grants from which their pace counts. A few long transactions say nothing about the next ones.
    private static let sample = 8

    private let width: Double
    private var grants = 0
    private var lastGrant = -Double.infinity
    /// The longest time without a grant that the oldest call has seen.
    private var pause = (length: 0.0, end: -Double.infinity)
    /// Rises with each grant in which the oldest call was abandoned, and falls with each other grant.
    private var abandonedGrants = 0
    private var isGrantAbandoned = false
    private var overload: Overload?
    private var nextSearch = -Double.infinity
    /// When an overload may next end on trial, and how long after the last trial that is.
    private var trial = (next: -Double.infinity, interval: 0.0)

    /// - Parameter width: The number of calls that are served at the same time.
    package init(width: Int = 1) { self.width = Double(width) }

    /// Returns the time between two searches through a queue, with which they take only a small share of the time.
    package static func searchInterval(for count: Int) -> Double { max(0.01, Double(count) * 1e-5) }

    /// Returns the place of a call that has to wait, for at most `timeout`.
    package func place(at now: Double, timeout: Double) -> Place {
        Place(arrival: now, timeout: timeout, earlierGrants: self.grants)
    }

    /// Records that a caller has hung up whose call is being served, or is the next one.
    package mutating func oldestWasAbandoned() { self.isGrantAbandoned = true }

    /// Records that a call is served while others remain. Returns `true` if the queue should now pass those to
    /// ``refuses(_:at:)``, except for the newest one, so that the next grant is not left unused.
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
        self.grants = self.grants + 1
        self.lastGrant = now
        guard self.overload != nil, now >= self.nextSearch else { return false }
        self.nextSearch = now + Self.searchInterval(for: others)
        return true
    }

    private func showsOverload(_ place: Place, before others: Int, at now: Double) -> Bool {
        let (grants, wait) = (self.grants - place.earlierGrants, now - place.arrival)
        guard grants >= Self.sample else { return false }
        let pace = (wait - self.pause.length) / Double(grants)
        // A call without enough time ends at its deadline, so the time between grants becomes just as short as that
        // time.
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

    /// Ends an overload, because the queue could be faster without it. If the excess is real, the overload returns
    /// when calls are late again, and further trials become rarer: after 2, 4, 8, and then every 10 timeouts.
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
