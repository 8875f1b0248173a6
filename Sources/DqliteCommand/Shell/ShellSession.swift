import DqliteClient
import NIOCore

/// The session of `dqlite sql`, as a command that runs several statements uses it.
struct ShellSession {
    /// The node has its own limit for the duration of statements.
    static let options = DqliteCallOptions(timeout: .seconds(24 * 3600))

    let connection: DqliteConnection
    /// Whether the user has begun a transaction.
    let isInTransaction: Bool

    func execute(_ query: DqliteQuery, at location: String? = nil) async throws(ScriptFailure) {
        do { _ = try await self.connection.execute(query, options: Self.options) } catch {
            throw ScriptFailure(error, at: location)
        }
    }

    /// Calls `body` with each row of a query while it arrives.
    func forEachRow(of query: DqliteQuery, _ body: (DqliteRow) throws(ScriptFailure) -> Void)
        async throws(ScriptFailure)
    {
        do {
            for try await row in try await self.connection.query(query, options: Self.options) {
                if Task.isCancelled { throw DqliteError(.cancelled) }
                try body(row)
            }
        } catch let error as DqliteError {
            throw ScriptFailure(error, at: nil)
        } catch {
            throw error as? ScriptFailure ?? ScriptFailure("\(error)")
        }
    }

    /// Returns the rows of a query that has only text.
    func texts(_ query: DqliteQuery) async throws(ScriptFailure) -> [[String]] {
        var rows: [[String]] = []
        try await self.forEachRow(of: query) { row in rows.append(row.map { $0.bytes.map(String.init(buffer:)) ?? "" })
        }
        return rows
    }

    /// Returns `true` if the session enforces foreign keys at the moment.
    func hasForeignKeys() async throws(ScriptFailure) -> Bool {
        var isOn: Bool = true
        try await self.forEachRow(of: "PRAGMA foreign_keys") { row in isOn = (try? row[0].decode(Int.self)) != 0 }
        return isOn
    }

    /// Runs many statements, or one with many rows, in the open transaction.
    ///
    /// - Returns: `false` if they have failed and were undone. The caller then runs them one by one, to find the line.
    /// - Throws: An error at `location` if the failure has ended the transaction, or is not about a row.
    func attempt(_ query: DqliteQuery, at location: String) async throws(ScriptFailure) -> Bool {
        let name = "\"dqlite sql\""
        // Parameters need a request of their own.
        let requests =
            query.bindings.isEmpty
            ? [DqliteQuery(unsafeSQL: "SAVEPOINT \(name);\(query.sql);RELEASE \(name)")]
            : [DqliteQuery(unsafeSQL: "SAVEPOINT \(name)"), query, DqliteQuery(unsafeSQL: "RELEASE \(name)")]
        do throws(ScriptFailure) {
            for request in requests { try await self.execute(request, at: location) }
            return true
        } catch {
            let undo = DqliteQuery(unsafeSQL: "ROLLBACK TO \(name);RELEASE \(name)")
            guard let cause = error.cause, cause.code == .sqlite, !cause.isBusy, (try? await self.execute(undo)) != nil
            else { throw error }
            return false
        }
    }

    /// Runs `body` in a transaction of its own, or as a part of the user's. After an error, its changes are undone.
    func atomically<Value>(writes: Bool, _ body: () async throws(ScriptFailure) -> Value) async throws(ScriptFailure)
        -> Value
    {
        let name = "\"dqlite command\""
        let (begin, commit, undo) =
            self.isInTransaction
            ? ("SAVEPOINT \(name)", "RELEASE \(name)", "ROLLBACK TO \(name);RELEASE \(name)")
            : (writes ? "BEGIN IMMEDIATE" : "BEGIN", "COMMIT", "ROLLBACK")
        var isCommitting = false
        do throws(ScriptFailure) {
            try await self.execute(DqliteQuery(unsafeSQL: begin))
            let value = try await body()
            isCommitting = true
            // Ctrl-C must not leave it open whether the changes count.
            try await self.executeDespiteCancellation(commit)
            return value
        } catch var failure {
            failure.isUndone = !isCommitting || failure.cause?.outcome != .unknown
            if failure.isUndone, let cause = failure.cause { failure.message = DatabaseFailure(error: cause).message }
            // SQLite rejects this if the error has already ended the transaction.
            do throws(ScriptFailure) { try await self.executeDespiteCancellation(undo) } catch {
                if error.cause?.code != .sqlite { failure.endsSession = true }
            }
            throw failure
        }
    }

    private func executeDespiteCancellation(_ sql: String) async throws(ScriptFailure) {
        let task = Task { () async -> ScriptFailure? in
            do throws(ScriptFailure) { try await self.execute(DqliteQuery(unsafeSQL: sql)) } catch { return error }
            return nil
        }
        if let failure = await task.value { throw failure }
    }
}
