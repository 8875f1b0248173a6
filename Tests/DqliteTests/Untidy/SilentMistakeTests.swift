import Dqlite
import Foundation
import TestTraits
import Testing

/// Ordinary programs get the right result or an error.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct SilentMistakeTests {
    @Test(arguments: [Route.ownNode, .socket]) func liveQueryCannotReadThroughTheDatabase(route: Route) async throws {
        try await route.with { client, _ async throws in
            let closures: [@Sendable () async throws -> [Int]] = [
                { try await client.numbers() },
                { try await client.read { try await $0.numbers() } },
                { try await client.reading(.local).numbers() },
                { [try await client.observe("SELECT n FROM t").first { _ in true }?.count ?? 0] },
                {
                    async let numbers = client.numbers()
                    return try await numbers
                },
            ]
            for (index, closure) in closures.enumerated() {
                // A query that the node has compiled takes a shorter way.
                _ = try await closure()
                let error = await #expect(throws: DqliteError.self, "closure \(index)") {
                    for try await _ in client.observe({ _ in try await closure() }) { break }
                }
                #expect(error?.description.contains("live query") == true)
            }
            // The loop itself may use the database.
            for try await numbers in client.observe({ try await $0.numbers() }) {
                if numbers == [1] { break }
                try await client.add(1)
            }
        }
    }

    private typealias Amount = DqliteStored<DqliteForm.DecimalAsText>

    private static let amounts: [Decimal] = [100, 9.5, 25, -3, 1200, 0, 3]

    private func withAmounts(_ body: (DqliteClient) async throws -> Void) async throws {
        try await Route.ownNode.with { client, _ async throws in
            try await client.execute("CREATE TABLE sale (id INTEGER PRIMARY KEY, amount TEXT)")
            try await client.execute("INSERT INTO sale (amount) \(rows: Self.amounts.map { Amount($0) })")
            try await body(client)
        }
    }

    @Test func pagesOfDecimalsSkipNoRow() async throws {
        try await self.withAmounts { client in
            var found: [Decimal] = []
            while true {
                let page: DqliteQuery = """
                    SELECT amount FROM sale WHERE CAST(amount AS NUMERIC) > \(Amount(found.last ?? -1000))
                    ORDER BY CAST(amount AS NUMERIC) LIMIT 2
                    """
                let rows = try await client.values(page, as: Decimal.self).collect()
                if rows.isEmpty { break }
                found += rows
            }
            #expect(found == Self.amounts.sorted())
        }
    }

    /// The first page of such a list has no bound, so it would be sorted as text.
    @Test func decimalIsNoBoundForABareColumn() async throws {
        try await self.withAmounts { client async throws in
            let limit = Amount(20)
            let queries: [DqliteQuery] = [
                "SELECT id FROM sale WHERE amount > \(limit) ORDER BY amount",
                "SELECT id FROM sale s WHERE \(limit) >= (s.amount)",
                "SELECT id FROM sale WHERE amount NOT BETWEEN 1 AND \(limit)",
                "SELECT id FROM sale WHERE amount < coalesce(\(Optional(limit)), 0)",
                "WITH s (id, a) AS (SELECT id, amount FROM sale) SELECT id FROM s WHERE a > \(limit) ORDER BY a",
            ]
            for query in queries {
                let error = await #expect(throws: DqliteError.self, "\(query.sql)") { try await client.query(query) }
                #expect(error?.code == .invalidQuery && "\(error as Any)".contains("DqliteMoney"))
            }
            let computed: DqliteQuery = """
                SELECT sum(amount) AS total FROM sale GROUP BY id HAVING total > \(limit) ORDER BY total
                """
            #expect(try await client.values(computed, as: Double.self).collect() == [25, 100, 1200])
        }
    }

    @Test(arguments: [Route.ownNode, .socket]) func changesCountsAllRowsOfAnInsert(route: Route) async throws {
        try await route.with { client, _ async throws in
            try await client.write { transaction in
                let before: Int = try await transaction.value("SELECT total_changes()")
                try await transaction.insert(into: "t", columns: ["n"], rows: 1...1200)
                let counts: String = try await transaction.value(
                    "SELECT printf('%d %d %d', changes(), total_changes() - \(before), last_insert_rowid())")
                #expect(counts == "1200 1200 1200")
            }
        }
    }
}
