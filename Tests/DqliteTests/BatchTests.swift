import CDqliteSQLite
import Dqlite
import DqliteTesting
import Logging
import TestSupport
import TestTraits
import Testing

/// Atomic batches (rule 65).
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct BatchTests {
    /// With the dqlite encoding, the client imitates batches.
    enum Route: CaseIterable { case sameProcess, socket, session, imitated }

    private static let schema = """
        CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance < 400));
        CREATE TABLE note (id INTEGER PRIMARY KEY, account REFERENCES account DEFERRABLE INITIALLY DEFERRED, n UNIQUE);
        CREATE TABLE log (n);
        CREATE TRIGGER logs AFTER UPDATE ON account BEGIN INSERT INTO log VALUES (new.balance); END;
        INSERT INTO account VALUES (1, 100), (2, 100), (3, 100)
        """

    private func with(_ route: Route, _ body: (any DqliteQueryable) async throws -> Void) async throws {
        // A batch of 10,000 statements takes many seconds under the thread sanitizer.
        let timeout = Duration.seconds(60)
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.callTimeout = timeout
        } _: { cluster in
            let database = try await cluster.database(1).database(named: "bank")
            try await database.execute(DqliteQuery(unsafeSQL: Self.schema))
            if route == .sameProcess { return try await body(database) }
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "bank")
            configuration.callTimeout = timeout
            configuration.connection.encoding = route == .imitated ? .dqlite : .protobuf
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                if route == .session {
                    try await client.withConnection { try await body($0) }
                } else {
                    try await body(client)
                }
            }
        }
    }

    /// Plain SQLite, which runs the statements of a batch between BEGIN and COMMIT.
    private final class Oracle {
        private var handle: OpaquePointer?

        init() {
            sqlite3_open(":memory:", &self.handle)
            sqlite3_exec(self.handle, "PRAGMA foreign_keys = ON;" + BatchTests.schema, nil, nil, nil)
        }

        deinit { sqlite3_close(self.handle) }

        /// Returns the first column of the rows, or `nil` after an error.
        func rows(_ sql: String) -> [Int]? {
            var (statement, rows) = (OpaquePointer?.none, [Int]())
            sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil)
            guard statement != nil else { return nil }
            while sqlite3_step(statement) == SQLITE_ROW { rows.append(Int(sqlite3_column_int64(statement, 0))) }
            return sqlite3_finalize(statement) == SQLITE_OK ? rows : nil
        }

        func run(_ statements: [(sql: String, changes: Int?)]) -> String {
            var outputs: [String] = []
            _ = self.rows("BEGIN")
            defer { _ = self.rows("ROLLBACK") }
            for (sql, required) in statements {
                guard let rows = self.rows(sql) else { return "failed at \(outputs.count)" }
                let changes = sql.hasPrefix("SELECT") ? 0 : Int(sqlite3_changes(self.handle))
                if required ?? changes != changes { return "unexpected changes at \(outputs.count)" }
                outputs.append("\(changes) \(rows)")
            }
            return self.rows("COMMIT") == nil ? "failed at -1" : "\(outputs)"
        }
    }

    private static func statement(_ random: inout SeededRandom) -> (sql: String, changes: Int?) {
        let (id, number) = (1 + random.below(4), random.below(120))
        let all: [(String, Int?)] = [
            ("UPDATE account SET balance = balance - \(number) WHERE id = \(id) AND balance >= \(number)", 1),
            ("UPDATE account SET balance = balance + \(number / 2) WHERE id >= \(id) RETURNING balance", nil),
            ("UPDATE OR FAIL account SET balance = balance + \(number / 8)", 3),
            ("INSERT INTO note (account, n) VALUES (\(id), \(number)) RETURNING id", nil),
            ("INSERT OR ROLLBACK INTO note (account, n) VALUES (1, \(number))", 1),
            ("DELETE FROM note WHERE n % 7 = \(id)", nil), ("SELECT balance FROM account ORDER BY id", nil),
            ("SELECT count(*) FROM log", 0), ("SELECT n FROM note WHERE n < \(number) ORDER BY n", nil),
            (number < 20 ? "SELECT missing FROM log" : "SELECT 1", nil),
        ]
        return all[random.below(all.count)]
    }

    @Test(arguments: sized([.socket, .imitated], full: Route.allCases)) func randomBatchesMatchPlainSQLite(
        _ route: Route
    ) async throws {
        try await self.with(route) { database in
            var random = SeededRandom(seed: 42)
            let oracle = Oracle()
            var kinds: Set<Substring> = []
            for _ in 0..<80 {
                let statements = (0..<random.below(6)).map { _ in Self.statement(&random) }
                var batch = DqliteBatch()
                for (sql, changes) in statements { batch.add(DqliteQuery(unsafeSQL: sql), requiringChanges: changes) }
                var actual: String
                do {
                    let outputs = try await database.execute(batch).outputs
                    actual = "\(try outputs.map { "\($0.result.changes) \(try $0.values(as: Int.self))" })"
                } catch let error as DqliteError {
                    #expect(error.outcome == .notCommitted)
                    actual = error.code == .unexpectedChanges ? "unexpected changes" : "failed"
                    actual += " at \(error.failedStatement ?? -1)"
                }
                try #require(actual == oracle.run(statements), "\(statements)")
                kinds.insert(actual.hasSuffix("-1") ? "commit" : actual.prefix(2))
            }
            #expect(kinds == ["[\"", "[]", "fa", "un", "commit"])
            let sum = "SELECT (SELECT sum(n) FROM log) + (SELECT sum(n * id) FROM note) + sum(balance) FROM account"
            #expect([try await database.value(DqliteQuery(unsafeSQL: sum), as: Int.self)] == oracle.rows(sum))
        }
    }

    @Test(.realSockets, arguments: Route.allCases)
    func failureInATransactionUndoesOnlyTheBatch(_ route: Route) async throws {
        try await self.with(route) { database in
            var batch = DqliteBatch()
            let insert = batch.add("INSERT INTO note (n) VALUES (random())")
            let line = #line + 1
            let spend = batch.add("UPDATE account SET balance = 0 WHERE id = \(1) AND balance > 0", requiringChanges: 1)
            try await database.withTransaction { transaction throws in
                #expect(try await transaction.execute(batch)[insert].result.lastInsertRowID == 1)
                let error = await #expect(throws: DqliteError.self) { try await transaction.execute(batch) }
                #expect(
                    error?.failedStatement == spend.index && error?.line == line && error?.sql?.hasPrefix("UP") == true)
            }
            #expect(try await database.value("SELECT count(*) FROM note", as: Int.self) == 1)
        }
    }

    @Test(arguments: Route.allCases) func statementsCannotEndTheBatch(_ route: Route) async throws {
        try await self.with(route) { database throws in
            for sql in ["COMMIT", "/* */ end", "ROLLBACK", "SAVEPOINT a", "SELECT 1; COMMIT", "VACUUM"] {
                var batch = DqliteBatch()
                batch.add("DELETE FROM account")
                batch.add(DqliteQuery(unsafeSQL: sql))
                let error = await #expect(throws: DqliteError.self) { try await database.execute(batch) }
                #expect(error?.failedStatement == 1 && error?.outcome == .notCommitted, "\(sql)")
            }
            #expect(try await database.value("SELECT count(*) FROM account", as: Int.self) == 3)
        }
    }

    @Test(arguments: sampled([Route.sameProcess, .socket])) func limitsFailBeforeTheCommit(_ route: Route) async throws
    {
        try await self.with(route) { database throws in
            var (long, large) = (DqliteBatch(), DqliteBatch())
            for number in 1...10_000 { long.add("INSERT INTO log VALUES (\(number))") }
            #expect(try await database.execute(long).outputs.last?.result.lastInsertRowID == 10_000)
            long.add("SELECT 1")
            large.add("DELETE FROM log", requiringChanges: 10_000)
            let blob = large.add("SELECT zeroblob(6000000) UNION ALL SELECT zeroblob(6000000)")
            var tooLarge = large
            tooLarge.add("SELECT zeroblob(6000000)")
            for batch in [long, tooLarge] {
                let error = await #expect(throws: DqliteError.self) { try await database.execute(batch) }
                #expect(error?.server?.resultCode == 18 && error?.outcome == .notCommitted)
            }
            let results = try await database.execute(large)
            #expect(try results[blob].values(as: [UInt8].self).map(\.count) == [6_000_000, 6_000_000])
            let error = #expect(throws: DqliteError.self) { try results[blob].value(as: [UInt8].self) }
            #expect(error?.code == .severalRows && error?.outcome == .committed)
        }
    }

    @Test func keyOfAnotherBatchIsRejected() async throws {
        try await self.with(.sameProcess) { database throws in
            var (one, other) = (DqliteBatch(), DqliteBatch())
            let (own, foreign) = (one.add("SELECT \(Double.nan)"), other.add("SELECT \(2.0)"))
            let results = try await database.execute(one)
            #expect(try results[own].rows.count == 1)
            #expect(throws: DqliteError.self) { try results[foreign] }
        }
    }

    @Test(arguments: Route.allCases) func foreignKeysCanBeDeferred(_ route: Route) async throws {
        try await self.with(route) { database throws in
            try await database.execute("CREATE TABLE card (account REFERENCES account)")
            var batch = DqliteBatch()
            batch.add("PRAGMA defer_foreign_keys = ON")
            batch.add("INSERT INTO card VALUES (4)")
            batch.add("INSERT INTO account VALUES (4, 0)")
            try await database.execute(batch)
            #expect(try await database.value("SELECT * FROM pragma_defer_foreign_keys", as: Int.self) == 0)
        }
    }
}
