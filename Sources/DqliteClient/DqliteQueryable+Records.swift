extension DqliteQueryable {
    /// Runs a statement and streams its rows as records.
    ///
    /// - Parameters:
    ///   - query: The statement.
    ///   - type: The type of the records.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Returns: A sequence of records. The function returns as soon as the first rows arrive.
    /// - Throws: ``DqliteError``.
    public func records<Record: DqliteRecord>(
        _ query: DqliteQuery, as type: Record.Type = Record.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteDecodedRowSequence<Record> {
        let rows: DqliteRowSequence = try await self.query(query, options: options, file: file, line: line)
        return DqliteDecodedRowSequence(rows: rows) { [order = query.columnOrder] row throws(DqliteDecodingError) in
            try row.decode(type, in: order, file: file, line: line)
        }
    }

    /// Runs a statement that returns exactly one row, and returns it as a record.
    ///
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/noRow`` or
    ///   ``DqliteError/Code-swift.struct/severalRows`` if the number of rows is wrong.
    public func record<Record: DqliteRecord>(
        _ query: DqliteQuery, as type: Record.Type = Record.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> Record {
        try await self.query(query, options: options, file: file, line: line).one(of: query, file: file, line: line) {
            row throws(DqliteDecodingError) in try row.decode(type, in: query.columnOrder, file: file, line: line)
        }
    }

    /// Runs a statement that returns at most one row, and returns it as a record, or returns `nil` if there is no row.
    ///
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/severalRows`` if there are several
    ///   rows.
    public func optionalRecord<Record: DqliteRecord>(
        _ query: DqliteQuery, as type: Record.Type = Record.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> Record? {
        try await self.query(query, options: options, file: file, line: line)
            .atMostOne(of: query, file: file, line: line) {
                row throws(DqliteDecodingError) in try row.decode(type, in: query.columnOrder, file: file, line: line)
            }
    }

    /// Runs a statement and streams the values of its first column.
    ///
    /// ```swift
    /// for try await title in try await client.values("SELECT title FROM book", as: String.self) { print(title) }
    /// ```
    /// - Returns: A sequence of values. The function returns as soon as the first rows arrive.
    /// - Throws: ``DqliteError``.
    public func values<Value: DqliteDecodable>(
        _ query: DqliteQuery, as type: Value.Type = Value.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteDecodedRowSequence<Value> {
        try await self.query(query, options: options, file: file, line: line).decode(type, file: file, line: line)
    }

    /// Runs a statement that returns exactly one row, and returns the value of its first column.
    ///
    /// ```swift
    /// let count = try await client.value("SELECT count(*) FROM book", as: Int.self)
    /// ```
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/noRow`` or
    ///   ``DqliteError/Code-swift.struct/severalRows`` if the number of rows is wrong.
    public func value<Value: DqliteDecodable>(
        _ query: DqliteQuery, as type: Value.Type = Value.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> Value {
        try await self.query(query, options: options, file: file, line: line).one(of: query, file: file, line: line) {
            row throws(DqliteDecodingError) in try row.decode(type, file: file, line: line)
        }
    }

    /// Runs a statement that returns at most one row, and returns the value of its first column, or `nil` if there is
    /// no row.
    ///
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/severalRows`` if there are several
    ///   rows.
    public func optionalValue<Value: DqliteDecodable>(
        _ query: DqliteQuery, as type: Value.Type = Value.self, options: DqliteCallOptions = .defaults,
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> Value? {
        try await self.query(query, options: options, file: file, line: line)
            .atMostOne(of: query, file: file, line: line) {
                row throws(DqliteDecodingError) in try row.decode(type, file: file, line: line)
            }
    }
}

extension DqliteRow {
    /// Returns the row as a record, with the ``DqliteQuery/columnOrder`` of its query.
    func decode<Record: DqliteRecord>(
        _: Record.Type, in order: [Int]?, file: String = #fileID, line: Int = #line
    ) throws(DqliteDecodingError) -> Record {
        var decoder = DqliteRowDecoder(self, file: file, line: line)
        try decoder.arrangeColumns(for: Record.self, in: order)
        return try Record(from: &decoder)
    }
}

extension DqliteRowSequence {
    /// Decodes the only row. Throws an error if there is none, or if there are several.
    fileprivate func one<Element>(
        of query: DqliteQuery, file: String, line: Int, _ decode: (DqliteRow) throws(DqliteDecodingError) -> Element
    ) async throws(DqliteError) -> Element {
        var iterator = self.makeAsyncIterator()
        guard let element = try await iterator.atMostOne(of: query, file: file, line: line, decode) else {
            throw iterator.within(
                DqliteError(
                    .noRow, outcome: iterator.outcome, reason: "the statement returned no row", sql: query.sql,
                    file: file, line: line))
        }
        return element
    }

    /// Decodes the only row, or returns `nil` if there is none. Throws an error if there are several.
    fileprivate func atMostOne<Element>(
        of query: DqliteQuery, file: String, line: Int, _ decode: (DqliteRow) throws(DqliteDecodingError) -> Element
    ) async throws(DqliteError) -> Element? {
        var iterator = self.makeAsyncIterator()
        return try await iterator.atMostOne(of: query, file: file, line: line, decode)
    }
}

extension DqliteRowSequence.AsyncIterator {
    fileprivate mutating func atMostOne<Element>(
        of query: DqliteQuery, file: String, line: Int, _ decode: (DqliteRow) throws(DqliteDecodingError) -> Element
    ) async throws(DqliteError) -> Element? {
        var element: Element?
        while true {
            let step: DqliteRowSequence.Step
            if let row = try self.nextHere() { step = .row(row) } else { step = try await self.nextToCollect() }
            switch step {
            case .row(let row):
                guard case .none = element else {
                    throw self.within(
                        DqliteError(
                            .severalRows, outcome: self.outcome, reason: "the statement returned more than one row",
                            sql: query.sql, file: file, line: line))
                }
                element = .some(try self.decoded(row, decode))
            case .restart: element = .none
            case .end: return element
            }
        }
    }
}
