import Logging

/// Work that a member does in the background, until the work is done or its task is canceled.
struct Duty: Sendable {
    let name: String
    /// Whether an error stops the node. Otherwise, the duty begins again.
    var isVital = false
    let work: @Sendable () async throws -> Void

    /// Performs the duty, and logs why it has ended.
    func run(_ state: Watchers<MemberState>, _ logger: Logger, backoff: Backoff = Duty.backoff) async {
        var logger = logger
        logger[metadataKey: "dqlite.duty"] = "\(self.name)"
        do {
            try await backoff.retry {
                do {
                    try await self.work()
                    return true
                } catch {
                    if self.isVital || Task.isCancelled { throw error }
                    logger.error("A background task has failed; retrying", metadata: ["error": "\(error)"])
                    return false
                }
            }
            logger.trace("A background task is done")
        } catch {
            guard !Task.isCancelled else { return logger.trace("A background task was canceled") }
            let failure = DqliteNodeError(.engine, error)
            if failure.reaction == .stop {
                logger.error("A background task has failed; stopping the node", metadata: ["error": "\(error)"])
            }
            state.fail(failure)
        }
    }

    static let backoff = Backoff(first: .seconds(1), longest: .seconds(60))
}
