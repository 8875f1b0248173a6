import TestSupport
import TortureChecks

/// The choices that a seed makes before its run begins.
///
/// Most seeds are dense: a few workloads meet many short faults of a few kinds. Some end with one ordeal. The others
/// are long, and have all workloads, because only they reach the long timers.
///
/// | Of 24 consecutive seeds | Plan |
/// | ---: | --- |
/// | 5 | 20 seconds of short faults |
/// | 4 | 30 seconds, also with faults that cost a replica, each when the cluster is whole. Two end with an ordeal. |
/// | 14 | 8 seconds, and then one ordeal |
/// | 1 | Up to 90 seconds of long faults, with all workloads and several ordeals |
struct SimulationPlan: Sendable {
    enum Load: String, CaseIterable { case list, bank, set, reads, sql, tenants, sessions, marks, ledger, programs }

    /// Faults that do not end by themselves, or that need a whole cluster for several steps, and an operator's
    /// mistakes. The extensions of ``SimulatedRun`` describe each.
    enum Ordeal: CaseIterable {
        case lastingFault, badDaysOfBackup, fullDisks, lostDatabase, lossOfOthers, damagedMajority, otherMembers
        case clone, emptyLocation, move, foreignNode, restoredVoter, outages
    }

    /// The ordeals of the dense seeds, by their position among 24.
    private static let ordeals: [Int: Ordeal] = [
        2: .lastingFault, 6: .badDaysOfBackup, 9: .damagedMajority, 10: .fullDisks, 14: .lostDatabase,
        18: .lossOfOthers, 21: .otherMembers, 22: .fullDisks, 4: .clone, 16: .move, 8: .emptyLocation,
        20: .emptyLocation, 11: .foreignNode, 23: .move, 17: .restoredVoter, 13: .outages,
    ]

    /// The machines of the first voters.
    static let founders = 1...3
    /// The machines whose nodes join later: a standby and a voter.
    static let guests = 4...5

    /// The faults of a lane follow each other. Each lane runs independently of the others.
    private static let lanes: [[Fault.Kind]] = [
        [.kill, .powerFailure, .restart, .stop], [.ambush], [.partition, .flap, .delay], [.lag],
        [.disk, .slowDisk, .hangingDisk], [.failingWrites, .failingSyncs], [.transfer, .release], [.clock], [.storage],
    ]
    /// These faults cost a copy, so each waits until the cluster is whole.
    private static let laneOfData: [Fault.Kind] = [.wipe, .damage, .spreadDamage, .failingReads, .membership]

    let isDense: Bool
    let duration: Duration
    let ordeals: [Ordeal]
    let lanes: [[Fault.Kind]]
    let loads: [Load]
    /// Whether one database gets more writes than it can run.
    let hasCrowd: Bool
    /// The longest pause between two faults of a lane.
    let calm: Duration
    let longestFault: Duration
    /// The factor by which clients are slower than in a torture test.
    let pace: Int
    /// Whether the nodes are upgraded during the faults, so that the cluster raises its version.
    let hasUpgrade: Bool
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
    /// The longest time until a change has a checkpoint.
    let checkpointTime: Duration
    /// The lines of the nodes' settings files.
    let settings: [String]

    /// The factor by which a time can be longer than a node measures.
    var clockError: Double { 1 / (1 - self.drift) }

