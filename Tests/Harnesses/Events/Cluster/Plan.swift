package import DqliteLog
import DqliteNode
package import DqliteRaft
internal import TestSupport

/// A cluster, its load, and its faults. A plan is derived from a seed or written by hand.
///
/// Intervals are averages, and `nil` means never. Probabilities such as `loss` mean "one in n", and zero means never.
package struct Plan: Sendable {
    /// Delays and faults of the network.
    package struct Network: Sendable {
        package var loss = 50
        package var duplication = 50
        package var lateness = 50
        package var delay: ClosedRange<VirtualTime> = .microseconds(200)...(.milliseconds(4))
        package var lateDelay: ClosedRange<VirtualTime> = .milliseconds(10)...(.milliseconds(300))
        /// Whether messages between two nodes arrive in the order in which they were sent, as on a TCP connection.
        package var isOrdered = false
        package var partitionInterval: VirtualTime? = .seconds(8)
        package var partitions = NetworkPartition.allCases + [.halves]
        /// One in n elections causes a network partition before the new leader sends a message.
        package var electionPartitions = 0
        /// The time between faults that make a link go down and up repeatedly.
        package var flapInterval: VirtualTime? = .seconds(20)
        /// The number of bytes that a connection transfers per millisecond, or `nil` if it is unlimited.
        package var bandwidth: Int?
        /// The number of unread bytes on a connection above which a node should not write more.
        package var sendBuffer = 64 << 10
        /// The time between attacks. Each attack opens connections to a random node.
        package var attackInterval: VirtualTime?
    }

    /// Delays and faults of disks.
    package struct Storage: Sendable {
        package var step: ClosedRange<VirtualTime> = .microseconds(100)...(.milliseconds(3))
        package var slowness = 100
        package var slowStep: ClosedRange<VirtualTime> = .milliseconds(20)...(.milliseconds(400))
        /// The time between failed writes or syncs.
        package var failureInterval: VirtualTime? = .seconds(40)
        /// The time between faults that temporarily fill a disk.
        package var fullInterval: VirtualTime? = .seconds(40)
        /// The time between faults that damage a file.
        package var damageInterval: VirtualTime?
        /// Whether only one voter stays intact, instead of a majority. See ``Plan/damageMajority()``.
        fileprivate(set) var damagesMajority = false
        /// The average number of damaged files in ten that belong to the log. The others belong to the database.
        package var logDamage = 5
    }

    /// Crashes and pauses of processes, and the drift of clocks.
    package struct Crashes: Sendable {
        package var interval: VirtualTime? = .seconds(6)
        package var downtime: ClosedRange<VirtualTime> = .milliseconds(10)...(.seconds(3))
        /// One in n crashes, pauses, and full disks hits the leader, and the others hit a random node. If this is zero,
        /// they hit a random follower.
        package var leaderCrashes = 3
        /// One in n crashes hits several machines.
        package var massCrashes = 4
        /// One in n crashes ends only the process, while its machine keeps running.
        package var kills = 3
        /// One in n crashes is a clean stop instead.
        package var cleanStops = 0
        /// After one in n crashes, the machine restarts with a new address.
        package var moves = 0
        /// The time between faults that replace a voter's disks with empty ones.
        package var lostDiskInterval: VirtualTime?
        /// The time between faults that restore an old copy of a voter's disks.
        package var restoredDiskInterval: VirtualTime?
        package var pauseInterval: VirtualTime? = .seconds(8)
        package var pauseDuration: ClosedRange<VirtualTime> = .milliseconds(50)...(.seconds(2))
        /// Whether a pause also stops the clock, as a hypervisor can.
        package var stopsClocks = false
        /// The maximum drift of a clock, in parts per million.
        package var clockDrift = 40_000
    }

    package var voters = 3
    /// The number of nodes that are not members of the cluster at first.
    package var extraNodes = 1
    package var clients = 5
    /// The number of further databases, each with one client, if the nodes run the real engine. See ``Tenant``.
    package var tenants = 0
    /// How long a busy tenant waits before its next change.
    package var tenantPause: ClosedRange<VirtualTime> = .milliseconds(1)...(.milliseconds(400))
    package var shape = DatabaseShape()
    /// Whether the nodes run the real engine instead of a model of it.
    package var usesEngine = false
    /// Whether nodes exchange all messages over connections. Otherwise, only snapshots use them, and the network passes
    /// the other messages as values, which is faster.
    package var usesConnections = false
    /// The duration of the run before all faults stop.
    package var duration = VirtualTime.seconds(40)
    /// The maximum time in which the cluster must recover after all faults have stopped.
    package var convergence = VirtualTime.seconds(30)
    package var network = Network()
    package var storage = Storage()
    package var crashes = Crashes()
    package var transferInterval: VirtualTime? = .seconds(10)
    package var changeInterval: VirtualTime? = .seconds(6)
    /// One in n membership changes demotes or removes a member.
    package var demotions = 2
    package var checkpointInterval: VirtualTime? = .seconds(1)
    /// The real engine starts a checkpoint when the database file lacks this number of pages.
    package var checkpointPages = 64
    /// Whether the real engine keeps only a few pages in memory, and reads the others from its file.
    package var readsFiles = false
    /// The number of pages of a database in memory above which writes and entries wait for a checkpoint.
    package var memoryPages: Int?
    /// The number of exactly-once sessions after which a leader needs a new term.
    package var sessionsPerTerm: UInt64?
    /// How long a client waits before its next request.
    package var thinkTime: ClosedRange<VirtualTime> = .milliseconds(1)...(.milliseconds(80))
    /// How long a message between a client and a node takes.
    package var clientDelay: ClosedRange<VirtualTime> = .microseconds(100)...(.milliseconds(2))
    /// How long a client waits for a response.
    package var requestTimeout: ClosedRange<VirtualTime> = .milliseconds(500)...(.milliseconds(2500))
    /// The average number of read-only transactions in ten. The other transactions consist of random reads and writes.
    package var reads = 5
    package var batchesInFlight = 1
    /// Whether the real engine has more batches in flight while commits are slow.
    package var pacesGroups = false
    /// The number of pages above which the real engine splits a batch into parts, or `nil` if it never does.
    package var partPages: Int?
    /// Whether a minority of the voters has a fault that does not end, after all other faults have stopped.
    package var hasLastingFault = false
    /// Whether the run ends with a restore without a flag, or with an outage of all voters.
    package var hasDrill = false
    /// Whether that drill always restores a voter beside a leader that was paused.
    package var drillPausesLeader = false
    /// How long it takes to apply committed entries.
    package var applyDelay: ClosedRange<VirtualTime> = .zero...(.milliseconds(1))
    package var slowApplyDelay: ClosedRange<VirtualTime> = .milliseconds(5)...(.milliseconds(200))
    /// How long a leader waits for a write to be committed before it steps down.
    package var commitTimeout = Duration.seconds(5)
    /// How long the log keeps entries for a member that does not respond.
    package var memberTimeout = Duration.seconds(1)
    /// The number of newest log entries that every member keeps.
    package var trailingEntries: UInt64 = 0
    /// Factors for the election timeout in ``raft``. Each node picks one at random when it starts.
    package var electionTimeoutFactors = [1]
    /// Whether nodes notice that a process has ended, and that a partition has reset their connections.
    package var reportsRefusals = false
    package var raft = Self.raftSettings
    package var log = Self.logConfiguration

    package init() {}

    /// Returns the settings of a node.
    ///
    /// - Parameter factor: Multiplies the election timeout.
    func consensus(electionTimeoutFactor factor: Int) -> RaftCore.Settings {
        var raft = self.raft
        raft.electionTicks *= factor
        var settings = RaftCore.Settings(raft: raft, commitTimeout: self.commitTimeout)
        settings.memberTimeout = self.memberTimeout
        settings.trailingEntries = self.trailingEntries
        settings.lowSpace = self.log.segmentSize / 2
        settings.maximumBatchSize = self.log.maximumBatchSize / 2
        return settings
    }

    package static var raftSettings: RaftSettings {
        var settings = RaftSettings()
        settings.tickInterval = .milliseconds(100)
        settings.electionTicks = 5
        settings.maximumMessageSize = 4 << 10
        settings.maximumInflightMessages = 8
        settings.maximumInflightSize = 32 << 10
        settings.maximumUncommittedSize = 64 << 10
        settings.maximumUnstableSize = 64 << 10
        settings.maximumApplyingSize = 16 << 10
        settings.maximumCacheSize = 8 << 10
        settings.catchUpTicks = 50
        settings.pulseInterval = .seconds(2)
        return settings
    }

    package static var logConfiguration: LogConfiguration {
        var configuration = LogConfiguration()
        configuration.segmentSize = 32 << 10
        configuration.maximumBatchSize = 64 << 10
        configuration.maximumQueuedSize = 64 << 10
        configuration.recentEntriesSize = 8 << 10
        configuration.maximumLogSize = 256 << 10
        return configuration
    }
}

