import Dqlite
import DqliteTesting
import Foundation
import NIOPosix
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Functions and collations that are written in Swift.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct FunctionTests {
    private struct Refusal: Error, CustomStringConvertible { var description: String { "not today" } }
    private struct Excuse: LocalizedError { var errorDescription: String? { "maybe later" } }

    private func withClient(
        _ functions: [DqliteFunction], _ collations: [DqliteCollation] = [], _ body: (DqliteClient) async throws -> Void
    ) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) {
            ($0.functions, $0.collations) = (functions, collations)
        } _: { cluster, _ in
            // The calls of this client have enough time on a busy machine.
            try await cluster.withClient(body)
        }
    }

    @Test(.realSockets) func argumentsAndResultsHaveTypes() async throws {
        try await self.withClient([
            DqliteFunction("half") { (number: Double) in number / 2 },
            DqliteFunction("join2") { (left: String, right: String?) in left + (right ?? "-") },
            DqliteFunction("join2") { (only: String) in only },
            DqliteFunction("flip") { (bytes: [UInt8]) in Array(bytes.reversed()) },
            DqliteFunction("small") { (number: Int8) in number > 0 },
            DqliteFunction("huge") { UInt64.max },
            DqliteFunction("fail") { (number: Int) -> Int in if number > 2 { throw Refusal() } else { number } },
            DqliteFunction("excuse") { () -> Int in throw Excuse() },
            SampleDefinitions.squares,
        ]) { client in
            for (expression, expected) in [
                "half(3)": "1.5", "half(NULL)": "NULL", "join2('ä', NULL)": "ä-", "join2(NULL, 'b')": "NULL",
                "typeof(join2(''))": "text", "hex(join2('a' || char(0), 'b'))": "610062", "hex(flip(x'0102'))": "0201",
                "typeof(flip(x''))": "blob", "SMALL(5)": "1", "squares(value) FROM json_each('[2, null, 3]')": "13",
                "squares(1) WHERE 0": "0",
            ] {
                #expect(try await client.texts("SELECT " + expression) == [expected], "\(expression)")
            }
            for (expression, expected) in [
                "half('3')": "half: argument 1 is TEXT, not Double", "fail(3)": "fail: not today",
                "small(300)": "small: argument 1 is INTEGER, but not a valid Int8", "huge()": "huge: the result: 1844",
                "join2('a', CAST(x'ff' AS TEXT))": "join2: argument 2 is TEXT, but not a valid",
                "squares('a')": "squares: argument 1 is TEXT", "half()": "wrong number of arguments",
                "other()": "no such function: other; node 1 at ", "excuse()": "excuse: maybe later",
                "load_extension('x')": "load_extension is not allowed",
            ] {
                let failure = try await client.failure(of: "SELECT " + expression)
                #expect(failure.hasPrefix(expected), "\(failure)")
            }
            try await client.execute("CREATE TABLE t (a)")
            #expect(try await client.failure(of: "CREATE INDEX i ON t (half(a))").contains("non-deterministic"))
            // An error undoes its whole statement, and nothing else.
            try await client.withTransaction { transaction in
                try await transaction.execute("INSERT INTO t VALUES (0)")
                #expect(
                    try await transaction.failure(of: "INSERT INTO t SELECT fail(value) FROM json_each('[1,2,3]')")
                        != "")
            }
            #expect(try await client.texts("SELECT a FROM t") == ["0"])
        }
    }

    @Test func migrationsBatchesAndLiveQueriesHaveThem() async throws {
        let migrations = DqliteMigrations([DqliteMigration("0001", sql: SampleDefinitions.schema)])
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations) {
            SampleDefinitions.configure(&$0.node, 1)
        } running: { _ in
        } _: { cluster in
            let database = try cluster.database(1)
            let query: DqliteQuery = "SELECT count(*) FROM folded WHERE fold(name) = 'öl'"
            var counts: [Int] = []
            for try await count in database.observe({ try await $0.value(query, as: Int.self) }) {
                counts.append(count)
                if count > 0 { break }
                var batch = DqliteBatch()
                _ = batch.add("INSERT INTO folded VALUES ('ÖL')")
                _ = try await database.execute(batch)
            }
            #expect(counts == [0, 1])
        }
    }

    @Test(arguments: [
        "SELECT absent(1)", "SELECT 'a' < 'b' COLLATE absent", "CREATE VIRTUAL TABLE t USING absent",
        "CREATE TABLE t (a CHECK (absent(a)))",
    ])
    func descriptionOfErrorNamesWhatIsMissing(_ sql: String) async throws {
        try await self.withClient([]) { client in
            let error = await #expect(throws: DqliteError.self) { try await client.texts(sql) }
            #expect(error?.description.contains(": absent") == true, "\(error as Any)")
        }
    }

    /// The statements run often, because SQL moves to an event loop only after its second run.
    @Test func codeNeverRunsOnAnEventLoop() async throws {
        let calls = Mutex((all: 0, onLoop: 0))
        @Sendable func note() {
            let isOnLoop = MultiThreadedEventLoopGroup.currentEventLoop != nil
            calls.withLock { $0 = ($0.all + 1, $0.onLoop + (isOnLoop ? 1 : 0)) }
        }
        let function = DqliteFunction("noted", isDeterministic: true) { (text: String) in
            note()
            return text
        }
        let collation = DqliteCollation("A name that EXPLAIN shortens") { (text: String) in
            note()
            return text
        }
        try await self.withClient([function], [collation]) { client in
            try await client.execute("CREATE TABLE t (a TEXT)")
            try await client.withTransaction { transaction in
                for number in 0..<12 {
                    if number == 6 {
                        try await transaction.execute(
                            #"CREATE INDEX i ON t (a COLLATE "a name that explain shortens")"#)
                    }
                    try await transaction.execute("INSERT INTO t VALUES (\("\(number)"))")
                }
            }
            for _ in 0..<6 {
                for condition in [
                    "noted(a) = '1'", "a = '1' COLLATE [a name that explain shortens]",
                    "+a = '1' COLLATE [a name that explain shortens]",
                ] {
                    #expect(try await client.texts("SELECT a FROM t WHERE " + condition) == ["1"])
                }
            }
        }
        #expect(calls.withLock { $0.all > 100 && $0.onLoop == 0 })
    }

    @Test func blockedCollationDelaysOnlyWritersOfItsDatabase() async throws {
        let hasBegun = Atomic(false)
        let gate = DispatchSemaphore(value: 0)
        let collation = DqliteCollation("blocked") { (text: String) in
            if !hasBegun.exchange(true, ordering: .relaxed) { gate.wait() }
            return text
        }
        try await self.withClient([], [collation]) { client in
            try await client.execute("CREATE TABLE t (a TEXT COLLATE blocked UNIQUE); INSERT INTO t VALUES ('a')")
            async let insert = client.failure(of: "INSERT INTO t VALUES ('b')")
            do {
                defer { gate.signal() }
                while !hasBegun.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(5)) }
                #expect(try await client.texts("SELECT count(*) FROM t") == ["1"])
                #expect(try await client.database(named: "other").failure(of: "CREATE TABLE t (a)") == "")
            }
            #expect(try await insert == "")
        }
    }

    /// One connection has half of the turns of long reads. Blocked calls must not keep them.
    @Test func blockedFunctionsDelayNoLongRead() async throws {
        let blocked = Atomic(0)
        let count = min(ProcessInfo.processInfo.activeProcessorCount, 16) + 1
        let gate = DispatchSemaphore(value: 0)
        let function = DqliteFunction("blocked") { (number: Int) in
            blocked.add(1, ordering: .relaxed)
            gate.wait()
            return number
        }
        let sum = "WITH c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 500000) SELECT sum(x) FROM c"
        try await self.withClient([function]) { client in
            try await withThrowingTaskGroup(of: [String].self) { group in
                for _ in 0..<count { group.addTask { try await client.texts("SELECT blocked((\(sum)))") } }
                do {
                    defer { for _ in 0..<count { gate.signal() } }
                    while blocked.load(ordering: .relaxed) < count { try await Task.sleep(for: .milliseconds(5)) }
                    #expect(try await client.texts(sum) == ["125000250000"])
                    #expect(try await client.database(named: "other").texts(sum) == ["125000250000"])
                }
                for try await result in group { #expect(result == ["125000250000"]) }
            }
        }
    }

    @Test(arguments: [
        ([DqliteFunction("CHANGES") { 1 }], "no definition can replace the function changes"),
        ([DqliteFunction("a") { 1 }, DqliteFunction("A") { 2 }], "the function a is defined twice"),
        ([DqliteFunction("a") { 1 }, DqliteFunction("a", version: 2) { (x: Int) in x }], "the same version"),
        ([DqliteFunction("a", version: 0) { 1 }], "at least 1"), ([DqliteFunction("") { 1 }], "1 to 255 bytes"),
    ])
    func mistakeStopsTheNode(_ functions: [DqliteFunction], _ message: String) async throws {
        let error = await #expect(throws: DqliteNodeError.self) { try await self.withClient(functions) { _ in } }
        #expect(error?.message.contains(message) == true)
    }

    @Test func pageShowsOnlyCompiledExamples() throws {
        let page = try DocumentationPage("docs/functions.md")
        let files = ["Search.swift", "Migrations/0001_create_article.sql", "Queries/Articles.sql", "queries.conf"]
        let languages: Set = ["swift", "sql", "conf"]
        #expect(Set(page.examples.map(\.language)).isSuperset(of: languages))
        #expect(try page.examples(in: languages, missingFrom: files.map { "Tests/VectorSearch/" + $0 }) == [])
    }
}
