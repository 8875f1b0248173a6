/// Settings for the timing and the limits of Raft.
package struct RaftSettings: Hashable, Sendable {
    /// The time between two ticks.
    package var tickInterval: Duration = .milliseconds(500) { didSet { self.computeLeaseDuration() } }
    /// The minimum election timeout, in ticks. The actual timeouts are random and at most twice as long.
    package var electionTicks = 6 { didSet { self.computeLeaseDuration() } }
    /// The number of ticks between two heartbeats.
    package var heartbeatTicks = 1
    /// Whether the lease alone confirms a linearizable read; see ``Raft/needsRounds``.
    package var leases = true
    /// Whether a leader asks only for the promises that its lease needs, so that its followers can replace it sooner.
    package var shortensPromises = false
    /// The time between two pulses (rule 47).
    package var pulseInterval: Duration = .seconds(15)

    /// The maximum number of rounds in which a member can catch up. After that, its promotion fails.
    package var catchUpRounds = 100
    /// The maximum number of ticks in which a member can catch up. After that, its promotion fails.
    package var catchUpTicks = 100

    /// The maximum size of the entries in one message, in bytes. A larger entry is sent alone.
    package var maximumMessageSize = 1 << 20
    /// The maximum size of the entries in one message if they must be read from the disk, in bytes.
    package var maximumCatchUpSize = 256 << 10
    /// Whether a peer that needs entries from the disk receives one message at a time. Each further message requires a
    /// call to ``Raft/continueCatchUp(factor:)``.
    package var pacesCatchUp = false
    /// The maximum number of unacknowledged messages with entries per peer.
    package var maximumInflightMessages = 64
    /// The maximum size of unacknowledged entries per peer, in bytes. One message is always allowed.
    package var maximumInflightSize = 16 << 20
    /// The maximum size of a proposal, in bytes.
    package var maximumEntrySize = 128 << 20
    /// The maximum size of uncommitted proposals, in bytes. One proposal is always allowed.
    package var maximumUncommittedSize = 256 << 20
    /// The maximum size of entries that are not durable yet, in bytes. A follower above this limit drops new entries.
    package var maximumUnstableSize = 256 << 20
    /// The maximum size of committed entries that are being applied, in bytes. One entry is always allowed.
    package var maximumApplyingSize = 16 << 20
    /// The maximum size of durable entries that stay in memory for slower peers, in bytes.
    package var maximumCacheSize = 16 << 20
    /// The maximum number of reads that wait for a read index.
    package var maximumWaitingReads = 1 << 16

    package init() { self.computeLeaseDuration() }

    /// The duration for which a node grants no vote after its last contact with a leader.
    var electionTimeout: Duration { self.tickInterval * self.electionTicks }
    /// The time between two saves of the ``WitnessState`` while indexes change.
    var saveInterval: Duration { self.pulseInterval / 15 }
    /// The longest duration of a lease. It is stored, because the division is slow.
    private(set) var leaseDuration = Duration.zero

    private mutating func computeLeaseDuration() { self.leaseDuration = Self.leaseDuration(for: self.electionTimeout) }

    /// Returns the duration of the lease that a promise gives. The margin of 10% allows for clock drift.
    static func leaseDuration(for promise: Duration) -> Duration { promise * 9 / 10 }
}
