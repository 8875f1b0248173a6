internal import DqliteProtocol
internal import DqliteWire

/// Records what a request does, from which the ``Responder`` derives its outcome (rule 35).
extension StatementRunner {
    /// Asks the pager which transactions the session's connection has committed. Each slice that runs statements ends
    /// with this, because the next one may find the connection discarded.
    func noteCommits() {
        guard let commits = self.overlay?.takeCommits() else { return }
        let execution = self.running
        execution.effects.commits = (execution.effects.commits?.first ?? commits.first, commits.last)
        execution.effects.needsReceipt = true
    }

    /// Records that a statement has succeeded.
    func noteEnd(of statement: Statement) {
        let execution = self.running
        // BEGIN changes nothing, but RELEASE and ROLLBACK TO change the transaction.
        let isControl = statement.traits.contains(.isTransactionControl)
        if isControl ? execution.effects.expectsTransaction : statement.traits.contains(.writes) {
            self.noteChanges(of: statement)
        }
        if statement.traits.contains(.mayCommit), !self.isInTransaction { execution.effects.hasEndedWithCommit = true }
        if execution.context.isFromGo { self.noteEndInGo() }
        if !execution.context.isBatch { execution.effects.expectsTransaction = self.isInTransaction }
        self.transactionEnd.forget()
    }

    /// Records the changes of a statement that the pager does not report.
    func noteChanges(of statement: Statement) {
        let execution = self.running
        execution.effects.hasChangedTransaction = self.isInTransaction
        guard !self.isInTransaction, statement.traits.contains(.changesTemporary) || execution.run.mayCommitTemporary
        else { return }
        execution.effects.hasChangedSession = true
    }

    /// The effects of the request so far, or `nil` if its client has not asked.
    var end: StatementEnd? {
        let execution = self.running
        guard execution.context.wantsEnd, execution.context.resolvesAfter == nil else { return nil }
        let hasCommitted = execution.effects.commits != nil || execution.effects.hasEndedWithCommit
        var end = StatementEnd(inTransaction: self.isInTransaction, hasCommitted: hasCommitted)
        end.session = self.sessionState
        return end
    }

    /// Returns the bytes that follow the rows of a statement that has ended.
    func trailer(of statement: Statement) -> [UInt8] {
        let execution = self.running
        if let digest = execution.run.stream.digest {
            var rows = RowsResponse()
            rows.digest = digest.bytes
            return rows.protobufBytes()
        }
        guard execution.context.wantsEnd, !execution.context.isBatch,
            execution.run.view == .overlay || self.hasNewSessionState
        else { return [] }
        return self.trailer(changesRows: statement.traits.contains(.changesRows))
    }

    /// Returns the field `end` of a RowsResponse.
    func trailer(changesRows: Bool) -> [UInt8] {
        self.noteCommits()
        self.updateContents()
        guard var end = self.end else { return [] }
        if changesRows {
            let result = self.result
            end.changesRows = true
            end.lastInsertRowID = result.lastInsertRowID
            end.rowsAffected = result.rowsAffected
        }
        var rows = RowsResponse()
        rows.end = end
        return rows.protobufBytes()
    }
}
