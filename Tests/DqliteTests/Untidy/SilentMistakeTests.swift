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

    private static let amounts = [
        "100", "9.5", "25", "-3", "-20", "0", "0.05", "99.99999999999999999999", "100.00000000000000000001",
        "-3.00000000000000000001", "-2.99999999999999999999",
    ].compactMap { Decimal(string: $0) }

    private func withAmounts(_ body: (DqliteClient) async throws -> Void) async throws {
        try await Route.ownNode.with { client, _ async throws in
            try await client.execute("CREATE TABLE sale (id INTEGER PRIMARY KEY, amount TEXT)")
            for amount in Self.amounts { try await client.execute("INSERT INTO sale (amount) VALUES (\(amount))") }
            try await body(client)
        }
    }

    @Test func pagesOfDecimalsSkipNoRow() async throws {
        try await self.withAmounts { client in
            func pages(from start: Decimal, _ page: (Decimal) -> DqliteQuery) async throws -> [Decimal] {
                var found: [Decimal] = []
                while let next = try await client.values(page(found.last ?? start), as: Decimal.self).collect().first {
                    found.append(next)
                }
                return found
            }
            let rising = try await pages(from: -1000) {
                "SELECT amount FROM sale WHERE amount > \($0) ORDER BY amount LIMIT 1"
            }
            #expect(rising == Self.amounts.sorted())
            let falling = try await pages(from: 1000) {
                "SELECT amount FROM sale s WHERE (\($0) > s.amount) ORDER BY \"amount\" DESC NULLS LAST, id LIMIT 1"
            }
            #expect(falling == Self.amounts.sorted(by: >))
            let between = try await client.values(
                "SELECT amount FROM sale WHERE amount BETWEEN \(Decimal(9)) AND \(Decimal(30)) ORDER BY amount",
                as: Decimal.self)
            #expect(try await between.collect() == [9.5, 25])
        }
    }

    /// Each statement has a true comparison with a decimal, and sorts by something else.
    @Test(arguments: [
        ("SELECT -id AS amount FROM sale WHERE amount >", "ORDER BY amount"),
        ("SELECT 'x' || id amount FROM sale WHERE amount >", "ORDER BY amount"),
        ("SELECT b.id FROM sale a JOIN sale b USING (id) WHERE a.amount >", "ORDER BY b.amount"),
        ("SELECT b.* FROM sale a, sale b WHERE a.id = b.id AND a.amount >", "ORDER BY amount"),
        ("SELECT id FROM sale WHERE id IN (SELECT id FROM sale WHERE amount >", ") ORDER BY amount"),
        ("SELECT id FROM sale WHERE amount >", "ORDER BY amount COLLATE BINARY"),
        ("SELECT id FROM sale WHERE amount >", "AND (amount, id) > ('', 0) ORDER BY amount, id"),
        ("SELECT amount FROM sale WHERE 0 UNION SELECT amount FROM sale WHERE amount >", "ORDER BY amount"),
    ])
    func otherOrdersStayAsTheyAre(start: String, end: String) async throws {
        try await self.withAmounts { client in
            func rows(_ query: DqliteQuery) async throws -> [DqliteValue] {
                try await client.query(query).collect().map { try $0[0].decode(DqliteValue.self) }
            }
            let expected = try await rows("\(unescaped: start) '' \(unescaped: end)")
            #expect(expected.count == Self.amounts.count)
            #expect(try await rows("\(unescaped: start) \(Decimal(-1000)) \(unescaped: end)") == expected)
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
