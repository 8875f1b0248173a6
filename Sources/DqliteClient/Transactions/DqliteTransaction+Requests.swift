import DqliteProtocol

/// The one path of all requests that the closure of a transaction causes (rule 70).
extension DqliteTransaction {
    /// The ways in which a request can differ from a statement of the program.
    struct Role: OptionSet {
        let rawValue: UInt8

        /// The request begins or ends a scope, so no other one may be in flight.
        static let boundary = Role(rawValue: 1)
        /// The request runs even if its task is canceled or the transaction has ended.
        static let cleanup = Role(rawValue: 2)
    }

    /// The nested transactions in whose closures the current task runs. Such a closure can also use the outer
    /// transaction, or the connection.
    @TaskLocal private static var scopesOfTask: [TransactionQueue.ScopeID] = []

    /// Waits for a permit, calls `send`, and records what the response means for the transaction.
    func run<Value: StatementResult>(
        _ query: DqliteQuery, as role: Role, _ options: DqliteCallOptions,
        isolation: isolated (any Actor)? = #isolation,
        _ send: (Requester) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        var requester: Requester = self.connection.requester(inTransaction: self.state.snapshot == nil)
        let request = TransactionQueue.Request(
            scopes: self.scopes + Self.scopesOfTask, onlyReads: query.onlyReads, runsAlone: role.contains(.boundary))
        requester.configuration.callTimeout = self.statementTimeout
        requester.snapshot = self.state.snapshot?.nextFreshness
        requester.acceptsEarlyResponses = self.state.sharesCommits
        // With the dqlite encoding, the client could not learn whether the write has ended the transaction.
        if !request.onlyReads, requester.link.encoding == .protobuf {
            requester.schedulerOfWrite = self.state.scheduler
        }
        do throws(DqliteError) {
            try await self.state.scheduler.take(
                for: request, timeout: options.timeout ?? self.statementTimeout,
                limitsWholeWait: options.timeout != nil,
                ignoringCancellation: role.contains(.cleanup))
        } catch {
            throw error.within(self.state)
        }
        defer { self.state.scheduler.release() }
        if !role.contains(.cleanup) { try self.state.check(self.scopes.last) }
        // A statement must not keep an actor from its other calls.
        requester.mayBlock =
            isolation == nil && self.state.snapshot == nil && requester.link.encoding == .protobuf
            && ClosureExecutor.isCurrent
        self.state.begin(query)
        do throws(DqliteError) {
            let value: Value = try await send(requester)
            self.state.ended(query, value.end)
            return value
        } catch {
            self.state.ended(query, error.end)
            throw self.state.failed(error, query)
        }
    }

    /// The limit for a statement without one. The timeout of a call only lengthens it, because it limits when the
    /// closure may begin, and not how long it may take.
    var statementTimeout: Duration? {
        self.connection.configuration.callTimeout.map { max($0, self.state.timeout ?? .zero, self.timeout) }
    }

