import DqliteProtocol
import DqliteWire
import Logging
import NIOCore

extension DqliteConnection {
    /// Whether the node runs a batch itself, which also works after the program's own BEGIN.
    package var runsBatches: Bool { self.opened.has(.atomicBatch) }

    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        try await self.logger.logging(batch.loggedStatements, in: self.database, options) {
            options async throws(DqliteError) -> DqliteBatchResults in
            guard self.runsBatches, !batch.needsSplit else {
                let receiver: any DqliteQueryable = try await self.receiver(options, file, line)
                if batch.needsSplit { try (receiver as? DqliteConnection)?.requireNoManualTransaction(file, line) }
                return try await receiver.imitate(batch, options, file, line)
            }
            return try await self.join(nil, options, file, line) { transaction async throws(DqliteError) in
                if let transaction {
                    return try await transaction.execute(batch, options: options, file: file, line: line)
                }
                return try await self.execute(batch, options: options, in: nil, file: file, line: line)
            }
        }
    }

    /// Sends a batch in the protobuf encoding, or asks for the results of one.
    func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, in transaction: DqliteTransaction?, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        let summary = batch.summary
        do throws(DqliteError) {
            try self.checkOpen()
            let rows = try await self.run(.execute, summary, in: transaction, options, file, line) {
                requester async throws(DqliteError) -> [DqliteRow] in
                let origin = RowOrigin(
                    sql: summary.sql, isReadOnly: false, transaction: transaction?.state, file: file, line: line)
                if options.context.write?.resolves == true {
                    return try await requester.rows(QuerySQLRequest(), options: options, origin: origin).collect()
                }
                let request = try batch.request(options, self.configuration)
                guard let reads = batch.reads else {
                    return try await requester.rows(request, options: options, origin: origin).collect()
                }
                let checked = OptimisticBatchRequest(statements: request.statements, reads: reads)
                return try await requester.rows(checked, options: options, origin: origin).collect()
            }
            self.changeManualTransaction { manual in
                for element in batch.elements where manual.mayBeOpen { manual.succeeded(element.query.sql) }
            }
            return try batch.results(in: rows, outcome: transaction == nil ? .committed : .unknown)
        } catch {
            throw batch.located(error.at(file: file, line: line))
        }
    }
}

extension DqliteTransaction {
    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        if self.snapshot != nil { throw DqliteSnapshot.canOnlyRead.at(file: file, line: line) }
        return try await self.connection.logger.logging(batch.loggedStatements, in: self.connection.database, options) {
            options async throws(DqliteError) -> DqliteBatchResults in
            guard self.connection.runsBatches, !batch.needsSplit, self.state.snapshot == nil else {
                return try await self.imitate(batch, options, file, line)
            }
            return try await self.connection.execute(batch, options: options, in: self, file: file, line: line)
        }
    }
}

extension DqliteBatch {
    fileprivate func request(
        _ options: DqliteCallOptions, _ configuration: DqliteConnectionConfiguration
    ) throws(DqliteError) -> AtomicBatchRequest {
        var request = AtomicBatchRequest()
        for (index, element) in self.elements.enumerated() {
            do throws(DqliteError) {
                let (sql, parameters) = try element.query.protocolForm(options, configuration)
                let changes = try element.checkedChanges().map { UInt64($0) }
                request.statements.append(BatchStatement(sql: sql, parameters: parameters, requiredChanges: changes))
            } catch {
                throw error.with(failedStatement: index)
            }
        }
        return request
    }

    /// Decodes the result of an AtomicBatchRequest.
    fileprivate func results(
        in rows: [DqliteRow], outcome: DqliteError.Outcome
    ) throws(DqliteError) -> DqliteBatchResults {
        guard rows.count == self.elements.count else {
            throw DqliteError.protocolViolation("the result of a batch has the wrong number of rows").with(
                outcome: .unknown)
        }
        do {
            let outputs = try zip(self.elements, rows).map { element, row in
                let (changes, rowID, bytes) = try row.decode((Int64, Int64, ByteBuffer?).self)
                var (reader, rows) = (RowReader(encoding: .protobuf), [DqliteRow]())
                if let bytes { try reader.begin(bytes) }
                while let row = try reader.next() { rows.append(row) }
                let result = DqliteExecuteResult(lastInsertRowID: rowID, changes: changes)
                return DqliteBatchOutput(result: result, rows: rows, element: element, outcome: outcome)
            }
            return DqliteBatchResults(outputs: outputs)
        } catch {
            throw DqliteError.protocolViolation("the result of a batch is malformed: \(error)").with(outcome: .unknown)
        }
    }
}

extension DqliteBatch.Element {
    func checkedChanges() throws(DqliteError) -> Int? {
        guard let changes = self.requiredChanges, changes < 0 else { return self.requiredChanges }
        throw DqliteError(.invalidQuery, reason: "a statement cannot change \(changes) rows")
    }
}
