internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import Synchronization

extension StatementRunner {
    /// Returns the error for a SQLite result code. Call this before doing anything else on the connection.
    func failure(_ code: ResultCode) -> EngineError {
        // SQLite also gets no memory after the operation was stopped.
        if code.primary == SQLITE_INTERRUPT || (code.primary == SQLITE_NOMEM && self.stopFlag.isSet) {
            return self.stopped()
        }
        if UInt64(code.value) == FailureCode.notLeader { return self.database.lastLoss.errorOfBystander }
        var error = EngineError(code: UInt64(code.value), message: self.message(of: code))
        error.reason = code.reason(withMessage: error.message)
        error.mayQuote = error.message != code.text && self.connection?.isForeign(error.message) == true
        if code.value == SQLITE_CORRUPT | 3 << 8 {
            error.message +=
                ": an index does not match its table, perhaps because another version of SQLite has built it; "
                + "run REINDEX, and \(SQLiteVersion.advice)"
        } else if self.encoding == .protobuf, let limit = self.connection?.limit(meantBy: error.message) {
            // Clients of the dqlite encoding can compare the whole message with SQLite's.
            error.message += ": the limit is \(limit)"
        } else if error.isMalformedSchema {
            error.message += "; it may need a newer SQLite than \(SQLiteVersion.running); \(SQLiteVersion.advice)"
        }
        if code.primary == SQLITE_ERROR, let missing = self.connection?.missingDefinition {
            error.awaitsDefinition = missing.isTemporary
            // With this code, clients repeat a local read on the leader, which may have the definition.
            // A follower that replaces the leader has the same ones.
            if !self.database.isLeading, self.execution?.context.replacesLeader != true {
                error.code = FailureCode.notLeader
            }
        }
        do throws(EngineError) {
            // SQLite can report a failed read as another error, such as a missing table.
            try self.database.checkDamage()
        } catch let damage {
            return damage
        }
        return error
    }

    private func message(of code: ResultCode) -> String {
        if code.primary == SQLITE_AUTH, let rejection = self.connection?.authorizer.rejection { return rejection }
        if UInt64(code.value) == FailureCode.busySnapshot { return Self.snapshotIsStale.message }
        if code.primary == SQLITE_FULL, self.connection?.takeLimitHit() ?? false {
            let limit = self.database.parts.transactionLimit
            let advice = limit < EngineConfiguration.largestTransaction ? ", or raise --maximum-transaction-size" : ""
            return self.reportingLimit(
                "database or disk is full: a transaction may change at most \(limit) bytes of pages; "
                    + "use several smaller transactions" + advice)
        }
        if code.primary == SQLITE_FULL, TemporaryFiles.takeLimitHit() {
            let growth = self.configuration.temporarySizeGrows ? ", and twice the size of the database" : ""
            return self.reportingLimit(
                "the statement needs too much space for temporary files; all statements of the node together may "
                    + "use \(self.configuration.maximumTemporarySize) bytes (--maximum-temporary-size)" + growth)
        }
        // SQLite has this error for a table without free rowids too.
        if code.primary == SQLITE_FULL, rp_take_disk_full() {
            self.database.parts.replicator.reclaimSpace()
            return "database or disk is full: the node has no space for the temporary files of the statement; it now "
                + "removes old log entries, so try again, or free some disk space"
        }
        if code.primary == SQLITE_NOMEM, let limit = self.connection?.takeMemoryLimitHit() {
            return self.reportingLimit(self.message(of: limit))
        }
        // The connection has no message for errors that the engine itself detected.
        guard let connection = self.connection, sqlite3_extended_errcode(connection.handle) == code.value else {
            return String(cString: sqlite3_errstr(code.value))
        }
        return connection.message
    }

    private func message(of limit: MemoryAccount.Limit) -> String {
        switch limit {
        case .account:
            "the statement needs too much memory; it may use \(self.configuration.maximumStatementMemory) bytes "
                + "(--maximum-statement-memory), and its connection may use "
                + "\(self.configuration.maximumConnectionMemory) bytes (--maximum-connection-memory)"
        case .process:
            "the statement needs too much memory; all statements of the node together have reached their limit "
                + "(--maximum-sql-memory); try again later"
        }
    }

    /// Returns the error with which an operation that was stopped leaves its statements.
    func stopped() -> EngineError { EngineError(self.stopFlag.reason ?? .interrupted) }

    /// Returns `true` if an operation waits for the write lock, or is a write that would have to do so next.
    func isLockedOut(_ execution: Execution) -> Bool {
        switch execution.stage {
        case .awaitsWriteLock: return true
        case .ready, .rows, .committing, .replay: return false
        case .begin, .compile, .writeLock:
            let isWrite = execution.context.write != nil || execution.context.isBatch
            guard execution.kind == .exec || execution.kind == .execSQL || isWrite else { return false }
            return self.database.state.withLock { $0.queue.holder.map { $0.owner != self.number } ?? false }
        }
    }

    static var snapshotIsStale: EngineError {
        EngineError(
            code: FailureCode.busySnapshot,
            message: """
                database is locked: another transaction committed since this one first read; \
                start it with BEGIN IMMEDIATE, or run it again
                """)
    }

    static var emptyStatement: EngineError {
        EngineError(code: FailureCode.emptyStatement, message: "empty statement")
    }

    static var nonemptyTail: EngineError { EngineError(code: FailureCode.error, message: "nonempty statement tail") }

    static func unknownStatement(_ number: UInt32) -> EngineError {
        EngineError(code: FailureCode.notFound, message: "no statement with the given id (\(number))")
    }
}

extension EngineError {
    /// go-dqlite compares the whole message with SQLite's, so only the protobuf encoding has the details.
    static func tooManyParameters(_ details: String, in encoding: WireEncoding) -> EngineError {
        let message = "column index out of range"
        return EngineError(code: FailureCode.range, message: encoding == .dqlite ? message : "\(message): \(details)")
    }
}
