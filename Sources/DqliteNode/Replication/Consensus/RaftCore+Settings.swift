package import DqliteRaft

extension RaftCore {
    package struct Settings: Sendable {
        package var raft: RaftSettings
        /// How long the leader waits for the next write to be committed before it steps down. Large ones get more time.
        package var commitTimeout: Duration
        /// How long the log keeps entries for a member that does not respond.
        package var memberTimeout = Duration.seconds(600)
        /// The number of latest entries that every member keeps in its log, because it could become the leader, and a
        /// new leader does not know yet which entries other members need.
        package var trailingEntries: UInt64 = 4096
        /// The space in the logs that only commands that free disk space may use, in bytes.
        package var deletionReserve = 0
        /// The space for database files below which a node removes old entries, and a leader looks for a successor.
        package var lowSpace = 32 << 20
        /// The maximum size of the entries that the log receives at once, in bytes.
        package var maximumBatchSize = 32 << 20
        /// Whether the node checks the permissions of clients.
        var hasPermissions = false
        /// See ``Definitions/environment``.
        package var environment: UInt64 = 1

        package init(raft: RaftSettings, commitTimeout: Duration) {
            self.raft = raft
            self.commitTimeout = commitTimeout
        }

        init(_ configuration: DqliteNodeConfiguration) {
            self.init(raft: configuration.raft, commitTimeout: configuration.consensus.commitTimeout)
            // A single write of the log never spans files, and a nearly full disk has no space for a file that is
            // larger than usual.
            self.maximumBatchSize = min(self.maximumBatchSize, configuration.storage.logSegmentSize / 4)
            self.hasPermissions = configuration.permissionsFile != nil
        }

        /// The space below which a node reports that its log or its database files cannot grow.
        var fullSpace: Int { self.lowSpace / 16 }

        /// The minimum election timeout.
        var electionTimeout: Duration { self.raft.tickInterval * self.raft.electionTicks }

        /// How long a former leader waits for the new one, from the start of the leadership transfer.
        var transferTimeout: Duration { self.electionTimeout * 2 }
    }
}
