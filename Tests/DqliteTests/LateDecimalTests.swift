import Dqlite
import Foundation
import TestTraits
import Testing

/// The compiler refuses a plain `Decimal` only among the first eight values.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct LateDecimalTests {
    private static func isRefused(_ call: () async throws -> Void) async -> Bool {
        do { try await call() } catch {
            return (error as? DqliteError)?.code == .invalidQuery && "\(error)".contains("DqliteMoney")
        }
        return false
    }

    @Test func ninthValueCannotBeAPlainDecimal() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute("CREATE TABLE sale (a, b, c, d, e, f, g, h, cents INTEGER)")
            let (n, amount): (Int, Decimal) = (1, 20)
            let rows = [(n, n, n, n, n, n, n, n, amount)]
            let columns: [String] = ["a", "b", "c", "d", "e", "f", "g", "h", "cents"]
            let insert: DqliteQuery = "INSERT INTO sale \(rows: rows)"
            var refusals: [Bool] = [await Self.isRefused { _ = try await client.execute(insert) }]
            refusals.append(
                await Self.isRefused {
                    try await client.write { try await $0.insert(into: "sale", columns: columns, rows: rows) }
                })
            let sql = "INSERT INTO sale VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)"
            refusals.append(
                await Self.isRefused {
                    try await client.withConnection { connection in
                        try await connection.withPreparedStatement(sql) { statement in
                            _ = try await statement.execute(n, n, n, n, n, n, n, n, Optional(amount))
                        }
                    }
                })
            #expect(refusals == [true, true, true])
            #expect(try await client.value("SELECT count(*) FROM sale", as: Int.self) == 0)
        }
    }
}
