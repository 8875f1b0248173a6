/// The results of a ``DqliteBatch`` whose statements have all succeeded.
public struct DqliteBatchResults: Sendable {
    /// The output of each statement, in order.
    public let outputs: [DqliteBatchOutput]

    /// Returns the result of a statement.
    ///
    /// - Throws: ``DqliteError`` if the rows do not have the expected number or types. That does not undo the batch.
    public subscript<Value>(statement: DqliteBatchStatement<Value>) -> Value {
        get throws {
            let output = self.outputs.indices.contains(statement.index) ? self.outputs[statement.index] : nil
            guard let output, output.element.isSame(as: statement.element) else {
                throw DqliteError(
                    .invalidQuery, outcome: self.outputs.first?.outcome ?? .notCommitted,
                    reason: "the statement belongs to another batch", sql: statement.element.query.sql)
            }
            return try statement.decode(output)
        }
    }
}

/// The rows and the counts of one statement of a ``DqliteBatch``.
public struct DqliteBatchOutput: Sendable {
    /// The number of rows that the statement itself has inserted, updated, or deleted, and the row ID of the last
    /// INSERT so far.
    public let result: DqliteExecuteResult
    /// The rows that the statement has returned.
    public let rows: [DqliteRow]
    let element: DqliteBatch.Element
    /// The outcome of an error in the rows.
    var outcome: DqliteError.Outcome

    /// Decodes each row as a record.
    public func records<Record: DqliteRecord>(as type: Record.Type = Record.self) throws(DqliteError) -> [Record] {
        let order: [Int]? = self.element.query.columnOrder
        return try self.decoded { row throws(DqliteDecodingError) in try row.decode(type, in: order) }
    }

    /// Decodes the only row as a record. Throws an error if there is none, or if there are several.
    public func record<Record: DqliteRecord>(as type: Record.Type = Record.self) throws(DqliteError) -> Record {
        try self.one(self.records(as: type))
    }

    /// Decodes the only row as a record, or returns `nil` if there is none. Throws an error if there are several.
    public func optionalRecord<Record: DqliteRecord>(
        as type: Record.Type = Record.self
    ) throws(DqliteError) -> Record? {
        try self.atMostOne(self.records(as: type))
    }

    /// Decodes the first column of each row.
    public func values<Value: DqliteDecodable>(as type: Value.Type = Value.self) throws(DqliteError) -> [Value] {
        try self.decoded { row throws(DqliteDecodingError) in try row.decode(type) }
    }

    /// Decodes the first column of the only row. Throws an error if there is none, or if there are several.
    public func value<Value: DqliteDecodable>(as type: Value.Type = Value.self) throws(DqliteError) -> Value {
        try self.one(self.values(as: type))
    }

    /// Decodes the first column of the only row, or returns `nil` if there is none. Throws an error if there are
    /// several.
    public func optionalValue<Value: DqliteDecodable>(as type: Value.Type = Value.self) throws(DqliteError) -> Value? {
        try self.atMostOne(self.values(as: type))
    }

    func decoded<Value>(
        _ decode: (DqliteRow) throws(DqliteDecodingError) -> Value
    ) throws(DqliteError) -> [Value] {
        do throws(DqliteDecodingError) {
            return try self.rows.map(decode)
        } catch {
            throw self.error(.decoding, error.description, cause: error)
        }
    }

    func one<Value>(_ values: [Value]) throws(DqliteError) -> Value {
        guard let value = try self.atMostOne(values) else { throw self.error(.noRow, "the statement returned no row") }
        return value
    }

    func atMostOne<Value>(_ values: [Value]) throws(DqliteError) -> Value? {
        if values.count > 1 { throw self.error(.severalRows, "the statement returned more than one row") }
        return values.first
    }

    private func error(_ code: DqliteError.Code, _ message: String, cause: (any Error)? = nil) -> DqliteError {
        DqliteError(
            code, outcome: self.outcome, reason: cause == nil ? message : nil, message: message, underlyingError: cause,
            sql: self.element.query.sql,
            file: self.element.file, line: self.element.line)
    }
}
