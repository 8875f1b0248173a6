import DqliteProtocol
import Synchronization

/// When a client runs the closure of a failed transaction again.
public enum DqliteTransactionRetry: Hashable, Sendable {
    /// The client runs the closure at most once.
    case never
    /// The client runs the closure again if the transaction was certainly not committed and the error is temporary, for
    /// example because the leader failed or another session was writing.
    case ifNotCommitted
}

extension DqliteClient {
    /// Runs `body` in a transaction on its own session. If the transaction fails, `retry` says whether to run it again.
    ///
    /// The closure can run more than once, so make sure that everything it does outside of the transaction can be
    /// repeated. The client does not run it again after the call's timeout, if the outcome is unknown, or if the
    /// closure threw an error of its own. Regardless of `retry`, the client retries connecting and BEGIN if the leader
    /// fails, and asks for the outcome of a COMMIT whose response is lost.
    ///
    /// - Parameters:
    ///   - mode: How the transaction begins.
    ///   - retry: When to run `body` again.
    ///   - options: Overrides for BEGIN and COMMIT. The timeout also limits the time for retries.
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    ///   - body: The transaction's statements. It must not run BEGIN, COMMIT, or ROLLBACK.
    /// - Throws: The error that `body` throws, or ``DqliteError`` if the transaction cannot begin or be committed.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if let telemetry = self.dialer.telemetry, !options.context.isMeasured {
            return try await telemetry.measure(.transaction, sql: nil, in: self.configuration.database, file, line) {
                try await self.withTransaction(
                    mode, retry: retry, options: options.measured, file: file, line: line, body)
            }
        }
        if options.context.followsReadConsistency {
            var options = options
            options.context.followsReadConsistency = false
            return try await self.readAnyNode(options, file, line, body)
        }
        let options = options.context.isReadOnly ? options : WorkerRun.current(for: self)?.patient(options) ?? options
        let end: Result<Value, any Error>
        do throws(DqliteError) {
            var attempts = try self.begin(options, onlyReads: options.context.isReadOnly)
            let number = options.context.isReadOnly ? nil : self.readers.writes.begin()
            defer { if let number { self.readers.writes.end(number, in: self.configuration.database) } }
            end = try await self.retryInSession(&attempts, for: mode == .deferred ? .deferredSession : .lockingSession)
            {
                try await self.transact(mode, retry, options, in: $0, &$1, file, line, body)
            }
        } catch {
            throw error.at(file: file, line: line)
        }
        return try end.get()
    }

    /// Runs a transaction once, and closes its session. Returns `nil` after a pause if it has to run again.
    private func transact<Value>(
        _ mode: DqliteTransaction.Mode, _ retry: DqliteTransactionRetry, _ options: DqliteCallOptions,
        in session: MemberConnection.Lease, _ attempts: inout Attempts, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value? {
        var state: TransactionState?
        var result: Value?
        var commit = options
        (commit.context.write, commit.context.beginDeadline) = (session.connection.makeWrite(), attempts.deadline)
        let overlapsBegin = options.sharesCommits && retry == .ifNotCommitted
        commit.context.overlapsBegin = overlapsBegin
        do {
            try await session.connection.withTransaction(mode, retry: .never, options: commit, file: file, line: line) {
                transaction in
                if !overlapsBegin { session.endWait() }
                defer { if overlapsBegin { session.endWait() } }
                state = transaction.state
                var open = OpenTransaction.current
                if !options.context.isReadOnly { open.append(OpenTransaction(client: self, state: transaction.state)) }
                let value = try await OpenTransaction.$current.withValue(open) { try await body(transaction) }
                result = value
                commit.context.write?.floor = transaction.connection.link.appliedIndex
            }
            session.connection.drop()
            return result
        } catch {
            if state?.hasFailedToBegin.load(ordering: .relaxed) == true { (state, result) = (nil, nil) }
            // Ignore errors of other databases that the closure uses.
            guard var reason = error as? DqliteError, state == nil || reason.transactionID == state?.id else {
                await session.connection.close()
                throw error
            }
            self.noteLeadership(reason, session.leader)
            await session.connection.close()
            session.endTurn()
            if let result, let write = commit.context.write, reason.reaction(of: .exactlyOnceWrite) == .resolve,
                state?.isInDoubt == false
            {
                // Asking ends the exactly-once session, which all calls on this connection share.
                self.board.forget(session.leader)
                // The closure may have used up the time of the call.
                var fresh = try self.begin(options)
                let send = self.executing("COMMIT", file, line)
                if try await self.resolve(write, after: reason, options, &fresh, send: send) != nil { return result }
                reason = reason.with(outcome: .notCommitted)
            }
            if state == nil {
                if await attempts.pause(after: reason, isIdempotent: true) { return nil }
                throw attempts.lastError(reason).at(file: reason.file, line: reason.line)
            }
            attempts.wasBusy = nil
            guard retry == .ifNotCommitted, reason.outcome == .notCommitted, reason.reaction(of: .transaction) != .fail,
                !reason.isOverload || attempts.run != nil, await attempts.pause()
            else { throw reason }
            return nil
        }
    }
}

/// A transaction that can write, and in whose closure the current task runs.
struct OpenTransaction: Sendable {
    @TaskLocal static var current: [OpenTransaction] = []

    private let client: DqliteClient
    private let state: TransactionState
    /// The task that runs the closure. Tasks that it starts inherit this value.
    private let task = ReaderTask.current

    init(client: DqliteClient, state: TransactionState) {
        self.client = client
        self.state = state
    }

    /// Throws if the current task runs in the closure of an open transaction on the database of `client`. A call on the
    /// client would wait for the transaction to end, or miss its changes. Other tasks may read.
    static func check(_ client: DqliteClient, onlyReads: Bool) throws(DqliteError) {
        let isInside = self.current.contains { open in
            open.client.board === client.board
                && open.client.configuration.database.hasSameBytes(as: client.configuration.database)
                && !open.state.hasFinished
                && (!onlyReads || open.task == ReaderTask.current)
        }
        guard isInside else { return }
        throw DqliteError(
            .transactionInProgress,
            reason: "the closure of a transaction uses the client itself, which would wait for the transaction; use "
                + "the closure's parameter instead")
    }
}
