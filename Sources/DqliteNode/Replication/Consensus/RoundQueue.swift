/// The linearizable reads that wait for the next round of heartbeats, or for a follower's next request (rule 28).
///
/// A read cannot join a round that has begun. With only one in flight, it would wait for up to two round trips.
struct RoundQueue<Read: Sendable> {
    /// The number of rounds that may be in flight.
    static var width: Int { 4 }

    var waiting: [Read] = []
    private var isScheduled = false

    /// Returns `true` if the owner must now schedule a call of ``begin()``.
    mutating func schedules(inFlight: Int, of width: Int = Self.width) -> Bool {
        guard !self.isScheduled, !self.waiting.isEmpty, inFlight < width else { return false }
        self.isScheduled = true
        return true
    }

    /// Returns the reads of a round that begins after this call. Call this on the thread that sends its messages. They
    /// could not leave earlier anyway, and the reads that arrive until then share the round.
    mutating func begin() -> [Read] {
        self.isScheduled = false
        return exchange(&self.waiting, with: [])
    }
}
