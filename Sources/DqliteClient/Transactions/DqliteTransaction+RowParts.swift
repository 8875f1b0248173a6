import DqliteProtocol
import NIOCore

/// The steps of an INSERT that has several statements.
extension DqliteTransaction {
    /// The number of statements that are built and sent together, and the size after which no further one joins them.
    private static let round = (count: 16, size: 4 << 20)

    /// Returns the number of parameters that the node accepts in a statement.
    func maximumParameters(_ options: DqliteCallOptions, _ file: String, _ line: Int) async throws(DqliteError) -> Int {
        var maximum: Int = RowParts.maximumParameters
        guard self.connection.link.encoding == .dqlite else { return maximum }
        let probe = DqliteQuery(unsafeSQL: "INSERT", isReadOnly: true)
        _ = try await self.connection.run(nil, probe, in: self, options, file, line) {
            requester async throws(DqliteError) in
            if try await !requester.nodeReadsRevisions() { maximum = 255 }
            return EmptyResponse()
        }
        return maximum
    }

    /// Passes a few statements at a time to `body`, so that not all rows are in memory twice. Returns their number.
    ///
    /// COMMIT has to replicate the rows of all rounds, so each of them adds its timeout to that of COMMIT.
    @discardableResult
    func forEachRound(
        of statements: some Sequence<DqliteQuery>, _ options: DqliteCallOptions,
        _ body: ([DqliteQuery]) async throws(DqliteError) -> Void
    ) async throws(DqliteError) -> Int {
        var (iterator, count) = (statements.makeIterator(), 0)
        while true {
            var (round, size): ([DqliteQuery], Int) = ([], 0)
            while round.count < Self.round.count, size < Self.round.size, let statement = iterator.next() {
                round.append(statement)
                size += statement.size
            }
            if round.isEmpty { return count }
            try await body(round)
            count += round.count
            if count > 1, let timeout = options.timeout ?? self.statementTimeout { self.state.delayCommit(by: timeout) }
        }
    }

    /// Runs the statements of an INSERT, and returns the sum of their changes, with the last row ID.
    @discardableResult
    func execute(
        parts: some Sequence<DqliteQuery>, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        var total = DqliteExecuteResult(lastInsertRowID: 0, changes: 0)
        let count: Int = try await self.forEachRound(of: parts, options) { round async throws(DqliteError) in
            for result in try await self.pipeline(round, options: options, file: file, line: line) {
                total.lastInsertRowID = result.lastInsertRowID
                total.changes += result.changes
            }
        }
        if count > 1 { try await self.setChanges(Int(total.changes), options, file, line) }
        return total
    }

    /// Makes the SQL function `changes` count all parts of an INSERT. The dqlite encoding has no request for that.
    func setChanges(
        _ changes: Int, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) {
        guard self.connection.link.encoding == .protobuf else { return }
        let counts = DqliteQuery(unsafeSQL: "VALUES (last_insert_rowid()), (total_changes())", isReadOnly: true)
        let values: [Int64] = try await self.values(
            counts, as: Int64.self, options: options.unlogged, file: file, line: line
        )
        .collect()
        let state = SessionState(lastInsertRowID: values[0], changes: Int64(changes), totalChanges: values[1])
        _ = try await self.connection.run(nil, counts, in: self, options, file, line) {
            requester async throws(DqliteError) in
            try await requester.call(ResumeSessionRequest(state: state), options: options)
        }
    }

    // MARK: Foreign keys

    /// Runs `body` with deferred foreign keys, and checks them at its end. Call this in a savepoint that excludes other
    /// tasks, in a transaction whose keys are on and not deferred.
    ///
    /// SQLite forgets violations when `defer_foreign_keys` ends, also those of other statements, so the transaction
    /// must have none before `body` and after it. A node tells by refusing to turn the keys off (rule 92).
    ///
    /// - Parameter violation: The error to throw if a key is violated, or if the node cannot tell.
    func deferringKeys<Value>(
        orThrow violation: DqliteError, _ file: String, _ line: Int, _ body: () async throws -> Value
    ) async throws -> Value {
        func requireNoViolation() async throws(DqliteError) {
            do throws(DqliteError) { try await self.set("foreign_keys = OFF", file, line) } catch {
                throw error.isForeignKeyViolation ? violation : error
            }
            // Other nodes ignore the PRAGMA in a transaction.
            let query = DqliteQuery(unsafeSQL: "PRAGMA foreign_keys", isReadOnly: true)
            if try await self.value(query, as: Bool.self, options: .defaults.measured.unlogged) { throw violation }
            try await self.set("foreign_keys = ON", file, line)
        }
        var isDeferred = false
        let result: Result<Value, any Error> = await Result.of {
            try await requireNoViolation()
            isDeferred = true
            try await self.set("defer_foreign_keys = ON", file, line)
            let value: Value = try await body()
            try await requireNoViolation()
            return value
        }
        do throws(DqliteError) {
            try await self.set("foreign_keys = ON", as: .cleanup, file, line)
            if isDeferred { try await self.set("defer_foreign_keys = OFF", as: .cleanup, file, line) }
        } catch {
            // The transaction must not continue without its keys.
            self.state.end(error)
            _ = try result.get()
            throw error
        }
        return try result.get()
    }

    private func set(_ setting: String, as role: Role = [], _ file: String, _ line: Int) async throws(DqliteError) {
        let query = DqliteQuery(unsafeSQL: "PRAGMA \(setting)", isReadOnly: true)
        _ = try await self.connection.run(nil, query, in: self, as: role, .defaults, file, line) {
            requester async throws(DqliteError) in
            // After the end of the transaction, the setting would belong to the session.
            try self.state.check()
            return try await self.connection.send(query, with: requester, ignoringCancellation: true)
        }
    }
}
