import ArgumentParser
import DqliteNode

/// The flags with which a command finds a continuous backup, and a restore point in it.
struct BackupFlags: ParsableArguments {
    private enum StorageSettings: SettingGroup {
        static var settings: [Setting] { Setting.s3 }
    }

    @Option(
        help: ArgumentHelp("A directory or s3://BUCKET/PREFIX. (default: DQLITE_BACKUP_TO)", valueName: "location"),
        completion: .directory)
    var from: String?

    @Option(
        help: ArgumentHelp(#"Use the restore point with this number from "restore --moments"."#, valueName: "number"))
    var moment: UInt64?

    @Option(
        help: ArgumentHelp(
            #"If "restore --list" shows several backup histories, the name or cluster ID of the one to use."#,
            valueName: "name"))
    var history: String?

    @OptionGroup private var storage: SettingFlags<StorageSettings>

    @OptionGroup var extensions: SettingFlags<ExtensionSettings>

    /// The flags for S3 and for extensions that were given, with their values. No key is a flag.
    var settingValues: [(String, String?)] {
        [self.storage.values, self.extensions.values].joined().sorted { $0.key < $1.key }.flatMap { name, values in
            values.map { (name, $0) }
        }
    }

    var isEmpty: Bool { self.from == nil && self.moment == nil && self.history == nil && self.settingValues.isEmpty }

    /// - Parameter settingsFile: The value of `--settings-file`.
    func settings(file settingsFile: String?) throws -> DqliteNodeConfiguration.ContinuousBackup {
        let path = CommandSettings.path(flag: settingsFile)
        let file = try path.map { try CommandSettings(file: $0) } ?? CommandSettings()
        var settings = try self.storage.node(file: file, with: self.from == nil ? [.backupTo] : []).continuousBackup
        settings.location = self.from ?? settings.location
        guard settings.location != nil else { throw ValidationError("Specify the location of the backup with --from.") }
        return settings
    }

    func reader(_ settings: DqliteNodeConfiguration.ContinuousBackup, _ line: ProgressLine? = nil) async throws
        -> DqliteBackupReader
    {
        var backup = try await DqliteBackupReader(settings, cluster: self.history)
        if let line { backup.work = line.work }
        backup.warn = { StandardStreams.report("warning: " + Terminal.safe($0)) }
        return try self.moment.map(backup.selecting) ?? backup
    }
}

extension DqliteBackupTime {
    /// Parses a date and a time with its zone, or a time such as `10 minutes ago`.
    @Sendable static func parse(_ text: String) throws -> DqliteBackupTime {
        if let time = DqliteBackupTime(text) { return time }
        let units: [(names: [String], seconds: Int64)] = [
            (["s", "sec", "second"], 1), (["m", "min", "minute"], 60), (["h", "hour"], 3600), (["d", "day"], 86400),
            (["week"], 7 * 86400),
        ]
        guard let match = text.lowercased().wholeMatch(of: #/\s*([0-9]{1,9})\s*([a-z]+)\s+ago\s*/#),
            let count = Int64(match.1),
            let unit = units.first(where: { $0.names.contains { match.2 == $0 || $0.count > 1 && match.2 == $0 + "s" } }
            )
        else {
            throw ValidationError(
                "expected a date and a time with its zone, such as 2026-03-01T02:15:00Z or 2026-03-01T03:15+01:00, "
                    + #"or a time such as "10 minutes ago""#)
        }
        return DqliteBackupTime(milliseconds: Self.now.milliseconds - count * unit.seconds * 1000)
    }
}

extension DqliteBackupReader {
    /// Returns the sentences that say how restored databases can differ from those at the time that was asked for.
    func doubts(about databases: [Database], at moment: DqliteBackupTime, for time: DqliteBackupTime?) -> [String] {
        var notes: [String] = databases.filter { !$0.isCurrent }.map {
            "The database \(Terminal.safe($0.name)) is older than that, because the leader's copy was damaged."
        }
        if let time, time > moment, moment == self.moments.last {
            notes.append(
                "That is the newest restore point. If there were changes until \(time), the backup lacks them.")
        }
        return notes
    }
}
