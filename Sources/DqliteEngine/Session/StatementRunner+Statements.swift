internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

extension StatementRunner {
    static let savepoint = "\"dqlite engine\""

    /// Runs or continues the request.
    ///
    /// - Parameter gate: Returns what the rows so far have to wait for.
    func run(_ execution: Execution, at thread: SliceThread, gate: () -> Wait?) throws(EngineError) -> SliceEnd {
        let placement = Placement(of: execution, in: self)
        while true {
            if self.stopFlag.isSet { throw self.stopped() }
            switch execution.stage {
            case .begin:
                if execution.kind == .finalize { return .finished(self.finalize(execution.script.statementID)) }
                do { try self.checkSession() } catch { return .finished(.rejection(error)) }
                if self.lacksConfirmation {
                    if case .caller = thread { return .moves(.pool(.preparation)) }
                    return .finished(self.refuseUnconfirmed())
                }
                if let wait = self.waitOfSnapshot() { return .waits(wait) }
                if self.lacksDatabase, !self.isInTransaction { throw Engine.notFound(self.database.name) }
                if execution.kind == .prepare { return .finished(.statement(try self.prepare())) }
                // A request must not see the rowid and the counts of an earlier request on the same connection.
                if self.isStateless {
                    self.lastInsertRowID = Connection.noRowID
                    self.counts = Connection.ChangeCounts()
                    if let overlay = self.overlay {
                        overlay.connection.counts = self.counts
                        sqlite3_set_last_insert_rowid(overlay.connection.handle, Connection.noRowID)
                    }
                }
                if execution.context.isBatch, execution.batch?.script == nil { return self.endBatch() }
                execution.stage = .compile
            case .compile:
                if let state = execution.context.resumedState { return try self.resume(from: state, at: thread) }
                self.beginCall()
                self.overlay?.forgetEndedTransaction()
                self.stopFlag.yieldToOthers()
                // Check the transaction before compiling the statement, because some PRAGMAs take effect while they are
                // compiled.
                if let sql = execution.script.sql, !SQLText.isBlank(sql, from: execution.script.offset) {
                    if execution.script.offset > 0 || execution.context.isBatch { self.noteStatement(of: execution) }
                    try self.checkTransaction()
                }
                switch try self.findStatement(at: thread) {
                case .found:
                    self.statementText.set(
                        execution.replacement.map { AccountLabel($0.text) } ?? self.current.statement.label)
                    execution.stage = .writeLock
                // SQL without a statement would respond without passing `prepareCopy`, which begins each transaction on
                // a private copy. Leave it to the leader.
                case .none where self.isOnCopy: throw Self.notOnCopy
                case .none: return .finished(.result(self.result))
                case .needsPool: return .moves(.pool(execution.firstSlice))
                }
            case .writeLock:
                try self.checkAbandonedTransaction(before: self.current.statement, on: self.current.connection)
                if let place = try self.digestReads(before: self.current.statement, at: thread) { return .moves(place) }
                if let ticket = try self.acquireWriteLock() {
                    execution.stage = .awaitsWriteLock
                    return .waitsForWriteLock(ticket)
                }
                guard try self.passesAdmission() else { return .waits(.transfer) }
                execution.stage = .ready
            case .awaitsWriteLock:
                self.holdsWriteLock = true
                self.takeOverWriter()
                execution.stage = .writeLock
            case .ready:
                if let place = placement.place(from: thread) { return .moves(place) }
                if case .callerInLane = thread, try !placement.passesTrial() { return .moves(.lane) }
                // SQLite never compiles EXPLAIN again, and the schema can have changed while a batch awaited the lock.
                if self.batchNeedsWriteLock, !execution.run.wasCompiledAgain,
                    self.current.statement.traits.contains(.isExplain)
                {
                    self.compileAgain(execution)
                    continue
                }
                if self.holdsWriteLock {
                    try self.beginWrite()
                    try self.renewSnapshot()
                }
                let (statement, connection) = self.current
                let isInBatch = execution.context.isBatch
                try self.prepareDefinitions(for: statement, on: connection)
                if let end = try self.awaitIndexes(for: statement, on: connection) { return end }
                try self.checkExistence(on: connection)
                try self.prepareCopy(for: statement, on: connection)
                if isInBatch { try self.beginInBatch(statement, on: connection) }
                if statement.traits.contains(.readsDataVersion), !self.isStateless, let writer = self.overlay {
                    writer.hasOwnState = true
                    writer.connection.authorizer.hasAllowedState = true
                }
                if !statement.traits.isDisjoint(with: [.changesTemporary, .readsDataVersion]) {
                    self.noteState(before: statement, on: connection)
                }
                try self.prepareKeys(for: statement, on: connection)
                try self.bind()
                try self.checkDates(of: statement, on: connection, at: thread)
                try self.work(for: statement, on: connection)
                if statement.traits.contains(.writes) {
                    do { try connection.prepareCounts(for: statement, mayWriteMain: self.holdsWriteLock) } catch {
                        throw self.failure(error)
                    }
                }
                let isCheck = execution.batch?.isChecking == true
                if isCheck || execution.context.wantsDigest { execution.run.stream.digest = RowsDigest() }
                if isInBatch
                    ? isCheck || execution.run.held != nil : execution.kind == .query || execution.kind == .querySQL
                {
                    execution.stage = .rows
                    if let end = try self.streamRows(of: execution, at: thread, gate: gate) { return end }
                    continue
                }
                guard try self.runToEnd() else {
                    self.compileAgain(execution)
                    continue
                }
                try self.endStatement()
                if isInBatch {
                    if let end = try self.endInBatch(statement, on: connection) { return end }
                    continue
                }
                // After the last statement, return without checking the stop flag, because the request has already
                // succeeded.
                guard let sql = execution.script.sql, execution.rest.offset < sql.count else {
                    return .finished(.result(self.result))
                }
                execution.script = execution.rest
                // Keep the view, because the response depends on what the earlier statements have seen there.
                execution.run = Execution.Run(view: execution.run.view)
                execution.stage = .compile
            case .rows:
                if let end = try self.streamRows(of: execution, at: thread, gate: gate) { return end }
            case .committing, .replay:
                preconditionFailure("the statements have already ended")
            }
        }
    }

