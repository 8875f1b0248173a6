#if PlantedDefects
    /// Deliberate defects, which tests enable to verify that their checks detect them.
    ///
    /// They exist only in builds with the package trait `PlantedDefects`.
    package struct EngineDefects: OptionSet, Sendable {
        package let rawValue: Int

        package init(rawValue: Int) { self.rawValue = rawValue }

        /// Proposes commit groups of an overlay that belongs to an earlier term.
        package static let ignoresTerm = EngineDefects(rawValue: 1)
        /// Sends responses without waiting until the changes that they show are committed.
        package static let respondsBeforeCommit = EngineDefects(rawValue: 2)
        /// Uses the committed view for every statement for which `sqlite3_stmt_readonly` returns 1.
        package static let trustsReadOnly = EngineDefects(rawValue: 4)
        /// Lets all sessions write on one connection.
        package static let sharesWriter = EngineDefects(rawValue: 8)
        /// Trusts database files, without comparing checksums and digests.
        package static let skipsVerification = EngineDefects(rawValue: 16)
        /// Keeps the pages of entries that lie beyond the end of a newer, smaller file.
        package static let keepsPagesBeyondSize = EngineDefects(rawValue: 32)
        /// Leaves databases out of a snapshot that were deleted after its start.
        package static let omitsDeletedDatabases = EngineDefects(rawValue: 64)
        /// Compares each group alone with the free space.
        package static let reservesNoSpace = EngineDefects(rawValue: 256)
        /// Lets ROLLBACK succeed without waiting for the transactions that early responses have shown.
        package static let confirmsEarlyResponses = EngineDefects(rawValue: 512)
        /// Lets a query that restarts on the overlay keep what it knew about the committed view.
        package static let keepsProofAfterRestart = EngineDefects(rawValue: 1024)
        /// Takes a transaction's snapshot for committed after a query that opened none.
        package static let trustsSnapshotBeforeItOpens = EngineDefects(rawValue: 2048)
        /// Takes the commit of an earlier request as proof of the leadership.
        package static let takesAnyCommitAsProof = EngineDefects(rawValue: 4096)
        /// Lets a session continue without its settings and TEMP objects after a full disk.
        package static let hidesLostSession = EngineDefects(rawValue: 8192)
        /// Reports a statement that times out after it has run as not committed.
        package static let deniesStatementThatRan = EngineDefects(rawValue: 16384)
        /// Sends most of SQLite's errors without proof of the leadership.
        package static let provesOnlySomeErrors = EngineDefects(rawValue: 32768)
        /// Lets a follower acknowledge an entry without the space for its pages.
        package static let reservesOnlyWhenApplied = EngineDefects(rawValue: 65536)
        /// Passes zeros to SQLite if a page cannot be read.
        package static let ignoresFailedRead = EngineDefects(rawValue: 131072)
        /// Uses the node's version of a definition, whichever has built the indexes.
        package static let usesAnyVersion = EngineDefects(rawValue: 262144)
        /// Commits an optimistic batch whose last read has changed.
        package static let ignoresLastRead = EngineDefects(rawValue: 524288)
        /// Lets a live query wait although its last read has changed.
        package static let keepsWaitingAfterChange = EngineDefects(rawValue: 1_048_576)
        /// Commits a replay whose results differ from those of the private copy.
        package static let skipsComparison = EngineDefects(rawValue: 2_097_152)
        /// The round of a deferred BEGIN also proves the session's later transactions.
        package static let proofOutlivesTransaction = EngineDefects(rawValue: 4_194_304)
        /// Moves a deferred transaction to the newest snapshot without checking its last query.
        package static let skipsRecordedQuery = EngineDefects(rawValue: 8_388_608)
        /// Lets the rows of a direct statement pass no gate.
        package static let directSkipsGate = EngineDefects(rawValue: 1 << 24)
        /// Does not record what the early response to a direct statement has shown.
        package static let directForgetsEarlyResponse = EngineDefects(rawValue: 1 << 25)
        /// Runs a direct statement although the overlay of its transaction was discarded.
        package static let directIgnoresLostOverlay = EngineDefects(rawValue: 1 << 26)
        /// Runs a direct statement although an error has ended its transaction.
        package static let directIgnoresRollback = EngineDefects(rawValue: 1 << 27)
        /// Lets no interrupt reach a direct statement.
        package static let directMissesInterrupt = EngineDefects(rawValue: 1 << 28)
        /// Gives up the connection after a direct statement, although its transaction still uses it.
        package static let directReturnsConnection = EngineDefects(rawValue: 1 << 29)
    }

    /// The write connection that all sessions share if ``EngineDefects/sharesWriter`` is set.
    ///
    /// @unchecked: only engines without threads have this defect.
    struct SharedWriter: @unchecked Sendable {
        var connection: Connection?
    }
#endif
