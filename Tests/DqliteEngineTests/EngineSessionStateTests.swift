import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// The state of a session's own connection must not depend on other sessions.
@Suite("State of a session", .exclusive)
struct EngineSessionStateTests {
    @Test("each session has its own last rowid and change counts", arguments: [WireEncoding.dqlite, .protobuf])
    func rowIDsAndCounts(encoding: WireEncoding) throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session("test", encoding), try engine.session("test", encoding))
        try one.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, b)")
        for session in [one, two] { #expect(try session.query("SELECT last_insert_rowid()").rows == [[.integer(0)]]) }
        #expect(try one.exec("INSERT INTO t (b) VALUES (1)").lastInsertRowID == 1)
        #expect(
            try two.exec("INSERT INTO t (b) VALUES (2), (3)") == ResultResponse(lastInsertRowID: 3, rowsAffected: 2))
        let numbers = "SELECT last_insert_rowid(), changes(), total_changes()"
        #expect(try one.query(numbers).rows == [[.integer(1), .integer(1), .integer(1)]])
        #expect(try two.query(numbers).rows == [[.integer(3), .integer(2), .integer(2)]])
        try two.exec("UPDATE t SET b = 0")
        #expect(try one.query(numbers).rows == [[.integer(1), .integer(1), .integer(1)]])
        #expect(try two.query(numbers).rows == [[.integer(3), .integer(3), .integer(5)]])
        // The same applies to prepared statements and inside a transaction.
        let prepared = try one.prepare(numbers).statementID
        try one.exec("BEGIN")
        try one.exec("INSERT INTO t (b) VALUES (4)")
        #expect(try one.query(prepared).rows == [[.integer(4), .integer(1), .integer(2)]])
        try one.exec("ROLLBACK")
        try two.exec("DELETE FROM t")
        #expect(try one.query(prepared).rows == [[.integer(4), .integer(1), .integer(2)]])
    }

    /// Inserts rows from two sessions in turn. Returns each row's key and the value of its column `previous`, whose
    /// default calls `last_insert_rowid()`. SQLite's authorizer does not report such calls, so each session needs its
    /// own write connection.
    private func rowIDsSeen(_ configure: (inout EngineConfiguration) -> Void = { _ in }) throws -> [[Value]] {
        // The engine has no threads, because two of them would corrupt a connection that sessions share.
        let time = ManualTime()
        let engine = try TestEngine {
            configure(&$0)
            $0.time = { time.now }
        }
        defer { engine.engine.abandon() }
        let (one, two) = (try engine.steppedSession(), try engine.steppedSession())
        #if PlantedDefects
            defer { one.session.database.sharedWriter.withLock { $0.connection = nil } }
        #endif
        try one.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, who, previous DEFAULT (last_insert_rowid()))")
        try one.exec("INSERT INTO t (a, who) VALUES (10, 1)")
        try two.exec("INSERT INTO t (a, who) VALUES (20, 2)")
        try one.exec("INSERT INTO t (a, who) VALUES (11, 1)")
        try two.exec("INSERT INTO t (a, who) VALUES (21, 2)")
        return try one.query("SELECT a, previous FROM t ORDER BY a").rows
    }

    @Test("a default value reads the session's own last inserted rowid")
    func rowIDInDefault() throws {
        let right: [[Value]] = [[10, 0], [11, 10], [20, 0], [21, 20]].map { $0.map { .integer($0) } }
        #expect(try self.rowIDsSeen() == right)
        #if PlantedDefects
            #expect(try self.rowIDsSeen { $0.defects = .sharesWriter } != right)
        #endif
    }

    @Test("TEMP objects belong to the session and persist between requests")
    func temporaryObjects() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        try one.exec("CREATE TEMP TABLE u (a); INSERT INTO u VALUES (2)")
        #expect(failure { try two.query("SELECT a FROM u") }?.message == "no such table: u")
        try two.exec("CREATE TEMP TABLE t (a); INSERT INTO t VALUES (3)")
        #expect(try one.query("SELECT a FROM t").rows == [[.integer(1)]])
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(3)]])
        #expect(try two.query("SELECT a FROM main.t").rows == [[.integer(1)]])
        try two.exec("INSERT INTO main.t VALUES (4)")
        #expect(try one.query("SELECT a FROM t UNION ALL SELECT a FROM u").rows.count == 3)
        #expect(try one.query("SELECT name FROM sqlite_temp_schema").rows == [[.text("u")]])
        try two.exec("DROP TABLE temp.t")
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(2)]])
    }

    /// SQLite itself compiles the statement again when the table with this name is another one.
    @Test("a statement needs the write lock as soon as it no longer writes to a TEMP table", arguments: [false, true])
    func statementLosesTemporaryTable(isPrepared: Bool) throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("PRAGMA busy_timeout = 0; CREATE TABLE t (a); CREATE TEMP TABLE t (a)")
        let sql = "INSERT INTO t VALUES (?)"
        let statement = isPrepared ? try one.prepare(sql).statementID : nil
        func insert(_ value: Int64) throws {
            if let statement {
                try one.exec(statement, [.integer(value)])
            } else {
                try one.exec(sql, [.integer(value)], timeout: .seconds(10))
            }
        }
        try one.exec("BEGIN IMMEDIATE")
        try insert(1)
        try one.exec("DROP TABLE temp.t")
        try insert(2)
        try one.exec("COMMIT")
        try two.exec("BEGIN IMMEDIATE")
        #expect(failure { try insert(3) }?.code == 5)
        try two.exec("COMMIT")
        try insert(4)
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(2)], [.integer(4)]])
    }

    /// The table may exist by now, and the row may have been deleted.
    @Test("a replaced leader does not return errors that depend on its old data")
    func errorsNeedLeadership() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a UNIQUE); INSERT INTO t VALUES (1)")
        let statements = [("SELECT * FROM u", 1), ("INSERT INTO u VALUES (1)", 1), ("INSERT INTO t VALUES (1)", 2067)]
        engine.log.change { $0.holdsLease = false }
        for (sql, code) in statements { #expect(failure { try session.query(sql) }?.code == UInt64(code), "\(sql)") }
        engine.log.change { $0.isReplaced = true }
        for (sql, _) in statements {
            #expect(failure { try session.query(sql) }?.code == FailureCode.leadershipLost, "\(sql)")
        }
        #expect(failure { try session.prepare("SELECT * FROM u") }?.code == FailureCode.leadershipLost)
    }

    @Test("a PRAGMA setting applies only to its session, and foreign keys are enabled by default")
    func pragmas() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE p (a INTEGER PRIMARY KEY); CREATE TABLE c (a REFERENCES p)")
        for session in [one, two] {
            #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
            #expect(failure { try session.exec("INSERT INTO c VALUES (7)") }?.code == 787)
        }
        // Some clients send a PRAGMA as a query.
        _ = try one.query("PRAGMA foreign_keys = OFF")
        #expect(try one.query("PRAGMA foreign_keys").rows == [[.integer(0)]])
        #expect(try one.query("SELECT foreign_keys FROM pragma_foreign_keys").rows == [[.integer(0)]])
        try one.exec("INSERT INTO c VALUES (7)")
        #expect(try two.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        #expect(try two.query("SELECT foreign_keys FROM pragma_foreign_keys").rows == [[.integer(1)]])
        #expect(failure { try two.exec("INSERT INTO c VALUES (8)") }?.code == 787)
        let prepared = try two.prepare("PRAGMA query_only = ON").statementID
        try two.exec(prepared)
        #expect(failure { try two.exec("DELETE FROM c") }?.code == 8)
        #expect(try two.query("PRAGMA query_only").rows == [[.integer(1)]])
        #expect(try one.query("PRAGMA query_only").rows == [[.integer(0)]])
        try one.exec("DELETE FROM c")
        #expect(try two.query("SELECT count(*) FROM c").rows == [[.integer(0)]])
    }

    @Test("statements survive schema changes, even if the number of columns changes", arguments: [false, true])
    func schemaChanges(prepared: Bool) throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try two.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        let sql = "SELECT * FROM t"
        let number = prepared ? try one.prepare(sql).statementID : 0
        func rows() throws -> Rows { prepared ? try one.query(number) : try one.query(sql) }
        #expect(try rows() == Rows(columns: ["a"], rows: [[.integer(1)]]))
        try two.exec("ALTER TABLE t ADD COLUMN b DEFAULT 2")
        #expect(try rows() == Rows(columns: ["a", "b"], rows: [[.integer(1), .integer(2)]]))
        try two.exec("ALTER TABLE t RENAME COLUMN a TO c")
        #expect(try rows() == Rows(columns: ["c", "b"], rows: [[.integer(1), .integer(2)]]))
        try two.exec("DROP TABLE t")
        #expect(failure { try rows() }?.message == "no such table: t")
        try two.exec("CREATE TABLE t (d)")
        #expect(try rows() == Rows(columns: ["d"], rows: []))
    }

    @Test("idle write connections close without losing the state of their sessions")
    func idleConnectionsClose() throws {
        let engine = try TestEngine { $0.maximumIdleWriters = 2 }
        let sessions = try (0..<6).map { _ in try engine.session() }
        try sessions[0].exec("CREATE TABLE t (a INTEGER PRIMARY KEY, b)")
        // A session with a TEMP table keeps its connection.
        try sessions[1].exec("CREATE TEMP TABLE u (a); INSERT INTO u VALUES (1)")
        for round in 0..<3 {
            for (number, session) in sessions.enumerated() {
                let result = try session.exec("INSERT INTO t (b) VALUES (?)", [.integer(Int64(number))])
                #expect(result.rowsAffected == 1)
                let expected = try session.query("SELECT max(a) FROM t").rows
                #expect([[.integer(result.lastInsertRowID)]] == expected, "round \(round)")
            }
        }
        #expect(try sessions[1].query("SELECT a FROM u").rows == [[.integer(1)]])
        for (number, session) in sessions.enumerated() where number != 1 {
            #expect(
                try session.query("SELECT last_insert_rowid(), changes(), total_changes()").rows
                    == [[.integer(Int64(13 + number)), .integer(1), .integer(3)]])
        }
    }

    @Test func reindexFindsTheIndexOfAnotherSession() throws {
        let engine = try TestEngine()
        let (first, second) = (try engine.session(), try engine.session())
        try first.exec("CREATE TABLE t (a)")
        try first.exec("REINDEX")
        // With this setting, SQLite omits the row from the index.
        try second.exec("CREATE INDEX i ON t (a) WHERE a LIKE 'a%'; PRAGMA case_sensitive_like = ON")
        try second.exec("INSERT INTO t VALUES ('Ada')")
        try first.exec("REINDEX")
        #expect(try first.query("PRAGMA integrity_check").rows == [[.text("ok")]])
    }
}
