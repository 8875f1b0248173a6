/// Runs `body` on an executor, unless that is `nil` or the task already prefers one. `body` stays on the caller's actor
/// (rule 82).
func preferring<Value>(
    _ executor: (any TaskExecutor)?, isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Value
) async rethrows -> Value {
    guard let executor, withUnsafeCurrentTask(body: { $0?.unownedTaskExecutor == nil }) else { return try await body() }
    return try await withTaskExecutorPreference(executor) {
        _ = isolation
        return try await body()
    }
}
