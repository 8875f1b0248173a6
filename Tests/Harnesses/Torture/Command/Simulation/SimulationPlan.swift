import TestSupport

/// The choices that a seed makes before its run begins.
struct SimulationPlan: Sendable {
    /// The kinds of faults. Each kind happens independently of the others.
    enum Lane: String, CaseIterable { case processes, ambushes, network, lags, disks, data, transfers, clocks, backups }

    /// The machines of the first voters.
    static let founders = 1...3
    /// The machines whose nodes join later: a standby and a voter.
    static let guests = 4...5

    let duration: Duration
    let hasOrdeals: Bool
    let lanes: [Lane]
    /// The longest pause between two faults of a lane.
    let calm: Duration
    /// The factor by which clients are slower than in a torture test.
    let pace: Int
    /// The version that the first processes support, or `nil` for the newest.
    let firstVersion: UInt8?
    /// The number of bytes that a tenant writes at most in one transaction.
    let tenantSize: Int
    /// The limit for the logs of the nodes in programs with clients.
    let logSize: Int
    let delay: Duration
    let syncTime: Duration
    let hasLargeSegments: Bool
    let hasEarlyResponses: Bool
    /// The largest share by which a monotonic clock is fast or slow. Rule 28 allows 10% between two clocks.
    let drift: Double
    /// How long the continuous backup keeps its moments.
    let retention: Duration
    /// The time between these moments.
    let backupInterval: Duration
    /// The lines of the nodes' settings files.
    let settings: [String]

    /// The factor by which a time can be longer than a node measures.
    var clockError: Double { 1 / (1 - self.drift) }

    /// - Parameter duration: The time with random faults. If it is given, the run has no ordeals.
    init(seed: UInt64, duration: Duration?) {
        var random = SeededRandom(seed: seed)
        let usual = Duration.seconds(random.pick([30, 60, 90]))
        (self.duration, self.hasOrdeals) = (duration ?? usual, duration == nil)
        self.lanes = Lane.allCases.filter { _ in random.chance(60) }
        self.calm = .seconds(random.pick([2, 8, 25]))
        self.pace = random.pick([60, 150, 400])
        self.firstVersion = random.pick([nil, nil, nil, 3, 3, 2])
        self.tenantSize = random.pick([100_000, 1_000_000, 6_000_000])
        self.logSize = random.pick([3, 3, 16]) << 20
        self.delay = .microseconds(random.pick([100, 1000, 10_000]))
        self.syncTime = .microseconds(random.pick([200, 3000, 30_000]))
        // With large segments, a full disk stops the databases before the log.
        let (segmentSize, memory) = random.pick([(1, 4), (1, 16), (1, 256), (16, 2), (16, 4)])
        self.hasLargeSegments = segmentSize > 1
        (self.hasEarlyResponses, self.drift) = (random.once(in: 3), random.pick([0, 0.001, 0.05, 0.05]))
        self.retention = .seconds(random.pick([5, 30, 86400]))
        self.settings = [
            "LOG_LEVEL=info", "LOG_SEGMENT_SIZE=\(segmentSize)MiB",
            "MEMORY_LIMIT=\(memory)MiB", "CHECKPOINT_PAGES=\(random.pick([10, 100, 1000]))",
            "CHECKPOINT_IDLE_LIMIT=\(random.pick([1, 5, 30]))s", "LEASES=\(random.pick(["yes", "yes", "no"]))",
            "REPLACEMENT_DELAY=\(random.pick([3, 10, 60]))s", "UPGRADE_DELAY=2s",
            "BACKUP_RETENTION=\(self.retention.components.seconds)s",
            "EARLY_RESPONSES=\(self.hasEarlyResponses ? "yes" : "no")",
        ].map { "DQLITE_" + $0 }
        self.backupInterval = .seconds(random.pick([2, 2, 10]))
    }
}

extension SeededRandom {
    mutating func pick<Element>(_ elements: [Element]) -> Element { elements[self.below(elements.count)] }

    /// Returns a duration up to a limit. Short ones are more likely.
    mutating func duration(upTo limit: Duration) -> Duration {
        limit / self.pick([1, 1, 4, 30]) * Double.random(in: 0...1, using: &self)
    }
}
