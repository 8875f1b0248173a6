extension DqliteNodeConfiguration {
    /// The schedule for backups of all databases. `docs/backups.md` describes the files.
    ///
    /// Each copy passes SQLite's integrity check. The node logs a failure, tries again later, and deletes old backups
    /// only after a new one is complete.
    ///
    /// If a database's name has more than 100 bytes, has other characters than `a-z0-9_.-`, or starts with `.` or `-`,
    /// its file gets a simpler name with a digest. In `databases.txt`, control characters and `%` are percent-encoded.
    public struct Backups: Sendable, Hashable {
        /// The directory for the backups, or `nil` to make none. The node creates the directory, but not its parents.
        ///
        /// Nodes can share a directory. The members of a cluster then make one backup in each interval together.
        public var directory: String?
        /// The time from the end of a backup to the start of the next one, even across restarts: at least 1 second.
        public var interval = Duration.seconds(24 * 3600)
        /// The number of backups to keep: at least 1.
        public var count = 7

        /// Creates the default settings.
        public init() {}
    }
}