    /// The current statement and its connection. Use this only while there is a statement.
    private var current: (statement: Statement, connection: Connection) {
        guard let statement = self.running.run.statement, let connection = self.connection else {
            preconditionFailure("no statement to run")
        }
        return (statement, connection)
    }

    /// Returns `false` if the current statement would begin a transaction, and has to wait for the end of a transfer.
    private func passesAdmission() throws(EngineError) -> Bool {
        let traits = self.current.statement.traits
        let begins: Bool = traits.contains(.isTransactionControl) && !traits.contains(.mayCommit)
        guard !self.isOnCopy, self.holdsWriteLock ? !self.isAdmitted : begins && !self.isInTransaction else {
            return true
        }
        let start: Admission.Start =
            !self.holdsWriteLock ? .deferredTransaction : begins ? .lockingTransaction : .statement
        self.isAdmitted = try self.database.admit(self.number, to: start)
        if !self.isAdmitted {
            // Those behind it in the queue may have begun.
            self.releaseWriteLockUnlessWriting()
            self.running.lockRequests = 0
        }
        return self.isAdmitted
    }

    private func beginProgress(of statement: Statement, on connection: Connection) {
        let execution = self.running
        if execution.run.stream.hasMadeChanges {
            self.stopFlag.stopOnlyBetweenRows()
        } else {
            self.stopFlag.attach(connection.handle)
        }
        if !execution.run.stream.hasStepped {
            connection.beginMemory(
                valueSize: max(execution.size, self.prepared?.sql.count ?? 0), patternCount: statement.patternCount)
            _ = connection.takeFailedRead()
        }
        #if PlantedDefects
            if self.directHas(.directMissesInterrupt) {
                self.stopFlag.attach(nil)
                connection.progress.stopFlag = StopFlag()
            }
        #endif
        connection.limitValues(of: statement)
        connection.progress.begin(isBrief: false, isContinued: execution.run.stream.hasStepped)
    }

