import DqliteProtocol

extension Setting {
    /// The names of the settings with which a failover would change how the cluster behaves, besides the backup.
    /// Limits for memory, disks, and connections may depend on the machine.
    static let ofLeader: [String] = [
        "heartbeat-interval", "election-timeout", "commit-timeout", "leases", "upgrade-delay", "replacement-delay",
        "maximum-statement-duration", "maximum-transaction-duration", "transaction-idle-limit", "early-responses",
        "maximum-transaction-size", "maximum-databases", "maximum-frame-size", "write-timeout",
    ]
}

extension DqliteNodeConfiguration {
    /// The settings that this node applies to the whole cluster while it leads.
    var leaderSettings: [LeaderSetting] {
        let settings = NodeSettings(self)
        func values(_ names: [String]) -> [LeaderSetting] {
            names.map { LeaderSetting(name: $0, text: Setting.named($0).show(settings) ?? "") }
        }
        guard self.continuousBackup.isEnabled else { return values(Setting.ofLeader) }
        let location = LeaderSetting(name: Setting.backupTo.name, text: self.continuousBackup.comparablePlace)
        return [location] + values(["backup-to-interval", Setting.backupRetention.name] + Setting.ofLeader)
    }
}
