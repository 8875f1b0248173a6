import DqliteSQL

extension DqliteQueryable {
    /// Runs the statements of a batch in one transaction, or in a savepoint if this value is a transaction.
    ///
    /// A client runs the batch again if it was certainly not committed, and asks for its results if they are lost. With
    /// the dqlite encoding, each statement needs round trips of its own.
    ///
    /// - Parameters:
    ///   - batch: The statements.
    ///   - options: Overrides for this call.
    ///   - fileID: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``. If one statement is the cause, ``DqliteError/failedStatement`` names it, and no
    ///   statement of the batch has an effect.
    @discardableResult
    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions = .defaults, fileID: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteBatchResults {
        try await self.execute(batch, options: options, file: fileID, line: line)
    }

    /// Runs the statements of a batch one after another in a transaction.
    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        try await self.imitate(batch, options, file, line)
    }

    /// Runs a batch without the help of the node.
    func imitate(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        let outcome = self is DqliteTransaction ? DqliteError.Outcome.unknown : .committed
        return try await self.allOrNothing(options, file, line) { transaction in
            var outputs: [DqliteBatchOutput] = []
            for element in batch.elements {
                do throws(DqliteError) {
                    outputs.append(try await transaction.run(element, at: outputs.count, options, outcome))
                } catch {
                    throw batch.located(error.with(failedStatement: outputs.count))
                }
            }
            return DqliteBatchResults(outputs: outputs)
        }
    }
}

extension DqliteTransaction {
    private static let controlWords: Set<String> = ["begin", "commit", "end", "rollback", "savepoint", "release"]
    private static let changingWords: Set<String> = [
        "insert", "replace", "update", "delete", "create", "drop", "alter",
    ]

    fileprivate func run(
        _ element: DqliteBatch.Element, at index: Int, _ options: DqliteCallOptions, _ outcome: DqliteError.Outcome
    ) async throws(DqliteError) -> DqliteBatchOutput {
        let (query, required) = (element.query, try element.checkedChanges())
        let word = SQLText.words(of: query.sql).first ?? ""
        guard !Self.controlWords.contains(word), !SQLText.hasSeveralStatements(query.sql) else {
            throw DqliteError(
                .invalidQuery, reason: "each element of a batch is one statement, and does not control transactions")
        }
        var (rows, result) = ([DqliteRow](), DqliteExecuteResult(lastInsertRowID: 0, changes: 0))
        func run(_ statements: AnySequence<DqliteQuery>, in transaction: DqliteTransaction) async throws(DqliteError) {
            // An earlier attempt may have been undone.
            (rows, result.changes) = ([], 0)
            try await transaction.forEachRound(of: statements, options) { round async throws(DqliteError) in
                for part in round {
                    try await transaction.run(part, beginningWith: word, options, addingTo: &rows, &result)
                }
            }
        }
        if let parts = RowParts(query) {
            try await self.insert(parts, options, element.file, element.line, alone: nil) {
                (transaction, statements) async throws(DqliteError) in try await run(statements, in: transaction)
            }
        } else {
            try await run(AnySequence([query]), in: self)
        }
        if let required, Int64(required) != result.changes {
            throw DqliteError(
                .unexpectedChanges,
                reason: "statement \(index + 1) of the batch has changed \(result.changes) rows instead of \(required)"
            )
        }
        return DqliteBatchOutput(result: result, rows: rows, element: element, outcome: outcome)
    }

    private func run(
        _ query: DqliteQuery, beginningWith word: String, _ options: DqliteCallOptions,
        addingTo rows: inout [DqliteRow], _ result: inout DqliteExecuteResult
    ) async throws(DqliteError) {
        // A held snapshot changes nothing, and has no counts.
        guard self.state.snapshot == nil else {
            rows += try await self.query(query, options: options).collect()
            return
        }
        let before = try await self.value("SELECT total_changes()", as: Int64.self, options: options)
        // C dqlite cannot run every write as a query.
        if Self.changingWords.contains(word), !SQLText.contains("RETURNING", in: query.sql) {
            try await self.execute(query, options: options)
        } else {
            rows += try await self.query(query, options: options).collect()
        }
        let counts = try await self.query(
            "SELECT changes() * (total_changes() > \(before)), last_insert_rowid()", options: options
        ).decode((Int64, Int64).self).collect()
        result.changes += counts.first?.0 ?? 0
        result.lastInsertRowID = counts.first?.1 ?? 0
    }
}
