/// A connection on the overlay, with its compiled statements. It belongs to one session at a time (rule 12).
///
/// @unchecked: only the session that owns the writer uses it. The lock around the idle writers synchronizes each owner
/// with the next one.
final class Writer: @unchecked Sendable {
    var statements: StatementCache
    let connection: Connection
    /// The generation of the overlay that the connection uses.
    let generation: UInt64
    /// Whether the connection has TEMP objects or changed settings.
    var hasOwnState = false
    /// Whether everything that the snapshot of the open transaction shows is known to be committed.
    var snapshotIsCommitted = false
    /// The SQL of any small statement that has changed rows.
    private var change: String?

    init(connection: Connection, generation: UInt64, statementCapacity: Int) {
        self.statements = StatementCache(capacity: statementCapacity)
        self.connection = connection
        self.generation = generation
    }

    /// The newest transaction whose changes the connection may have read, or `nil` if the overlay was discarded.
    var newestTransaction: OverlayTransaction? {
        self.connection.gate.map { OverlayTransaction(generation: self.generation, sequence: $0) }
    }

    /// Call this before a statement that changes rows.
    func willChangeRows(with statement: Statement) {
        if self.change == nil, statement.memory <= 64 << 10 { self.change = statement.sql }
    }

    /// Removes what the session has left on the connection, except for the values that the next one sets.
    ///
    /// - Returns: `false` if that is impossible, so that the connection must be closed.
    func clean() -> Bool {
        let connection = self.connection
        guard !connection.authorizer.hasAllowedState, connection.isIdle else { return false }
        // The session may have been stopped.
        connection.progress.stopFlag = StopFlag()
        if exchange(&connection.authorizer.hasAllowedQueryOnly, with: false) {
            guard (try? connection.execute("PRAGMA query_only = OFF")) != nil else { return false }
        }
        if connection.hasChanges, let change = self.change { connection.resetChanges(explaining: change) }
        _ = (connection.takeLimitHit(), connection.takeWait(), connection.takeMemoryLimitHit())
        (self.hasOwnState, self.snapshotIsCommitted) = (false, false)
        return !connection.hasChanges
    }
}