    /// - Parameter duration: The time with random faults. If it is given, the run has all workloads and no ordeals.
    init(seed: UInt64, duration: Duration?) {
        var random = SeededRandom(seed: seed)
        // Any 24 consecutive seeds have the same mix.
        let position = duration == nil ? Int(seed % 24) : 1
        let (isLong, risksData) = (position == 0, position % 6 == 3)
        let ordeal = Self.ordeals[position]
        (self.isDense, self.hasCrowd) = (!isLong, position % 6 < 2)
        let odds: [Ordeal: Int] = [
            .lastingFault: 67, .badDaysOfBackup: 100, .fullDisks: 33, .lostDatabase: 25, .lossOfOthers: 17, .clone: 33,
            .emptyLocation: 33,
        ]
        self.ordeals = Ordeal.allCases.filter { isLong ? random.chance(odds[$0] ?? 0) : $0 == ordeal }
        let seconds = isLong ? random.pick([30, 60, 90]) : risksData ? 30 : ordeal != nil ? 8 : 20
        self.duration = duration ?? .seconds(seconds)

        let lanes = random.some(of: Self.lanes, percent: isLong ? 60 : risksData ? 45 : 80)
        let hasData = isLong ? random.chance(60) : risksData
        // A new version matters only after a tenant has built its index, so some seeds bring many.
        let releases: [[Fault.Kind]] = position % 8 == 5 ? [[.release]] : []
        self.lanes = (lanes + releases + (hasData ? [Self.laneOfData] : [])).map { random.some(of: $0, percent: 75) }
        let loads = random.some(
            of: Load.allCases, percent: isLong || duration != nil ? 100 : ordeal == nil || risksData ? 50 : 25)
        let needed: Load? =
            ordeal == .lastingFault ? .reads : ordeal == .badDaysOfBackup ? .ledger : risksData ? .marks : nil
        let hasReleases = self.lanes.joined().contains(.release)
        self.loads = Load.allCases.filter { loads.contains($0) || $0 == needed || $0 == .tenants && hasReleases }
        self.calm = .seconds(random.pick(isLong ? [2, 8, 25] : [1, 2, 4]))
        self.longestFault = .seconds(isLong ? 30 : random.pick([2, 4, 6]))
        self.pace = random.pick(isLong ? [60, 150, 400] : [150, 400, 1000])

        // These runs have no ordeal, which could start a program that does not support the invented version.
        self.hasUpgrade = [7, 15, 19].contains(position)
        self.tenantSize = random.pick([
            100_000, isLong ? 6_000_000 : 100_000, 1_000_000, risksData ? 6_000_000 : 300_000,
        ])
        self.logSize = random.pick([3, 3, ordeal == .lostDatabase ? 3 : 16]) << 20
        self.delay = .microseconds(random.pick([100, 1000, 10_000]))
        self.syncTime = .microseconds(random.pick([200, 3000, 30_000]))
        // With large segments, a full disk stops the databases before the log.
        self.hasLargeSegments = random.chance(ordeal == .lastingFault ? 67 : self.ordeals.isEmpty ? 10 : 40)
        let (segmentSize, memory) = self.hasLargeSegments ? (16, random.pick([2, 4])) : (1, random.pick([4, 16, 256]))
        (self.hasEarlyResponses, self.drift) = (random.once(in: 3), random.pick([0, 0.001, 0.05, 0.05]))
        self.retention = .seconds(random.pick([5, 30, ordeal == .badDaysOfBackup ? 30 : 86400]))
        self.backupInterval = .seconds(random.pick([2, 2, isLong ? 10 : 1]))
        let idleLimit = random.pick([1, 5, isLong ? 30 : 1])
        self.checkpointTime = .seconds(idleLimit + 5)
        let leavesCheckpointsToMemory = memory < 256 && seed % 5 < 3
        self.settings = [
            "LOG_LEVEL=info", "LOG_SEGMENT_SIZE=\(segmentSize)MiB",
            "MEMORY_LIMIT=\(memory)MiB", "CHECKPOINT_PAGES=\(random.pick([10, 100, 1000]))",
            "CHECKPOINT_IDLE_LIMIT=\(idleLimit)s", "LEASES=\(random.pick(["yes", "no", "no"]))",
            "REPLACEMENT_DELAY=\(ordeal == .otherMembers ? 3 : random.pick([3, 10, 60]))s",
            "UPGRADE_DELAY=2s",
            "ELECTION_TIMEOUT=\(random.pick([500, 800, 800, 1200]))ms",
            "BACKUP_INTERVAL=\(isLong || ordeal != nil ? 20 : 10)s",
            "BACKUP_RETENTION=\(self.retention.components.seconds)s",
            "EARLY_RESPONSES=\(self.hasEarlyResponses ? "yes" : "no")",
        ].filter { !leavesCheckpointsToMemory || !$0.hasPrefix("CHECKPOINT_PAGES") }.map { "DQLITE_" + $0 }
    }
}

extension SeededRandom {
    /// Returns each element with a chance, and at least one.
    fileprivate mutating func some<Element>(of elements: [Element], percent: Int) -> [Element] {
        let chosen = elements.filter { _ in self.chance(percent) }
        return chosen.isEmpty ? [self.pick(elements)] : chosen
    }
}
