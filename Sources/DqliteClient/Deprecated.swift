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
    @available(*, deprecated, message: "Pass the file and the line without labels.")
    @_disfavoredOverload @discardableResult
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode = .immediate, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.withTransaction(mode, retry: .never, options: options, file: file, line: line, body)
    }

    /// Always fails. It serves types that were written before the protocol had this requirement.
    @available(*, deprecated, message: "Implement this method, for example by calling it on a 'DqliteClient'.")
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        throw DqliteError(
            .invalidQuery, reason: "\(Self.self) does not implement withTransaction", file: file, line: line)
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