    /// The result of Exec and ExecSQL. In a stateless session, it covers only this request.
    var result: ResultResponse {
        var result =
            self.overlay?.connection.result
            ?? ResultResponse(lastInsertRowID: self.lastInsertRowID, rowsAffected: UInt64(max(0, self.counts.latest)))
        if self.isStateless, !self.running.effects.hasChangedRows { result.rowsAffected = 0 }
        if self.isStateless, result.lastInsertRowID == Connection.noRowID { result.lastInsertRowID = 0 }
        return result
    }

    /// Acquires the write lock if the statement writes, and checks that the database may be created.
    ///
    /// - Returns: A ticket if the session has to wait, or `nil` if the statement can run.
    private func acquireWriteLock() throws(EngineError) -> WriterQueue.Ticket? {
        let execution = self.running
        let statement = self.current.statement
        // A client can lose its right while its transaction is open.
        let commits = self.holdsWriteLock && statement.traits.contains(.mayCommit)
        if let denial = execution.context.writeDenial, commits || statement.traits.contains(.writes) {
            throw EngineError(code: FailureCode.notAuthorized, reason: .notPermitted, message: denial)
        }
        let isForBatch = self.batchNeedsWriteLock
        guard statement.traits.contains(.writes) || isForBatch else { return nil }
        if self.mode == .readOnly {
            throw EngineError(
                code: FailureCode.readOnly,
                message: "attempt to write a readonly database: it was opened with mode=ro")
        }
        if statement.traits.contains(.isTemporary), !isForBatch { return nil }
        // A private copy has no other writer.
        if self.isOnCopy { self.holdsWriteLock = true }
        if !self.holdsWriteLock {
            // An import may restore a backup of a database that already had such a name.
            if !self.database.exists, execution.replacement == nil { try DatabaseName.checkNew(self.database.name) }
            try self.database.checkCreation()
            defer { execution.lockRequests += 1 }
            var origin = WriterQueue.Origin(connection: self.client)
            if case .begins(let ticket) = execution.context.turn { origin.ticket = ticket }
            switch self.database.requestWriteLock(
                for: self.number, timeout: self.writeTimeout, patience: execution.context.timeout,
                earlierGrants: execution.lockRequests, from: origin)
            {
            case .granted: self.holdsWriteLock = true
            case .waits(let ticket): return ticket
            }
        }
        return nil
    }

