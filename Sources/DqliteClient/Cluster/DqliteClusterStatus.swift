/// The state of all members of a cluster, as ``DqliteCluster/status()`` has found it.
public struct DqliteClusterStatus: Hashable, Sendable {
    /// How well a member works. Later versions may add values.
    public struct Health: Hashable, Sendable, CustomStringConvertible {
        /// The name of the value, such as "healthy".
        public let description: String

        /// The member responds, and has the data that its role requires.
        public static let healthy = Health(description: "healthy")
        /// The member has stored none of the committed entries that it lacks for 5 seconds, has more than 1,000 entries
        /// to apply, needs a snapshot, or does not have its vote yet.
        public static let lagging = Health(description: "lagging")
        /// The member is new, and receives its data, or waits for its turn to receive it.
        public static let joining = Health(description: "joining")
        /// The member's data is damaged or lost, or its disk is full.
        public static let failing = Health(description: "failing")
        /// The member responds to the caller, but has no contact with a leader.
        public static let disconnected = Health(description: "disconnected")
        /// The member responds neither to the caller nor to the leader.
        public static let down = Health(description: "down")
    }

    /// A member. Its own figures are `nil` if it does not respond to the caller.
    public struct Member: Hashable, Sendable, Identifiable {
        public var id: UInt64
        /// The address in the configuration of the cluster, which a client may have set to any text.
        public var address: String
        public var role: DqliteRole
        /// Whether the cluster may change the role, to replace an absent voter with a standby.
        public var isAutomatic = false
        /// Whether the member becomes a voter as soon as it has caught up.
        public var awaitsVote = false
        public var health = Health.healthy
        /// A human-readable reason why the member is not healthy.
        public var problem: String?
        /// The number of committed entries that the member has not applied, or `nil` if no leader sends it entries. If
        /// the member does not respond to the caller, only the entries that it lacks count.
        public var lag: UInt64?
        /// The part of the lag that the member has not even stored.
        package var missingEntries: UInt64?
        /// The time since the member last responded to the leader, or `nil` if no leader sends it entries. For a member
        /// that has never responded to this leader, it is the time since the election.
        public var lastContact: Duration?
        /// The version of the member's program.
        public var version: String?
        /// The version of the member's SQLite.
        public var sqliteVersion: String?
        /// The free space on the disk of the member's data directory, in bytes.
        public var freeDiskSpace: UInt64?
        /// The size of that disk, in bytes.
        public var diskSize: UInt64?
        /// The age of the member's last scheduled backup, or `nil` if it has none.
        public var backupAge: Duration?
        /// A human-readable reason why a scheduled backup has failed since the last complete one.
        public var backupError: String?
        /// Which connections of the member use TLS: "accept", "use", or "require". `nil` if it has no certificates.
        public var tlsMode: String?
        /// When the member's certificate or one of its authorities expires, in seconds since 1970.
        public var certificateExpiry: UInt64?
        /// A human-readable warning that a certificate expires soon, or that the member cannot use a changed file with
        /// certificates or permissions.
        public var securityWarning: String?
        /// Human-readable differences between the member's functions, collations, and modules and those that the
        /// databases need or other members have. See `docs/functions.md`.
        public var definitionWarnings: [String] = []
        /// Human-readable mistakes that do not stop the member yet, such as another SQLite than the leader has.
        public var warnings: [String] = []
        public var failureDomain: UInt64?
        public var weight: UInt64?
        /// The snapshot that the member is receiving.
        package var transfer: WorkMeasure?
        /// The member's reading of all its files, if a client has asked for that.
        package var verification: WorkMeasure?
        /// The transactions that the member is replicating in parts, by their databases.
        package var largeWrites: [String: WorkMeasure] = [:]
        /// Whether the leader has permissions, and the member has none, so that it would return the leadership.
        var lacksPermissions = false

        var hasSeat: Bool { self.role == .voter || self.awaitsVote }
    }

