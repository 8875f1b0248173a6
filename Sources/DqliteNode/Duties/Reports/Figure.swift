import DqliteProtocol

/// A gauge that is derived from the report of a node. `docs/monitoring.md` lists them.
struct Figure: Sendable {
    typealias Sample = (member: String?, value: Double)

    let label: String
    let help: String
    let samples: @Sendable (NodeReport) -> [Sample]

    /// Defines a figure about the node. It is absent while `value` returns `nil`.
    ///
    /// - Parameter always: Whether a node also knows the value while its files are closed.
    init(label: String, _ help: String, always: Bool = false, value: @escaping @Sendable (NodeReport) -> Double?) {
        self.label = label
        self.help = help
        self.samples = { report in (always || !report.waiting ? value(report) : nil).map { [(nil, $0)] } ?? [] }
    }

    /// Defines a figure about some members: by default, those to which the node sends entries.
    private init(
        label: String, _ help: String, of isIncluded: @escaping @Sendable (MemberReport) -> Bool = { $0.follows },
        member value: @escaping @Sendable (MemberReport) -> Double
    ) {
        self.label = label
        self.help = help
        self.samples = { report in
            report.members.filter(isIncluded).map { ($0.address.isEmpty ? "\($0.id)" : $0.address, value($0)) }
        }
    }

    static let all: [Figure] = [
        Figure(
            label: "dqlite_node_has_leader", "1 if the node knows a leader", always: true,
            value: { $0.leaderID != 0 ? 1 : 0 }),
        Figure(
            label: "dqlite_node_is_leader", "1 if the node leads and serves clients", always: true,
            value: { $0.serving ? 1 : 0 }),
        Figure(
            label: "dqlite_node_has_problem", "1 if the node's data is damaged or outdated, or its log cannot grow",
            always: true, value: { $0.problem.isEmpty ? 0 : 1 }),
        Figure(
            label: "dqlite_node_removed", "1 if the node knows that it was removed from the cluster",
            value: { $0.removed ? 1 : 0 }),
        Figure(label: "dqlite_node_term", "The term, which each election raises", value: { Double($0.term) }),
        Figure(label: "dqlite_node_commit_index", "The last committed entry", value: { Double($0.commitIndex) }),
        Figure(label: "dqlite_node_applied_index", "The last applied entry", value: { Double($0.appliedIndex) }),
        Figure(
            label: "dqlite_node_voters", "The number of voters",
            value: { Double($0.members.count { $0.role == .voter }) }),
        Figure(
            label: "dqlite_node_missing_members", "How many fewer nodes have the data than the node's list demands",
            value: { Double($0.missingMembers) }),
        Figure(
            label: "dqlite_node_foreign_nodes", "The nodes of other clusters that the node lists or hears from",
            value: { Double($0.foreignNodes.count) }),
        Figure(
            label: "dqlite_node_warnings", "The number of warnings that the node adds to the status",
            value: { Double($0.warnings.count) }),
        Figure(label: "dqlite_node_databases", "The number of databases", value: { Double($0.databases.count) }),
        Figure(
            label: "dqlite_node_database_bytes", "The size of all databases",
            value: { $0.databases.reduce(0) { $0 + Double($1.size) } }),
        Figure(label: "dqlite_node_log_bytes", "The size of the log", value: { Double($0.logSize) }),
        Figure(
            label: "dqlite_node_disk_free_bytes", "The free space on the disk of the data directory",
            always: true, value: { $0.diskSize == 0 ? nil : Double($0.diskFree) }),
        Figure(
            label: "dqlite_node_disk_size_bytes", "The size of that disk",
            always: true, value: { $0.diskSize == 0 ? nil : Double($0.diskSize) }),
        Figure(
            label: "dqlite_node_backup_age_seconds", "The age of the last scheduled backup, if there is one",
            value: { $0.backupAgeMilliseconds == 0 ? nil : Double($0.backupAgeMilliseconds) / 1000 }),
        Figure(
            label: "dqlite_node_backup_failed", "1 if a scheduled backup has failed since the last complete one",
            value: { $0.backupError.isEmpty ? 0 : 1 }),
        Figure(
            label: "dqlite_node_continuous_backup_lag_seconds",
            "The age of the oldest change that the continuous backup lacks; 0 on a follower",
            value: { $0.continuousBackup.map { Double($0.lagMilliseconds) / 1000 } }),
        Figure(
            label: "dqlite_node_continuous_backup_failed",
            "1 if the leader cannot store changes in the continuous backup or delete old ones, or a follower sees none",
            value: { $0.continuousBackup.map { $0.error.isEmpty ? 0 : 1 } }),
        Figure(
            label: "dqlite_node_settings_checksum", "A checksum of the settings that should be equal on all members",
            value: { Self.checksum(of: $0.leaderSettings) }),
        Figure(
            label: "dqlite_node_access_checksum", "A checksum of the permissions, the authorities, and the mode of TLS",
            value: { Self.checksum(of: $0.accessSettings) }),
        Figure(
            label: "dqlite_node_certificate_expiry_timestamp_seconds",
            "When the node's certificate or its authority expires, in seconds since 1970", value: Self.expiry),
        Figure(
            label: "dqlite_node_has_security_warning",
            "1 if a certificate expires soon, or the node cannot use a changed certificate or list of permissions",
            value: { $0.securityWarning.isEmpty ? 0 : 1 }),
        Figure(
            label: "dqlite_member_silence_seconds", "The time since a member last responded to this leader",
            member: { Double($0.silenceMilliseconds) / 1000 }),
        Figure(
            label: "dqlite_member_stall_seconds", "The time for which a member has responded, but has stored nothing",
            member: { Double($0.stallMilliseconds) / 1000 }),
        Figure(
            label: "dqlite_member_lag_entries", "The number of committed entries that a member lacks",
            member: { Double($0.lag) }),
        Figure(
            label: "dqlite_member_awaited", "1 if this node does not vote until a member responds",
            of: { $0.role == .voter || $0.awaited }, member: { $0.awaited ? 1 : 0 }),
    ]

    private static func checksum(of settings: [LeaderSetting]) -> Double? {
        guard !settings.isEmpty else { return nil }
        return Double(SHA256.checksum(Array(settings.map { "\($0.name)=\($0.text)\n" }.joined().utf8)))
    }

    private static func expiry(_ report: NodeReport) -> Double? {
        report.certificateExpiry == 0 ? nil : Double(report.certificateExpiry)
    }
}
