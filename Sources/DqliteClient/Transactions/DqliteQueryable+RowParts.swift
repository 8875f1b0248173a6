import DqliteProtocol

/// Runs an INSERT whose rows may need several statements, so that it stores all of them or none (rule 70).
extension DqliteQueryable {
    func execute(
        _ parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try await self.insert(parts, options, file, line) { whole async throws(DqliteError) in
            try await self.execute(whole, options: options, file: file, line: line)
        } inTransaction: { (transaction, statements) async throws(DqliteError) in
            try await transaction.execute(parts: statements, options, file, line)
        }
    }

    /// Receives the rows of all parts before it returns, so that a caller that stops reading loses no part.
    func query(
        _ parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.insert(parts, options, file, line) { whole async throws(DqliteError) in
            try await self.query(whole, options: options, file: file, line: line)
        } inTransaction: { (transaction, statements) async throws(DqliteError) in
            var (columns, rows): (DqliteColumns?, [DqliteRow]) = (nil, [])
            let count: Int = try await transaction.forEachRound(of: statements, options) {
                round async throws(DqliteError) in
                for part in round {
                    let result = try await transaction.query(part, options: options, file: file, line: line)
                    columns = result.columns
                    rows += try await result.collect()
                }
            }
            if count > 1 { try await transaction.setChanges(rows.count, options, file, line) }
            guard let columns else { preconditionFailure("an INSERT with a row has a part") }
            return DqliteRowSequence(columns: columns, rows: rows, writtenIn: (self as? DqliteTransaction)?.state)
        }
    }

    /// Tries up to three ways, each of which stores all rows or none: one statement, parts, and parts whose foreign
    /// keys are checked at the end.
    ///
    /// - Parameters:
    ///   - alone: Runs the one statement if this value is no transaction.
    ///   - inTransaction: Runs statements in a transaction or a savepoint that exists only for them.
    func insert<Value>(
        _ parts: RowParts, _ options: DqliteCallOptions, _ file: String, _ line: Int,
        alone: ((DqliteQuery) async throws(DqliteError) -> Value)?,
        inTransaction: (DqliteTransaction, AnySequence<DqliteQuery>) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        let outer = self as? DqliteTransaction
        let isManual: Bool = (self as? DqliteConnection)?.mayHaveManualTransaction == true
        if let whole = parts.whole(upTo: Requester.maximumRequestSize) {
            do throws(DqliteError) {
                if outer == nil, !parts.isUnsplit || isManual, let alone { return try await alone(whole) }
                // After such an error, SQLite can keep the earlier rows of a statement.
                return try await self.allOrNothing(options, file, line) {
                    try await inTransaction($0, AnySequence([whole]))
                }
            } catch {
                guard !parts.isUnsplit, error.isTooLarge, error.outcome == .notCommitted, outer?.state.ending == nil,
                    (self as? DqliteConnection)?.mayHaveManualTransaction != true
                else { throw error }
            }
        }
        try (self as? DqliteConnection)?.requireNoManualTransaction(file, line)
        func run(in transaction: DqliteTransaction) async throws(DqliteError) -> Value {
            let maximum: Int = try await transaction.maximumParameters(options, file, line)
            return try await inTransaction(transaction, AnySequence(parts.statements(maximumParameters: maximum)))
        }
        var hasRunAll = false
        do throws(DqliteError) {
            return try await self.allOrNothing(options, file, line) { transaction in
                hasRunAll = false
                let value: Value = try await run(in: transaction)
                hasRunAll = true
                return value
            }
        } catch {
            // The missing row may be in a later part.
            guard parts.rows.defersKeys, !hasRunAll, error.isForeignKeyViolation, error.outcome == .notCommitted,
                outer?.state.ending == nil
            else { throw error }
            return try await self.allOrNothing(options, file, line) { transaction in
                guard outer == nil else {
                    return try await transaction.deferringKeys(orThrow: error, file, line) {
                        try await run(in: transaction)
                    }
                }
                // COMMIT checks the keys, and ends this setting.
                try await transaction.execute("PRAGMA defer_foreign_keys = ON", options: options.measured.unlogged)
                return try await run(in: transaction)
            }
        }
    }

    /// Runs `body` in a transaction that is repeated if it was certainly not committed, or in a savepoint. No statement
    /// of another task runs within it, so `body` must not wait for one.
    func allOrNothing<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws(DqliteError) -> Value {
        var options: DqliteCallOptions = options
        options.context.excludesOtherTasks = true
        do {
            return try await self.withTransaction(
                .immediate, repeatable: true, options: options, file: file, line: line, body)
        } catch {
            throw error as? DqliteError
                ?? DqliteError(.transactionEnded, outcome: .unknown, underlyingError: error, file: file, line: line)
        }
    }
}

extension DqliteError {
    /// Whether a statement with fewer values could succeed.
    fileprivate var isTooLarge: Bool {
        self.cause == .requestTooLarge
            || [FailureCode.tooBig, FailureCode.outOfMemory].contains(self.server?.extendedResultCode)
    }
}