    /// Runs the closure of the outermost transaction. If that succeeds, waits until all its results have arrived.
    func runClosure<Value>(
        holdingWriteLock: Bool, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async -> Result<Value, any Error> {
        self.connection.transactionSlot.current = self.state
        defer { self.connection.transactionSlot.current = nil }
        let end: Result<Value, any Error> = await CallSemaphore.holding(writeLock: holdingWriteLock) {
            try await body(self)
        }
        self.state.finish()
        // The closure may have left a result unread, whose statement can still fail and end the transaction. A request
        // that runs alone gets its permit only after all results have arrived, so taking one waits for them before
        // COMMIT is sent.
        guard case .success = end else { return end }
        do throws(DqliteError) {
            if Task.isCancelled { throw DqliteError(.cancelled) }
            guard self.state.ending == nil else { return end }
            try await self.state.scheduler.take(
                for: TransactionQueue.Request(scopes: [], onlyReads: true, runsAlone: true),
                timeout: self.statementTimeout, ignoringCancellation: false)
            self.state.scheduler.release()
            return end
        } catch {
            return .failure(error.at(file: file, line: line).within(self.state))
        }
    }

    // MARK: Scopes

    /// Runs `body` as a nested transaction, which has a savepoint unless it only reads.
    func nest<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var inner: DqliteTransaction = self
        inner.ownsSession = false
        inner.timeout = max(self.timeout, options.timeout ?? .zero)
        // A snapshot has nothing to undo.
        guard self.state.snapshot == nil else { return try await body(inner) }
        do { try self.state.check(self.scopes.last) } catch { throw error.at(file: file, line: line) }
        let id: TransactionQueue.ScopeID = TransactionState.makeID()
        let savepoint: String? = options.context.kind == .write ? self.state.makeSavepoint() : nil
        inner.scopes = Self.scopesOfTask.filter { !self.scopes.contains($0) } + self.scopes + [id]
        try await inner.open(id, savepoint, file, line)
        let end: Result<Value, any Error> = await Result.of {
            let value: Value = try await Self.$scopesOfTask.bind(inner.scopes) { try await body(inner) }
            if Task.isCancelled { throw DqliteError(.cancelled, file: file, line: line).within(self.state) }
            return value
        }
        switch end {
        case .success(let value):
            try await inner.close(id, savepoint, undoing: false, file, line)
            return value
        case .failure(let error):
            // If this fails, the whole transaction has ended, and its next statement says so.
            try? await inner.close(id, savepoint, undoing: true, file, line)
            guard let own = error as? DqliteError, own.transactionID == self.state.id else { throw error }
            throw own.with(outcome: self.state.isInDoubt ? .unknown : .notCommitted)
        }
    }

    private func open(
        _ id: TransactionQueue.ScopeID, _ savepoint: String?, _ file: String, _ line: Int
    ) async throws(DqliteError) {
        let query = DqliteQuery(unsafeSQL: "SAVEPOINT \(savepoint ?? "")", isReadOnly: savepoint == nil)
        do throws(DqliteError) {
            _ = try await self.run(query, as: .boundary, .defaults) { requester async throws(DqliteError) in
                if savepoint != nil { _ = try await self.connection.send(query, with: requester) }
                self.state.scheduler.change { $0.open(id, isReadOnly: savepoint == nil, now: requester.link.now) }
                return EmptyResponse()
            }
        } catch {
            throw error.with(outcome: .notCommitted).at(file: file, line: line)
        }
    }

    /// Ends a scope, and undoes it if asked to. If that fails, ends the whole transaction.
    private func close(
        _ id: TransactionQueue.ScopeID, _ savepoint: String?, undoing: Bool, _ file: String, _ line: Int
    ) async throws(DqliteError) {
        defer { self.state.scheduler.change { $0.close(id) } }
        guard let savepoint else { return }
        if undoing { self.state.undo(id) }
        let sql: String = (undoing ? "ROLLBACK TO \(savepoint); " : "") + "RELEASE \(savepoint)"
        let query = DqliteQuery(unsafeSQL: sql, isReadOnly: true)
        do throws(DqliteError) {
            _ = try await self.run(query, as: [.boundary, .cleanup], .defaults) { requester async throws(DqliteError) in
                try self.state.check()
                guard self.state.scheduler.change({ $0.canUndo(id) }) else {
                    throw DqliteError(
                        .transactionEnded,
                        reason: "a nested write has failed while a task that it had started was still writing, so the "
                            + "whole transaction is rolled back; wait for that task")
                }
                _ = try await self.connection.send(query, with: requester, ignoringCancellation: true)
                self.state.noteRelease(of: savepoint)
                return EmptyResponse()
            }
        } catch {
            self.state.end(error)
            throw error.with(outcome: self.state.isInDoubt ? .unknown : .notCommitted).at(file: file, line: line)
        }
    }
}
