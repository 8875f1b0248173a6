internal import CDqliteSQLite
internal import CReplicaPager

/// A connection on the overlay, with its compiled statements. It belongs to one session at a time (rule 12).
///
/// @unchecked: only the session that owns the writer uses it. The lock around the idle writers synchronizes each owner
/// with the next one.
final class Writer: @unchecked Sendable {
    var statements: StatementCache
    let connection: Connection
    /// The generation of the overlay that the connection uses.
    let generation: UInt64
    /// Whether the connection has TEMP objects or changed settings, or has shown its `data_version`.
    var hasOwnState = false
    var keys = TransactionKeys()
    /// The reads of the open transaction, as long as it may move to a newer snapshot (rule 97).
    var reads: ReadRecord?
    #if PlantedDefects
        /// See ``EngineDefects/trustsSnapshotBeforeItOpens``.
        var trustsSnapshot = false
    #endif

    init(connection: Connection, generation: UInt64, statementCapacity: Int) {
        self.statements = StatementCache(capacity: statementCapacity)
        self.connection = connection
        self.generation = generation
    }

    /// The newest transaction in any snapshot that the connection has opened, including its own commits, and whether
    /// the overlay was discarded.
    var seen: (transaction: OverlayTransaction, isDiscarded: Bool) {
        var sequence: UInt64 = 0
        let result = rp_connection_gate(self.connection.handle, &sequence)
        return (self.transaction(sequence), result == RP_NOT_LEADER)
    }

    /// Whether another transaction was committed since the connection has opened its snapshot, so that it cannot write.
    var hasOutdatedSnapshot: Bool { rp_connection_is_outdated(self.connection.handle) }

    /// Returns the transactions that the connection has added to the overlay since the last call, or `nil`.
    func takeCommits() -> (first: OverlayTransaction, last: OverlayTransaction)? {
        let commits = rp_connection_take_commits(self.connection.handle)
        return commits.first == 0 ? nil : (self.transaction(commits.first), self.transaction(commits.last))
    }

    private func transaction(_ sequence: UInt64) -> OverlayTransaction {
        OverlayTransaction(generation: self.generation, sequence: sequence)
    }

    /// Whether the session would notice if it got a new connection instead of this one, apart from its transaction.
    var isIrreplaceable: Bool {
        guard self.hasOwnState, !self.connection.authorizer.hasAllowedState else { return self.hasOwnState }
        // Clients turn this setting on and off for each read-only transaction.
        var isQueryOnly = true
        try? self.connection.forEachRow(of: "PRAGMA query_only") { isQueryOnly = sqlite3_column_int($0, 0) != 0 }
        return isQueryOnly
    }

    /// Removes what the session has left on the connection, except for the values that the next one sets.
    ///
    /// - Returns: `false` if that is impossible, so that the connection must be closed.
    func clean() -> Bool {
        let connection = self.connection
        guard !connection.authorizer.hasAllowedState, connection.isIdle else { return false }
        self.forgetEndedTransaction()
        // The session may have been stopped.
        connection.progress.stopFlag = StopFlag()
        if exchange(&connection.authorizer.hasAllowedQueryOnly, with: false) {
            // Compiling it is enough, and keeps the other statements compiled.
            guard Statement.ofEngine("PRAGMA query_only = OFF", on: connection) != nil else { return false }
        }
        _ = (connection.takeLimitHit(), connection.takeWait(), connection.takeMemoryLimitHit())
        self.hasOwnState = false
        return true
    }
}
