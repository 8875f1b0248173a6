import DqliteRaft

/// A node's clock, which runs slightly too fast or too slow but never goes back.
struct DriftingClock {
    /// The time that the clock showed when its rate last changed.
    private var shown: Int
    private var since = VirtualTime.zero
    /// The rate error. It is positive if the clock runs too fast.
    private var partsPerMillion = 0
    /// Whether the clock has ever stood still.
    private(set) var hasStopped = false

    init(shown: Int) { self.shown = shown }

    private func microseconds(at time: VirtualTime) -> Int {
        let passed = (time - self.since).microseconds
        return self.shown + passed + passed * self.partsPerMillion / 1_000_000
    }

    func instant(at time: VirtualTime) -> MonotonicInstant {
        MonotonicInstant(.microseconds(self.microseconds(at: time)))
    }

    /// Returns how long the clock takes to advance by the given time.
    func span(of shown: VirtualTime) -> VirtualTime {
        VirtualTime(microseconds: shown.microseconds * 1_000_000 / (1_000_000 + self.partsPerMillion) + 1)
    }

    /// Takes back the time since the clock showed an instant, as if it had stood still. Nothing may have read it since.
    mutating func resume(at instant: MonotonicInstant, from time: VirtualTime) {
        self.shown = Int((instant.sinceStart / .microseconds(1)).rounded())
        self.since = time
        self.hasStopped = true
    }

    /// Changes the clock's rate.
    mutating func drift(partsPerMillion: Int, from time: VirtualTime) {
        self.shown = self.microseconds(at: time)
        self.since = time
        self.partsPerMillion = partsPerMillion
    }
}
