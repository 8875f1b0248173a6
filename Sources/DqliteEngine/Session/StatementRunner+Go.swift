internal import DqliteProtocol
internal import DqliteSQL

/// Ends a transaction that a Go program believes to have ended, although SQLite has kept it open (rule 88).
///
/// After a failed `Tx.Commit`, `database/sql` returns the connection to its pool, and go-dqlite sends no ROLLBACK. The
/// writes of the next user would succeed in the old transaction, and would never be committed.
extension StatementRunner {
    enum GoTransaction {
        /// The session has no transaction, or one that the program's own SQL has begun.
        case none
        /// The transaction has begun with the request that `DB.Begin` sends.
        case open
        /// The node has ended the transaction, and the client has not sent ROLLBACK or BEGIN since. A program that
        /// sends the driver's requests by hand may believe that it is still open.
        case abandoned
        /// The same after a script, in a session whose settings or TEMP objects a new connection would lack.
        case abandonedWithSettings

        var isAbandoned: Bool { self == .abandoned || self == .abandonedWithSettings }
    }

    /// Call this after a statement has succeeded, and before `expectsTransaction` reflects it.
    func noteEndInGo() {
        let execution = self.running
        if self.goTransaction.isAbandoned { self.goTransaction = .none }
        guard self.isInTransaction, !execution.effects.expectsTransaction else { return }
        execution.effects.hasBegunTransaction = true
        if let writer = self.overlay, writer.hasOwnState {
            execution.effects.hasBegunWithSettings =
                self.stateChanges > 0 || writer.connection.authorizer.mayHaveSettings
        }
        if execution.isExec(of: "BEGIN") { self.goTransaction = .open }
    }

    /// Returns `true` if a request that has failed leaves a transaction that nothing would end. Roll it back then.
    func abandonsTransactionInGo(_ execution: Execution) -> Bool {
        guard execution.context.isFromGo, self.isInTransaction else { return false }
        // A ROLLBACK was stopped, and leaves the empty transaction that the node has begun for it.
        if self.goTransaction.isAbandoned { return true }
        let endsTransaction =
            execution.effects.hasBegunTransaction
            ? execution.mayEndTransactionLater
            : self.goTransaction == .open && (execution.isExec(of: "COMMIT") || execution.isExec(of: "ROLLBACK"))
        if endsTransaction {
            self.goTransaction = execution.effects.hasBegunWithSettings ? .abandonedWithSettings : .abandoned
        }
        return endsTransaction
    }

    /// Lets only ROLLBACK or BEGIN follow an abandoned transaction. Any other statement would run outside of it.
    func checkAbandonedTransaction(before statement: Statement, on connection: Connection) throws(EngineError) {
        guard self.goTransaction.isAbandoned else { return }
        let isControl = statement.traits.contains(.isTransactionControl)
        // A client that begins a transaction does not believe that the old one is open.
        if isControl, Array(statement.sql.utf8).withUnsafeBytes({ SQLText.begins($0, with: "BEGIN") }) { return }
        guard isControl, SQLText.hasRollback(statement.sql) else {
            // After "not leader", `database/sql` discards the connection. If the program has made the call on the pool,
            // it repeats the call on another one without a word, and so without the settings of this one.
            throw EngineError(
                code: self.goTransaction == .abandoned ? FailureCode.notLeader : FailureCode.abortRollback,
                message: "the statement was not run, because an earlier request could not commit its transaction, "
                    + "which was rolled back; send ROLLBACK or BEGIN, or connect again")
        }
        guard !self.isInTransaction else { return }
        // The node has already rolled back, and SQLite rejects a ROLLBACK without a transaction. So begin an empty one
        // for the client's ROLLBACK to end.
        connection.isBrief = false
        connection.progress.begin(isBrief: false)
        try connection.execute("BEGIN")
    }
}

extension Execution {
    /// Returns `true` if the request is ExecSQL with exactly this text.
    fileprivate func isExec(of sql: String) -> Bool {
        self.kind == .execSQL && self.script.sql?.elementsEqual(sql.utf8) == true
    }

    /// Whether the statement that has failed, or a later one, could have ended the transaction. Only SQLite knows what
    /// a text means, so this is `true` if any of it has not been compiled.
    fileprivate var mayEndTransactionLater: Bool {
        if case .compile = self.stage { return true }
        guard let statement = self.run.statement, !statement.traits.contains(.isTransactionControl) else { return true }
        return self.script.sql.map { !SQLText.isBlank($0, from: self.rest.offset) } ?? false
    }
}
