internal import Synchronization

/// Passes a connection on together with the write lock (rule 12).
///
/// SQLite empties the page cache of a connection whenever another one has committed. If each waiting session used its
/// own connection, every transaction would therefore read and verify all of its pages again. The connection that has
/// just committed still has them.
extension StatementRunner {
    /// Whether the session would not notice another connection, and would lose no prepared statement with this one.
    private var mayExchangeWriter: Bool {
        guard let writer = self.overlay else { return false }
        return self.sharesWriters && !self.isOnCopy && !self.isPinned && self.registry.count == 0
            && !writer.connection.authorizer.hasAllowedState
    }

    /// Leaves a connection that has committed to the next holder of the write lock, if there is one. Call this when the
    /// statements of a request have ended. That holder waits for the lane meanwhile.
    func handOverWriter() {
        #if PlantedDefects
            if self.directHas(.directReturnsConnection) { return self.dropOverlay(reusing: true) }
        #endif
        guard self.running.effects.commits != nil, !self.holdsWriteLock, self.mayExchangeWriter,
            !self.overlayIsVoid, self.database.state.withLock({ $0.queue.holder != nil })
        else { return }
        self.dropOverlay(reusing: true)
    }

    /// Continues on the connection that was returned last, if that has compiled the statement too. Call this when the
    /// session has got the write lock after a wait.
    func takeOverWriter() {
        let execution = self.running
        guard execution.isAtFirstStatement, let sql = execution.script.sql,
            execution.rest.offset == sql.count,
            self.mayExchangeWriter, let writer = self.database.takeWriter(isPrivate: false)
        else { return }
        guard let statement = writer.statements.statement(for: sql), !statement.isOutdated else {
            return self.database.returnWriter(writer)
        }
        self.dropOverlay(reusing: true)
        self.own(writer)
        execution.run.statement = statement
    }
}
