import DqliteProtocol
import Logging

extension DqliteClient {
    /// The end of an attempt to send a batch.
    private enum Delivery {
        case results(DqliteBatchResults)
        case unsupported
    }

    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        try await self.logger.logging(batch.loggedStatements, in: self.configuration.database, options) {
            options async throws(DqliteError) -> DqliteBatchResults in
            try await self.call(.execute, sql: batch.summary.sql, writes: true, options, file, line) {
                options async throws(DqliteError) in
                try await self.protect(options) { () async throws(DqliteError) in
                    try await self.deliver(batch, options, file, line)
                }
            }
        }
    }

    private func deliver(
        _ batch: DqliteBatch, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        if batch.needsSplit, batch.reads == nil { return try await self.imitate(batch, options, file, line) }
        let delivery: Delivery
        do throws(DqliteError) {
            delivery = try await self.attempt(batch.summary, options, file, line) {
                (lease, options, deadline) async throws(DqliteError) -> Delivery in
                guard lease.connection.opened.has(.atomicBatch) else { return .unsupported }
                var options = options
                options.timeout = deadline.timeout(from: self.now)
                return .results(
                    try await lease.connection.execute(batch, options: options, in: nil, file: file, line: line))
            }
        } catch {
            throw batch.located(error)
        }
        if case .results(let results) = delivery { return results }
        return try await self.imitate(batch, options, file, line)
    }
}