    /// A database that is neither empty nor deleted.
    public struct Database: Hashable, Sendable {
        public var name: String
        /// The size of its file in bytes, without the changes since the last checkpoint.
        public var fileSize: UInt64
        /// The size of all its pages in bytes, with the newest changes, or `nil` if the node does not know it.
        public var size: UInt64?
        /// The bytes of ``size`` that are in free pages. New rows reuse them, and `VACUUM` releases them.
        public var freeSize: UInt64?
        /// The definitions that the database needs and the leader lacks, such as "the function fold".
        package var missingDefinitions: [String] = []
    }

    /// The state of the continuous backup. Only a leader knows more than its location.
    public struct ContinuousBackup: Hashable, Sendable {
        /// Where the backup is stored. It contains no key.
        public var location: String
        /// The newest stored moment, in milliseconds since 1970, or `nil` if none is known.
        public var storedMilliseconds: UInt64?
        /// The oldest restore point, in milliseconds since 1970, or `nil` if none is known.
        public var oldestMilliseconds: UInt64?
        /// The age of the oldest change that the storage lacks. It is zero if it has all, and `nil` if this is unknown.
        public var lag: Duration?
        /// Whether the lag is much higher than usual.
        public var isBehind = false
        /// A human-readable reason why changes are not stored or old objects are not deleted.
        public var error: String?
    }

    /// The ID of the cluster, which names its backups, or `nil` if no node has reported it.
    public var clusterID: String?
    /// The members, in the order in which they joined.
    public var members: [Member] = []
    /// The ID of the leader, or `nil` if the caller has reached none that serves clients.
    public var leader: UInt64?
    /// The version of the cluster, or `nil` if no node has reported it. See `docs/upgrading.md`.
    public var version: Int?
    /// The databases of the leader. Without a leader, those of the node with the newest data.
    public var databases: [Database] = []
    /// The continuous backup, or `nil` if no node that has responded has a storage for it.
    public var continuousBackup: ContinuousBackup?
    /// The addresses at which the caller has reached nodes that were removed from the cluster.
    public var removedNodes: [String] = []
    /// The other given addresses at which the caller has reached nodes that the leader does not list as members.
    public var unjoinedNodes: [String] = []
    /// Those of them that wait to join, because another member is receiving its data.
    package var waitingNodes: [String] = []
    /// A sentence about the state of the cluster, followed by advice if something is wrong.
    public var summary = ""
    /// The address at which the caller has reached the leader.
    var leaderAddress: DqliteAddress?

    /// Whether the cluster has a leader, and all voters are healthy, including those that await their vote.
    public var isHealthy: Bool {
        self.leader != nil && self.members.allSatisfy { !$0.hasSeat || $0.health == .healthy }
    }

    /// Whether the cluster is not healthy, or the status has any warning, such as a backup that fails or is behind.
    public var needsAttention: Bool {
        if !self.isHealthy || !self.removedNodes.isEmpty || !self.unjoinedNodes.isEmpty { return true }
        if let backup = self.continuousBackup, backup.isBehind || backup.error != nil { return true }
        return self.members.contains { member in
            let problems: [String?] = [member.problem, member.backupError, member.securityWarning]
            let warnings: [String] = member.warnings + member.definitionWarnings + problems.compactMap(\.self)
            return !warnings.isEmpty || member.tlsMode ?? "require" != "require"
        }
    }

    /// The number of further voters that may fail without stopping the cluster.
    public var tolerableFailures: Int {
        let voters = self.members.filter { $0.role == .voter }
        return self.leader == nil ? 0 : max(0, voters.count { $0.health == .healthy } - (voters.count / 2 + 1))
    }

    /// Returns the member with an address or an ID, or `nil` if there is none.
    public func member(named name: String) -> Member? {
        // A host can have brackets that it does not need, as in the settings of a pod.
        let address: String? = DqliteAddress(name)?.description
        return self.members.first { $0.address == name || $0.address == address }
            ?? self.members.first { $0.id == UInt64(name) }
    }
}
