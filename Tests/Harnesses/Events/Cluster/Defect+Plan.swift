import DqliteLog
import DqliteRaft

/// Plans that reveal defects. The events that a defect needs are frequent, and faults that would hide it are disabled.
extension Defect {
    /// Returns the plan for a seed.
    package func plan(seed: UInt64) -> Plan {
        switch self {
        case .votesBeforeDurable, .acknowledgesBeforeDurable, .durableWhenAccepted, .forgetsVotes:
            Self.powerFailures
        case .countsEarlierTerms: Self.frequentElections
        case .changesBeforeOwnCommit: Self.competingLeaders
        case .usesCommittedConfiguration: Self.membershipChanges
        case .leaseFromResponse: Self.lateResponses
        case .leaseJudgedAtTick: Self.pauses
        case .leaseAfterTimeoutNow: Self.leadershipTransfers
        case .votesAfterStart: Self.quickRestarts
        case .suspicionEndsPromise: Self.resetConnections
        case .forgetsPromises: Self.changingTimeouts
        case .checkpointBeyondDurable: Self.slowDisks
        case .snapshotWithoutRecord: Self.slowSnapshots
        case .releasesTooMuch: Self.slowCheckpoints
        case .keepsIdentity: Self.lostDisks
        case .needsNoWitness, .supportsAnyLog, .stopsWithoutPulses: Self.drills
        case .ignoresShutdown, .keepsShutdownPulse, .silentWhenDamaged, .answersWithEmptyLog: Self.drills
        case .pulsesWithoutRound: Self.pausedLeaders
        case .skipsVerification: Self.damagedDatabases
        case .hasNoSecret: Self.attacks
        case .trustsSnapshots: Self.lostAcknowledgments
        case .snapshotWithoutIntent, .opensBeforeIntent, .pagesBeforeIntent: Self.snapshots
        case .countsStandby, .countsTwoOfFive, .answersBeforeOwnCommit, .joinsSentRequest, .contextsRepeat,
            .followerIgnoresIndex, .leaderIgnoresIndex, .proofOutlivesTransaction:
            self.planOfReads
        default: Plan(seed: seed)
        }
    }

    /// A small cluster with short delays and without faults.
    static var quick: Plan {
        var plan = Plan()
        plan.disableFaults()
        plan.extraNodes = 0
        plan.duration = .seconds(20)
        plan.shape = DatabaseShape(registers: 2, lists: 4)
        plan.thinkTime = .milliseconds(1)...(.milliseconds(10))
        plan.raft.tickInterval = .milliseconds(20)
        plan.clientDelay = .microseconds(50)...(.microseconds(500))
        plan.requestTimeout = .milliseconds(30)...(.milliseconds(90))
        plan.network.delay = .milliseconds(2)...(.milliseconds(16))
        plan.crashes.massCrashes = 4
        plan.crashes.kills = 0
        return plan
    }

    /// Only a drill, with few clients.
    static var drills: Plan {
        var plan = Self.quick
        plan.duration = .milliseconds(500)
        plan.hasDrill = true
        plan.clients = 2
        plan.thinkTime = .milliseconds(10)...(.milliseconds(60))
        plan.network.delay = .microseconds(200)...(.milliseconds(2))
        plan.storage.step = .microseconds(100)...(.milliseconds(2))
        plan.raft.pulseInterval = .seconds(1)
        return plan
    }

    /// Only a leader that wakes up has old responses for its next pulse.
    private static var pausedLeaders: Plan {
        var plan = Self.drills
        plan.drillPausesLeader = true
        return plan
    }

    /// Disks are slow, and short power failures are frequent.
    private static var powerFailures: Plan {
        var plan = Self.quick
        plan.network.lateness = 15
        plan.network.lateDelay = .milliseconds(20)...(.milliseconds(120))
        plan.storage.step = .milliseconds(5)...(.milliseconds(60))
        plan.crashes.interval = .milliseconds(400)
        plan.crashes.downtime = .milliseconds(1)...(.milliseconds(60))
        plan.network.partitionInterval = .milliseconds(1200)
        plan.transferInterval = .milliseconds(300)
        return plan
    }

