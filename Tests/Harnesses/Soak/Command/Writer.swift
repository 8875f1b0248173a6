import DqliteClient
import SoakChecks
import TestSupport

/// Runs the steps of one writer of the model, each exactly once.
struct Writer {
    let number: Int
    let client: DqliteClient
    let run: SoakRun

    /// Writes until `end`. Every tenth step is a transaction, which also reads its own changes, and as
    /// many are optimistic.
    func write(until end: ContinuousClock.Instant) async throws {
        var random = self.run.random(for: "writer \(self.number)")
        let interval =
            self.run.pagesPerSecond.map { Duration.seconds(Model.pagesPerStep * Model.writers) / $0 } ?? .zero
        var due = ContinuousClock.now + interval * self.number / Model.writers
        var step = 0
        try await Task.sleep(until: due)
        while case let start = ContinuousClock.now, start < end {
            step += 1
            let probe =
                step.isMultiple(of: 10) ? self.run.model.probe(writer: self.number, near: step, using: &random) : nil
            try await self.commit(step, reading: probe)
            let latency = ContinuousClock.now - start
            self.run.tally.acknowledge(step: step, of: self.number, after: latency)
            self.run.tally.record(probe == nil ? .write : .transaction, by: self.number, latency: latency)
            due += interval
            // Make up for delays, at up to twice the usual rate.
            if interval > .zero { try await Task.sleep(until: max(due, start + interval / 2)) }
        }
    }

    private func commitOptimistically(_ change: DqliteQuery, as step: Int) async throws {
        var random = self.run.random(for: "writer \(self.number), step \(step)")
        let probe = self.run.model.probe(writer: self.number, near: step, using: &random)
        let rows = try await self.client.withOptimisticTransaction(repeatable: true) { snapshot, writes in
            defer { writes.add(change) }
            return try await snapshot.rows(of: probe)
        }.value
        try self.run.model.check(rows, of: probe, steps: step - 1...step - 1)
    }

    private func commit(_ step: Int, reading probe: Model.Probe?) async throws {
        let (payload, items, keys) = self.run.model.change(writer: self.number, step: step)
        let change: DqliteQuery = "INSERT INTO change VALUES (\(self.number), \(step), \(payload), \(items), \(keys))"
        var mayBeCommitted = false
        try await self.run.tally.retrying {
            do {
                if step % 10 == 5 { return try await self.commitOptimistically(change, as: step) }
                guard let probe else {
                    try await self.client.execute(change)
                    return
                }
                try await self.client.withTransaction(repeatable: true) { transaction in
                    try await transaction.execute(change)
                    try self.run.model.check(try await transaction.rows(of: probe), of: probe, steps: step...step)
                }
            } catch let error as DqliteError {
                // The database rejects a step that is not the next one. Without an earlier attempt whose outcome is
                // open, that means that a write was lost or repeated.
                if error.isNotNullViolation, mayBeCommitted { return }
                if error.outcome != .notCommitted { mayBeCommitted = true }
                throw error
            }
        }
    }
}
