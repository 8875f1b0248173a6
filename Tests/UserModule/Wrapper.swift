import DqliteClient

/// The signatures are copied from the protocol.
nonisolated struct Wrapper: DqliteQueryable {
    let base: any DqliteQueryable

    func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.base.query(query, options: options, file: file, line: line)
    }

    func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try await self.base.execute(query, options: options, file: file, line: line)
    }

    nonisolated(nonsending) func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String,
        line: Int, _ body: nonisolated(nonsending) (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        try await self.base.withTransaction(
            mode, repeatable: repeatable, options: options, file: file, line: line, body)
    }
}
