/// The settings of backups.
extension Setting {
    private static let directory = Need(setting: "backup-dir") { $0.node.backups.directory != nil }
    private static let location = Need(setting: "backup-to") { $0.node.continuousBackup.isEnabled }
    private static let bucket = Need(setting: "backup-to", value: " with s3://") { settings in
        let backup = settings.node.continuousBackup
        guard backup.storage == nil, let location = backup.location else { return false }
        // An invalid location has its own error.
        if case .directory = BackupLocation(location) { return false }
        return true
    }

    static let scheduledBackups: [Setting] = [
        Setting(
            "backup-dir", SettingFormat.path.optional, \.node.backups.directory, property: "backups.directory",
            help: """
                A directory for scheduled backups of all databases. Nodes can share it. Without it, the node makes no \
                scheduled backups.
                """
        ),
        Setting(
            "backup-interval", .duration.from(.seconds(1), to: Quantity.longestDuration), \.node.backups.interval,
            property: "backups.interval",
            help: """
                The time from the end of a scheduled backup in --backup-dir to the start of the next one. For the \
                continuous backup, use --backup-to-interval.
                """
        ).needing(Self.directory.with(counterpart: "backup-to-interval")),
        Setting(
            "backup-count", .count.from(1), \.node.backups.count, property: "backups.count",
            help: "The number of scheduled backups to keep in --backup-dir."
        ).needing(Self.directory.with(counterpart: "backup-retention")),
    ]

    static let continuousBackup: [Setting] =
        [
            .backupTo,
            Setting(
                "backup-to-interval", .duration.from(.milliseconds(100), to: .seconds(86400)),
                \.node.continuousBackup.interval, property: "continuousBackup.interval",
                help: "The time between two restore points that the leader stores in --backup-to."
            ).needing(Self.location.with(counterpart: "backup-interval")),
            .backupRetention,
        ] + Self.s3

    static let backupRetention = Setting(
        "backup-retention", .duration.from(.seconds(1), to: Quantity.longestDuration),
        \.node.continuousBackup.retention, property: "continuousBackup.retention",
        help: """
            How long the continuous backup in --backup-to keeps its restore points. For scheduled backups, use \
            --backup-count.
            """
    ).needing(Self.location.with(counterpart: "backup-count"))

    package static let backupTo = Setting(
        "backup-to", Self.url.optional, \.node.continuousBackup.location, property: "continuousBackup.location",
        help: "The location of a continuous backup for point-in-time recovery: a directory or s3://BUCKET/PREFIX.")

    package static let s3: [Setting] = [
        Setting(
            "s3-endpoint", Self.url.optional, \.node.continuousBackup.s3.endpoint,
            property: "continuousBackup.s3.endpoint",
            help: "The URL of the S3 server. The default is AWS_ENDPOINT_URL, or AWS in --s3-region."),
        Setting(
            "s3-region", Self.url.optional, \.node.continuousBackup.s3.region, property: "continuousBackup.s3.region",
            help: "The region of the bucket. The default is AWS_REGION."),
        Setting(
            "s3-keys-file", SettingFormat.path.optional, \.node.continuousBackup.s3.keysFile,
            property: "continuousBackup.s3.keysFile",
            help: """
                A file with the S3 credentials aws_access_key_id and aws_secret_access_key. You can change it while \
                the node runs. By default, the credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                """),
        Setting(
            "s3-ca", SettingFormat.path.optional, \.node.continuousBackup.s3.ca, property: "continuousBackup.s3.ca",
            help: "A PEM file with the CAs to trust for S3. The default is AWS_CA_BUNDLE, or else the system's CAs."
        ),
    ].map { $0.needing(Self.bucket) }

    /// A text that can contain a key by mistake. It is accepted first, because the error of a parser would quote it.
    private static var url: SettingFormat<String> {
        SettingFormat(
            expectation: "not empty", parse: { $0.isEmpty ? nil : $0 },
            show: { BackupLocation.redacted($0).debugDescription })
    }
}
