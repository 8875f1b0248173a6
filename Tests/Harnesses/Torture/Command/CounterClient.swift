import Dqlite
import NodeProcess

/// Increments a counter with the default settings, and never repeats a call itself.
struct CounterClient: Sendable {
    /// A line of the journal. Each call has one from before it began, and one from its end.
    struct Call: Codable {
        var id: Int
        var began: Duration
        var ended: Duration?
        var number: Int?
        var error: String?
        var mayBeCommitted = true
    }

    static let database = "counter.db"
    static let migrations = DqliteMigrations([DqliteMigration("0001", sql: "CREATE TABLE counter AS SELECT 0 AS n")])

    let database: DqliteDatabase
    let journal: Journal
    let usesTransactions: Bool

    /// Returns the last state of each call in some journals.
    static func calls(in journals: some Sequence<String>) throws -> [Call] {
        let lines = try journals.flatMap { try Journal.entries(Call.self, path: $0 + Self.database) }
        return Array(Dictionary(lines.map { ($0.id, $0) }) { $1 }.values)
    }

    func run(_ run: RunState) async {
        let increment: DqliteQuery = "UPDATE counter SET n = n + 1 RETURNING n"
        guard (try? await self.database.waitUntilReady()) != nil else { return }
        while !run.isOver {
            var call = Call(id: run.nextNumber(), began: run.clock.now)
            self.journal.append(call)
            do {
                if self.usesTransactions {
                    call.number = try await self.database.withTransaction(repeatable: true) { transaction in
                        try await transaction.value(increment, as: Int.self)
                    }
                } else {
                    call.number = try await self.database.value(increment, as: Int.self)
                }
            } catch {
                call.error = String(reflecting: error)
                call.mayBeCommitted = (error as? DqliteError)?.outcome != .notCommitted
            }
            call.ended = run.clock.now
            self.journal.append(call)
            await pause(.milliseconds(call.id % 10))
        }
    }
}
