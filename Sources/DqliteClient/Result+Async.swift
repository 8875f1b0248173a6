extension Result {
    /// Runs `body`, and keeps its error, for example to clean up before throwing it.
    static func of(_ body: () async throws(Failure) -> Success) async -> Result {
        do throws(Failure) { return .success(try await body()) } catch { return .failure(error) }
    }
}
