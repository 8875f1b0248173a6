internal import DqliteProtocol
internal import DqliteSQL

/// Reports the events of a session of go-dqlite to its ``GoTransaction``, and does what that decides (rule 88).
extension StatementRunner {
    /// Whether the session has settings or TEMP objects that a new connection would lack.
    var hasSettings: Bool {
        guard let writer = self.overlay, writer.hasOwnState else { return false }
        return self.stateChanges > 0 || writer.connection.authorizer.hasChangedMoreThanKeys || !writer.sessionHasKeys
    }

    /// Call this before compiling a statement, because a PRAGMA takes effect then, even below EXPLAIN. A query
    /// or a Prepare therefore has its effect before it fails for a second statement.
    func keepSettingsInGo(before sql: UnsafeRawBufferPointer) {
        let execution = self.running
        guard execution.run.view == .overlay, execution.earlierSettings == nil, let writer = self.overlay,
            SQLText.begins(sql, with: "PRAGMA") || SQLText.begins(sql, with: "EXPLAIN")
        else { return }
        execution.earlierSettings = SessionSettings(of: self, with: writer)
    }

    /// Call this after a statement has succeeded, and before `expectsTransaction` reflects it.
    func noteEndInGo() {
        let execution = self.running
        self.goTransaction.statementSucceeded()
        if self.isInTransaction, !execution.effects.expectsTransaction { execution.effects.hasBegunTransaction = true }
    }

    /// Returns `true` if a request that has failed leaves a transaction that nothing would end. Roll it back then.
    func abandonsTransactionInGo(_ execution: Execution) -> Bool {
        execution.context.isFromGo && self.isInTransaction && self.goTransaction.requestFailed(execution.inGo)
    }

    /// Undoes what a request that has failed must not leave to the next user of its connection.
    func abandonRequestInGo(_ execution: Execution) {
        if self.abandonsTransactionInGo(execution) {
            self.overlay?.connection.rollBack()
            // Programs compare the message with SQLite's, so it must not mention the rollback.
            execution.effects.expectsTransaction = false
        }
        do throws(EngineError) {
            try execution.earlierSettings?.restore(in: self)
        } catch {
            self.loseOverlay(.failed("cannot undo the settings of a failed script"))
        }
    }

    /// Call this when the error of a request reports that its transaction was rolled back.
    func noteRollbackInGo() { self.goTransaction.transactionEnded(failing: self.running.inGo) }

    /// Lets only ROLLBACK or BEGIN follow an abandoned transaction. Any other statement would run outside of it.
    func checkAbandonedTransaction(before statement: Statement, on connection: Connection) throws(EngineError) {
        guard let refusal = self.goTransaction.refusal else { return }
        let isControl = statement.traits.contains(.isTransactionControl)
        // A client that begins a transaction does not believe that the old one is open.
        if isControl, Array(statement.sql.utf8).withUnsafeBytes({ SQLText.begins($0, with: "BEGIN") }) { return }
        guard isControl, SQLText.hasRollback(statement.sql) else {
            throw EngineError(
                code: refusal,
                message: "the statement was not run, because an earlier request has failed, and its transaction "
                    + "was rolled back; send ROLLBACK or BEGIN, or connect again")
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
    fileprivate var inGo: GoTransaction.Request {
        if self.effects.hasBegunTransaction {
            return .script(mayEndTransaction: self.mayEndTransactionLater, hadSettings: self.hadSettings)
        }
        return self.isExec(of: "COMMIT") ? .commit : self.isExec(of: "ROLLBACK") ? .rollback : .other
    }

    /// Returns `true` if the request is ExecSQL with exactly this text.
    private func isExec(of sql: String) -> Bool {
        self.kind == .execSQL && self.script.sql?.elementsEqual(sql.utf8) == true
    }

    /// Whether the statement that has failed, or a later one, could have ended the transaction. Only SQLite knows what
    /// a text means, so this is `true` if any of it has not been compiled.
    private var mayEndTransactionLater: Bool {
        if case .compile = self.stage { return true }
        guard let statement = self.run.statement, !statement.traits.contains(.isTransactionControl) else { return true }
        return self.script.sql.map { !SQLText.isBlank($0, from: self.rest.offset) } ?? false
    }
}