    private func bind() throws(EngineError) {
        let execution = self.running
        let (statement, connection) = self.current
        var parameters = execution.script.parameters
        let available = execution.script.parameterCount
        // If a request has several statements, each takes the parameters that it needs, and the rest is ignored, as in
        // dqlite. If a request has only one statement, and too many parameters for it, reject the request before the
        // statement runs.
        let isSingle =
            execution.script.sql.map { execution.script.offset == 0 && execution.rest.offset == $0.count } ?? true
        if isSingle, available > statement.parameterCount {
            throw .tooManyParameters(
                "\(available) parameters for a statement that takes \(statement.parameterCount)", in: self.encoding)
        }
        // SQLite would bind NULL to the others. EXPLAIN does not run its statement, so it needs no values.
        if available < statement.parameterCount, !statement.traits.contains(.isExplain) {
            throw EngineError(
                code: FailureCode.range,
                message: "too few parameters: the statement takes \(statement.parameterCount), but got \(available)")
        }
        // The caller may expect the counts of an earlier request.
        if self.isStateless, statement.traits.contains(.readsChanges), !execution.effects.hasChangedRows,
            Bytecode.callsCount(statement, on: connection) != false
        {
            throw EngineError(
                code: FailureCode.error,
                message: Connection.withoutSession("changes() or total_changes()", "run INSERT, UPDATE, or DELETE"))
        }
        connection.isBrief = false
        do {
            execution.rest.parameterCount = available - (try statement.bind(&parameters, available: available))
            execution.rest.parameters = parameters
        } catch {
            switch error {
            case .wire(let error): throw Script.malformed(error)
            case .result(let code): throw self.failure(code)
            case .unixTime(let position):
                throw EngineError(
                    code: FailureCode.malformedRequest,
                    message: "parameter \(position) is a time in seconds, a type that is valid only in results")
            }
        }
        let traits = statement.traits
        if traits.contains(.readsPragma) { connection.refreshSchema() }
        // The table of a PRAGMA, or a function such as rtreecheck(), connects virtual tables only while it runs.
        if traits.contains(.readsPragma) || execution.run.wasCompiledAgain, !traits.contains(.isExplain),
            !self.holdsWriteLock
        {
            connection.connectRTrees()
        }
        if traits.contains(.changesRows) { execution.run.earlierTotal = connection.counts.total }
        execution.run.mayCommitTemporary = traits.contains(.mayCommit) && connection.isWritingTemporary
        // A request that accepts stale data needs no proof of leadership, but only as long as it reads.
        if self.holdsWriteLock { execution.gate.isProven = false }
        // The rows of a writing statement in autocommit mode show its own changes, so hold them until it is committed.
        if traits.contains(.writes), !traits.contains(.isTemporary), statement.columnCount > 0,
            connection.isInAutocommit
        {
            execution.run.held = HeldResult(
                limit: self.configuration.maximumHeldResult, memory: self.database.parts.sessionMemory)
        }
        // Use a savepoint, so that only this statement is undone if it fails before its first part.
        if traits.contains(.writes), !traits.contains(.isPragma), !connection.isInAutocommit,
            statement.columnCount > 0, !execution.context.isBatch
        {
            try connection.execute("SAVEPOINT \(Self.savepoint)")
            execution.run.hasSavepoint = true
        }
        if connection.view == .overlay, !connection.isWriting { connection.evictedPages(resetting: true) }
        // `examine` decides whether later runs are brief enough for the caller's thread.
        if traits.contains(.changesRows), !statement.isLong, self.isInWriteTransaction(on: connection) {
            statement.examine(on: connection)
        }
        connection.authorizer.rejection = nil
        connection.authorizer.needsOverlay = false
        connection.authorizer.findings.changesStatistics = traits.contains(.changesStatistics)
        connection.authorizer.remainingSelects = NestingLimit.maximumSelects
        connection.authorizer.isVacuuming = traits.contains(.isVacuum)
        connection.authorizer.deniesChanges = !self.holdsWriteLock
        connection.authorizer.hasDeniedChange = false
    }

    /// Returns `true` if the statement is a part of a transaction that the client has opened, and that may write.
    private func isInWriteTransaction(on connection: Connection) -> Bool {
        connection.view == .overlay && self.holdsWriteLock && !connection.isInAutocommit
            && !self.running.context.isBatch
    }

    /// Returns `true` if the first step failed because the statement would have written without the write lock. It has
    /// changed nothing yet, and compiling it again shows what it needs.
    private func lacksWriteLock(_ connection: Connection) -> Bool {
        connection.authorizer.hasDeniedChange && !self.running.run.wasCompiledAgain
    }

    /// Undoes the statement, and lets the request continue with compiling it again.
    private func compileAgain(_ execution: Execution) {
        self.abandonStatement(execution)
        if let statement = execution.run.statement { self.forget(statement) }
        #if PlantedDefects
            execution.gate.isOpen = self.has(.keepsProofAfterRestart) && execution.run.stream.hasStepped
        #endif
        execution.run = Execution.Run(
            view: execution.run.view, wasCompiledAgain: true, needsOverlay: execution.run.needsOverlay)
        execution.stage = .compile
    }

