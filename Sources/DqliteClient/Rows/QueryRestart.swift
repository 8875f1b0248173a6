import NIOCore

/// A query outside of transactions that only reads. If its result is lost before the program has seen a row, it can
/// start again.
struct QueryRestart: Sendable {
    let client: DqliteClient
    let query: DqliteQuery
    var options: DqliteCallOptions
    /// The end of a timeout that covers the whole result. The configuration's timeout does not, so it limits the time
    /// from the first failure on.
    let deadline: NIODeadline?
    let file: String
    let line: Int
    var attempts: Attempts?

    /// Returns the rows of another attempt, or throws `error` if it is not temporary, or no time is left.
    func rows(after error: DqliteError) async throws(DqliteError) -> DqliteRowSequence {
        var next: QueryRestart = self
        next.options.context.deadline = self.attempts?.deadline ?? self.deadline
        guard error.reaction(of: .program) != .fail, !error.isOverload,
            var attempts = self.attempts ?? (try? self.client.begin(next.options, onlyReads: true)),
            await attempts.pause()
        else { throw error }
        next.attempts = attempts
        next.options.context.deadline = attempts.deadline
        next.options.timeout = self.deadline?.timeout(from: self.client.now)
        // The log has shown the last attempt as failed.
        next.options.context.isLogged = false
        let rows = try await self.client.query(self.query, options: next.options, file: self.file, line: self.line)
        rows.allowRestart { next }
        return rows
    }
}
