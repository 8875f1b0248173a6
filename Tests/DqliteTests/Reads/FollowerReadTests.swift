import Dqlite
import DqliteTesting
import NIOCore
import TestTraits
import Testing

/// A default read on a follower has the result that it would have on the leader (rule 95).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct FollowerReadTests {
    private static let schema = "CREATE TABLE t (n); INSERT INTO t VALUES (1), (2), (3); PRAGMA user_version = 7"

    /// A deferred transaction has a session on the leader, so it gives the expected values.
    @Test func closureAcceptsWhatATransactionAccepts() async throws {
        let queries: [DqliteQuery] = [
            "PRAGMA user_version", "PRAGMA foreign_keys", "PRAGMA journal_mode", "PRAGMA page_size",
            "PRAGMA schema_version", "PRAGMA table_info(t)", "SELECT * FROM pragma_page_size",
            "SELECT changes(), total_changes(), last_insert_rowid()", "EXPLAIN QUERY PLAN SELECT n FROM t",
        ]
        func run(in transaction: DqliteTransaction) async throws -> [String] {
            var results: [String] = []
            for query in queries + queries { results += try await transaction.query(query).collect().map(\.text) }
            try await transaction.execute("SELECT 1; SELECT n FROM t")
            results.append("\(try await transaction.read { try await $0.numbers() })")
            try await transaction.withPreparedStatement("SELECT n FROM t WHERE n > ?") { statement in
                results += try await statement.query(1).collect().map(\.text)
            }
            return results
        }
        try await TurnCluster.with(Self.schema) { turns async throws in
            let expected = try await turns.leader.withTransaction(.deferred, run)
            for database in turns.all { #expect(try await database.read(run) == expected) }
            try await turns.withClient { client async throws in #expect(try await client.read(run) == expected) }
            // The connections that have answered these must not answer them for another session.
            try await turns.leader.client.withConnection { connection in
                try await connection.add(4)
                #expect(try await connection.value("SELECT changes()", as: Int.self) == 1)
            }
        }
    }

    @Test func statementThatChangesTheSessionNeedsARepeatableClosure() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            for sql: DqliteQuery in ["SAVEPOINT s", "PRAGMA reverse_unordered_selects = 1"] {
                let error = await #expect(throws: DqliteError.self) {
                    try await turns.follower.read { try await $0.execute(sql) }
                }
                #expect(error?.server?.resultCode == 8 && error?.message?.contains("deferred transaction") == true)
                _ = try await turns.follower.read(repeatable: true) { try await $0.execute(sql) }
            }
            #expect(try await turns.follower.values("SELECT n FROM t", as: Int.self).collect() == [1, 2, 3])
        }
    }

    @Test func firstQueryDecidesWhatAClosureSees() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(4)) { turns async throws in
            for (index, database) in (turns.all + turns.all).enumerated() {
                let (before, after) = try await database.read { transaction in
                    try await database.add(10 + 2 * index)
                    let before = try await transaction.numbers()
                    try await database.add(11 + 2 * index)
                    return (before, try await transaction.numbers())
                }
                #expect(before.last == 10 + 2 * index && after == before)
            }
        }
    }

    /// A short query that meets a large value fails on its thread, with an error after which SQLite rolls back.
    @Test func queryThatTurnsOutLongKeepsTheSnapshot() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            try await turns.leader.execute("CREATE TABLE b (data); INSERT INTO b VALUES (x'00'), (zeroblob(4000000))")
            try await turns.follower.read { transaction async throws in
                func size(of row: Int) async throws -> Int {
                    try await transaction.value("SELECT length(hex(data)) FROM b WHERE rowid = \(row)")
                }
                for _ in 0..<4 { #expect(try await size(of: 1) == 2) }
                try await turns.leader.execute("DELETE FROM b; DELETE FROM t")
                #expect(try await turns.follower.numbers() == [])
                #expect(try await size(of: 2) == 8_000_000)
                #expect(try await transaction.numbers() == [1, 2, 3])
            }
        }
    }

    /// After every 250 instructions of BEGIN, SQLite checks the time limit of the short query before it.
    @Test func closureBeginsAfterAPause() async throws {
        try await Route.ownNode.with { client, _ async throws in
            for _ in 0..<150 {
                #expect(try await client.read { try await $0.numbers() } == [])
                try await Task.sleep(for: .milliseconds(11))
            }
        }
    }

    @Test func childTasksShareTheSnapshotWithAStream() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            let long: DqliteQuery = "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 3000) SELECT n FROM s"
            try await turns.follower.read { transaction in
                try await inTasks(8) { number in
                    for _ in 0..<6 {
                        if number == 0 {
                            #expect(try await transaction.values(long, as: Int.self).collect().count == 3000)
                        }
                        #expect(try await transaction.numbers() == [1, 2, 3])
                    }
                    try await turns.leader.add(100 + number)
                }
            }
        }
    }

    @Test func transactionIsUselessAfterItsClosure() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            for _ in 0..<4 {
                let transaction = try await turns.follower.read { transaction in
                    _ = try await transaction.numbers()
                    return transaction
                }
                let error = await #expect(throws: DqliteError.self) { try await transaction.numbers() }
                #expect(error?.code == .transactionEnded)
            }
        }
    }

    @Test func mistakeOnAFollowerIsNoTemporaryError() async throws {
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            $0.node.functions = [DqliteFunction("twice") { (n: Int) in 2 * n }]
        }
        try await TurnCluster.with(Self.schema, configure: configure) { turns async throws in
            #expect(try await turns.follower.read { try await $0.value("SELECT twice(4)", as: Int.self) } == 8)
            let error = await #expect(throws: DqliteError.self) {
                try await turns.follower.read { try await $0.value("SELECT thrice(4)", as: Int.self) }
            }
            #expect(error?.canBeRetried == false && error?.message?.hasPrefix("no such function: thrice") == true)
        }
    }

    /// No schema names the function, so no database records its version.
    @Test func instanceWithOtherFunctionsLeavesReadsToTheLeader() async throws {
        let configure: @Sendable (inout DqliteConfiguration) -> Void = { configuration in
            let id = Int(configuration.node.id ?? 0)
            configuration.node.functions = [DqliteFunction("instance", version: id) { (_: Int) in id }]
        }
        try await TurnCluster.with(Self.schema, configure: configure) { turns async throws in
            let query: DqliteQuery = "SELECT instance(0)"
            let expected: Int = try await turns.leader.value(query)
            for _ in 0..<3 {
                #expect(try await turns.follower.value(query) == expected)
                #expect(try await turns.follower.read { try await $0.value(query) } == expected)
            }
            #expect(try await turns.follower.reading(.local).value(query) != expected)
        }
    }

    @Test func closureOutlastsItsLeader() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            let leader = try await turns.cluster.leader()
            try await turns.follower.read { transaction in
                #expect(try await transaction.numbers() == [1, 2, 3])
                turns.cluster.kill(leader)
                try await turns.followers[1].add(4)
                #expect(try await transaction.numbers() == [1, 2, 3])
            }
            #expect(try await turns.follower.numbers() == [1, 2, 3, 4])
        }
    }

    @Test func instanceThatIsCutOffReadsNothing() async throws {
        try await TurnCluster.with(Self.schema) { turns async throws in
            for _ in 0..<3 { _ = try await turns.follower.numbers() }
            turns.cluster.disconnect(turns.followerIDs[0])
            await #expect(throws: DqliteError.self) {
                try await turns.follower.read(timeout: .milliseconds(500)) { try await $0.numbers() }
            }
            turns.cluster.reconnect(turns.followerIDs[0])
        }
    }
}
