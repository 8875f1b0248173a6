/// Decides when the next scheduled backup is due.
///
/// The system time only tells the age of a backup that this node has not made, at the moment when the node first sees
/// it. From then on, the monotonic clock counts.
struct BackupTimer: Sendable {
    /// The longest time between two looks at the directory, and the first pause after a failure.
    static let period = Duration.seconds(60)
    private static let backoff = Backoff(first: Self.period, longest: .seconds(3600))
    /// How far a backup may be in the future before its age counts as unknown.
    private static let clockTolerance = Duration.seconds(300)

    let interval: Duration
    /// The newest backup that the node has seen. It still counts if another program has moved it away.
    private var newest: (number: Int, end: ContinuousClock.Instant, isAgeKnown: Bool)?
    private var lastLook: ContinuousClock.Instant?
    private var retry: (time: ContinuousClock.Instant, pause: Duration)?
    private var failure: (reason: String, time: ContinuousClock.Instant)?

    init(interval: Duration) { self.interval = interval }

    var nextNumber: Int { (self.newest?.number ?? 0) + 1 }

    /// The reason of the last failure, or `nil` if there is a newer backup or was no failure.
    var error: String? {
        guard let failure else { return nil }
        return self.newest.map { $0.end > failure.time } == true ? nil : failure.reason
    }

    /// Returns the time since the end of the newest backup, or `nil` if there is none.
    func age(now: ContinuousClock.Instant) -> Duration? { self.newest.map { max(.zero, now - $0.end) } }

    /// Returns the time until the next backup is due, which is zero if it is due now.
    func remaining(now: ContinuousClock.Instant) -> Duration {
        let regular = self.newest.flatMap { $0.isAgeKnown ? $0.end + self.interval : nil } ?? now
        return max(regular, self.retry?.time ?? now, now) - now
    }

    /// Records the newest backup in the directory.
    mutating func found(_ backup: BackupName?, now: ContinuousClock.Instant, systemTime: Int) {
        defer { self.lastLook = now }
        guard let backup, backup.number >= self.nextNumber else { return }
        var age = Duration.seconds(systemTime - backup.time)
        // Another node has made the backup since this node last looked, so it cannot be older than that. If this node
        // believed a wrong clock, two nodes would alternate in making backups until they had replaced all older ones.
        if let lastLook = self.lastLook { age = max(.zero, min(age, now - lastLook)) }
        self.newest = (backup.number, now - max(.zero, age), .zero - age <= Self.clockTolerance)
        self.retry = nil
    }

    mutating func succeeded(number: Int, now: ContinuousClock.Instant) {
        self.newest = (number, now, true)
        self.retry = nil
    }

    /// Postpones the next attempt, for twice as long after each failure.
    mutating func failed(_ reason: String, now: ContinuousClock.Instant) {
        self.failure = (reason, now)
        let pause = min(Self.backoff.pause(after: self.retry?.pause), self.interval)
        self.retry = (now + pause, pause)
    }
}
