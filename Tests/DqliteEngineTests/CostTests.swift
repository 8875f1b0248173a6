import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// Runs statements in an engine without threads, and reads its accounts.
@Suite(.exclusive) final class CostTests {
    private let time = ManualTime()
    private let engine: TestEngine
    private let session: TestSession

    init() throws {
        self.engine = try TestEngine { [time] in $0.time = { time.now } }
        self.session = try self.engine.steppedSession()
        try self.session.exec(
            """
            CREATE TABLE t (id INTEGER PRIMARY KEY, name, "order"); CREATE TABLE log (a UNIQUE);
            CREATE VIEW v AS SELECT name AS title FROM t;
            WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 100)
            INSERT INTO t (id, name) SELECT x, x FROM c
            """)
    }

    deinit { self.engine.engine.abandon() }

    private func costs(databases: Bool = false) -> [String: StatementCosts] {
        let accounts = self.engine.engine.costs(ListCostsRequest(databases: databases)).accounts
        return Dictionary(uniqueKeysWithValues: accounts.map { ($0.text, $0.costs) })
    }

    /// Returns the texts of the accounts that have got a call from some SQL, which may fail.
    private func labels(of sql: String) -> Set<String> {
        let before = self.costs()
        _ = try? self.session.exec(sql)
        return Set(self.costs().filter { $0.value.calls != before[$0.key]?.calls }.keys)
    }

