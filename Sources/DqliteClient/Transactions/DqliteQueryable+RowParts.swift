import DqliteProtocol
import Synchronization

/// Runs an INSERT whose rows need several statements, so that it stores all of them or none (rule 70).
extension DqliteQueryable {
    func execute(
        _ parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try await self.allOrNothing(options, file, line) { transaction in
            let statements = try await transaction.statements(of: parts, options, file, line)
            return try await transaction.execute(parts: statements, options, file, line)
        }
    }

    /// Receives the rows of all parts before it returns, so that a caller that stops reading loses no part.
    func query(
        _ parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        let (columns, rows): (DqliteColumns, [DqliteRow]) = try await self.allOrNothing(options, file, line) {
            transaction in
            var (columns, rows): (DqliteColumns?, [DqliteRow]) = (nil, [])
            for part in try await transaction.statements(of: parts, options, file, line) {
                let result: DqliteRowSequence = try await transaction.query(
                    part, options: options, file: file, line: line)
                columns = result.columns
                rows += try await result.collect()
            }
            try await transaction.setChanges(rows.count, options, file, line)
            guard let columns else { preconditionFailure("an INSERT with a row has a part") }
            return (columns, rows)
        }
        return DqliteRowSequence(columns: columns, rows: rows, writtenIn: (self as? DqliteTransaction)?.state)
    }

    /// Runs `body` in a transaction that is repeated if it was certainly not committed, or in a savepoint.
    func allOrNothing<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws(DqliteError) -> Value {
        do {
            return try await self.withTransaction(
                .immediate, repeatable: true, options: options, file: file, line: line, body)
        } catch {
            throw error as? DqliteError
                ?? DqliteError(.transactionEnded, outcome: .unknown, underlyingError: error, file: file, line: line)
        }
    }
}

extension DqliteConnection {
    /// Returns the open transaction, or else this connection. Throws if the program has begun a transaction with its
    /// own SQL, in which the client cannot begin another one.
    func receiverOfParts(
        in transaction: DqliteTransaction?, _ file: String, _ line: Int
    ) throws(DqliteError) -> any DqliteQueryable {
        if let transaction { return transaction }
        guard self.manualTransaction.withLock({ $0.mayBeOpen }) else { return self }
        throw DqliteError(
            .transactionInProgress,
            reason: "the rows need several statements, which the client cannot undo together after your own BEGIN; "
                + "use write or withTransaction instead", file: file, line: line)
    }
}

extension DqliteTransaction {
    func statements(
        of parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> some Sequence<DqliteQuery> {
        parts.statements(maximumParameters: try await self.maximumParameters(options, file, line))
    }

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

    /// Runs the statements of an INSERT, and returns the sum of their changes, with the last row ID.
    @discardableResult
    func execute(
        parts: some Sequence<DqliteQuery>, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        var total = DqliteExecuteResult(lastInsertRowID: 0, changes: 0)
        var iterator = parts.makeIterator()
        var count: Int = 0
        while true {
            // Send some statements before building the next ones, so that not all rows are in memory twice.
            var queries: [DqliteQuery] = []
            while queries.count < 16, let query = iterator.next() { queries.append(query) }
            if queries.isEmpty { break }
            count += queries.count
            for result in try await self.pipeline(queries, options: options, file: file, line: line) {
                total.lastInsertRowID = result.lastInsertRowID
                total.changes += result.changes
            }
        }
        if count > 1 { try await self.setChanges(Int(total.changes), options, file, line) }
        return total
    }

    /// Makes the SQL function `changes` count all parts of an INSERT. The dqlite encoding has no request for that.
    fileprivate func setChanges(
        _ changes: Int, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) {
        guard self.connection.link.encoding == .protobuf else { return }
        let counts = DqliteQuery(unsafeSQL: "VALUES (last_insert_rowid()), (total_changes())", isReadOnly: true)
        let values: [Int64] = try await self.values(counts, as: Int64.self, options: options, file: file, line: line)
            .collect()
        let state = SessionState(lastInsertRowID: values[0], changes: Int64(changes), totalChanges: values[1])
        _ = try await self.connection.run(nil, counts, in: self, options, file, line) {
            requester async throws(DqliteError) in
            try await requester.call(ResumeSessionRequest(state: state), options: options)
        }
    }
}
