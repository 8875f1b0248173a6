import DqliteProtocol
import DqliteSQL
import Synchronization

/// A prepared statement, which can run repeatedly with different parameters.
///
/// It belongs to its connection, and the node frees it when the connection closes. Call ``close(file:line:)`` to
/// free it earlier.
public final class DqlitePreparedStatement: Sendable {
    /// The connection on which the statement was prepared.
    public let connection: DqliteConnection
    /// The SQL of the statement.
    public let sql: String
    /// The number of parameters.
    public let parameterCount: Int
    /// The transaction in which the statement was prepared. If this is `nil`, the statement runs in the connection's
    /// open transaction, if any.
    private let transaction: DqliteTransaction?
    /// The number of the statement in its session. The node reuses the numbers of closed statements.
    let statementID: UInt32
    private let loneParameters: LoneParameters
    private let isClosed = Atomic(false)

    init(
        connection: DqliteConnection, sql: String, transaction: DqliteTransaction?, response: StatementResponse
    ) {
        self.connection = connection
        self.transaction = transaction
        self.sql = sql
        self.parameterCount = Int(clamping: response.parameterCount)
        self.statementID = response.statementID
        self.loneParameters = LoneParameters(in: sql)
    }

    /// Runs the statement and streams its rows.
    ///
    /// - Parameters:
    ///   - values: The parameters, in order.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``.
    public func query<each Parameter: DqliteEncodable>(
        _ values: repeat each Parameter, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteRowSequence {
        var bindings = DqliteBindings()
        repeat bindings.appendUnlessDecimal(each values)
        return try await self.query(bindings: bindings, options: options, file: file, line: line)
    }

    /// Runs the statement and streams its rows.
    public func query(
        bindings: DqliteBindings, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteRowSequence {
        do throws(DqliteError) {
            let parameters = try self.check(bindings)
            let message = QueryRequest(
                databaseID: self.connection.databaseID, statementID: self.statementID, parameters: parameters)
            return try await self.connection.join(self.transaction, options, file, line) {
                transaction async throws(DqliteError) in
                if let query = try self.unprepared(bindings, options) {
                    return try await self.connection.query(
                        query, options: options, in: transaction, file: file, line: line)
                }
                return try await self.connection.run(
                    .query, DqliteQuery(unsafeSQL: self.sql), in: transaction, options, file, line
                ) {
                    requester async throws(DqliteError) in
                    try await requester.rows(
                        message, options: options,
                        origin: RowOrigin(sql: self.sql, transaction: transaction?.state, file: file, line: line))
                }
            }
        } catch {
            throw error.at(file: file, line: line, sql: self.sql)
        }
    }

    /// Runs the statement without returning rows.
    ///
    /// - Parameters:
    ///   - values: The parameters, in order.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``.
    @discardableResult
    public func execute<each Parameter: DqliteEncodable>(
        _ values: repeat each Parameter, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteExecuteResult {
        var bindings = DqliteBindings()
        repeat bindings.appendUnlessDecimal(each values)
        return try await self.execute(bindings: bindings, options: options, file: file, line: line)
    }

    /// Runs the statement without returning rows.
    @discardableResult
    public func execute(
        bindings: DqliteBindings, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteExecuteResult {
        do throws(DqliteError) {
            let parameters = try self.check(bindings)
            let message = ExecRequest(
                databaseID: self.connection.databaseID, statementID: self.statementID, parameters: parameters)
            return try await self.connection.join(self.transaction, options, file, line) {
                transaction async throws(DqliteError) in
                if let query = try self.unprepared(bindings, options) {
                    return try await self.connection.execute(
                        query, options: options, in: transaction, file: file, line: line)
                }
                let response = try await self.connection.run(
                    .execute, DqliteQuery(unsafeSQL: self.sql), in: transaction, options, file, line
                ) {
                    requester async throws(DqliteError) in
                    try await requester.call(message, options: options)
                }
                return DqliteExecuteResult(response)
            }
        } catch {
            throw error.at(file: file, line: line, sql: self.sql)
        }
    }

    /// Frees the statement on the node, even if the task is canceled. Closing the statement again does nothing.
    ///
    /// - Throws: ``DqliteError`` if the connection is open but the node does not confirm this. Even after an error, you
    ///   cannot use the statement again.
    public func close(file: String = #fileID, line: Int = #line) async throws(DqliteError) {
        guard !self.isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
        do throws(DqliteError) {
            try self.connection.checkOpen()
            let query = DqliteQuery(unsafeSQL: self.sql, isReadOnly: true)
            // This changes no rows, and must not fail in a canceled task, so it does not wait at the gate.
            let transaction: DqliteTransaction? = self.transaction ?? self.connection.transaction
            _ = try await self.connection.run(nil, query, in: transaction, as: .cleanup, .defaults, file, line) {
                requester async throws(DqliteError) in
                try await requester.forSession.call(
                    FinalizeRequest(databaseID: self.connection.databaseID, statementID: self.statementID),
                    ignoringCancellation: true)
            }
        } catch {
            if error.code == .connectionClosed { return }
            throw error.at(file: file, line: line, sql: self.sql)
        }
    }

    /// Returns the query to run instead of this statement if its comparisons would be wrong for these values.
    private func unprepared(_ bindings: DqliteBindings, _ options: DqliteCallOptions) throws(DqliteError)
        -> DqliteQuery?
    {
        let query = DqliteQuery(unsafeSQL: self.sql, bindings: bindings)
        // A held snapshot runs only requests that contain their SQL.
        if self.connection.transactionSlot.current?.snapshot != nil { return query }
        return try query.withRightComparisons(options, self.connection.configuration) == nil ? nil : query
    }

    private func check(_ bindings: DqliteBindings) throws(DqliteError) -> [Value] {
        if self.isClosed.load(ordering: .acquiring) {
            throw DqliteError(.connectionClosed, reason: "the statement was closed")
        }
        try self.connection.checkOpen()
        // dqlite treats missing values as NULL and ignores extra ones. Both would hide a mistake.
        guard bindings.count == self.parameterCount else {
            throw DqliteError(
                .invalidQuery,
                reason: "the statement has \(self.parameterCount) parameters, but \(bindings.count) values were given")
        }
        if let error = self.loneParameters.error(for: bindings) { throw error }
        return try bindings.protocolValues()
    }
}

extension DqliteConnection {
    /// Prepares a statement. The statement uses memory on the node until you close the statement or the connection. To
    /// close it automatically, use ``withPreparedStatement(_:options:file:line:_:)``.
    ///
    /// - Parameters:
    ///   - sql: One statement, with `?` for each parameter.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``.
    public func prepare(
        _ sql: String, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqlitePreparedStatement {
        try await self.prepare(sql, options: options, in: nil, file: file, line: line)
    }

    fileprivate func prepare(
        _ sql: String, options: DqliteCallOptions, in transaction: DqliteTransaction?, file: String, line: Int
    ) async throws(DqliteError) -> DqlitePreparedStatement {
        let query = DqliteQuery(unsafeSQL: sql, isReadOnly: true)
        let response = try await self.join(transaction, options, file, line) { current async throws(DqliteError) in
            try await self.run(nil, query, in: current, options, file, line) {
                requester async throws(DqliteError) -> StatementResponse in
                try self.checkOpen()
                let requester = requester.forSession
                let databaseID = self.databaseID
                return try await requester.call(
                    PrepareRequest(databaseID: UInt64(databaseID), sql: sql),
                    // With later revisions, the node accepts several statements, but prepares only the first one.
                    revision: 0, options: options,
                    // If the task no longer waits, nothing else would close the statement.
                    onLate: { statement in
                        requester.post(FinalizeRequest(databaseID: databaseID, statementID: statement.statementID))
                    })
            }
        }
        return DqlitePreparedStatement(connection: self, sql: sql, transaction: transaction, response: response)
    }

    /// Prepares a statement, calls `body` with it, and closes it.
    @discardableResult
    public func withPreparedStatement<Value>(
        _ sql: String, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line,
        _ body: (DqlitePreparedStatement) async throws -> Value
    ) async throws -> Value {
        try await self.withPreparedStatement(sql, options: options, in: nil, file: file, line: line, body)
    }

    fileprivate func withPreparedStatement<Value>(
        _ sql: String, options: DqliteCallOptions, in transaction: DqliteTransaction?, file: String, line: Int,
        _ body: (DqlitePreparedStatement) async throws -> Value
    ) async throws -> Value {
        let statement = try await self.prepare(sql, options: options, in: transaction, file: file, line: line)
        let result: Result<Value, any Error> = await Result.of { try await body(statement) }
        // An error would say that the writes of `body` are not committed. The statement ends with its session anyway.
        try? await statement.close(file: file, line: line)
        return try result.get()
    }
}

extension DqliteTransaction {
    /// Prepares a statement, calls `body` with it, and closes it. The statement runs in this transaction.
    ///
    /// Pass one SQL statement with a `?` for each parameter. The statement's `execute` and `query` take the values, as
    /// in `statement.execute(title, year)`.
    @discardableResult
    public func withPreparedStatement<Value>(
        _ sql: String, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line,
        _ body: (DqlitePreparedStatement) async throws -> Value
    ) async throws -> Value {
        guard self.snapshot == nil else {
            throw DqliteError(
                .invalidQuery, reason: "a live query cannot use prepared statements; pass the SQL to query instead",
                sql: sql, file: file, line: line)
        }
        return try await self.connection.withPreparedStatement(
            sql, options: options, in: self, file: file, line: line, body)
    }
}
