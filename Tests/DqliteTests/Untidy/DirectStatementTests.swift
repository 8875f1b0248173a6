import Dispatch
import Dqlite
import DqliteClient
import DqliteProtocol
import DqliteTesting
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

/// A closure in the leader's process runs its statements on its own thread, with the results of requests (rule 96).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct DirectStatementTests {
    private static let schema = """
        CREATE TABLE t (n INTEGER PRIMARY KEY, u UNIQUE, text DEFAULT 'x');
        CREATE TABLE log (n);
        CREATE TRIGGER deleted AFTER DELETE ON t BEGIN INSERT INTO log VALUES (old.n); END;
        CREATE TABLE many AS WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 300) SELECT n FROM s
        """
    private static let endless = "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s) SELECT n FROM s WHERE"

    private actor Owner {
        func write(_ database: DqliteDatabase, _ query: DqliteQuery) async throws -> Bool {
            try await database.write { try await $0.value(query) }
        }
    }

    /// `direct()` tells whether it runs on a thread for closures.
    private func withDatabase(
        adding function: DqliteFunction? = nil, _ body: (DqliteDatabase) async throws -> Void
    ) async throws {
        let direct = DqliteFunction("direct") { ClosureExecutor.isCurrent }
        let migrations = DqliteMigrations([DqliteMigration("1", sql: Self.schema)])
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            $0.node.functions = [direct] + (function.map { [$0] } ?? [])
        }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations, configure: configure) {
            try await body($0.database(1))
        }
    }

    /// The first run compiles the statement, and the lane can be busy with an earlier commit.
    private func makeDirect(_ query: DqliteQuery, in transaction: DqliteTransaction) async throws {
        try await eventually { try await transaction.value(query, as: Bool.self) }
    }

    @Test(arguments: [
        "SELECT direct() FROM many ORDER BY -n LIMIT 1", "INSERT INTO t (u) VALUES (NULL) RETURNING direct()",
        "UPDATE many SET n = -n WHERE abs(n) = 7 RETURNING direct()",
    ])
    func statementRunsOnTheThreadOfItsClosure(sql: String) async throws {
        try await self.withDatabase { database async throws in
            let query = DqliteQuery(unsafeSQL: sql)
            try await database.write { transaction in
                try await self.makeDirect(query, in: transaction)
                try await transaction.write { try await self.makeDirect(query, in: $0) }
            }
            for _ in 0..<3 { #expect(try await Owner().write(database, query) == false) }
        }
    }

    @Test(arguments: [false, true]) func directStatementCanBeStopped(isCanceled: Bool) async throws {
        let (begun, reporter) = AsyncStream.makeStream(of: Void.self)
        let report = DqliteFunction("report") { (isEndless: Bool) in
            if isEndless { reporter.finish() }
            return ClosureExecutor.isCurrent
        }
        try await self.withDatabase(adding: report) { database async throws in
            @Sendable func query(isEndless: Bool) -> DqliteQuery {
                "\(unescaped: Self.endless) report(\(isEndless)) IS NULL OR NOT \(isEndless) LIMIT 1"
            }
            try await database.write { transaction in
                try await transaction.execute("INSERT INTO t (n) VALUES (1)")
                for _ in 0..<3 { _ = try await transaction.value(query(isEndless: false), as: Int.self) }
                let options = DqliteCallOptions(timeout: isCanceled ? nil : .milliseconds(50))
                await withTaskGroup(of: Void.self) { group in
                    group.addTask {
                        let error = await #expect(throws: DqliteError.self) {
                            try await transaction.value(query(isEndless: true), as: Int.self, options: options)
                        }
                        #expect(error?.code == (isCanceled ? .cancelled : .deadlineExceeded))
                    }
                    for await _ in begun {}
                    if isCanceled { group.cancelAll() }
                }
                try await transaction.execute("INSERT INTO t (n) VALUES (2)")
            }
            #expect(try await database.numbers() == [1, 2])
        }
    }

    @Test func longStatementsStopNoOtherClosure() async throws {
        let (count, gate) = (ClosureExecutor.maximumThreads + 2, DispatchSemaphore(value: 0))
        let blocked = Atomic(0)
        let block = DqliteFunction("block") { (waits: Bool) in
            guard waits, ClosureExecutor.isCurrent else { return false }
            blocked.add(1, ordering: .relaxed)
            return gate.wait(timeout: .now() + 60) == .success
        }
        try await self.withDatabase(adding: block) { database async throws in
            try await inTasks(count + 1) { number in
                guard number < count else {
                    try await eventually { blocked.load(ordering: .relaxed) == count }
                    try await database.write { try await $0.execute("INSERT INTO t (n) VALUES (1)") }
                    for _ in 0..<count { gate.signal() }
                    return
                }
                let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE t (n)")])
                try await database.database(named: "tenant\(number)", migrations: migrations).write(
                    timeout: .seconds(60)
                ) {
                    try await self.makeDirect("SELECT block(\(true))", in: $0)
                }
            }
            #expect(try await database.numbers() == [1])
        }
    }

    // MARK: Both paths

    @Test(arguments: 1...sized(3, full: 60) as ClosedRange<UInt64>) func bothPathsHaveTheSameResults(seed: UInt64)
        async throws
    {
        var transcripts: [[String]] = []
        // A task with its own executor sends requests.
        for executor in [nil, globalConcurrentExecutor] {
            try await self.withDatabase { database async throws in
                var (random, lines) = (SeededRandom(seed: seed), [String]())
                for _ in 0..<12 {
                    await self.record(in: &lines) { lines in
                        try await withTaskExecutorPreference(executor) {
                            try await database.write { try await self.run(15, in: $0, &random, &lines) }
                        }
                    }
                }
                lines += try await database.query("SELECT * FROM t").collect().map(\.text)
                let costs = try await database.cluster.costs(ofDatabases: false).ranked(by: .calls)
                lines += costs.filter { $0.text.contains(" t ") && !$0.text.contains("CREATE") }
                    .map { "\($0.text): \($0.costs.calls) \($0.costs.errors) \($0.costs.scannedRows)" }.sorted()
                transcripts.append(lines)
            }
        }
        #expect(transcripts[0].count > 50)
        #expect(transcripts[0].difference(from: transcripts[1]).isEmpty)
    }

    private func record(in lines: inout [String], _ body: (inout [String]) async throws -> Void) async {
        do {
            try await body(&lines)
        } catch let error as DqliteError {
            lines.append("\(error) \(error.outcome) \(error.canBeRetried)")
        } catch {
            lines.append("\(error)")
        }
    }

    private func run(
        _ count: Int, in transaction: DqliteTransaction, _ random: inout SeededRandom, _ lines: inout [String]
    ) async throws {
        for _ in 0..<count {
            let (key, other, size) = (random.below(12), random.below(12), random.pick([0, 0, 10, 2000]))
            let changes: [DqliteQuery] = [
                "INSERT INTO t (n, u) VALUES (\(key), \(other))", "DELETE FROM t WHERE n = \(key)",
                "UPDATE t SET u = u + 1 WHERE n > \(key)", "REPLACE INTO t (n, u) VALUES (\(key), \(other))",
                "INSERT OR FAIL INTO t (u) SELECT n FROM many WHERE n BETWEEN \(key) AND \(other)",
                "DELETE FROM log; INSERT INTO t (n) VALUES (\(key))",
            ]
            let queries: [DqliteQuery] = [
                "SELECT * FROM t WHERE n >= \(key) ORDER BY u",
                "SELECT changes(), last_insert_rowid(), count(*) FROM log",
                "SELECT n, zeroblob(\(size)) FROM many", "UPDATE many SET n = n RETURNING n, zeroblob(\(size))",
                "INSERT INTO t (u) VALUES (\(other)) RETURNING n",
                "SELECT zeroblob(\(size)), abs(-9223372036854775807 - (n = 290 + \(key))) FROM many",
            ]
            await self.record(in: &lines) { lines in
                switch random.below(40) {
                case 0: try await transaction.execute("INSERT OR ROLLBACK INTO t (n) VALUES (\(key))")
                case 1..<5 where count > 1:
                    try await transaction.write {
                        try await self.run(count / 4, in: $0, &random, &lines)
                        if key < 6 { throw ProgramError() }
                    }
                case 5..<22: lines.append("\(try await transaction.execute(random.pick(changes)))")
                default:
                    let rows = try await transaction.query(random.pick(queries)).collect()
                    lines.append("\(rows.count) \(rows.prefix(3).map(\.text))")
                }
            }
        }
    }
}
