import DqliteProtocol

extension DqliteClient {
    /// The end of an attempt to send a batch.
    private enum Delivery {
        case results(DqliteBatchResults)
        case unsupported
    }

    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        if !options.context.isProtected, let run = WorkerRun.current(for: self) {
            return try await run.protect { () async throws(DqliteError) -> DqliteBatchResults in
                try await self.execute(batch, options: run.patient(options), file: file, line: line)
            }
        }
        let summary = batch.summary
        if let telemetry = self.dialer.telemetry, !options.context.isMeasured {
            return try await telemetry.measure(.execute, sql: summary.sql, in: self.configuration.database, file, line)
            {
                () async throws(DqliteError) in
                try await self.execute(batch, options: options.measured, file: file, line: line)
            }
        }
        let delivery: Delivery
        do throws(DqliteError) {
            delivery = try await self.attempt(summary, options, file, line) {
                (lease, options, deadline) async throws(DqliteError) -> Delivery in
                let isKnown = lease.connection.opened.has(batch.reads == nil ? .atomicBatch : .checkedReads)
                guard isKnown || options.context.write?.resolves == true else { return .unsupported }
                var options = options
                options.timeout = deadline.timeout(from: self.now)
                return .results(
                    try await lease.connection.execute(batch, options: options, in: nil, file: file, line: line))
            }
        } catch {
            throw batch.located(error)
        }
        if case .results(let results) = delivery { return results }
        guard batch.reads == nil else { throw .uncheckedReads }
        return try await self.imitate(batch, options, file, line)
    }
}