    @Test func noValueAppears() {
        let cases: [(sql: [String], label: String)] = [
            (
                ["'secret'", "'it''s; --'", "x'5ec2e7'", "4711", "-4711", "+.5e-3", "0x1267", "NULL", "true", "?7"]
                    .map { "SELECT id FROM t WHERE name = \($0)" }
                    + [":secret", "$a(secret)", "\"secret\"", "/* secret */ 1 -- secret", "\n\t1;"].map {
                        "-- secret\nSELECT id  FROM t WHERE name = \($0)"
                    }, "SELECT id FROM t WHERE name = ?"
            ),
            (["SELECT -1, id - 2, (id) - -3 FROM t LIMIT -1"], "SELECT ?, id - ?, (id) - ? FROM t LIMIT ?"),
            (["SELECT 1 FROM t WHERE name IS NOT NULL"], "SELECT ? FROM t WHERE name IS NOT NULL"),
            (
                ["()", "(1)", "(-1, 'secret', \"secret\", NULL)"].map { "SELECT id FROM t WHERE id IN \($0)" },
                "SELECT id FROM t WHERE id IN (…)"
            ),
            (["SELECT 1 IN (SELECT 2), 3 IN (id, 4) FROM t"], "SELECT ? IN (SELECT ?), ? IN (id, ?) FROM t"),
            (
                ["(NULL, 'secret')", "(201, \"secret\"), (202, -1),(203, 1)"].map {
                    "INSERT INTO \"t\" (\"id\", \"order\") VALUES \($0)"
                }, "INSERT INTO \"t\" (\"id\", \"order\") VALUES (?, ?)"
            ),
            (
                [#"SELECT "Title" AS "a", "x"."id", "lower"("secret") FROM "v", t AS "x" LIMIT 1"#],
                #"SELECT "Title" AS "a", "x"."id", "lower"(?) FROM "v", t AS "x" LIMIT ?"#
            ),
            ([#"UPDATE "t" SET "order" = "secret" WHERE 0"#], #"UPDATE "t" SET "order" = ? WHERE ?"#),
            (["CREATE TABLE u (a DEFAULT secret)"], "CREATE TABLE u …"),
            ([#"VACUUM main INTO "secret""#], "VACUUM main …"),
            (["ALTER TABLE u ADD b DEFAULT secret"], "ALTER TABLE u ADD b …"),
            (
                ["CREATE TRIGGER r DELETE ON u BEGIN SELECT RAISE(ABORT, secret); END"],
                "CREATE TRIGGER r DELETE ON u …"
            ),
            (["PRAGMA table_info(secret)", "PRAGMA table_info = secret"], "PRAGMA table_info …"),
            (["EXPLAIN QUERY PLAN CREATE VIEW w AS SELECT secret"], "EXPLAIN QUERY PLAN CREATE VIEW w …"),
            (["SAVEPOINT secret"], "SAVEPOINT ?"), (["ROLLBACK TO \"secret\""], "ROLLBACK TO ?"),
            (["RELEASE SAVEPOINT secret"], "RELEASE SAVEPOINT ?"),
            (["SELECT 'O'Secret secret'", "select secret", "SELECT 1 FROM secret"], "SELECT … -- not compiled"),
            (["secret", "'secret", #"ATTACH "secret" AS "secret""#, #"DETACH "secret""#], "… -- not compiled"),
        ]
        for (statements, label) in cases {
            for sql in statements { #expect(self.labels(of: sql) == [label], "\(sql)") }
        }
    }

    /// The label must be the statement again if each `?` gets its value.
    @Test func quotedNamesStayAndQuotedStringsDoNot() {
        let statements: [String] = [
            #"SELECT count(*) FROM "t" "t0" WHERE "t0"."id" > "secret""#,
            #"SELECT id "a", (name) "b", "order" "c", "secret" "d" FROM t "e" ORDER BY "A", "b", "secret""#,
            #"SELECT count(*) AS total, name AS "n" FROM t GROUP BY "n" ORDER BY "total""#,
            #"WITH "c"("a", b) AS (SELECT "secret", "secret"), "d" AS NOT MATERIALIZED (SELECT id FROM t) "#
                + #"SELECT "a", "b" FROM "c", "d" WHERE "a" IN "d""#,
            #"WITH c AS (SELECT ("secret")), d AS (SELECT lower("secret") AS e) SELECT "e" FROM c, "d""#,
            #"SELECT "rowid", rank() OVER "w" FROM t WINDOW "w" AS (ORDER BY "secret" COLLATE "nocase")"#,
            #"SELECT "secret" FROM log "l" INDEXED BY "sqlite_autoindex_log_1" JOIN log "r" USING ("a")"#,
            #"SELECT CAST("secret" AS "text"), name IS NOT DISTINCT FROM "secret" FROM t"#,
            #"SELECT name GLOB "secret", name LIKE "secret", CASE "secret" WHEN "secret" THEN "secret" END "a" FROM t"#,
            #"SELECT sum(id) OVER (ROWS "secret" PRECEDING), name LIKE "secret" ESCAPE "secret" FROM t LIMIT "secret""#,
            #"SELECT id FROM t WHERE name BETWEEN "secret" AND "secret" AND NOT "secret" OR name IS "secret""#,
        ]
        for sql in statements { #expect(self.labels(of: sql) == [sql.replacing(#""secret""#, with: "?")]) }
    }

    @Test func longStatementsStayApartAndKeepTheirEnds() throws {
        let columns = String(repeating: "id AS 漢字, ", count: 100)
        for middle in ["id", "name"] {
            try self.session.exec("SELECT \(columns)\(middle), \(columns)id FROM t LIMIT 1")
        }
        let long = self.engine.engine.costs(ListCostsRequest()).accounts.filter { $0.text.contains("漢") }
        #expect(long.count == 2)
        #expect(long.allSatisfy { $0.text.utf8.count <= 1024 && $0.text.hasSuffix("id FROM t LIMIT ?") })
    }

    @Test func eachWayToRunAStatementCountsOnce() throws {
        let (sql, label) = ("SELECT id FROM t WHERE name = 0", "SELECT id FROM t WHERE name = ?")
        // The later runs need no job.
        for _ in 0..<5 { _ = try self.session.query(sql) }
        let statement = try self.session.prepare(sql).statementID
        for _ in 0..<5 { _ = try self.session.query(statement) }
        try self.session.exec("BEGIN; \(sql); \(sql); COMMIT")
        let other = TestSession(try self.engine.session("other").session, .dqlite, steppedEngine: self.engine)
        try other.exec("CREATE TABLE t (id, name); INSERT INTO t VALUES (1, 1), (2, 2); " + sql)
        // SQLite counts the steps between the rows.
        #expect(self.costs()[label] == StatementCosts(calls: 13, scannedRows: 12 * 99 + 1))
        #expect(self.costs(databases: true)["other"]?.calls == 3)
        for _ in 0..<5 { _ = try self.session.query("SELECT name FROM t WHERE id = 5") }
        #expect(self.costs()["SELECT name FROM t WHERE id = ?"] == StatementCosts(calls: 5))
    }

    @Test func readsContinueInANewAccountAfterTheirsWasClosed() throws {
        let sql = "SELECT name FROM t WHERE id = ?"
        for _ in 0..<5 { _ = try self.session.query(sql, [.integer(1)]) }
        let book = self.engine.engine.parts.accounts.statements
        for number in 0..<2000 { book.add(StatementCosts(calls: 9), to: AccountLabel("\(number)"), in: .none, at: 0) }
        let before = try #require(self.costs(databases: true)["test"]).calls
        #expect(self.costs()[sql] == nil)
        for _ in 0..<3 { _ = try self.session.query(sql, [.integer(1)]) }
        #expect(self.costs()[sql]?.calls == 3 && self.costs(databases: true)["test"]?.calls == before + 3)
    }

    @Test func errorBelongsToTheStatementThatFailed() {
        #expect(failure { try self.session.exec("INSERT INTO log VALUES (1); INSERT INTO log SELECT 1") } != nil)
        #expect(self.costs()["INSERT INTO log VALUES (?)"] == StatementCosts(calls: 1, writtenPages: 2))
        #expect(self.costs()["INSERT INTO log SELECT ?"] == StatementCosts(calls: 1, errors: 1))
        #expect(failure { try self.session.prepare("DELETE FROM missing") } != nil)
        #expect(self.costs()["DELETE … -- not compiled"] == StatementCosts(calls: 1, errors: 1))
    }

    @Test func statementsShareThePagesOfTheirTransaction() throws {
        func pages() throws -> UInt64 {
            guard case .integer(let count) = try self.session.query("PRAGMA page_count").rows[0][0] else { return 0 }
            return UInt64(count)
        }
        let (before, insert) = (try pages(), "INSERT INTO t (name) VALUES (zeroblob(?))")
        try self.session.exec("BEGIN IMMEDIATE; DELETE FROM log WHERE a = 1; \(insert); COMMIT", [.integer(100_000)])
        // The new pages, the leaf of the table, and page 1.
        let expected = try pages() - before + 2
        #expect(self.costs()[insert]?.writtenPages == expected)
        #expect(self.costs()["COMMIT"] == StatementCosts(calls: 1))

        try self.session.exec("BEGIN; UPDATE t SET \"order\" = 1; ROLLBACK")
        let written = try #require(self.costs(databases: true)["test"]).writtenPages
        // Each of 40 statements changes one row.
        let inserts = (0..<40).map { "INSERT INTO t AS t\($0) (name) VALUES (zeroblob(8000));" }
        try self.session.exec("BEGIN; \(inserts.joined()) COMMIT")
        let total = try #require(self.costs(databases: true)["test"]).writtenPages - written
        let shares = self.costs().filter { $0.key.contains("t AS t") }.map(\.value.writtenPages).filter { $0 > 0 }
        #expect(shares.count == 32 && shares.allSatisfy { $0 == total / 40 || $0 == total / 40 + 1 })
        #expect(self.costs()["COMMIT"]?.writtenPages == total - shares.reduce(0, +))
        #expect(self.costs()["UPDATE t SET \"order\" = ?"]?.writtenPages == 0)
    }

    @Test func waitsDoNotCountAsTime() throws {
        try self.session.exec("BEGIN IMMEDIATE")
        self.engine.log.change { $0.commitsImmediately = false }
        let sink = try self.engine.session().startExec("INSERT INTO log VALUES (1)")
        self.engine.runJobs()
        self.time.pass(.seconds(2))
        _ = try TestSession(self.session.session, .dqlite).startExec("ROLLBACK")
        self.engine.runJobs()
        self.time.pass(.seconds(1))
        #expect(sink.now.end == nil)
        self.engine.log.commit()
        #expect(self.costs()["INSERT INTO log VALUES (?)"] == StatementCosts(calls: 1, writtenPages: 2))
    }

    @Test func sessionReportsItsLastReadAndTheAgeOfItsTransaction() throws {
        func report() -> SessionReport { self.engine.engine.sessionReports(withStatements: true)[0] }
        let reads = ["SELECT name FROM t WHERE id = 1", "SELECT name FROM t WHERE id = 2"]
        for sql in reads + reads + reads { _ = try self.session.query(sql) }
        for sql in reads + [reads[1]] + reads {
            self.time.pass(.seconds(5))
            _ = try self.session.query(sql)
            self.time.pass(.milliseconds(7))
            #expect(report().statement == sql && report().stateAgeMilliseconds == 7)
        }
        #expect(report().transactionAgeMilliseconds == 0)
        try self.session.exec("BEGIN")
        self.time.pass(.seconds(25))
        _ = try self.session.query(reads[0])
        self.time.pass(.milliseconds(797))
        #expect(report().stateAgeMilliseconds == 797 && report().transactionAgeMilliseconds == 25_797)
        try self.session.exec("COMMIT")
        #expect(report().statement == "COMMIT" && report().transactionAgeMilliseconds == 0 && !report().inTransaction)
    }
}