    /// Runs a statement without returning its rows.
    ///
    /// - Returns: `false` if the statement has to be compiled and run again.
    private func runToEnd() throws(EngineError) -> Bool {
        let execution = self.running
        let (statement, connection) = self.current
        self.beginProgress(of: statement, on: connection)
        defer { connection.authorizer.isVacuuming = false }
        if let replacement = execution.replacement {
            try self.replaceContent(of: connection, with: replacement)
            return true
        }
        var isFirst = true
        while true {
            let result = connection.running { statement.step() }
            if result == SQLITE_DONE { return true }
            guard result == SQLITE_ROW else {
                if isFirst, self.lacksWriteLock(connection) { return false }
                if self.turnsOutToNeedOverlay(connection) { return false }
                throw self.failure(ResultCode(result))
            }
            isFirst = false
            // The rows are discarded, so run a query only up to its first row, as many SQLite drivers do.
            if statement.traits.isDisjoint(with: [.writes, .isPragma]) { return true }
            if self.stopFlag.isSet { throw self.stopped() }
        }
    }

    /// Cleans up the connection after a statement has ended.
    func endStatement() throws(EngineError) {
        let execution = self.running
        let (statement, connection) = self.current
        statement.reset()
        try self.endKeys(after: statement, on: connection)
        execution.run.hasEnded = true
        if execution.run.hasSavepoint {
            // The savepoint may have ended with its transaction.
            try? connection.execute("RELEASE \(Self.savepoint)")
            execution.run.hasSavepoint = false
        }
        connection.authorizer.deniesChanges = false
        // This depends on the parameters, so it can change with each run.
        statement.isLong = connection.progress.end()
        if connection.view == .overlay, connection.takeWait() { statement.isLong = true }
        let traits = statement.traits
        // EXPLAIN compiles without limits, so examine a read only after it has run with the current schema.
        if !statement.isLong, connection.view == .committed, statement.patternCount > 0 {
            self.reader?.examinePatterns(of: statement)
        } else if !statement.isLong,
            connection.view == .committed || traits.isEmpty && self.isInWriteTransaction(on: connection)
        {
            statement.examine(on: connection)
        }
        if self.holdsSnapshot, self.snapshot.recordsPages, statement.readsMoreThanPages(on: connection) {
            self.snapshot.noteUnrecordedRead()
        }
        if traits.contains(.changesTemporary) { self.overlay?.hasOwnState = true }
        self.record(statement, on: connection)
        self.noteEnd(of: statement)
        // A session without the write lock has written nothing.
        if connection.isInAutocommit, self.holdsWriteLock, !traits.isDisjoint(with: [.writes, .mayCommit]) {
            self.assertMayWrite()
            connection.definitions?.committed(on: connection)
        }
        if traits.contains(.changesRows) { execution.effects.hasChangedRows = true }
        // Other connections load new statistics only when they read the schema again, so raise the schema's version. In
        // autocommit mode, this is a second transaction, but it is in the same commit group as the first.
        if self.holdsWriteLock, traits.contains(.writes), connection.authorizer.findings.changesStatistics {
            self.assertMayWrite()
            do { try connection.raiseSchemaVersion() } catch {
                throw self.failure(ResultCode(Int32(clamping: error.code)))
            }
        }
        self.endCall(of: statement)
        try self.checkWriteLock()
        self.releaseWriteLockUnlessWriting()
    }

