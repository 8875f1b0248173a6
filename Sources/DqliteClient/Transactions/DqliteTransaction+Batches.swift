extension DqliteTransaction {
    /// Runs statements in order, with up to 128 in each round trip. If one fails, the later ones may still run.
    @discardableResult
    package func pipeline(
        _ queries: [DqliteQuery], options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [DqliteExecuteResult] {
        if self.snapshot != nil { throw DqliteSnapshot.canOnlyRead.at(file: file, line: line) }
        var results: [DqliteExecuteResult] = []
        // Limit the number of requests in flight, because the node rejects requests above its own limit.
        for start in stride(from: 0, to: queries.count, by: Self.batchSize) {
            let batch = queries[start..<min(start + Self.batchSize, queries.count)]
            results += try await self.connection.executeBatch(
                batch, options: options, in: self.state, file: file, line: line)
        }
        return results
    }

    private static var batchSize: Int { 128 }

    /// Inserts any number of rows, with up to 500 rows in each statement.
    ///
    /// ```swift
    /// try await transaction.insert(into: "book", columns: ["title", "year"], rows: books.map { ($0.title, $0.year) })
    /// ```
    /// - Parameters:
    ///   - table: The name of the table.
    ///   - columns: The names of the columns, one for each value of a row.
    ///   - rows: The rows, as tuples.
    ///   - options: Overrides for each statement.
    ///   - file: The file of the call, which errors name.
    ///   - line: The line of the call, which errors name.
    /// - Throws: ``DqliteError``.
    public func insert<each Value: DqliteEncodable>(
        into table: String, columns: [String], rows: some Collection<(repeat each Value)>,
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try await self.insert(rows, into: table, columns, options, file, line) { bindings, row in
            for value in repeat each row { bindings.append(value) }
        }
    }

    /// Inserts any number of rows with a single column.
    public func insert(
        into table: String, columns: [String], rows: some Collection<some DqliteEncodable>,
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try await self.insert(rows, into: table, columns, options, file, line) { $0.append($1) }
    }

    private func insert<Rows: Collection>(
        _ rows: Rows, into table: String, _ columns: [String], _ options: DqliteCallOptions, _ file: String,
        _ line: Int,
        bind: (inout DqliteBindings, Rows.Element) -> Void
    ) async throws(DqliteError) {
        func quoted(_ name: String) -> String { "\"" + name.replacing("\"", with: "\"\"") + "\"" }
        let head = "INSERT INTO \(quoted(table)) (\(columns.map(quoted).joined(separator: ", "))) "
        let group = "(" + Array(repeating: "?", count: columns.count).joined(separator: ", ") + ")"
        var maximum = 32_766
        do throws(DqliteError) {
            let requester = self.connection.requester(inTransaction: true)
            if rows.count * columns.count > 255, try await !requester.nodeReadsRevisions() { maximum = 255 }
        } catch {
            throw error.at(file: file, line: line, sql: head)
        }
        // SQLite compiles long statements slowly.
        let size = max(1, min(500, maximum / max(1, columns.count)))
        var queries: [DqliteQuery] = []
        var rest = rows[...]
        while !rest.isEmpty {
            var query = DqliteQuery(unsafeSQL: head)
            query.append(rows: rest.prefix(size), group, ifEmpty: "", bind: bind)
            queries.append(query)
            rest = rest.dropFirst(size)
            // Send some statements before building the next ones, so that not all rows are in memory twice.
            guard queries.count == 16 || rest.isEmpty else { continue }
            try await self.pipeline(queries, options: options, file: file, line: line)
            queries.removeAll(keepingCapacity: true)
        }
    }
}
