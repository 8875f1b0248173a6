import Dqlite
import TestTraits
import Testing

/// The rebuild of a table keeps the rows of its children or fails, however a Swift program runs it (rules 91 and 92).
@Suite(.exclusive, .timeLimit(.minutes(2))) struct RebuildTests {
    private static let schema = """
        CREATE TABLE customer (id INTEGER PRIMARY KEY, name); INSERT INTO customer VALUES (1, 'a');
        CREATE TABLE invoice (customer REFERENCES customer ON DELETE CASCADE); INSERT INTO invoice VALUES (1), (1), (1)
        """
    private static let rebuild = [
        "CREATE TABLE n (id INTEGER PRIMARY KEY, name NOT NULL)", "INSERT INTO n SELECT * FROM customer",
        "DROP TABLE customer", "ALTER TABLE n RENAME TO customer",
    ]
    private static let off = "PRAGMA foreign_keys = OFF"

    @Test(arguments: Route.writing) func rebuildNeedsThePragma(route: Route) async throws {
        try await route.with { client, witness in
            try await client.execute(DqliteQuery(unsafeSQL: Self.schema))
            for way in 0..<(route == .dqliteEncoding ? 2 : 3) {
                func run(_ statements: [String]) async throws {
                    let queries = statements.map { DqliteQuery(unsafeSQL: $0) }
                    switch way {
                    case 0: try await client.write { for query in queries { try await $0.execute(query) } }
                    case 1:
                        var batch = DqliteBatch()
                        for query in queries { batch.add(query) }
                        _ = try await client.execute(batch)
                    default:
                        _ = try await client.withOptimisticTransaction(repeatable: true) { _, batch in
                            for query in queries { batch.add(query) }
                        }
                    }
                }
                let error = await #expect(throws: DqliteError.self) { try await run(Self.rebuild) }
                #expect(error?.message?.contains(Self.off) == true && error?.outcome == .notCommitted, "way \(way)")
                try await run([Self.off] + Self.rebuild)
                #expect(try await witness.value("SELECT count(*) FROM invoice", as: Int.self) == 3, "way \(way)")
            }
        }
    }

    @Test func migrationCannotTurnTheKeysOn() async throws {
        try await Route.ownNode.with { client, witness in
            try await client.execute(DqliteQuery(unsafeSQL: Self.schema))
            let sql = ([Self.off, "PRAGMA foreign_keys = ON"] + Self.rebuild).joined(separator: "; ")
            try await client.migrate(DqliteMigrations([DqliteMigration("rebuild", schedule: .whenMissing, sql: sql)]))
            #expect(try await witness.value("SELECT count(*) FROM invoice", as: Int.self) == 3)
        }
    }

    @Test func turnOfAFollowerHasTheSameRules() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            // A third of the transactions forget the PRAGMA, and a third insert an invoice without a customer.
            let results = await turns.run(9) { transaction, number in
                try await transaction.execute("INSERT INTO invoice VALUES (1)")
                let lists = [Self.rebuild, [Self.off] + Self.rebuild, ["INSERT INTO invoice VALUES (7)"]]
                for sql in lists[number % 3] { try await transaction.execute(DqliteQuery(unsafeSQL: sql)) }
                return number
            }
            #expect(results.compactMap { try? $0.get() } == [1, 4, 7])
            let invoices: Int = try await turns.leader.value("SELECT count(*) FROM invoice")
            #expect(invoices == 6)
        }
    }
}
