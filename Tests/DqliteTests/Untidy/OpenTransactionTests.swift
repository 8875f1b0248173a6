import Dqlite
import TestTraits
import Testing

/// A transaction that SQL has begun on a connection loses no writes silently (rule 71).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct OpenTransactionTests {
    /// Runs each query as a call of one session, and ignores their errors.
    private func run(_ calls: [DqliteQuery], on client: DqliteClient) async throws {
        try await client.withConnection { connection in for call in calls { _ = try? await connection.execute(call) } }
    }

    @Test(arguments: Route.writing) func discardedWritesAreAnError(route: Route) async throws {
        let sessions: [[DqliteQuery]] = [
            ["BEGIN", "INSERT INTO t VALUES (1)", "SELECT 1"], ["BEGIN; COMMIT; BEGIN; INSERT INTO t VALUES (1)"],
            ["SAVEPOINT a", "CREATE TABLE u (n)", "SAVEPOINT b", "ROLLBACK TO b", "RELEASE b"],
            ["BEGIN", "PRAGMA main.user_version = 7"], ["BEGIN; NO; COMMIT", "INSERT INTO t VALUES (1)"],
            ["BEGIN", "WITH s AS (SELECT 1) INSERT INTO t SELECT * FROM s", "BEGIN"],
            ["BEGIN", "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (1); COMMIT"],
            ["BEGIN", "INSERT INTO t VALUES (1)", "BEGIN; INSERT INTO t VALUES (2); COMMIT"],
            ["BEGIN", "INSERT INTO t VALUES (1)", "BEGIN; ROLLBACK; BEGIN"],
            ["BEGIN", "INSERT INTO t VALUES (1)", "SELECT * FROM missing; ROLLBACK; BEGIN"],
        ]
        try await route.with { client, witness async throws in
            for calls in sessions {
                let error = await #expect(throws: DqliteError.self, "\(calls)") {
                    try await self.run(calls, on: client)
                }
                #expect(error?.code == .transactionEnded && error?.outcome == .notCommitted)
            }
            await #expect(throws: DqliteError.self) {
                try await client.withConnection { connection in
                    try await connection.execute("BEGIN")
                    var batch = DqliteBatch()
                    batch.add("SELECT 1")
                    batch.add("INSERT INTO t VALUES (1)")
                    try await connection.execute(batch)
                }
            }
            #expect(try await witness.numbers() == [])
        }
    }

    @Test(arguments: Route.writing) func transactionThatHasOnlyReadIsNoError(route: Route) async throws {
        let sessions: [[DqliteQuery]] = [
            ["BEGIN IMMEDIATE", "SELECT * FROM t", "PRAGMA table_info(t)", "PRAGMA user_version"],
            ["INSERT INTO t VALUES (1); BEGIN"], ["BEGIN", "INSERT INTO t VALUES (2)", "COMMIT; BEGIN"],
            ["SAVEPOINT a", "INSERT INTO t VALUES (3)", "RELEASE a"], ["BEGIN", "INSERT INTO t VALUES (1)"],
            ["BEGIN", "INSERT INTO t VALUES (9)", "INSERT OR ROLLBACK INTO t VALUES (1)"],
            ["SAVEPOINT a; INSERT INTO t VALUES (4); RELEASE SAVEPOINT \"A\"; SAVEPOINT a"],
            ["SAVEPOINT a", "INSERT INTO t VALUES (9)", "ROLLBACK TO a"],
            ["SAVEPOINT a", "INSERT INTO t VALUES (9)", "BEGIN; COMMIT", "ROLLBACK TO a"],
            ["BEGIN", "INSERT INTO t VALUES (9)", "ROLLBACK; BEGIN; NO"],
            ["BEGIN", "INSERT INTO t VALUES (5)", "COMMIT; BEGIN; NO"],
            ["SAVEPOINT a", "INSERT INTO t VALUES (6)", "RELEASE a; SAVEPOINT a; NO"],
        ]
        try await route.with { client, witness async throws in
            for calls in sessions { try await self.run(calls, on: client) }
            #expect(try await witness.numbers() == [1, 2, 3, 4, 5, 6])
        }
    }

    @Test(arguments: Route.writing) func scriptThatMayHaveCommittedHidesNoLoss(route: Route) async throws {
        let scripts: [DqliteQuery] = [
            "SELECT * FROM missing; COMMIT; BEGIN", "SAVEPOINT a; NO; COMMIT",
            "SELECT sum(pause(n > 0)) FROM wide; COMMIT; BEGIN", "SELECT 1; COMMIT; BEGIN; NO",
        ]
        try await route.with { client, witness async throws in
            for script in scripts {
                var outcome = DqliteError.Outcome.committed
                do {
                    try await client.withConnection { connection in
                        try await connection.execute("BEGIN; INSERT INTO t VALUES (1)")
                        let isSlow = script.sql.contains("pause")
                        _ = try? await connection.execute(
                            script, options: isSlow ? DqliteCallOptions(timeout: .milliseconds(50)) : .defaults)
                    }
                } catch let error as DqliteError {
                    outcome = error.outcome
                }
                let isStored = try await witness.numbers() == [1]
                #expect(isStored == (script.sql == scripts.last?.sql))
                #expect(outcome != (isStored ? .notCommitted : .committed), "\(script.sql)")
            }
        }
    }

    @Test(arguments: Route.writing) func callThatTimesOutEndsOnlyItsOwnTransaction(route: Route) async throws {
        let short = DqliteCallOptions(timeout: .milliseconds(50))
        try await route.with { client, witness async throws in
            try await client.withConnection { connection in
                _ = try? await connection.execute("BEGIN; SELECT ?")
                await #expect(throws: DqliteError.self) {
                    try await connection.execute("BEGIN IMMEDIATE; SELECT sum(pause(n > 0)) FROM wide", options: short)
                }
                try await connection.add(1)
                #expect(try await witness.numbers() == [1])

                try await connection.execute("BEGIN; INSERT INTO t VALUES (2)")
                await #expect(throws: DqliteError.self) {
                    try await connection.execute("SAVEPOINT a; SELECT sum(pause(n > 0)) FROM wide", options: short)
                }
                try await connection.execute("COMMIT; BEGIN")

                _ = try? await connection.execute("COMMIT; BEGIN; SELECT sum(pause(n > 0)) FROM wide", options: short)
                await #expect(throws: DqliteError.self) { try await connection.add(3) }
            }
            #expect(try await witness.numbers() == [1, 2])
        }
    }
}
