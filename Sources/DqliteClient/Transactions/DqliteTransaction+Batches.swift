import DqliteProtocol
import Logging

extension DqliteTransaction {
    /// Runs statements in order, with up to 128 in each round trip. If one fails, the later ones may still run.
    @discardableResult
    package func pipeline(
        _ queries: [DqliteQuery], options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [DqliteExecuteResult] {
        if self.snapshot != nil { throw DqliteSnapshot.canOnlyRead.at(file: file, line: line) }
        var results: [DqliteExecuteResult] = []
        // The node rejects requests above its limit. With the dqlite encoding, only one may be in flight.
        let size: Int = self.connection.link.encoding == .protobuf ? 128 : 1
        do throws(DqliteError) {
            for start in stride(from: 0, to: queries.count, by: size) {
                let round: ArraySlice<DqliteQuery> = queries[start...].prefix(size)
                try await self.connection.logger.logging(
                    round.map { LoggedStatement(sql: $0.sql, file: file, line: line) }, in: self.connection.database,
                    options
                ) { options async throws(DqliteError) in try await self.send(round, &results, options, file, line) }
            }
        } catch {
            // The transaction keeps the statements that have succeeded.
            throw (results.isEmpty ? error : error.with(outcome: .unknown)).at(file: file, line: line)
        }
        return results
    }

    /// Sends all statements before it waits for the first response, and appends the results of those that succeed.
    private func send(
        _ queries: ArraySlice<DqliteQuery>, _ results: inout [DqliteExecuteResult], _ options: DqliteCallOptions,
        _ file: String, _ line: Int
    ) async throws(DqliteError) {
        let first: DqliteQuery = queries[queries.startIndex]
        guard queries.count > 1 else {
            return results.append(try await self.execute(first, options: options, file: file, line: line))
        }
        let summary = DqliteQuery(unsafeSQL: first.sql, isReadOnly: false)
        _ = try await self.connection.run(.execute, summary, in: self, options, file, line) {
            requester async throws(DqliteError) in
            var pending: [Requester.Pending<ExecSQLRequest>] = []
            var failure: DqliteError?
            do throws(DqliteError) {
                for query in queries {
                    let message: ExecSQLRequest = try self.connection.request(for: query, options)
                    pending.append(try requester.send(message, options: options, sql: query.sql))
                    self.state.begin(query)
                }
            } catch {
                failure = error
            }
            for (query, response) in zip(queries, pending) {
                do throws(DqliteError) {
                    let result: ResultResponse = try await response.value(ignoringCancellation: false)
                    results.append(DqliteExecuteResult(result))
                    self.state.ended(query, result.end)
                } catch {
                    self.state.ended(query, error.end)
                    let own: DqliteError = self.state.failed(error, query).at(file: file, line: line, sql: query.sql)
                    failure = own.outcome == .notCommitted ? failure ?? own : (failure ?? own).with(outcome: .unknown)
                }
            }
            if let failure { throw failure }
            return EmptyResponse()
        }
    }

    /// Inserts any number of rows, all or none, with up to 500 rows in each statement.
    ///
    /// ```swift
    /// try await transaction.insert(into: "book", columns: ["title", "year"], rows: books.map { ($0.title, $0.year) })
    /// ```
    /// - Parameters:
    ///   - table: The name of the table.
    ///   - columns: The names of the columns, one for each value of a row.
    ///   - rows: The rows, as tuples.
    ///   - options: Overrides for each statement.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``.
    public func insert<each Value: DqliteEncodable>(
        into table: String, columns: [String], rows: some Collection<(repeat each Value)>,
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try await self.insert(rows, into: table, columns, options, file, line) { bindings, row in
            for value in repeat each row { bindings.appendUnlessDecimal(value) }
        }
    }

    /// Inserts any number of rows with a single column.
    public func insert(
        into table: String, columns: [String], rows: some Collection<some DqliteEncodable>,
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try await self.insert(rows, into: table, columns, options, file, line) { $0.appendUnlessDecimal($1) }
    }

    private func insert<Rows: Collection>(
        _ rows: Rows, into table: String, _ columns: [String], _ options: DqliteCallOptions, _ file: String,
        _ line: Int,
        bind: @escaping (inout DqliteBindings, Rows.Element) -> Void
    ) async throws(DqliteError) {
        func quoted(_ name: String) -> String { "\"" + name.replacing("\"", with: "\"\"") + "\"" }
        let head = "INSERT INTO \(quoted(table)) (\(columns.map(quoted).joined(separator: ", "))) "
        let group = "(" + Array(repeating: "?", count: columns.count).joined(separator: ", ") + ")"
        var maximum: Int = RowParts.maximumParameters
        if rows.count * columns.count > 255 { maximum = try await self.maximumParameters(options, file, line) }
        let size: Int = RowParts.rowsPerStatement(parameters: maximum, valuesPerRow: columns.count)
        func insert(in transaction: DqliteTransaction) async throws(DqliteError) {
            let parts = sequence(state: rows[...]) { (rest: inout Rows.SubSequence) -> DqliteQuery? in
                guard !rest.isEmpty else { return nil }
                var query = DqliteQuery(unsafeSQL: head)
                query.append(rows: rest.prefix(size), group, ifEmpty: "", bind: bind)
                rest = rest.dropFirst(size)
                return query
            }
            try await transaction.execute(parts: parts, options, file, line)
        }
        guard rows.count > size, self.snapshot == nil else { return try await insert(in: self) }
        try await self.allOrNothing(options, file, line) { try await insert(in: $0) }
    }
}
