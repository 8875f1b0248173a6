internal import DqliteProtocol

/// Measures the statements of a session. Time counts only inside of a slice, so waits for others do not.
extension StatementRunner {
    /// Call this before a slice compiles or runs statements.
    func startMeter() {
        let now = self.database.parts.clock.nanoseconds
        if case .awaitsWriteLock = self.running.stage {
            self.database.parts.events(.session(.lockWait(nanoseconds: now - self.meter.time)))
        }
        self.meter.time = now
    }

    /// Adds the costs since the last reading to the current call. Call this while it still has its statement.
    func readMeter() {
        let (run, now) = (self.running.run, self.database.parts.clock.nanoseconds)
        let elapsed = now - exchange(&self.meter.time, with: now)
        guard var call = self.meter.call else { return }
        call.nanoseconds += elapsed
        if let statement = run.statement {
            call.label = statement.label
            call.scannedRows += statement.takeScannedRows()
        }
        if run.view == .overlay, let connection = self.overlay?.connection {
            let pages = connection.takeWrittenPages()
            call.writtenPages += connection.isInAutocommit ? self.sharePagesOfCommit(pages) : pages
        }
        self.meter.call = call
    }

    private func sharePagesOfCommit(_ pages: UInt64) -> UInt64 {
        let (database, now) = (self.database, self.meter.time)
        return self.meter.endTransaction(pages: pages) { label, part in
            database.charge(StatementCosts(writtenPages: part), to: label, at: now)
        }
    }

    /// Call this before looking for a statement. If the statement is only compiled again, its call continues.
    func beginCall() {
        if self.meter.call?.hasEnded == false { return }
        self.chargeCall(hasFailed: false)
        self.meter.call = Meter.Call()
        // A limit or a failover can end a transaction between two statements.
        if !self.isInTransaction { _ = self.sharePagesOfCommit(0) }
    }

    /// Call this after the last step of a statement that has succeeded.
    func endCall(of statement: Statement) {
        self.readMeter()
        self.meter.call?.hasEnded = true
        guard statement.traits.intersection([.writes, .isTemporary, .isTransactionControl]) == .writes,
            let connection = self.connection, !connection.isInAutocommit
        else { return }
        // SQLite counts no rows for a change of the schema.
        let rows = self.running.run.earlierTotal.map { connection.counts.total - $0 } ?? 1
        self.meter.noteChange(of: UInt64(clamping: rows), by: statement.label)
    }

    /// Adds the last call of a request to the accounts.
    func chargeCall(endingWith response: Execution.Response) {
        guard case .failure(let error) = response else { return self.chargeCall(hasFailed: false) }
        // This is how a live query learns that it has a new result.
        self.chargeCall(hasFailed: error.code != FailureCode.changedRead || !self.holdsSnapshot)
    }

    private func chargeCall(hasFailed: Bool) {
        guard let call = self.meter.call.take(), call.label != nil || hasFailed else { return }
        let execution = self.running
        var costs = StatementCosts(nanoseconds: call.nanoseconds)
        costs.scannedRows = call.scannedRows
        costs.writtenPages = call.writtenPages
        costs.errors = hasFailed ? 1 : 0
        if execution.kind == .prepare, !hasFailed { costs.calls = 0 }
        // The leader counts the call when it replays it.
        if self.isOnCopy {
            costs.calls = 0
            costs.errors = 0
        }
        let label = execution.replacement.map { AccountLabel($0.text) } ?? call.label ?? self.labelOfUncompiled
        self.database.charge(costs, to: label, at: self.meter.time)
    }

    private var labelOfUncompiled: AccountLabel {
        let script = self.running.script
        if let sql = script.sql { return AccountLabel(notCompiled: .init(rebasing: sql[script.offset...])) }
        return (self.prepared?.sql ?? []).withUnsafeBytes { AccountLabel(notCompiled: $0) }
    }
}
