import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("The write lock and finished statements", .exclusive)
struct EngineWriteLockTests {
    @Test("a write is committed and releases the write lock even if its result is not read")
    func unreadWrite() throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(200) }
        let (one, two) = (try engine.session("test", .protobuf), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        for (index, sql) in ["INSERT INTO t VALUES (1)", "INSERT INTO t SELECT 1 WHERE 0 RETURNING a"].enumerated() {
            let sink = try one.startQuery(sql, sink: CollectingSink(limit: -1))
            sink.wait { !$0.blocked.isEmpty }
            try two.exec("INSERT INTO t VALUES (2)")
            one.session.interrupt()
            guard case .failure(let error) = sink.waitForEnd() else {
                Issue.record("not interrupted")
                return
            }
            #expect(error.code == 9)
            // The second statement has changed nothing.
            #expect(error.outcome == (index == 0 ? .committed : .notCommitted))
            #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(Int64(index + 2))]])
        }
        // A read has no commit to report.
        let sink = try one.startQuery("SELECT 1 WHERE 0", sink: CollectingSink(limit: -1))
        sink.wait { !$0.blocked.isEmpty }
        one.session.interrupt()
        #expect(sink.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
    }

    @Test("a COMMIT whose result is not read reports the commit after a timeout")
    func unreadCommit() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)")
        let sink = try session.startQuery("COMMIT", timeout: .milliseconds(50), sink: CollectingSink(limit: -1))
        guard case .failure(let error) = sink.waitForEnd() else {
            Issue.record("not interrupted")
            return
        }
        #expect(error.code == 9)
        #expect(error.outcome == .committed)
        #expect(!error.message.contains("rolled back"))
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
    }

    @Test("inside a transaction, interrupting the result of a write does not undo the write")
    func unreadWriteInTransaction() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (a); BEGIN")
        let sink = try session.startQuery("INSERT INTO t VALUES (1)", sink: CollectingSink(limit: -1))
        sink.wait { !$0.blocked.isEmpty }
        session.session.interrupt()
        guard case .failure(let error) = sink.waitForEnd() else {
            Issue.record("not interrupted")
            return
        }
        #expect(error.outcome == .unknown)
        #expect(error.message.contains("part of the transaction"))
        try session.exec("COMMIT")
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
    }

    @Test("the end of a result waits until the sink can accept it")
    func blockedEnd() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        let sink = try session.startQuery("SELECT 1 AS a WHERE 0", sink: CollectingSink(limit: -1))
        sink.wait { !$0.blocked.isEmpty }
        sink.setLimit(100)
        session.session.resume()
        #expect(try session.rows(of: sink) == Rows(columns: ["a"], rows: []))
    }

    @Test("a statement that was compiled as a read waits for the write lock once it writes", arguments: [false, true])
    func recompiledStatement(prepared: Bool) throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(50) }
        let (one, two) = (try engine.session(), try engine.session())
        try two.exec("CREATE TABLE t (a)")
        let drop = "DROP TRIGGER IF EXISTS x"
        let create = "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END"
        let number = prepared ? try one.prepare(drop).statementID : 0
        func run() throws { _ = prepared ? try one.exec(number) : try one.exec(drop) }
        try run()
        try two.exec(create)
        try two.exec("BEGIN IMMEDIATE")
        // The error comes from the writer queue, not from SQLite's busy timeout.
        let error = failure { try run() }
        #expect(error?.code == 5)
        #expect(error?.message.contains("another session has been writing") ?? false, "\(error?.message ?? "")")
        try two.exec("COMMIT")
        try one.exec("BEGIN")
        try run()
        #expect(failure { try two.exec("INSERT INTO t VALUES (1)") }?.code == 5)
        try one.exec("COMMIT")
        #expect(try two.query("SELECT name FROM sqlite_schema WHERE type = 'trigger'").rows.isEmpty)
        // The same applies to Query, with and without recompilation.
        _ = try one.query("DROP TRIGGER IF EXISTS y")
        try two.exec("CREATE TRIGGER y AFTER INSERT ON t BEGIN SELECT 1; END")
        _ = try one.query("DROP TRIGGER IF EXISTS y")
        #expect(try two.query("SELECT name FROM sqlite_schema WHERE type = 'trigger'").rows.isEmpty)
    }

    @Test("with mode=ro, a statement that was compiled as a read cannot write")
    func readOnlyDatabase() throws {
        let engine = try TestEngine()
        let writer = try engine.session()
        try writer.exec("CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts4(a)")
        let session = try engine.session("file:test?mode=ro")
        try session.exec("DROP TRIGGER IF EXISTS x")
        try writer.exec("CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; INSERT INTO f VALUES ('a')")
        #expect(failure { try session.exec("DROP TRIGGER IF EXISTS x") }?.code == 8)
        #expect(failure { try session.query("SELECT optimize(f) FROM f LIMIT 1") }?.code == 23)
        #expect(failure { try session.exec("PRAGMA query_only = OFF") }?.code == 23)
        #expect(failure { try session.query("SELECT * FROM pragma_optimize") } != nil)
        #expect(try session.query("SELECT a FROM f WHERE f MATCH 'a'").rows == [[.text("a")]])
        #expect(try writer.query("SELECT count(*) FROM sqlite_schema WHERE type = 'trigger'").rows == [[.integer(1)]])
    }

    @Test("a write needs the write lock only if it changes more than TEMP objects")
    func temporaryWrites() throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(50) }
        let (one, two) = (try engine.session(), try engine.session())
        try two.exec("CREATE TABLE x (a); BEGIN IMMEDIATE")
        try one.exec("CREATE TEMP TABLE x (a); INSERT INTO x VALUES (?)", [.integer(1)])
        #expect(try one.query("UPDATE x SET a = 2 RETURNING a").rows == [[.integer(2)]])
        try one.exec("BEGIN; INSERT INTO x VALUES (3); ROLLBACK; DELETE FROM x WHERE a = 7")
        let insert = "INSERT INTO x VALUES (?)"
        try one.exec(insert, [.integer(4)])
        try one.exec("DROP TABLE temp.x")
        #expect(failure { try one.exec(insert, [.integer(5)]) }?.code == 5)
        try two.exec("COMMIT")
        try one.exec(insert, [.integer(6)])
        #expect(try two.query("SELECT a FROM x").rows == [[.integer(6)]])
        // This TEMP trigger writes to the database, so the INSERT into the TEMP table needs the write lock.
        try one.exec(
            "CREATE TEMP TABLE z (a); CREATE TEMP TRIGGER r AFTER INSERT ON z BEGIN INSERT INTO x VALUES (7); END")
        try two.exec("BEGIN IMMEDIATE")
        #expect(failure { try one.exec("INSERT INTO z VALUES (1)") }?.code == 5)
    }

    @Test("R*Tree and full-text search tables work after another session changes the schema")
    func virtualTables() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE VIRTUAL TABLE r USING rtree(i, a, b); CREATE VIRTUAL TABLE f USING fts5(a)")
        let reader = try engine.session("file:test?mode=ro")
        for index in 0..<3 {
            try two.exec("INSERT INTO r VALUES (?, 1, 2)", [.integer(Int64(index))])
            try two.exec("INSERT INTO f VALUES ('a')")
            for session in [one, reader] {
                #expect(try session.query("SELECT count(*) FROM r").rows == [[.integer(Int64(index + 1))]])
                #expect(try session.query("SELECT count(*) FROM f('a')").rows == [[.integer(Int64(index + 1))]])
            }
            try two.exec("CREATE TABLE t\(index) (a)")
        }
    }

    @Test(
        "a read can describe an R*Tree table that its connection has not used yet",
        arguments: [
            "SELECT count(*) = 3 FROM pragma_table_info('r')",
            "SELECT count(*) = 3 FROM sqlite_schema s, pragma_table_info(s.name) WHERE s.rootpage = 0",
            "SELECT ncol = 3 FROM pragma_table_list WHERE name = 'r'", "SELECT rtreecheck('r') = 'ok'",
        ])
    func describesRTree(sql: String) throws {
        let engine = try TestEngine()
        let (writer, reader) = (try engine.session(), try engine.session())
        try writer.exec("CREATE VIRTUAL TABLE r USING rtree(i, a, b)")
        #expect(try reader.query(sql).rows == [[.integer(1)]])
        try writer.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
        try reader.exec("BEGIN")
        #expect(try reader.query(sql).rows == [[.integer(1)]])
    }
}
