import Dqlite
import DqliteTesting
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// Compares the migrations of a new database with the same ones in separate calls, which cannot share anything.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct MigrationGroupTests {
    private static let tables = """
        CREATE TABLE p (id INTEGER PRIMARY KEY);
        CREATE TABLE c (p REFERENCES p ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED, n)
        """
    private static let rows = "INSERT INTO p VALUES (7); INSERT INTO c VALUES (7, 0)"

    /// The migrations that follow ``tables`` and ``rows``.
    private static let cases: [[String]] = [
        ["CREATE INDEX i ON c (p) -- open", "", "ALTER TABLE c ADD x /* open", "UPDATE c SET x = 1"],
        ["INSERT INTO c VALUES (8, 0)", "INSERT INTO p VALUES (8)"],
        ["ALTER TABLE main.c ADD q DEFAULT 8 REFERENCES p", "INSERT INTO p VALUES (8)"],
        ["DROP TABLE p", "CREATE TABLE p (id INTEGER PRIMARY KEY); INSERT INTO p VALUES (7)"],
        [
            "CREATE TABLE n (id INTEGER PRIMARY KEY); INSERT INTO n SELECT * FROM p; DROP TABLE p;"
                + "ALTER TABLE n RENAME TO p"
        ],
        [
            "CREATE TABLE d (n REFERENCES c (n)); INSERT INTO d VALUES (1)", "CREATE UNIQUE INDEX u ON c (n)",
            "DELETE FROM d",
        ],
        ["CREATE TABLE a (n)", "INSERT INTO missing VALUES (1)", "CREATE TABLE b (n)"],
        ["CREATE TABLE a (n); COMMIT", "CREATE TABLE b (n)"],
        ["SAVEPOINT s; DELETE FROM c", "ROLLBACK TO s"],
        ["PRAGMA ignore_check_constraints = ON", "CREATE TABLE a (n CHECK (n))", "INSERT INTO a VALUES (0)"],
        ["CREATE TEMP TABLE c (p, n)", "INSERT INTO c VALUES (7, 1)"],
        ["CREATE TABLE 'temp'.c (p, n)", "INSERT INTO c VALUES (7, 1)"],
        [#"INSERT INTO c VALUES (NULL, "changes"() || last_insert_rowid() || total_changes())"#],
        ["CREATE VIEW v AS SELECT last_insert_rowid()", "CREATE TABLE a AS SELECT * FROM v"],
        ["CREATE TABLE a (m, n DEFAULT (total_changes()))", "INSERT INTO a (m) VALUES (1)"],
        ["CREATE VIRTUAL TABLE f USING fts5 (n)", "INSERT INTO f VALUES ('a')", "INSERT INTO f VALUES ('b')"],
        ["INSERT INTO c SELECT NULL, name FROM dqlite_migration", "ANALYZE", "CREATE TABLE a (n)"],
    ]

    private static func migrations(_ texts: [String]) -> [DqliteMigration] {
        texts.enumerated().map { DqliteMigration("m\($0)", sql: $1) }
    }

    /// Returns the schema and all rows, without the times of the records.
    private static func content(of database: some DqliteQueryable) async throws -> [[DqliteValue]] {
        var queries: [DqliteQuery] = ["SELECT json_array(type, name, sql) FROM sqlite_schema"]
        for table in try await MigrationHistory.tables(of: database, options: .defaults) {
            let names: [String] = try await database.values("SELECT name FROM pragma_table_info(\(table))").collect()
            queries += names.filter { $0 != "applied" }.map { "SELECT \(identifier: $0) FROM \(identifier: table)" }
        }
        var batch = DqliteBatch()
        let statements = queries.map { batch.add($0) }
        let results: DqliteBatchResults = try await database.execute(batch)
        return try statements.map { try results[$0].rows.map { try $0.decode(DqliteValue.self) } }
    }

    @Test func resultsAndErrorsAreThoseOfOneByOne() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1) { cluster in
            for (index, texts) in Self.cases.enumerated() {
                var all: [DqliteMigration] = Self.migrations([Self.tables, Self.rows] + texts)
                if index == 0 { (all[2].schedule, all[3].schedule) = (.whenMissing, .whenChanged) }
                var outcomes: [(error: String?, content: [[DqliteValue]])] = []
                for first in [1, all.count] {
                    let database = try await cluster.database(1).database(named: "d\(index)_\(first)")
                    var failure: String?
                    do {
                        for count in first...all.count {
                            try await database.migrate(DqliteMigrations(Array(all[..<count])))
                        }
                    } catch {
                        failure = String(reflecting: error).replacing("d\(index)_\(first)", with: "")
                    }
                    outcomes.append((failure, try await Self.content(of: database)))
                }
                #expect(outcomes[0].error == outcomes[1].error, "\(texts)")
                #expect(outcomes[0].content == outcomes[1].content, "\(texts)")
            }
        }
    }

    @Test func ordinaryMigrationsFormGroups() throws {
        let all: [DqliteMigration] = Self.migrations(
            [Self.tables, Self.rows] + Self.cases[0] + Self.cases[4] + ["PRAGMA optimize"] + Self.cases[1])
        let steps: [MigrationPlan.Step] = all.map { MigrationPlan.Step(kind: .apply, migrations: [$0]) }
        let counts: [Int?] = [0, 6, 7, 8].map { MigrationGroups(all).first(in: Array(steps[$0...]))?.count }
        #expect(counts == [7, nil, nil, 2])
    }

    /// The function `event` reports that a migration runs.
    private func withEvents(
        nodes: Int, _ body: @Sendable (DqliteTestCluster, AsyncStream<Int>) async throws -> Void
    ) async throws {
        let (events, continuation) = AsyncStream<Int>.makeStream()
        let event = DqliteFunction("event") { (number: Int) in
            continuation.yield(number)
            return number
        }
        try await DqliteTestCluster.withDatabases(nodes: nodes) {
            $0.node.functions = [event]
        } _: {
            try await body($0, events)
        }
    }

    private static let counting = DqliteMigrations(
        Self.migrations(["CREATE TABLE t (n)"] + (1...6).map { "INSERT INTO t VALUES (event(\($0)))" }))

    @Test func onlyANewDatabaseTriesAGroupFirst() async throws {
        try await self.withEvents(nodes: 1) { cluster, events in
            let database: DqliteDatabase = try await cluster.database(1).database(named: "new")
            var texts: [String] = ["SELECT event(1)", "SELECT event(2); DROP TABLE missing"]
            for _ in 1...2 {
                let migrations = DqliteMigrations(Self.migrations(texts))
                await #expect(throws: DqliteError.self) { try await database.migrate(migrations) }
                texts.insert("SELECT event(3)", at: 1)
            }
            try await database.execute("SELECT event(0)")
            #expect(await events.prefix { $0 != 0 }.reduce([]) { $0 + [$1] } == [1, 2, 1, 2, 3, 2])
        }
    }

    @Test func instancesApplyEachMigrationOnceIfTheLeaderFails() async throws {
        try await self.withEvents(nodes: 3) { cluster, events in
            let leader: UInt64 = try await cluster.leader()
            let databases: [DqliteDatabase] = try cluster.ids.filter { $0 != leader }.map(cluster.database)
            try await inTasks(3) { task in
                if task < 2 { return try await databases[task].database(named: "new").migrate(Self.counting) }
                for await number in events where number == 3 { break }
                cluster.kill(leader)
            }
            #expect(try await databases[0].database(named: "new").numbers() == Array(1...6))
        }
    }

    @Test func timeoutKeepsTheEarlierMigrationsAndNamesTheSlowOne() async throws {
        try await Route.ownNode.with { client, _ in
            let slow = "WITH n (i) AS (SELECT 1 UNION ALL SELECT pause(20) FROM n) SELECT sum(i) FROM n"
            let database: DqliteClient = try await client.database(named: "new")
            let error = await #expect(throws: DqliteError.self) {
                try await database.migrate(
                    DqliteMigrations(Self.migrations([Self.tables, slow])), timeout: .seconds(3))
            }
            #expect(error?.code == .deadlineExceeded && error?.description.contains("m1 takes too long") == true)
            #expect(try await database.values("SELECT name FROM dqlite_migration", as: String.self).collect() == ["m0"])
        }
    }
}
