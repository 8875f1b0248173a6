import DqliteClient

/// Prints each new result of a query, for `dqlite sql --watch`.
struct QueryWatch {
    private static let notAQuery = ScriptFailure("--watch needs a query that only reads, such as SELECT")

    private let sql: String
    private let formatter: CellFormatter

    /// - Throws: An error unless the input is a single query.
    init(_ input: [UInt8], formatter: CellFormatter) throws(ScriptFailure) {
        var splitter = StatementSplitter()
        splitter.append(input)
        var statements: [ScriptStatement] = []
        while let statement = try splitter.next() { statements.append(statement) }
        if let statement = try splitter.finish() { statements.append(statement) }
        guard statements.count == 1 else {
            throw ScriptFailure("--watch needs one query, but the SQL has \(statements.count) statements")
        }
        guard ["SELECT", "WITH", "VALUES", "PRAGMA"].contains(statements[0].keyword) else { throw Self.notAQuery }
        self.sql = statements[0].text
        self.formatter = formatter
    }

    /// Prints results until the reader closes the output.
    func run(with client: DqliteClient) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await self.printResults(of: client) }
            // A write would also notice a closed pipe, but the next result may never come.
            group.addTask {
                while !StandardStreams.isOutputClosed { try await Task.sleep(for: .milliseconds(200)) }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    private func printResults(of client: DqliteClient) async throws {
        // An array of rows would lack the names of the columns if it is empty.
        var results = client.observe { snapshot in
            let rows = try await snapshot.query(DqliteQuery(script: self.sql))
            return (rows.columns.names, try await rows.collect())
        }
        results.hasFixedQueries = true
        var hasReported: Bool = false
        do {
            for try await (columns, rows) in results {
                guard !columns.isEmpty else { throw Self.notAQuery }
                var printer = ResultPrinter(columns: columns, formatter: self.formatter, breaksJSON: false)
                for row in rows { try printer.print(row) }
                try printer.finish(isComplete: true)
                if self.formatter.format != .json { try show("\n") }
                if !hasReported { hasReported = printer.changes.report() }
            }
        } catch let error as DqliteError where error.server?.resultCodeName == "SQLITE_READONLY" {
            throw Self.notAQuery
        } catch let error as DqliteError where error.code == .deadlineExceeded {
            // The node's message says only that the client has canceled the query.
            throw ScriptFailure("the query did not finish in time; --watch allows 5 seconds for each result")
        }
    }
}
