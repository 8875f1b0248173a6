import Dqlite
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Calls get neither the state of other calls, nor do they wait for their own callers (rule 71).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct SeparateCallTests {
    @Test func scriptLeavesNoTransactionToLaterCalls() async throws {
        try await Route.dqliteEncoding.with { client, witness async throws in
            let scripts: [DqliteQuery] = [
                "BEGIN; INSERT INTO t VALUES (-1); INSERT INTO t VALUES (-1); COMMIT", "BEGIN",
                "savepoint a; INSERT INTO t VALUES (-1)",
            ]
            for (number, script) in scripts.enumerated() {
                await #expect(throws: DqliteError.self) { try await client.execute(script) }
                try await client.add(number)
            }
            try await client.execute("BEGIN; INSERT INTO t VALUES (3); COMMIT")
            #expect(try await witness.numbers() == [0, 1, 2, 3])
        }
    }

    @Test func settingsAndTemporaryTablesEndWithTheirCall() async throws {
        try await Route.dqliteEncoding.with { client, witness async throws in
            let scripts: [DqliteQuery] = [
                "CREATE TEMP TABLE t (n); INSERT INTO t VALUES (-1)", "CREATE TABLE [Temp].t (n)",
                "PRAGMA query_only = ON", "EXPLAIN PRAGMA query_only = ON",
            ]
            for (number, script) in scripts.enumerated() {
                try await client.execute(script)
                try await client.add(number)
                #expect(try await witness.numbers() == Array(0...number))
            }
        }
    }

    @Test(arguments: Route.writing) func countsDescribeNoEarlierCall(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.execute("CREATE TABLE changes (changes)")
            try await client.execute("INSERT INTO changes (changes) VALUES (7); INSERT INTO t VALUES (changes())")
            for query: DqliteQuery in ["SELECT last_insert_rowid()", "INSERT INTO t VALUES (5 + Changes ( ))"] {
                await #expect(throws: DqliteError.self) { try await client.execute(query) }
            }
            #expect(try await witness.numbers() == [1])
        }
    }

    @Test(.fullSizeOnly) func closuresThatHoldAllSessionsCanStillWrite() async throws {
        try await Route.socket.with { client, witness async throws in
            let begun = Atomic(0)
            try await inTasks(340) { number in
                // These writers wait for sessions too, and hold the turns for writes meanwhile.
                guard number < 270 else {
                    try await eventually { begun.load(ordering: .relaxed) >= 256 }
                    return try await client.write { try await $0.add(number) }
                }
                try await client.read { _ in
                    begun.add(1, ordering: .relaxed)
                    try await eventually { begun.load(ordering: .relaxed) >= 256 }
                    try await client.read { _ in try await client.write { try await $0.add(number) } }
                }
            }
            #expect(try await witness.numbers().count == 340)
        }
    }
}