extension Plan {
    /// Derives a plan from a seed. Each kind of fault is frequent, rare, or absent, because some faults can hide a
    /// defect.
    package init(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        self.init()
        self.voters = random.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5])
        self.extraNodes = random.pick([0, 1, 1, 2])
        self.clients = random.pick([3, 5, 8])
        self.network.loss = random.pick([0, 8, 50, 200])
        self.network.duplication = random.pick([0, 10, 50])
        self.network.lateness = random.pick([0, 6, 30, 100])
        self.network.delay = random.pick([
            .microseconds(100)...(.milliseconds(2)), .microseconds(200)...(.milliseconds(8)),
            .milliseconds(10)...(.milliseconds(40)),
        ])
        self.network.lateDelay = .milliseconds(10)...(.milliseconds(random.pick([60, 300, 1500])))
        self.network.isOrdered = random.once(in: 3)
        self.network.partitionInterval = random.pick([nil, .seconds(2), .seconds(5), .seconds(15)])
        self.network.electionPartitions = random.pick([0, 0, 0, 3])
        self.network.flapInterval = random.pick([nil, nil, .seconds(6), .seconds(20)])
        self.storage.step = .microseconds(50)...(.milliseconds(random.pick([1, 3, 15])))
        self.storage.slowness = random.pick([0, 20, 100])
        self.storage.failureInterval = random.pick([nil, nil, .seconds(10), .seconds(40)])
        self.storage.fullInterval = random.pick([nil, nil, nil, .seconds(20)])
        self.crashes.interval = random.pick([nil, .seconds(1), .seconds(3), .seconds(8)])
        self.crashes.downtime = .milliseconds(5)...(random.pick([.milliseconds(100), .seconds(2), .seconds(12)]))
        self.crashes.pauseInterval = random.pick([nil, .seconds(2), .seconds(10)])
        self.crashes.pauseDuration = .milliseconds(20)...(random.pick([.milliseconds(300), .seconds(1), .seconds(4)]))
        self.crashes.clockDrift = random.pick([0, 10_000, 40_000, 49_000])
        self.transferInterval = random.pick([nil, .seconds(1), .seconds(8)])
        self.changeInterval = random.pick([nil, nil, .milliseconds(300), .seconds(4)])
        self.demotions = random.pick([2, 2, 6])
        self.checkpointInterval = random.pick([.milliseconds(100), .milliseconds(700), .seconds(4)])
        self.thinkTime = .milliseconds(1)...(.milliseconds(random.pick([10, 80, 300])))
        self.clientDelay = .microseconds(50)...(.milliseconds(random.pick([1, 4, 40])))
        self.requestTimeout = random.pick([
            .milliseconds(50)...(.milliseconds(200)), .milliseconds(200)...(.seconds(1)),
            .milliseconds(500)...(.seconds(4)),
        ])
        self.reads = random.pick([2, 5, 8])
        self.batchesInFlight = random.pick([1, 1, 3])
        self.applyDelay = .zero...(.milliseconds(random.pick([0, 2, 10])))
        self.slowApplyDelay = .milliseconds(5)...(.milliseconds(random.pick([50, 1000])))
        self.shape = DatabaseShape(registers: random.pick([2, 6, 20]), lists: random.pick([2, 6, 20]))
        self.commitTimeout = .seconds(random.pick([1, 5, 5]))
        self.memberTimeout = .milliseconds(random.pick([200, 1000, 60_000]))
        self.trailingEntries = random.pick([0, 0, 30])
        if self.voters >= 3, random.once(in: 4) {
            // Disable membership changes. Removing a member after another one has lost its disks could leave the
            // cluster without a majority.
            self.crashes.lostDiskInterval = .seconds(random.pick([3, 10]))
            self.changeInterval = nil
        }
        self.electionTimeoutFactors = random.pick([[1], [1], [1, 2]])
        self.raft.tickInterval = .milliseconds(random.pick([20, 50, 100, 100]))
        self.raft.electionTicks = random.pick([3, 5, 10])
        self.raft.heartbeatTicks = random.pick([1, 1, 2])
        self.raft.maximumMessageSize = random.pick([1, 2 << 10, 8 << 10])
        self.raft.maximumInflightMessages = random.pick([1, 4, 16])
        self.raft.maximumCacheSize = random.pick([0, 4 << 10, 32 << 10])
        self.raft.maximumCatchUpSize = random.pick([1, 2 << 10, 8 << 10])
        self.raft.pacesCatchUp = random.once(in: 2)
        self.raft.maximumUnstableSize = random.pick([8 << 10, 64 << 10])
        self.raft.leases = !random.once(in: 5) && seed.isMultiple(of: 2)
        self.crashes.stopsClocks = !self.raft.leases && seed % 4 != 3
        (self.raft.shortensPromises, self.reportsRefusals) = (seed % 4 != 0, seed % 3 != 0)
        self.log.segmentSize = random.pick([8 << 10, 32 << 10])
        self.log.recentEntriesSize = random.pick([1 << 10, 8 << 10, 32 << 10])
        self.log.maximumLogSize = random.pick([64 << 10, 512 << 10])
        self.checkpointPages = random.pick([8, 64, 4096])
        self.usesConnections = random.once(in: 4)
        self.network.bandwidth = random.pick([nil, nil, 1000, 200])
        self.network.sendBuffer = random.pick([2 << 10, 64 << 10])
        if self.crashes.lostDiskInterval != nil { self.crashes.restoredDiskInterval = random.pick([nil, .seconds(2)]) }
        if self.usesConnections {
            self.network.attackInterval = random.pick([nil, .milliseconds(500), .seconds(5)])
            self.crashes.moves = random.pick([0, 3])
        }
        if self.voters >= 3, random.once(in: 3) {
            self.storage.damageInterval = random.pick([.milliseconds(500), .seconds(3)])
            self.crashes.restoredDiskInterval = random.pick([nil, .seconds(2)])
            self.changeInterval = nil
        }
        self.readsFiles = random.once(in: 2)
        self.partPages = random.pick([nil, 1, 2, 4])
        self.pacesGroups = random.once(in: 2)
        self.hasLastingFault = random.once(in: 2)
        self.tenants = random.pick([0, 2, 2, 3])
        self.tenantPause = .milliseconds(1)...(.milliseconds(random.pick([100, 400, 1000])))
        if self.storage.damageInterval != nil, random.once(in: 3) { self.damageMajority() }
        self.memoryPages = random.pick([nil, nil, 128])
        self.sessionsPerTerm = random.pick([nil, nil, nil, 100])
        if self.voters >= 2, random.once(in: 5) {
            self.speedUp()
            for fault in Fault.allCases where ![.crashes, .tenants].contains(fault) && !random.once(in: 8) {
                self.remove(fault)
            }
        }
        self.raft.pulseInterval = self.raft.tickInterval * self.raft.electionTicks * random.pick([2, 2, 5, 15])
        self.crashes.cleanStops = random.pick([0, 2, 5])
        self.hasDrill = random.once(in: 2)
    }

    /// Makes the machines fast and the tenants busy, so that their databases change many times between two faults,
    /// and the log soon moves on without a member that is down.
    mutating func speedUp() {
        (self.duration, self.clients, self.tenants) = (.seconds(15), 1, Tenant.names.count)
        (self.memberTimeout, self.log.segmentSize, self.checkpointPages) = (.milliseconds(100), 8 << 10, 8)
        self.crashes.downtime = .milliseconds(100)...(.seconds(1))
        self.tenantPause = .milliseconds(1)...(.milliseconds(40))
        self.network.delay = .microseconds(200)...(.milliseconds(2))
        self.storage.step = .microseconds(50)...(.microseconds(500))
    }

    /// Lets the databases of all voters but one be damaged at the same time. The cluster can repair that only if all
    /// logs are intact, and if the intact voter needs no snapshot from a damaged one.
    package mutating func damageMajority() {
        self.storage.damagesMajority = true
        self.storage.logDamage = 0
        (self.crashes.lostDiskInterval, self.crashes.restoredDiskInterval, self.changeInterval) = (nil, nil, nil)
        (self.memberTimeout, self.log.maximumLogSize) = (.seconds(600), 1 << 30)
    }

    /// Returns the same plan for the real engine, with larger size limits because its pages are larger.
    package func withEngine() -> Plan {
        var plan = self
        plan.usesEngine = true
        plan.network.bandwidth = plan.network.bandwidth.map { $0 * 8 }
        plan.network.sendBuffer *= 8
        plan.raft.maximumMessageSize *= 8
        plan.raft.maximumInflightSize *= 8
        plan.raft.maximumUncommittedSize *= 8
        plan.raft.maximumUnstableSize *= 8
        plan.raft.maximumApplyingSize *= 8
        plan.raft.maximumCacheSize *= 8
        plan.raft.maximumCatchUpSize *= 8
        plan.log.segmentSize *= 8
        plan.log.maximumBatchSize *= 8
        plan.log.maximumQueuedSize *= 8
        plan.log.recentEntriesSize *= 8
        plan.log.maximumLogSize *= 8
        return plan
    }

    /// Disables all faults and administrative operations, and lets clients wait until a response can arrive.
    mutating func disableFaults() {
        self.requestTimeout = .seconds(4)...(.seconds(4))
        // Raft keeps a leader only if a round trip is much shorter than the election timeout.
        let timeout = self.raft.tickInterval * self.raft.electionTicks
        let longest = min(self.network.delay.upperBound, .microseconds(Int(timeout / .microseconds(4))))
        self.network.delay = min(self.network.delay.lowerBound, longest)...longest
        self.network.loss = 0
        self.network.duplication = 0
        self.network.lateness = 0
        self.network.partitionInterval = nil
        self.network.electionPartitions = 0
        self.network.flapInterval = nil
        self.network.bandwidth = nil
        self.network.attackInterval = nil
        self.storage.slowness = 0
        self.storage.failureInterval = nil
        self.storage.fullInterval = nil
        self.storage.damageInterval = nil
        self.crashes.interval = nil
        self.crashes.lostDiskInterval = nil
        self.crashes.restoredDiskInterval = nil
        self.crashes.moves = 0
        self.crashes.pauseInterval = nil
        self.transferInterval = nil
        self.changeInterval = nil
        self.sessionsPerTerm = nil
        self.slowApplyDelay = self.applyDelay
    }
}
