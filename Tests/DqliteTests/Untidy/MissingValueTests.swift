import Dqlite
import TestTraits
import Testing

/// No value is dropped or invented (rule 81).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct MissingValueTests {
    private func expectRefusal(line: Int = #line, _ body: () async throws -> Void) async {
        let error = await #expect(throws: DqliteError.self, "line \(line)") { try await body() }
        #expect(error?.code == .invalidQuery && error?.outcome == .notCommitted, "line \(line)")
        #expect(error?.description.contains(#"\(id)"#) == true, "line \(line)")
        #expect(error?.description.contains("secret") == false, "line \(line)")
    }

    @Test(arguments: Route.allCases) func placeholderNeedsAValue(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.add(1)
            let writes: [DqliteQuery] = [
                "UPDATE t SET n = ?", "UPDATE t SET n = :n WHERE n = \(1)", "UPDATE t SET n = \(2) + ?2",
                "INSERT INTO t VALUES (\(2)); INSERT INTO t VALUES (?)", "UPDATE t SET n = (n + 0 > \("0")) + ?",
                DqliteQuery(unsafeSQL: "DELETE FROM t; DELETE FROM wide", bindings: DqliteBindings([.integer(1)])),
            ]
            for write in writes { await self.expectRefusal { try await client.execute(write) } }
            var batch = DqliteBatch()
            batch.add("INSERT INTO t VALUES (3)")
            batch.add(writes[0])
            await self.expectRefusal { try await client.execute(batch) }
            await self.expectRefusal {
                try await client.withOptimisticTransaction(repeatable: true) { _ = $1.add(writes[0]) }
            }
            try await client.write { transaction in
                await self.expectRefusal { try await transaction.execute(writes[0]) }
                try await transaction.add(4)
            }
            #expect(try await witness.numbers() == [1, 4])

            // Once the node has compiled a query, a client in its process runs it without a request.
            for _ in 1...3 { #expect(try await client.value("SELECT n FROM t WHERE n = \(1)") == 1) }
            await self.expectRefusal { _ = try await client.query("SELECT n FROM t WHERE n = ?") }
            await self.expectRefusal { for try await _ in witness.observe("SELECT ?") { break } }
        }
    }

    @Test func statementsThatUseNoValueNeedNone() async throws {
        try await Route.ownNode.with { client, _ async throws in
            #expect(try await client.value("SELECT '?' || \(7) || ?1 AS \":a\" -- ?") == "?77")
            #expect(try await client.query("EXPLAIN QUERY PLAN SELECT 1 FROM t WHERE n = ?").collect().count == 1)
        }
    }

    @Test func largeRealIsNotInfinite() async throws {
        try await Route.ownNode.with { client, _ async throws in
            for number in [1e300, -1e300] {
                let error = await #expect(throws: DqliteError.self) {
                    try await client.value("SELECT \(number)", as: Float.self)
                }
                #expect(error?.code == .decoding)
            }
            for number in [Float.infinity, .greatestFiniteMagnitude, 0.1] {
                #expect(try await client.value("SELECT \(number)") == number)
            }
        }
    }
}