    /// Sends the rows of Query or QuerySQL. After a wait, continues where it stopped.
    ///
    /// - Returns: `nil` if a statement has to be compiled next, such as the next one of a batch.
    private func streamRows(
        of execution: Execution, at thread: SliceThread, gate: () -> Wait?
    ) throws(EngineError) -> SliceEnd? {
        let (statement, connection) = self.current
        if !execution.run.hasEnded, let place = Placement(of: execution, in: self).place(from: thread) {
            return .moves(place)
        }
        self.beginProgress(of: statement, on: connection)
        defer { connection.authorizer.isVacuuming = false }
        connection.authorizer.isVacuuming = statement.traits.contains(.isVacuum)
        let isFirst = !execution.run.stream.hasStepped
        let end = connection.running { self.passRows(of: statement, gate: gate) }
        if isFirst, !self.holdsWriteLock {
            try connection.definitions?.checkNewSnapshot()
            // The check would replace SQLite's message.
            if case .failed = end {
            } else {
                try self.checkIndexes(afterFirstStepOf: statement, on: connection)
                try self.checkDates(afterFirstStepOf: statement, on: connection)
            }
        }
        if execution.run.stream.columnsHaveChanged { self.forget(statement) }
        switch end {
        case .statementEnded:
            // `PRAGMA integrity_check` reports a failed read of a page as a row, and succeeds. Make it an error.
            if !statement.traits.contains(.writes), let code = connection.takeFailedRead() { throw self.failure(code) }
            // End the statement before the result, because the sink may pause the result for a long time.
            try self.endStatement()
            return try self.streamRows(of: execution, at: thread, gate: gate)
        case .done:
            if execution.context.isBatch { return try self.endInBatch(statement, on: connection) }
            guard let held = execution.run.held else { return .finished(.rows) }
            held.end()
            return .finished(.heldRows(held))
        case .paused(let resumes):
            guard execution.run.held == nil else {
                let owner = execution.context.isBatch ? "a batch" : "a writing statement"
                throw EngineError(
                    code: FailureCode.tooBig,
                    message: self.reportingLimit(
                        "the rows of \(owner) are held until it is committed, and may have at most "
                            + "\(self.configuration.maximumHeldResult) bytes, or less if all sessions together use too "
                            + "much memory; return fewer rows"))
            }
            return .paused(resumes: resumes)
        case .waits(let wait): return .waits(wait)
        case .stopped: throw self.stopped()
        case .failed(let code):
            if !execution.run.stream.hasStepped, self.lacksWriteLock(connection) {
                self.compileAgain(execution)
                return nil
            }
            if execution.run.parts.ended == 0, self.turnsOutToNeedOverlay(connection) {
                self.receiver.discardPart()
                self.compileAgain(execution)
                return nil
            }
            throw self.failure(code)
        case .unsupportedText(let column):
            throw EngineError(
                code: FailureCode.error,
                message: """
                    column "\(column)" contains text with NUL, which the dqlite encoding does not support; \
                    select CAST(… AS BLOB), or use the protobuf encoding
                    """)
        }
    }

    /// Encodes rows, and passes them to the receiver.
    private func passRows(of statement: Statement, gate: () -> Wait?) -> RowStream.End {
        if self.running.batch?.isChecking == true { return self.passRows(of: statement, to: DroppedRows(), gate: gate) }
        let (parts, receiver) = (self.running.run.parts, self.receiver)
        let partSize = self.running.context.isBatch ? .max : self.configuration.partSize
        switch self.encoding {
        case .dqlite:
            let output = EncodedRows<DqliteRowsEncoder>(parts, receiver, self.resumes, partSize: partSize)
            return self.passRows(of: statement, to: output, gate: gate)
        case .protobuf:
            let output = EncodedRows<ProtobufRowsEncoder>(
                parts, receiver, self.resumes, partSize: partSize,
                hasDeclaredTypes: self.running.context.wantsDeclaredTypes,
                trailer: self.running.run.hasEnded ? self.trailer(of: statement) : [])
            return self.passRows(of: statement, to: output, gate: gate)
        }
    }

    private func passRows(of statement: Statement, to output: some RowOutput, gate: () -> Wait?) -> RowStream.End {
        let execution = self.running
        // Use copies, because the gate accesses the execution too.
        var (stream, output) = (execution.run.stream, output)
        let isHeld = execution.run.held != nil
        let end = stream.run(statement, into: &output, self.stopFlag) { isHeld ? nil : gate() }
        execution.run.stream = stream
        execution.run.parts = output.parts
        return end
    }

    /// The receiver of encoded rows: the operation's sink, unless they have to wait for a commit.
    private var receiver: any RowSink { self.running.run.held ?? self.running.sink }
}
