internal import DqliteProtocol

/// Runs the statements of an ``AtomicBatch`` in one transaction or savepoint (rule 65).
extension StatementRunner {
    static let batchSavepoint = "\"dqlite batch\""

    /// Whether the batch needs the write lock for its own transaction, whatever its first statement does. A later write
    /// could otherwise find the snapshot outdated.
    var batchNeedsWriteLock: Bool {
        let execution = self.running
        return execution.batch?.mayWrite == true && !self.isInTransaction && execution.context.writeDenial == nil
            && self.mode != .readOnly
    }

    /// Call this before binding each statement of a batch.
    func beginInBatch(_ statement: Statement, on connection: Connection) throws(EngineError) {
        let execution = self.running
        guard !statement.traits.contains(.isTransactionControl) else {
            throw EngineError(
                code: FailureCode.error,
                message: "a batch is a transaction already, so it cannot begin or end a transaction or a savepoint")
        }
        if execution.batch?.isChecking == true {
            guard !statement.traits.contains(.writes) else {
                throw EngineError(code: FailureCode.readOnly, message: "it is a write")
            }
        } else if statement.columnCount > 0 {
            execution.run.held = HeldResult(
                limit: self.configuration.maximumHeldResult - (execution.batch?.size ?? 0),
                memory: self.database.parts.sessionMemory)
        }
        guard execution.batch?.scope == nil, !self.holdsSnapshot else { return }
        let scope = self.isInTransaction ? AtomicBatch.Scope.savepoint : .transaction
        let begin = self.holdsWriteLock ? "BEGIN IMMEDIATE" : "BEGIN"
        try self.control(scope == .savepoint ? "SAVEPOINT \(Self.batchSavepoint)" : begin, on: connection)
        execution.batch?.scope = scope
        if let keys = self.overlay?.keys { execution.batch?.earlierKeys = keys }
    }

    /// Records the result of a statement that has ended, and commits the batch after the last one.
    ///
    /// - Returns: `nil` if another statement follows.
    func endInBatch(_ statement: Statement, on connection: Connection) throws(EngineError) -> SliceEnd? {
        let execution = self.running
        let (rows, digest) = (execution.run.held, execution.run.stream.digest)
        execution.run = Execution.Run(view: execution.run.view)
        if let digest {
            try self.check(digest)
        } else {
            var result = self.result
            if !statement.traits.contains(.changesRows) { result.rowsAffected = 0 }
            rows?.end()
            try execution.batch?.add(result, rows: rows)
        }
        if let script = execution.batch?.script {
            execution.script = script
            execution.rest = script
            execution.stage = .compile
            return nil
        }
        if self.holdsSnapshot { return .finished(.empty) }
        let commits = execution.batch?.scope == .transaction
        let commitsTemporary = commits && connection.isWritingTemporary
        try connection.definitions?.checkCommit()
        if commits { try self.checkDrops(on: connection) }
        try self.control(commits ? "COMMIT" : "RELEASE \(Self.batchSavepoint)", on: connection)
        if commits, self.holdsWriteLock {
            self.assertMayWrite()
            connection.definitions?.committed(on: connection)
        }
        if commitsTemporary { execution.effects.hasChangedSession = true }
        if commits { execution.effects.hasChangedTransaction = false }
        return self.endBatch()
    }

    /// Ends a checked read (rule 69).
    private func check(_ digest: RowsDigest) throws(EngineError) {
        if self.running.batch?.check(digest.bytes) == true { return }
        #if PlantedDefects
            if self.has(self.holdsSnapshot ? .keepsWaitingAfterChange : .ignoresLastRead),
                self.running.batch?.isChecking == false
            {
                return
            }
        #endif
        throw EngineError(code: FailureCode.changedRead, message: "the result of a checked read has changed")
    }

    /// The primary codes that describe the state of the node, and say nothing about the result of a read.
    private static let failuresOfNode: Set<UInt64> = [
        FailureCode.abort, FailureCode.busy, FailureCode.outOfMemory, FailureCode.interrupted, FailureCode.inputOutput,
        FailureCode.corrupt, FailureCode.full, FailureCode.cannotOpen,
    ]

    /// Returns the error of an optimistic batch in which a checked read has failed. The same read returned rows to the
    /// client earlier, so its own error counts as a changed result. A full disk, for example, does not.
    static func failureOfCheck(_ error: EngineError) -> EngineError {
        guard !self.failuresOfNode.contains(error.code & 0xFF) else { return error }
        var changed = error
        changed.code = FailureCode.changedRead
        changed.message = "a checked read has failed: \(error.message)"
        return changed
    }

    /// Returns the response of a batch whose statements have all run.
    func endBatch() -> SliceEnd {
        var parts = self.running.batch.take()?.parts(ofSize: self.configuration.partSize) ?? []
        // A request without a session has no state, and learns only whether it has committed changes.
        if self.isStateless ? self.running.context.wantsSessionState : self.hasNewSessionState,
            let last = parts.indices.last
        {
            parts[last] += self.trailer(changesRows: false)
        }
        return .finished(.heldRows(HeldResult(parts: parts, memory: self.database.parts.sessionMemory)))
    }

    /// Undoes a batch that has failed. Does nothing for other requests.
    ///
    /// - Returns: The position of its current statement, or `nil` if no batch was running.
    func abandonBatch() -> Int? {
        guard let batch = self.running.batch.take() else { return nil }
        self.running.effects.hasChangedTransaction = false
        guard let scope = batch.scope, let connection = self.overlay?.connection else { return batch.position }
        let undo = "ROLLBACK TO \(Self.batchSavepoint); RELEASE \(Self.batchSavepoint)"
        if scope == .transaction || (try? connection.execute(undo)) == nil { connection.rollBack() }
        self.overlay?.restore(batch.earlierKeys)
        return batch.position
    }

    private func control(_ sql: String, on connection: Connection) throws(EngineError) {
        self.stopFlag.attach(connection.handle)
        connection.isBrief = false
        connection.progress.begin(isBrief: false)
        do { try connection.execute(sql) } catch { throw self.failure(ResultCode(Int32(clamping: error.code))) }
    }
}
