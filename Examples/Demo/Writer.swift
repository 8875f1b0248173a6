import DqliteClient
import ServiceLifecycle
import Synchronization

/// Inserts rows through the cluster's leader, one write after another.
final class Writer: Service {
    private let id: UInt64
    private let client: DqliteClient
    private let firstWrite: Int
    let isWriting = Atomic(false)

    init(id: UInt64, client: DqliteClient, firstWrite: Int) {
        self.id = id
        self.client = client
        self.firstWrite = firstWrite
    }

    func run() async { await cancelWhenGracefulShutdown { try? await self.write() } }

    private func write() async throws {
        var next = self.firstWrite
        var hasPaused = true
        while true {
            if self.isWriting.load(ordering: .relaxed) {
                try await self.write(WriteID(writer: self.id, number: next))
                next += 1
                hasPaused = false
            } else if !hasPaused {
                MemberEvent.paused.report()
                hasPaused = true
            }
            try await Task.sleep(for: .milliseconds(.random(in: 5...30)))
        }
    }

    /// Inserts one row or, in every fourth write, three rows in a slow transaction.
    private func write(_ write: WriteID) async throws {
        let rows = write.number.isMultiple(of: 4) ? 3 : 1
        MemberEvent.started(number: write.number, rows: rows).report()
        while true {
            switch try await self.outcome(of: write, rows: rows) {
            case .committed: return MemberEvent.acknowledged(number: write.number).report()
            // The client has already retried a single statement for several seconds. It would also retry transactions
            // with `repeatable: true`, but the demo repeats them itself, so that it can count them.
            case .notCommitted: MemberEvent.repeated(number: write.number).report()
            // Repeating the write could insert the rows twice. A real application would look for the rows first, or use
            // a unique key. The demo only counts these writes.
            case .unknown: return MemberEvent.outcomeUnknown(number: write.number).report()
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// - Throws: Only `CancellationError`.
    private func outcome(of write: WriteID, rows: Int) async throws -> DqliteError.Outcome {
        do throws {
            if rows == 1 {
                try await self.client.execute(Table.insert(write, part: 1))
            } else {
                try await self.client.withTransaction { transaction in
                    for part in 1...rows {
                        try await transaction.execute(Table.insert(write, part: part))
                        try await Task.sleep(for: .milliseconds(10))
                    }
                }
            }
            return .committed
        } catch let error as DqliteError {
            return error.outcome
        }
    }
}
