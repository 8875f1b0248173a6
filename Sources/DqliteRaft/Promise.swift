/// The time for which a node has promised its leaders to vote for no other node (rule 28).
struct Promise: Sendable {
    /// The time that belongs to the newest heartbeat round.
    private(set) var duration: Duration
    /// The end of the promises whose start is known.
    private(set) var end: MonotonicInstant
    /// The longest promise that Raft has made since it last learned the time.
    private var unstarted: Duration?

    /// Creates the promise of a node that starts.
    init(_ duration: Duration, now: MonotonicInstant) {
        self.duration = duration
        self.end = now + duration
    }

    mutating func renew(for duration: Duration) {
        self.duration = duration
        self.unstarted = max(duration, self.unstarted ?? .zero)
    }

    /// - Parameter now: A time after the arrival of all rounds so far.
    mutating func advance(to now: MonotonicInstant) {
        if let unstarted = self.unstarted { self.end = max(self.end, now + unstarted) }
        self.unstarted = nil
    }

    func holds(at now: MonotonicInstant) -> Bool { self.unstarted != nil || now < self.end }
}
