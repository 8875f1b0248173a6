import DqliteProtocol
import DqliteSQL
import NIOCore

/// Read-only transactions that hold a snapshot instead of a transaction of SQLite.
extension DqliteClient {
    /// Runs `body` on a snapshot of the member for local reads, or on the leader if that member cannot run it.
    func readAnyNode<Value>(
        repeatable: Bool, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var run: SnapshotRun<Value>?
        return try await self.nearFirst(.session, self.readConsistency ?? .local, options, file, line) {
            (lease, freshness, deadline) async throws(DqliteError) -> Void? in
            let held: ReadFreshness =
                repeatable ? freshness : try await lease.connection.openSnapshot(freshness, until: deadline)
            run = await lease.connection.readSnapshot(held, options, file, line, body)
            // A member that lacks a function would also fail the next attempt of the program.
            if !repeatable, run?.loss?.code == .notLeader { self.readers.pause() }
            if let loss = run?.loss { throw loss }
            return ()
        } then: { (_, onLeader) async throws -> Value in
            if let run, !repeatable || run.isComplete { return try run.result() }
            var onLeader: DqliteCallOptions = onLeader
            // The closure needs the leader, where it would have had the whole timeout.
            if let run, run.loss == nil { onLeader.context.deadline = nil }
            return try await self.transactOnLeader(.deferred, repeatable: repeatable, onLeader, file, line, body)
        }.get()
    }

    /// Runs `body` on a current snapshot of the leader, and closes the session (rule 72).
    ///
    /// - Returns: `nil` if the call needs another attempt.
    func readSnapshot<Value>(
        in session: MemberConnection.Lease, repeatable: Bool, until deadline: NIODeadline,
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value? {
        defer { session.connection.drop() }
        let current = ReadFreshness(maximumLag: .zero, minimumIndex: 0)
        // After an error, the next attempt begins a transaction, which reports the cause if it lasts.
        guard let held = repeatable ? current : try? await session.connection.openSnapshot(current, until: deadline)
        else {
            session.leader.rollsBackReads = false
            return nil
        }
        let run: SnapshotRun<Value> = await session.connection.readSnapshot(held, options, file, line, body)
        if run.isComplete { return try run.result() }
        session.leader.rollsBackReads = false
        if repeatable { return nil }
        // The program has not chosen the snapshot, so a statement that needs a session is not its mistake.
        let reason = "the read has run on a snapshot, because the leader rolls back transactions, but needs a session"
        throw run.loss?.asLossOfTransaction
            ?? DqliteError(
                .sqlite, reason: reason + "; run it again",
                server: DqliteError.ServerInfo(extendedResultCode: FailureCode.abortRollback, message: reason),
                file: file, line: line)
    }
}

/// How the closure of a `read` has ended on a snapshot.
struct SnapshotRun<Value> {
    let end: Result<Value, any Error>
    /// The error of the node if that has failed, even if the closure has caught it.
    let loss: DqliteError?
    /// Whether the snapshot has refused a statement that a transaction on the leader may accept.
    let needsLeader: Bool

    /// Whether a run on the leader would not have ended differently.
    var isComplete: Bool { self.loss == nil && !self.needsLeader }

    func result() throws -> Value {
        if let loss { throw loss.asLossOfTransaction }
        return try self.end.get()
    }
}

extension DqliteConnection {
    /// Opens the session's snapshot before a closure that cannot start over, so that another node can still take the
    /// call if this one lags or is stopping.
    ///
    /// - Returns: The freshness for the queries of the closure. They need no further proof, which could only fail.
    func openSnapshot(
        _ freshness: ReadFreshness, until deadline: NIODeadline
    ) async throws(DqliteError) -> ReadFreshness {
        var requester: Requester = self.requester
        requester.snapshot = freshness
        let origin = RowOrigin(sql: "SELECT 1 WHERE 0", isReadOnly: true, file: #fileID, line: #line)
        do throws(DqliteError) {
            let message = QuerySQLRequest(databaseID: UInt64(self.databaseID), sql: origin.sql)
            _ = try await requester.rows(message, options: .defaults, deadline: deadline, origin: origin).collect()
        } catch {
            throw error.with(outcome: .notCommitted)
        }
        return ReadFreshness(maximumLag: .seconds(365 * 86_400), minimumIndex: freshness.minimumIndex)
    }

    /// Runs the closure of a `read` on a snapshot that this connection holds, and closes the connection.
    func readSnapshot<Value>(
        _ freshness: ReadFreshness, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteTransaction) async throws -> Value
    ) async -> SnapshotRun<Value> {
        defer { self.drop() }
        _ = self.transactionSlot.reserve()
        let state = TransactionState(on: self.link, options: options, snapshot: freshness)
        let end: Result<Value, any Error> = await DqliteTransaction(connection: self, state: state)
            .runClosure(holdingWriteLock: false, file, line, body)
        state.scheduler.stopAll()
        return SnapshotRun(end: end, loss: state.loss, needsLeader: state.needsLeader)
    }

    /// Runs each statement as a query and drops its rows, because a snapshot accepts only queries.
    func executeOnSnapshot(
        _ script: DqliteQuery, _ options: DqliteCallOptions, in transaction: DqliteTransaction, _ file: String,
        _ line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        let statements: [DqliteQuery]
        do throws(DqliteError) {
            _ = try script.protocolForm(options, self.configuration)
            statements = (try script.withRightComparisons(options, self.configuration) ?? script).statements
        } catch {
            throw error.within(transaction.state).at(file: file, line: line, sql: script.sql)
        }
        for statement in statements {
            let rows = try await self.query(statement, options: options, in: transaction, file: file, line: line)
            var iterator: DqliteRowSequence.AsyncIterator = rows.makeAsyncIterator()
            while try await iterator.next() != nil {}
        }
        return DqliteExecuteResult(lastInsertRowID: 0, changes: 0)
    }
}

extension DqliteQuery {
    /// The statements of the SQL, each with its values. The last one gets all values that are left.
    fileprivate var statements: [DqliteQuery] {
        let texts: [String] = SQLText.withBytes(of: self.sql) { sql in
            SQLStatements(sql).map { String(decoding: sql[$0.first.range.lowerBound..<$0.end], as: UTF8.self) }
        }
        var rest: Range<Int> = self.bindings.values.indices
        return texts.enumerated().map { index, sql in
            let own = index == texts.count - 1 ? rest : rest.prefix(SQLText.valueCount(of: sql))
            rest = rest.dropFirst(own.count)
            var statement = DqliteQuery(unsafeSQL: sql, bindings: self.bindings[own])
            statement.sendsSQLUnchanged = true
            return statement
        }
    }
}
