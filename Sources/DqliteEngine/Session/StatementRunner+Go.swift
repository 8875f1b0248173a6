internal import DqliteProtocol
internal import DqliteSQL

/// Reports the events of a session of go-dqlite to its ``GoTransaction``, and does what that decides (rule 88).
extension StatementRunner {
    /// Call this after a statement has succeeded, and before `expectsTransaction` reflects it.
    func noteEndInGo() {
        let execution = self.running
        let hasBegun: Bool = self.isInTransaction && !execution.effects.expectsTransaction
        self.goTransaction.statementSucceeded(isBeginOfDriver: hasBegun && execution.isExec(of: "BEGIN"))
        guard hasBegun else { return }
        execution.effects.hasBegunTransaction = true
        if let writer = self.overlay, writer.hasOwnState {
            execution.effects.hasBegunWithSettings =
                self.stateChanges > 0 || writer.connection.authorizer.mayHaveSettings
        }
    }

    /// Returns `true` if a request that has failed leaves a transaction that nothing would end. Roll it back then.
    func abandonsTransactionInGo(_ execution: Execution) -> Bool {
        execution.context.isFromGo && self.isInTransaction && self.goTransaction.requestFailed(execution.inGo)
    }

    /// Lets only ROLLBACK or BEGIN follow an abandoned transaction. Any other statement would run outside of it.
    func checkAbandonedTransaction(before statement: Statement, on connection: Connection) throws(EngineError) {
        guard let refusal = self.goTransaction.refusal else { return }
        let isControl = statement.traits.contains(.isTransactionControl)
        // A client that begins a transaction does not believe that the old one is open.
        if isControl, Array(statement.sql.utf8).withUnsafeBytes({ SQLText.begins($0, with: "BEGIN") }) { return }
        guard isControl, SQLText.hasRollback(statement.sql) else {
            throw EngineError(
                code: refusal,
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
    fileprivate var inGo: GoTransaction.Request {
        if self.effects.hasBegunTransaction {
            return .script(
                mayEndTransaction: self.mayEndTransactionLater, hasSettings: self.effects.hasBegunWithSettings)
        }
        return self.isExec(of: "COMMIT") || self.isExec(of: "ROLLBACK") ? .end : .other
    }

    /// Returns `true` if the request is ExecSQL with exactly this text.
    fileprivate func isExec(of sql: String) -> Bool {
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
