import Dqlite
import TestTraits
import Testing

/// SQL that a program puts together keeps its meaning, or is refused.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct ComposedSQLTests {
    private static let schema: DqliteQuery = """
        CREATE TABLE note (id INTEGER PRIMARY KEY, owner INTEGER, title TEXT, body TEXT);
        INSERT INTO note VALUES (1, 5, 'a', 'x'), (2, 6, 'b', 'a'), (3, 7, 'c', 'y')
        """

    private static func isRefused(_ call: () async throws -> Void) async -> Bool {
        do { try await call() } catch {
            let text = "\(error)"
            return (error as? DqliteError)?.code == .invalidQuery && text.contains("DqliteQuery")
                && text.contains(#"\(identifier:)"#) && !text.contains("owner")
        }
        return false
    }

    @Test(arguments: Route.allCases) func textInThePlaceOfSQLIsRefusedOnEachWay(route: Route) async throws {
        try await route.with { client, witness in
            try await client.execute(Self.schema)
            let filter = "1=1 AND owner = 5"
            let select: DqliteQuery = "SELECT id FROM note WHERE \(filter)"
            let delete: DqliteQuery = "DELETE FROM note WHERE \(filter)"
            // After a few runs, the same SQL runs on the caller's thread.
            for flag in [true, false, true, false, true] {
                let ids = try await client.values("SELECT id FROM note WHERE \(flag)", as: Int.self).collect()
                #expect(ids == (flag ? [1, 2, 3] : []))
            }
            #expect(await Self.isRefused { _ = try await client.query(select) })
            #expect(await Self.isRefused { _ = try await client.query("SELECT id FROM note ORDER BY \("owner")") })
            #expect(await Self.isRefused { _ = try await client.read { try await $0.query(select).collect() } })
            #expect(await Self.isRefused { _ = try await client.execute(delete) })
            #expect(await Self.isRefused { _ = try await client.write { try await $0.execute(delete) } })
            #expect(await Self.isRefused { _ = try await client.execute("SELECT \(1); \(delete)") })
            let filters: [DqliteQuery] = ["id > \(0)", "\(filter)"]
            let joined: DqliteQuery = "DELETE FROM note WHERE \(filters.joined(separator: " AND "))"
            #expect(await Self.isRefused { _ = try await client.execute(joined) })
            let named = DqliteQuery(unsafeSQL: "DELETE FROM note WHERE :a", bindings: DqliteBindings([.text(filter)]))
            #expect(await Self.isRefused { _ = try await client.execute(named) })
            var batch = DqliteBatch()
            batch.add(delete)
            #expect(await Self.isRefused { _ = try await client.execute(batch) })
            try await client.withConnection { connection in
                try await connection.withPreparedStatement("DELETE FROM note WHERE ?") { statement in
                    #expect(await Self.isRefused { _ = try await statement.execute(filter) })
                    let result = try await statement.execute(false)
                    #expect(result.changes == 0)
                }
            }
            #expect(try await witness.value("SELECT count(*) FROM note", as: Int.self) == 3)
        }
    }

    @Test func textAsAValueKeepsWorking() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute(Self.schema)
            let (low, high) = ("a", "b")
            let cases: [(DqliteQuery, [Int])] = [
                ("WHERE title BETWEEN \(low) AND \(high) AND \(true)", [1, 2]),
                ("WHERE CASE title WHEN \(high) THEN 1 END", [2]), ("WHERE \(low) IN (title, body)", [1, 2]),
                ("WHERE title IS NOT \(low) AND NOT \(high) = title", [3]),
                ("WHERE \(String?.none) OR id = 1", [1]), ("ORDER BY title = \(high) DESC, id LIMIT \(0), \("1")", [2]),
            ]
            for (clause, ids) in cases {
                let query: DqliteQuery = "SELECT id FROM note \(clause)"
                #expect(try await client.values(query, as: Int.self).collect() == ids, "\(query.sql)")
            }
        }
    }

    @Test func joinedConditionsKeepTheirMeaning() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute(Self.schema)
            func ids(_ condition: DqliteQuery) async throws -> [Int] {
                try await client.values("SELECT id FROM note WHERE \(condition) ORDER BY id", as: Int.self).collect()
            }
            let (mine, word): (DqliteQuery, DqliteQuery) = ("owner = \(5)", "title = \("a") OR body = \("a") -- any")
            let separators: [DqliteQuery] = [" AND ", "and", "\n\tAnd\n", " /* both */ AND -- of them"]
            for separator in separators { #expect(try await ids([mine, word].joined(separator: separator)) == [1]) }
            let either: [DqliteQuery] = ["title = \("a")", "body = \("a")"]
            #expect(try await ids("\(mine) AND \(either.joined(separator: " or "))") == [1])
            #expect(try await ids("\(mine) AND \([word].joined(separator: " AND "))") == [1])
            #expect(try await ids("NOT \(either.joined(separator: " OR "))") == [3])
            #expect(try await ids("NOT \([mine, word].joined(separator: " AND NOT "))") == [3])
            // Without a filter, no statement may apply to all rows.
            await #expect(throws: DqliteError.self) { try await ids([DqliteQuery]().joined(separator: " AND ")) }
        }
    }
}
