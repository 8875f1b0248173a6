// Names of earlier releases.

public import DqliteMembership

@available(*, deprecated, renamed: "DqliteAddress")
public typealias DqliteServerAddress = DqliteAddress

extension DqliteQuery {
    /// Serves programs that use this initializer as a function. Calls use the current one.
    @available(*, deprecated, renamed: "init(unsafeSQL:bindings:isReadOnly:)")
    @_disfavoredOverload
    public init(unsafeSQL sql: String, bindings: DqliteBindings) {
        self.init(unsafeSQL: sql, bindings: bindings, isReadOnly: nil)
    }
}

extension DqliteQueryable {
    @available(*, deprecated, message: "Use the label 'fileID' instead of 'file'.")
    @_disfavoredOverload @discardableResult
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode = .immediate, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.withTransaction(mode, retry: .never, options: options, file: file, line: line, body)
    }

    /// Always fails. It serves types that were written before the protocol had this requirement.
    @available(*, deprecated, message: "Implement this method. Mark both it and 'body' as 'nonisolated(nonsending)'.")
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        throw DqliteError(
            .invalidQuery,
            reason: "\(Self.self) does not implement withTransaction; copy its signature from DqliteQueryable, "
                + "including nonisolated(nonsending)", file: file, line: line)
    }
}

// Without labels, a value after the SQL is taken for the caller's file. The query is then checked here, so that the
// value appears in no error and no span.
extension DqliteQueryable {
    @available(
        *, deprecated,
        message: "Interpolate values into the SQL, as in 'id = \\(id)'. Pass a location as 'fileID:' and 'line:'."
    )
    @_disfavoredOverload
    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, _ file: String = #fileID, _ line: Int = #line
    ) async throws(DqliteError) -> DqliteRowSequence {
        try query.checkValueCount()
        return try await self.query(query, options: options, file: file, line: line)
    }

    @available(
        *, deprecated,
        message: "Interpolate values into the SQL, as in 'id = \\(id)'. Pass a location as 'fileID:' and 'line:'."
    )
    @_disfavoredOverload @discardableResult
    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions = .defaults, _ file: String = #fileID, _ line: Int = #line
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try query.checkValueCount()
        return try await self.execute(query, options: options, file: file, line: line)
    }

    @available(
        *, deprecated,
        message: "Interpolate values into the SQL, as in 'id = \\(id)'. Pass a location as 'fileID:' and 'line:'."
    )
    @_disfavoredOverload @discardableResult
    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions = .defaults, _ file: String = #fileID, _ line: Int = #line
    ) async throws(DqliteError) -> DqliteBatchResults {
        try await self.execute(batch, options: options, file: file, line: line)
    }

    @available(*, deprecated, message: "Pass the caller's location with labels, as 'fileID:' and 'line:'.")
    @_disfavoredOverload @discardableResult
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode = .immediate, retry: DqliteTransactionRetry = .never,
        options: DqliteCallOptions = .defaults, _ file: String = #fileID, _ line: Int = #line,
        _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.withTransaction(mode, retry: retry, options: options, file: file, line: line, body)
    }

    @available(*, deprecated, message: "Pass the caller's location with labels, as 'fileID:' and 'line:'.")
    @_disfavoredOverload @discardableResult
    public func withOptimisticTransaction<Value>(
        options: DqliteCallOptions = .defaults, _ file: String = #fileID, _ line: Int = #line,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        try await self.withOptimisticTransaction(options: options, file: file, line: line, body)
    }
}

extension DqliteTransaction {
    /// Runs several statements in order, and returns the result of each. If one fails, the later ones may still run.
    @available(*, deprecated, message: "Add the statements to a 'DqliteBatch', which runs all of them or none.")
    @discardableResult
    public func execute(
        _ queries: [DqliteQuery], options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [DqliteExecuteResult] {
        try await self.pipeline(queries, options: options, file: file, line: line)
    }
}

@available(
    *, unavailable,
    message: "'withTransaction' throws the error of its closure, or a 'DqliteError'. Catch these errors instead."
)
public struct DqliteTransactionError: Error {}

// A plain `catch` after `withTransaction` received a DqliteTransactionError, so programs use its properties without
// naming the type.
extension Error {
    @available(*, unavailable, message: "If BEGIN fails, 'withTransaction' throws a 'DqliteError'. Catch it instead.")
    public var beginError: DqliteError? { nil }

    @available(*, unavailable, message: "'withTransaction' throws the error of its closure. Use the error itself.")
    public var closureError: (any Error)? { nil }

    @available(*, unavailable, message: "If COMMIT fails, 'withTransaction' throws a 'DqliteError'. Catch it instead.")
    public var commitError: DqliteError? { nil }

    @available(*, unavailable, message: "Remove this. A transaction whose ROLLBACK fails is not committed either.")
    public var rollbackError: DqliteError? { nil }

    @available(*, unavailable, message: "Write 'catch let error as DqliteError' to get the outcome.")
    public var outcome: DqliteError.Outcome { .unknown }
}
