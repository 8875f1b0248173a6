import DqliteClient
import SoakChecks
import TestSupport

/// Reads the main database in several ways, and compares all rows with the model. Each way runs until it is canceled.
struct Reader {
    /// The node that runs the client's local reads and live queries.
    let number: Int
    let client: DqliteClient
    let run: SoakRun

    private static let interval = Duration.milliseconds(200)

    /// Alternates between reads on the leader and local ones.
    func read() async throws {
        var random = self.run.random(for: "reader \(self.number)")
        while true {
            for isLocal in [false, true] {
                let (probe, acknowledged) = self.probe(using: &random)
                let client = isLocal ? self.client.reading(.local(maximumLag: .zero)) : self.client
                let start = ContinuousClock.now
                let inTransaction = isLocal && random.once(in: 2)
                let rows = try await self.run.tally.retrying {
                    try await inTransaction
                        ? client.read(repeatable: true) { try await $0.rows(of: probe) } : client.rows(of: probe)
                }
                self.run.tally.record(.read, by: self.number, latency: isLocal ? nil : .now - start)
                try self.check(rows, of: probe, from: acknowledged)
            }
            try await Task.sleep(for: Self.interval)
        }
    }

    /// Follows one live query for as long as it lasts.
    func observe() async throws {
        var random = self.run.random(for: "observer \(self.number)")
        while !Task.isCancelled {
            let (probe, acknowledged) = self.probe(using: &random)
            var step = acknowledged
            var results = self.client.observe { try await $0.rows(of: probe) }.makeAsyncIterator()
            // The sequence ends after an error, so the next attempt returns `nil`.
            while let rows = try await self.run.tally.retrying({ try await results.next() }) {
                step = try self.check(rows, of: probe, from: step)
                self.run.tally.record(.liveResult, by: self.number)
                try await Task.sleep(for: Self.interval)
            }
        }
    }

    /// Keeps a snapshot of the node's committed view open at all times. The closure of a live query has one.
    func overlapSnapshots() async throws {
        try await self.overlap(.snapshot) { body in
            var results = self.client.observe { try await body($0) }.makeAsyncIterator()
            _ = try await results.next()
        }
    }

    /// Keeps a snapshot of the leader's overlay open at all times.
    func overlapTransactions() async throws {
        try await self.overlap(.readTransaction) { body in
            try await self.client.read { try await body($0) }
        }
    }

    private typealias Body = @Sendable (any DqliteQueryable) async throws -> Void

    /// Opens one snapshot after the other, and closes each only after the next one is open.
    private func overlap(
        _ activity: Tally.Activity, withSnapshot: @escaping @Sendable (@escaping Body) async throws -> Void
    ) async throws {
        var random = self.run.random(for: "\(activity) \(self.number)")
        try await withThrowingDiscardingTaskGroup { group in
            var previous: Signal?
            while true {
                let (opened, released) = (Signal(), Signal())
                let (first, acknowledged) = self.probe(using: &random)
                let second = self.run.model.probe(writer: first.writer, near: acknowledged, using: &random)
                group.addTask {
                    try await self.run.tally.retrying {
                        try await withSnapshot { snapshot in
                            let step = try self.check(try await snapshot.rows(of: first), of: first, from: acknowledged)
                            opened.send()
                            await released.wait()
                            try self.run.model.check(
                                try await snapshot.rows(of: second), of: second, steps: step...step)
                        }
                    }
                    self.run.tally.record(activity, by: self.number)
                }
                await opened.wait()
                previous?.send()
                previous = released
                // A task that fails cancels the group, which then throws the error of that task.
                guard (try? await Task.sleep(for: Self.interval)) != nil else { return }
            }
        }
    }

    /// Returns a probe for a random writer, and the step that a read must see if it begins now.
    private func probe(using random: inout SeededRandom) -> (Model.Probe, acknowledged: Int) {
        let writer = random.below(Model.writers)
        let step = self.run.tally.steps[writer]
        return (self.run.model.probe(writer: writer, near: step, using: &random), step)
    }

    /// Checks rows that were just read, which may include the step that is in flight. Returns their step.
    @discardableResult
    private func check(_ rows: [String], of probe: Model.Probe, from step: Int) throws -> Int {
        try self.run.model.check(rows, of: probe, steps: step...self.run.tally.steps[probe.writer] + 1)
    }
}

/// An event that happens once, and for which one task at a time can wait.
private struct Signal {
    private let channel = AsyncStream<Never>.makeStream()

    func send() { self.channel.continuation.finish() }

    /// Returns after the event, or when the task is canceled.
    func wait() async { for await _ in self.channel.stream {} }
}

extension DqliteQueryable {
    func rows(of probe: Model.Probe) async throws(DqliteError) -> [String] {
        try await self.values(DqliteQuery(unsafeSQL: probe.sql, isReadOnly: true), as: String.self).collect()
    }
}
