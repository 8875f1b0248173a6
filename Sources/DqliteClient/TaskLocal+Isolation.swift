extension TaskLocal {
    /// Like `withValue`, but runs `body` on the caller's actor (rule 82).
    ///
    /// A closure that is passed to `withValue` has no isolation unless it captures one. The program's closures would
    /// inherit that, although their types promise the actor of their caller.
    func bind<Result>(
        _ value: Value, isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Result
    ) async rethrows -> Result {
        try await self.withValue(value) {
            _ = isolation
            return try await body()
        }
    }
}
