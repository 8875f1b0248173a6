internal import CDqliteSQLite
internal import DqliteProtocol

/// Lets a deferred transaction write although others have committed since its first read, if its queries still have the
/// same results (rule 97). A transaction without a ``ReadRecord`` has lost that right, and SQLite refuses its write.
extension StatementRunner {
    // MARK: Recording

    /// Call this when a statement has succeeded, and before `expectsTransaction` reflects it.
    func record(_ statement: Statement, on connection: Connection) {
        let traits = statement.traits
        guard let writer = self.overlay, writer.reads != nil || traits.contains(.isTransactionControl) else { return }
        guard !connection.isInAutocommit, !self.holdsWriteLock, !connection.isPrivate else {
            writer.reads = nil
            return
        }
        let execution = self.running
        if traits.contains(.isTransactionControl) {
            if !execution.effects.expectsTransaction {
                writer.reads = ReadRecord(
                    querySettingChanges: connection.authorizer.querySettingChanges,
                    maximumDuration: self.configuration.maximumRecordedDuration,
                    memory: self.database.parts.sessionMemory)
            }
            if writer.reads?.add(control: statement) == false { writer.reads = nil }
        } else if !statement.isSetting {
            // Exec runs a query up to its first row, and a PRAGMA to its end.
            let isComplete = execution.run.stream.hasStepped || traits.contains(.isPragma)
            self.record(query: statement, rowLimit: isComplete ? nil : 1, in: writer)
        }
    }

    /// Call this when a request has failed, and before its statement is reset. An error can tell the client something
    /// about the snapshot, so only those keep the record that are the same in every state.
    func recordFailure(stoppedBy reason: StopReason?) {
        guard let writer = self.overlay, writer.reads != nil else { return }
        let execution = self.running
        switch execution.stage {
        case .awaitsWriteLock: break
        // The client has stopped reading the rows.
        case .rows where reason == .interrupted && !execution.context.isBatch:
            guard !execution.run.hasEnded else { break }
            guard let statement = execution.run.statement else { fallthrough }
            self.record(query: statement, rowLimit: execution.run.stream.rowCount, in: writer)
        default: writer.reads = nil
        }
    }

    private func record(query: Statement, rowLimit: Int?, in writer: Writer) {
        self.readMeter()
        let nanoseconds = self.meter.call?.nanoseconds ?? 0
        if writer.reads?.add(query: query, of: self.running.script, rowLimit: rowLimit, nanoseconds: nanoseconds)
            != true
        {
            writer.reads = nil
        }
    }

    // MARK: The first write

    /// Computes the digests of an outdated snapshot before a write asks for the lock, so that other writers need not
    /// wait for that.
    ///
    /// - Returns: The place to which the operation has to move first, or `nil` if it can continue.
    func digestReads(before statement: Statement, at thread: SliceThread) throws(EngineError) -> SlicePlace? {
        guard let writer = self.overlay, let reads = writer.reads, !self.holdsWriteLock,
            statement.traits.intersection([.writes, .isTemporary]) == .writes,
            reads.digests.count < reads.queries.count, writer.hasOutdatedSnapshot
        else { return nil }
        switch thread {
        case .pool, .ending: break
        case .caller, .preparation, .lane, .callerInLane, .lentToLane, .completion: return .pool(.query)
        }
        try self.keepRecord(of: writer) { reads.completeDigests(on: writer.connection) }
        return nil
    }

    /// Moves the transaction to the newest snapshot if that is necessary and allowed. Call this with the write lock,
    /// just before a statement runs.
    func renewSnapshot() throws(EngineError) {
        guard let writer = self.overlay, let reads = writer.reads, writer.hasOutdatedSnapshot else { return }
        self.assertMayWrite()
        let connection = writer.connection
        try self.keepRecord(of: writer) { () throws(EngineError) in
            guard reads.querySettingChanges == connection.authorizer.querySettingChanges,
                !connection.hasActiveStatement, try !connection.mayHaveUsedTemporary(),
                reads.completeDigests(on: connection)
            else { return false }
            return try self.newestState(confirms: reads, of: writer)
        }
        guard writer.reads != nil else { return }
        do throws(EngineError) {
            try self.perform(on: connection) { () throws(EngineError) in try self.restart(reads, on: connection) }
        } catch {
            // Without its savepoints or its snapshot, the transaction must not continue.
            self.stopFlag.attach(nil)
            connection.rollBack()
            throw error
        }
    }

