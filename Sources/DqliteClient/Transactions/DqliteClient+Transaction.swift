import DqliteProtocol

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
    /// ```swift
    /// try await client.withTransaction(retry: .ifNotCommitted) { transaction in … }
    /// ```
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
        if let telemetry = self.dialer.telemetry, !options.isMeasured {
            return try await telemetry.measure(.transaction, sql: nil, in: self.configuration.database, file, line) {
                try await self.withTransaction(
                    mode, retry: retry, options: options.measured, file: file, line: line, body)
            }
        }
        let options = options.isReadOnly ? options : WorkerRun.current(for: self)?.patient(options) ?? options
        var attempts: Attempts
        do throws(DqliteError) {
            attempts = try self.begin(options, onlyReads: options.isReadOnly)
        } catch {
            throw error.at(file: file, line: line)
        }
        let number = options.isReadOnly ? nil : self.readers.writes.begin()
        defer { if let number { self.readers.writes.end(number, in: self.configuration.database) } }
        while true {
            let session: MemberConnection.Lease
            do throws(DqliteError) {
                session = try await self.openSession(&attempts, for: mode == .deferred ? .session : .lockingSession)
            } catch {
                throw error.at(file: file, line: line)
            }
            defer { withExtendedLifetime(session) {} }
            var state: TransactionState?
            var result: Value?
            var commit = options
            (commit.write, commit.beginDeadline) = (session.connection.makeWrite(), attempts.deadline)
            do {
                let value = try await session.connection.withTransaction(
                    mode, retry: .never, options: commit, file: file, line: line
                ) { transaction in
                    session.endWait()
                    state = transaction.state
                    var open = OpenTransaction.current
                    if !options.isReadOnly { open.append(OpenTransaction(client: self, state: transaction.state)) }
                    let value = try await OpenTransaction.$current.withValue(open) { try await body(transaction) }
                    result = value
                    commit.write?.floor = transaction.connection.link.appliedIndex
                    return value
                }
                await session.connection.close()
                return value
            } catch {
                // Ignore errors of other databases that the closure uses.
                guard var reason = error as? DqliteError, state == nil || reason.transactionID == state?.id else {
                    await session.connection.close()
                    throw error
                }
                self.noteLeadership(reason, session.leader)
                await session.connection.close()
                session.endTurn()
                if let result, let write = commit.write, reason.isResolvable, state?.isInDoubt == false {
                    if try await self.isCommitted(write, after: reason, options, file, line) { return result }
                    reason = reason.with(outcome: .notCommitted)
                }
                guard let pause = attempts.pause(after: reason, hasBegun: state != nil, retry: retry, now: self.now)
                else { throw attempts.lastError(reason).at(file: reason.file, line: reason.line) }
                await self.board.eventLoop.wait(for: pause)
            }
        }
    }

    /// Returns whether a COMMIT whose response was lost has succeeded. Throws `loss` if the client cannot learn this.
    private func isCommitted(
        _ write: ExactlyOnceWrite, after loss: DqliteError, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> Bool {
        // The closure may have used up the time of the call.
        var attempts = try self.begin(options)
        let send = self.executing("COMMIT", file, line)
        return try await self.resolve(write, after: loss, options, &attempts, send: send) != nil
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
            message: "the closure of a transaction uses the client itself, which would wait for the transaction; use "
                + "the closure's parameter instead")
    }
}