    /// Leaders change frequently, and each message has at most one entry.
    private static var frequentElections: Plan {
        var plan = Self.quick
        plan.raft.maximumMessageSize = 1
        plan.raft.maximumInflightMessages = 1
        plan.crashes.interval = .milliseconds(500)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(120))
        plan.network.partitionInterval = .milliseconds(400)
        plan.crashes.pauseInterval = .milliseconds(800)
        plan.crashes.pauseDuration = .milliseconds(40)...(.milliseconds(500))
        plan.network.delay = .milliseconds(4)...(.milliseconds(24))
        plan.batchesInFlight = 10
        plan.reads = 0
        return plan
    }

    /// The membership changes during network partitions.
    private static var membershipChanges: Plan {
        var plan = Self.quick
        plan.voters = 4
        plan.storage.step = .milliseconds(1)...(.milliseconds(30))
        plan.network.loss = 5
        plan.network.lateness = 8
        plan.network.lateDelay = .milliseconds(40)...(.milliseconds(200))
        plan.network.partitions = [.halves, .halves, .halves, .leader, .bridge, .none]
        plan.thinkTime = .milliseconds(20)...(.milliseconds(150))
        plan.crashes.interval = .milliseconds(600)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(500))
        plan.network.partitionInterval = .milliseconds(250)
        plan.network.electionPartitions = 2
        plan.transferInterval = .milliseconds(600)
        plan.demotions = 8
        plan.changeInterval = .milliseconds(6)
        return plan
    }

    /// Responses arrive late, and heartbeats are infrequent.
    private static var lateResponses: Plan {
        var plan = Self.quick
        plan.raft.heartbeatTicks = 3
        plan.network.delay = .milliseconds(1)...(.milliseconds(6))
        plan.network.lateness = 6
        plan.network.lateDelay = .milliseconds(160)...(.milliseconds(500))
        plan.network.partitionInterval = .milliseconds(500)
        plan.network.partitions = [.leader, .none]
        // Keep traffic low. Otherwise, late messages from the old leader prevent an election.
        plan.thinkTime = .milliseconds(1)...(.milliseconds(60))
        plan.reads = 9
        return plan
    }

    /// The connections of the leader to its followers are often reset, while clients still reach it.
    private static var resetConnections: Plan {
        var plan = Self.quick
        (plan.raft.heartbeatTicks, plan.raft.shortensPromises, plan.reportsRefusals) = (2, true, true)
        plan.network.delay = .microseconds(200)...(.milliseconds(2))
        plan.network.partitionInterval = .milliseconds(500)
        plan.network.partitions = [.leader, .none]
        plan.reads = 7
        return plan
    }

    /// Nodes pause frequently.
    private static var pauses: Plan {
        var plan = Self.quick
        plan.crashes.pauseInterval = .milliseconds(160)
        plan.crashes.pauseDuration = .milliseconds(120)...(.milliseconds(500))
        plan.reads = 7
        plan.clients = 8
        return plan
    }

    /// Leadership transfers are frequent, and messages get lost.
    private static var leadershipTransfers: Plan {
        var plan = Self.quick
        plan.network.delay = .milliseconds(1)...(.milliseconds(6))
        plan.network.loss = 4
        plan.network.partitionInterval = .milliseconds(200)
        plan.transferInterval = .milliseconds(80)
        plan.reads = 6
        plan.clients = 8
        return plan
    }

    /// Short power failures are frequent while the leader cannot reach all nodes.
    private static var quickRestarts: Plan {
        var plan = Self.quick
        plan.raft.heartbeatTicks = 3
        plan.network.delay = .microseconds(300)...(.milliseconds(2))
        plan.network.partitionInterval = .milliseconds(500)
        plan.network.partitions = [.pair, .pair, .none]
        plan.crashes.interval = .milliseconds(120)
        plan.crashes.leaderCrashes = 0
        plan.crashes.massCrashes = 0
        plan.crashes.downtime = .milliseconds(1)...(.milliseconds(5))
        // Write rarely. Otherwise, a node that the leader cannot reach lags too far behind to win an election.
        plan.thinkTime = .milliseconds(1)...(.milliseconds(60))
        plan.reads = 9
        plan.clients = 4
        return plan
    }

    /// Like ``quickRestarts``, but nodes restart with other election timeouts.
    private static var changingTimeouts: Plan {
        var plan = Self.quickRestarts
        plan.electionTimeoutFactors = [1, 5]
        plan.network.partitions = [.pair, .leader, .none]
        plan.crashes.interval = .milliseconds(200)
        return plan
    }

    /// Some disk operations take very long, so the log of a node can be behind the commit index. With five voters, two
    /// do not need to vote, so they may learn of a new term only from its first entries.
    private static var slowDisks: Plan {
        var plan = Self.quick
        plan.voters = 5
        plan.network.delay = .milliseconds(1)...(.milliseconds(4))
        plan.checkpointInterval = .milliseconds(10)
        plan.storage.step = .milliseconds(1)...(.milliseconds(8))
        plan.storage.slowness = 5
        plan.storage.slowStep = .milliseconds(100)...(.milliseconds(800))
        plan.crashes.interval = .milliseconds(200)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(100))
        plan.transferInterval = .milliseconds(200)
        return plan
    }

    /// Partitions split four voters into changing pairs, and each leader proposes different members.
    private static var competingLeaders: Plan {
        var plan = Self.quick
        plan.voters = 4
        plan.network.partitions = [.even, .even, .leader, .leader, .none]
        plan.network.electionPartitions = 2
        plan.network.partitionInterval = .milliseconds(250)
        plan.thinkTime = .milliseconds(20)...(.milliseconds(150))
        plan.demotions = 80
        plan.changeInterval = .milliseconds(2)
        return plan
    }

    /// Members are down until the log no longer has the entries that they need, and power fails while files are
    /// written.
    private static var snapshots: Plan {
        var plan = Self.quick
        plan.shape = DatabaseShape(registers: 8, lists: 8)
        plan.log.segmentSize = 8 << 10
        plan.log.maximumLogSize = 64 << 10
        plan.checkpointInterval = .milliseconds(40)
        plan.crashes.interval = .milliseconds(300)
        plan.crashes.downtime = .milliseconds(5)...(.seconds(1))
        plan.applyDelay = .zero...(.milliseconds(5))
        return plan
    }

    /// Nodes use connections, which are often attacked.
    private static var attacks: Plan {
        var plan = Self.quick
        plan.usesConnections = true
        plan.network.attackInterval = .milliseconds(200)
        return plan
    }

    /// Like ``snapshots``, but many messages get lost, including acknowledgments of snapshots.
    private static var lostAcknowledgments: Plan {
        var plan = Self.snapshots
        plan.network.loss = 4
        return plan
    }

    /// Voters restart with empty disks while the leader cannot reach all nodes.
    private static var lostDisks: Plan {
        var plan = Self.quick
        plan.crashes.lostDiskInterval = .milliseconds(700)
        plan.crashes.interval = .milliseconds(700)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(300))
        plan.network.partitionInterval = .milliseconds(400)
        plan.network.partitions = [.leader, .pair, .halves, .none]
        return plan
    }

    /// Database files are damaged often, and the engine reads them.
    private static var damagedDatabases: Plan {
        var plan = Self.quick
        plan.duration = .seconds(10)
        plan.thinkTime = .milliseconds(20)...(.milliseconds(100))
        plan.requestTimeout = .seconds(1)...(.seconds(1))
        plan.storage.damageInterval = .milliseconds(200)
        plan.storage.logDamage = 0
        plan.checkpointInterval = .milliseconds(100)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(100))
        plan.readsFiles = true
        return plan
    }

    /// Like ``snapshots``, but the log grows by whole segments during a checkpoint.
    private static var slowCheckpoints: Plan {
        var plan = Self.snapshots
        plan.log.segmentSize = 4 << 10
        plan.checkpointInterval = .milliseconds(300)
        plan.storage.step = .milliseconds(2)...(.milliseconds(10))
        plan.requestTimeout = .milliseconds(300)...(.milliseconds(600))
        plan.crashes.interval = .milliseconds(700)
        plan.crashes.downtime = .milliseconds(5)...(.milliseconds(100))
        return plan
    }

    /// Like ``snapshots``, but disks are slow, so power often fails while a node installs a snapshot.
    private static var slowSnapshots: Plan {
        var plan = Self.snapshots
        plan.storage.step = .milliseconds(2)...(.milliseconds(40))
        return plan
    }
}