    /// Drops the record unless a check succeeds.
    ///
    /// - Throws: Only if the request was stopped, or SQLite has rolled back the transaction after an error.
    private func keepRecord(of writer: Writer, if check: () throws(EngineError) -> Bool) throws(EngineError) {
        var holds = false
        try? self.perform(on: writer.connection) { () throws(EngineError) in holds = try check() }
        if !holds { writer.reads = nil }
        if self.stopFlag.isSet { throw self.stopped() }
        guard self.isInTransaction else { throw Self.snapshotIsStale }
    }

    /// Runs the queries on a second connection, so that the transaction keeps its snapshot if a result has changed.
    /// The write lock keeps the state that this connection sees the newest one.
    private func newestState(confirms reads: ReadRecord, of own: Writer) throws(EngineError) -> Bool {
        let schemaVersion = try own.connection.schemaVersion()
        let writer =
            if let spare = self.database.takeWriter(isPrivate: false) { spare } else { try self.connectWriter() }
        let second = writer.connection
        second.progress.stopFlag = self.stopFlag
        defer {
            self.stopFlag.attach(nil)
            second.rollBack()
            if writer.clean() { self.database.returnWriter(writer) }
        }
        try self.updateDefinitions(of: second) { false }
        var isSame = false
        try self.perform(on: second) { () throws(EngineError) in
            try writer.copyQuerySettings(of: own)
            try second.execute("BEGIN")
            guard try second.schemaVersion() == schemaVersion else { return }
            second.refreshSchema()
            // The queries must not use an index that another version of SQLite may have built (rule 67).
            guard try second.indexes?.unchecked(on: second).isEmpty == true else { return }
            isSame = reads.hasSameResults(on: second)
        }
        return isSame
    }

    private func restart(_ reads: ReadRecord, on connection: Connection) throws(EngineError) {
        // SQLite resets only this setting at the end of a transaction.
        let defersKeys = try connection.texts(of: "PRAGMA defer_foreign_keys") == [["1"]]
        try connection.execute("ROLLBACK")
        try self.updateDefinitions(of: connection) { false }
        for sql in reads.control { try connection.execute(sql) }
        if self.running.batch?.scope == .savepoint { try connection.execute("SAVEPOINT \(Self.batchSavepoint)") }
        if defersKeys { try connection.execute("PRAGMA defer_foreign_keys = ON") }
        // Open the snapshot that was checked. The statement can still fail or wait, and release the lock for that.
        _ = try connection.schemaVersion()
        self.running.gate.hasNewSnapshot = true
    }
}

extension Statement {
    /// Whether the statement is a PRAGMA that changes a setting of the session, or does nothing.
    fileprivate var isSetting: Bool {
        self.traits.contains(.isPragma) && self.traits.isDisjoint(with: [.writes, .readsSession])
            && (self.traits.contains(.needsOverlay) || self.columnCount == 0)
    }
}

extension Writer {
    /// Gives a clean connection the settings of another one that can change the results of queries.
    fileprivate func copyQuerySettings(of other: Writer) throws(EngineError) {
        guard other.connection.authorizer.hasAllowedState else { return }
        for setting in PragmaPolicy.querySettings.sorted().map({ ConnectionSetting(name: $0) }) {
            let value = try setting.value(on: other)
            guard value != setting.defaultValue else { continue }
            // This keeps the connection from serving another session.
            self.connection.authorizer.hasAllowedState = true
            try setting.set(value, on: self)
        }
    }
}

extension Connection {
    /// Returns `true` if the open transaction has changed TEMP objects, or if its queries may have read one. A query of
    /// a TEMP view leaves no trace, but fails on another connection unless its name has a meaning there too.
    fileprivate func mayHaveUsedTemporary() throws(EngineError) -> Bool {
        if self.isWritingTemporary { return true }
        guard self.authorizer.hasAllowedState else { return false }
        let hasRead = sqlite3_txn_state(self.handle, "temp") == SQLITE_TXN_READ
        let objects = """
            SELECT 1 FROM temp.sqlite_schema WHERE \(hasRead ? 1 : 0) OR name COLLATE NOCASE IN
                (SELECT name FROM main.sqlite_schema UNION ALL SELECT name FROM pragma_module_list) LIMIT 1
            """
        return try !self.texts(of: objects).isEmpty
    }
}
