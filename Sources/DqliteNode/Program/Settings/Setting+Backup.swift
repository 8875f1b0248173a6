/// The settings of backups.
extension Setting {
    static let scheduledBackups: [Setting] = [
        Setting(
            "backup-dir", SettingFormat.path.optional, \.node.backups.directory, property: "backups.directory",
            help: "A directory for regular backups of all databases, which nodes can share. Without it, there are none."
        ),
        Setting(
            "backup-interval", .duration.from(.seconds(1), to: Quantity.longestDuration), \.node.backups.interval,
            property: "backups.interval", help: "The time from the end of a backup to the start of the next one."),
        Setting(
            "backup-count", .count.from(1), \.node.backups.count, property: "backups.count",
            help: "The number of backups to keep in --backup-dir."),
    ]

    static let continuousBackup: [Setting] =
        [
            .backupTo,
            Setting(
                "backup-to-interval", .duration.from(.milliseconds(100), to: .seconds(86400)),
                \.node.continuousBackup.interval, property: "continuousBackup.interval",
                help: "The time between two moments that the leader stores in --backup-to."),
            .backupRetention,
        ] + Self.s3

    static let backupRetention = Setting(
        "backup-retention", .duration.from(.seconds(1), to: Quantity.longestDuration),
        \.node.continuousBackup.retention, property: "continuousBackup.retention",
        help: "How long the moments in --backup-to can be restored.")

    package static let backupTo = Setting(
        "backup-to", Self.url.optional, \.node.continuousBackup.location, property: "continuousBackup.location",
        help: "A directory or s3://BUCKET/PREFIX for a continuous backup, which can be restored to a time.")

    package static let s3: [Setting] = [
        Setting(
            "s3-endpoint", Self.url.optional, \.node.continuousBackup.s3.endpoint,
            property: "continuousBackup.s3.endpoint",
            help: "The URL of the server for s3://. Without it: AWS_ENDPOINT_URL, or AWS in --s3-region."),
        Setting(
            "s3-region", Self.url.optional, \.node.continuousBackup.s3.region, property: "continuousBackup.s3.region",
            help: "The region of the bucket. Without it: AWS_REGION."),
        Setting(
            "s3-keys-file", SettingFormat.path.optional, \.node.continuousBackup.s3.keysFile,
            property: "continuousBackup.s3.keysFile",
            help: """
                A file with aws_access_key_id and aws_secret_access_key, which can change while the node runs. Without \
                it: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                """),
        Setting(
            "s3-ca", SettingFormat.path.optional, \.node.continuousBackup.s3.ca, property: "continuousBackup.s3.ca",
            help: "A PEM file with the authorities of the S3 server. Without it: AWS_CA_BUNDLE, or those of the system."
        ),
    ]

    /// A text that can contain a key by mistake. It is accepted first, because the error of a parser would quote it.
    private static var url: SettingFormat<String> {
        SettingFormat(
            expectation: "not empty", parse: { $0.isEmpty ? nil : $0 },
            show: { BackupLocation.redacted($0).debugDescription })
    }
}
