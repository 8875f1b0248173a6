import DqliteProtocol
import DqliteSQL
import NIOCore

/// The closure of a `read` runs on a snapshot that its session holds, and needs one proof that this is current.
extension DqliteClient {
    /// Runs `body` on the member for reads, or on the leader if that member cannot run it.
    func readAnyNode<Value>(
        _ consistency: DqliteCallOptions.ReadConsistency, repeatable: Bool, _ options: DqliteCallOptions,
        _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var run: SnapshotRun<Value>?
        return try await self.nearFirst(consistency, options, file, line) {
            (member, freshness, deadline) async throws(DqliteError) in
            let lease = try await member.lease(for: .deferredSession, in: self.openedDatabase, until: deadline)
            defer { lease.end() }
            let snapshot = try await ClosureSnapshot(
                on: lease.connection, freshness, after: self.dialer.floor, repeatable: repeatable, until: deadline)
            run = await lease.connection.run(body, on: snapshot, options, file, line)
            // A member that lacks a function would also fail the next attempt of the program.
            if !repeatable, run?.loss?.code == .notLeader { self.readers.pause() }
            if let loss = run?.loss { throw loss }
        } then: { (_, onLeader) async throws -> Value in
            if let run, !repeatable || run.isComplete { return try run.result() }
            var onLeader: DqliteCallOptions = onLeader
            // The closure needs the leader, where it would have had the whole timeout.
            if let run, run.loss == nil { onLeader.context.deadline = nil }
            return try await self.transactOnLeader(
                .deferred, repeatable: repeatable, needsSession: run?.needsSession == true, onLeader, file, line, body)
        }.get()
    }

    /// Runs `body` once on the leader, and closes its session. Returns `nil` if it needs another attempt.
    func readOnLeader<Value>(
        in session: MemberConnection.Lease, repeatable: Bool, _ needsSession: inout Bool, _ attempts: inout Attempts,
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value? {
        let snapshot: ClosureSnapshot
        do throws(DqliteError) {
            snapshot = try await ClosureSnapshot(
                on: session.connection, .linearizable, after: nil, repeatable: repeatable, until: attempts.deadline)
        } catch {
            self.noteLeadership(error, session.leader)
            session.end()
            if await attempts.pause(after: error, isIdempotent: true) { return nil }
            throw attempts.lastError(error).at(file: file, line: line)
        }
        let run: SnapshotRun<Value> = await session.connection.run(body, on: snapshot, options, file, line)
        if let loss = run.loss { self.noteLeadership(loss, session.leader) }
        session.end()
        guard repeatable, !run.isComplete else { return try run.result() }
        needsSession = run.needsSession
        guard let loss = run.loss else { return nil }
        guard loss.reaction(of: .transaction) != .fail, !loss.isOverload, await attempts.pause() else { throw loss }
        return nil
    }
}

/// How the closure of a `read` has ended on a snapshot.
struct SnapshotRun<Value> {
    let end: Result<Value, any Error>
    /// The error of the node if that has failed, even if the closure has caught it.
    let loss: DqliteError?
    /// Whether the snapshot has refused a statement that a transaction on the leader may accept.
    let needsSession: Bool

    /// Whether a run on the leader would not have ended differently.
    var isComplete: Bool { self.loss == nil && !self.needsSession }

    func result() throws -> Value {
        if let loss { throw loss.asLossOfTransaction }
        return try self.end.get()
    }
}

extension DqliteConnection {
    /// Opens the session's snapshot before a closure that cannot start over, so that another node can still take the
    /// call if this one lags or is stopping.
    func openSnapshot(_ freshness: ReadFreshness, until deadline: NIODeadline) async throws(DqliteError) {
        var requester: Requester = self.requester
        requester.snapshot = freshness
        let origin = RowOrigin(sql: "SELECT 1 WHERE 0", isReadOnly: true, file: #fileID, line: #line)
        do throws(DqliteError) {
            let message = QuerySQLRequest(databaseID: UInt64(self.databaseID), sql: origin.sql)
            _ = try await requester.rows(message, options: .defaults, deadline: deadline, origin: origin).collect()
        } catch {
            throw error.with(outcome: .notCommitted)
        }
    }

    /// Runs the closure of a `read` on the snapshot that this connection holds.
    func run<Value>(
        _ body: (DqliteTransaction) async throws -> Value, on snapshot: ClosureSnapshot, _ options: DqliteCallOptions,
        _ file: String, _ line: Int
    ) async -> SnapshotRun<Value> {
        _ = self.transactionSlot.reserve()
        let state = TransactionState(on: self.link, options: options, snapshot: snapshot)
        let end: Result<Value, any Error> = await DqliteTransaction(connection: self, state: state)
            .runClosure(holdingWriteLock: false, file, line, body)
        state.scheduler.stopAll()
        return SnapshotRun(end: end, loss: state.loss, needsSession: state.needsSession)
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
