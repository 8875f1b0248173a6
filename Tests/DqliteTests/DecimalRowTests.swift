import Dqlite
import Foundation
import TestTraits
import Testing

/// The compiler cannot refuse a plain `Decimal` in a row, or among the arguments of a prepared statement.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct DecimalRowTests {
    private static func isRefused(_ call: () async throws -> Void) async -> Bool {
        do { try await call() } catch {
            return (error as? DqliteError)?.code == .invalidQuery && "\(error)".contains("DqliteMoney")
        }
        return false
    }

    @Test func rowCannotHaveAPlainDecimal() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute("CREATE TABLE sale (item, cents INTEGER)")
            let amount: Decimal = 20
            let (pairs, singles) = ([(1, amount)], [amount])
            let calls: [(DqliteTransaction) async throws -> Void] = [
                { try await $0.execute("INSERT INTO sale \(rows: pairs)") },
                { try await $0.execute("INSERT INTO sale (cents) \(rows: singles)") },
                { try await $0.insert(into: "sale", columns: ["item", "cents"], rows: pairs) },
                { try await $0.insert(into: "sale", columns: ["cents"], rows: singles) },
            ]
            for call in calls {
                #expect(await Self.isRefused { try await client.write { try await call($0) } })
            }
            let isRefused = await Self.isRefused {
                try await client.withConnection { connection in
                    try await connection.withPreparedStatement("INSERT INTO sale VALUES (?, ?)") { statement in
                        _ = try await statement.execute(1, Optional(amount))
                    }
                }
            }
            #expect(isRefused)
            #expect(try await client.value("SELECT count(*) FROM sale", as: Int.self) == 0)
        }
    }
}
