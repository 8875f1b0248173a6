import DequeModule
import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

@Suite("Transactions and writers", .exclusive)
struct EngineTransactionTests {
    @Test("other sessions see a transaction only after its commit")
    func isolation() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session("test", .protobuf))
        try one.exec("CREATE TABLE t (a)")
        try one.exec("BEGIN")
        try one.exec("INSERT INTO t VALUES (1)")
        #expect(try one.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(0)]])
        try one.exec("COMMIT")
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        try one.exec("BEGIN; DELETE FROM t; ROLLBACK")
        #expect(try one.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
    }

    @Test("a statement that is not valid does not open the snapshot of a transaction")
    func invalidStatement() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN")
        for sql in ["SELECT b FROM t", "INSERT INTO t VALUES (1, 2)", "SELECT"] {
            #expect(failure { try one.exec(sql) }?.code == FailureCode.error)
        }
        #expect(try one.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        try two.exec("INSERT INTO t VALUES (1)")
        // With an older snapshot, this would fail because the other session has written since.
        try one.exec("INSERT INTO t VALUES (2); COMMIT")
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(1)], [.integer(2)]])
    }

    @Test("writers run in the order of their requests")
    func writersRunInOrder() throws {
        let engine = try TestEngine { $0.maximumThreads = 2 }
        let first = try engine.session()
        try first.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, b)")
        try first.exec("BEGIN IMMEDIATE")
        // There are more writers than threads. This works because a waiting writer needs no thread.
        let others = try (0..<10).map { _ in try engine.session() }
        var sinks: [CollectingSink] = []
        for (index, other) in others.enumerated() {
            sinks.append(try other.startExec("INSERT INTO t (b) VALUES (?)", [.integer(Int64(index))]))
            other.waitUntilQueued()
        }
        #expect(try engine.session().query("SELECT count(*) FROM t").rows == [[.integer(0)]])
        #expect(sinks.allSatisfy { $0.now.end == nil })
        try first.exec("COMMIT")
        for sink in sinks { _ = try TestSession.result(of: sink) }
        #expect(try first.query("SELECT b FROM t ORDER BY a").rows == (0..<10).map { [.integer($0)] })
    }

    @Test("many sessions can write concurrently")
    func concurrentWriters() async throws {
        let engine = try TestEngine()
        try engine.session().exec("CREATE TABLE t (a)")
        let sessions = try (0..<20).map { _ in try engine.session() }
        let sinks = try sessions.map {
            try $0.startExec(Array(repeating: "INSERT INTO t VALUES (1)", count: 20).joined(separator: ";"))
        }
        for sink in sinks { _ = try TestSession.result(of: sink) }
        #expect(try engine.session().query("SELECT count(*) FROM t").rows == [[.integer(400)]])
    }

    @Test("a writer that times out learns how long it waited and how long the other session has been writing")
    func writeTimeout() throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(30) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        try two.exec("INSERT INTO t VALUES (1), (2)")
        try one.exec("BEGIN IMMEDIATE")
        let error = failure { try two.exec("INSERT INTO t VALUES (1)") }
        #expect(try two.query("SELECT changes(), total_changes()").rows == [[.integer(0), .integer(2)]])
        #expect(error?.code == 5)
        #expect(error?.outcome == .notCommitted)
        #expect(error?.message.hasPrefix("database is locked: another session has been writing for ") ?? false)
        #expect(error?.message.contains("waited ") ?? false)
        #expect(failure { try two.exec("BEGIN IMMEDIATE") }?.code == 5)
        try one.exec("ROLLBACK")
        try two.exec("INSERT INTO t VALUES (1)")
    }

    @Test("a deferred transaction that has read cannot write after another session changes its result")
    func staleSnapshot() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); INSERT INTO t VALUES (0); DELETE FROM t")
        try one.exec("BEGIN")
        _ = try one.query("SELECT * FROM t")
        try two.exec("INSERT INTO t VALUES (2)")
        let error = failure { try one.exec("INSERT INTO t VALUES (1)") }
        #expect(error?.code == 517)
        #expect(
            error?.message
                == "database is locked: another transaction committed since this one first read; "
                + "start it with BEGIN IMMEDIATE, or run it again")
        #expect(try one.query("SELECT changes()").rows == [[.integer(0)]])
        // The write lock is free although the transaction is still open.
        try two.exec("INSERT INTO t VALUES (3)")
        #expect(try one.query("SELECT * FROM t").rows == [])
        try one.exec("ROLLBACK")
        #expect(try one.query("SELECT count(*) FROM t").rows == [[.integer(2)]])
    }

    @Test("deferred and read-only transactions do not block writers")
    func readTransactions() throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(1) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        try one.exec("BEGIN; SAVEPOINT s; SELECT * FROM t")
        try two.exec("INSERT INTO t VALUES (2)")
        try one.exec("RELEASE s; COMMIT")
        // A failed statement does not release the write lock of its transaction.
        try one.exec("BEGIN IMMEDIATE")
        #expect(failure { try one.exec("INSERT INTO nowhere VALUES (1)") }?.code == 1)
        #expect(failure { try two.exec("INSERT INTO t VALUES (3)") }?.code == 5)
        try one.exec("COMMIT")
        try two.exec("INSERT INTO t VALUES (3)")
    }

    @Test("closing a session rolls back its transaction and releases the write lock")
    func closeRollsBack() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        try one.exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        let sink = try two.startExec("INSERT INTO t VALUES (2)")
        two.waitUntilQueued()
        one.close()
        _ = try TestSession.result(of: sink)
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(2)]])
        #expect(failure { try one.exec("SELECT 1") }?.code == 9)
        one.close()
    }

    @Test("constraint errors have extended codes and affect the transaction as in SQLite")
    func constraints() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p, n NOT NULL)")
        #expect(failure { try session.exec("INSERT INTO c VALUES (1, 1)") }?.code == 787)
        #expect(failure { try session.exec("INSERT INTO c VALUES (NULL, NULL)") }?.code == 1299)
        try session.exec("INSERT INTO p VALUES (1)")
        #expect(failure { try session.exec("INSERT INTO p VALUES (1)") }?.code == 1555)
        try session.exec("BEGIN; INSERT INTO p VALUES (2)")
        let error = failure { try session.exec("INSERT OR ROLLBACK INTO p VALUES (1)") }
        #expect(error?.code == 1555)
        #expect(error?.message == "UNIQUE constraint failed: p.id; the transaction was rolled back")
        #expect(failure { try session.exec("COMMIT") }?.message == "cannot commit - no transaction is active")
    }

    @Test("an idle transaction is rolled back, and the next request gets the reason")
    func idleTransaction() throws {
        let engine = try TestEngine { $0.transactionIdleLimit = .milliseconds(20) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        // This INSERT waits until the idle transaction is rolled back.
        try two.exec("INSERT INTO t VALUES (2)")
        let error = failure { try one.exec("INSERT INTO t VALUES (3)") }
        #expect(error?.code == 516)
        #expect(error?.message.hasPrefix("the transaction was rolled back because it was idle for 20 ms") ?? false)
        #expect(try one.query("SELECT a FROM t").rows == [[.integer(2)]])
    }

    @Test("a transaction that exceeds the maximum duration is rolled back, even while a statement runs")
    func longTransaction() throws {
        let engine = try TestEngine { $0.maximumTransactionDuration = .milliseconds(100) }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        try session.exec("BEGIN IMMEDIATE")
        let error = failure { try session.query(endless) }
        #expect(error?.code == 516)
        #expect(error?.message.contains("it was open for longer than 100 ms") ?? false)
        try session.exec("BEGIN; INSERT INTO t VALUES (1); COMMIT")
    }

    @Test(
        "a request that is stopped before its statement runs says once whether its transaction has ended",
        arguments: [false, true])
    func stoppedRequestDescribesTransaction(isHandover: Bool) throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        let session = try engine.steppedSession()
        try session.exec("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        // This request waits for a thread, because nothing runs the jobs of the engine.
        let response = try TestSession(session.session, .dqlite).startExec("DELETE FROM t")
        if isHandover { engine.engine.beginPause() } else { session.session.interrupt() }
        engine.runJobs()
        let error = try #require(failure { try TestSession.result(of: response) })
        #expect(error.message.ranges(of: "rolled back").count == (isHandover ? 1 : 0), "\(error.message)")
        #expect(try session.query("SELECT a FROM t").rows == (isHandover ? [] : [[.integer(1)]]))
    }

    @Test("VACUUM, ANALYZE, REINDEX, and PRAGMA optimize work")
    func maintenance() throws {
        let engine = try TestEngine()
        for isStateless in [false, true] {
            let session = try engine.session("test", .protobuf, isStateless: isStateless)
            try session.exec("CREATE TABLE IF NOT EXISTS t (a UNIQUE); INSERT OR IGNORE INTO t VALUES (1)")
            try session.exec("VACUUM")
            try session.exec("VACUUM; ANALYZE; REINDEX; PRAGMA optimize; PRAGMA incremental_vacuum")
            #expect(try session.query("VACUUM").rows == [])
            #expect(try session.query("PRAGMA integrity_check").rows == [[.text("ok")]])
        }
    }

    @Test("triggers can write to full-text search tables")
    func fullText() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(
            """
            CREATE TABLE t (id INTEGER PRIMARY KEY, a);
            CREATE VIRTUAL TABLE f USING fts5 (a, content = 't', content_rowid = 'id');
            CREATE TRIGGER i AFTER INSERT ON t BEGIN INSERT INTO f (rowid, a) VALUES (new.id, new.a); END;
            INSERT INTO t (a) VALUES ('the quick fox'), ('the slow fox');
            """)
        #expect(try session.query("SELECT rowid FROM f WHERE f MATCH 'slow'").rows == [[.integer(2)]])
    }
}

/// A query that never ends and returns no rows.
let endless = "WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c"
/// A query that returns rows forever.
let endlessRows = "WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c) SELECT x FROM c"

extension TestSession {
    /// Waits until the session is in the queue for the write lock.
    func waitUntilQueued() {
        let limit = ContinuousClock.now + .seconds(30)
        while !self.session.database.state.withLock({ state in
            state.queue.waiters.contains { $0.owner == self.session.number }
        }) {
            guard ContinuousClock.now < limit else {
                Issue.record("the session did not wait for the write lock")
                return
            }
            sched_yield()
        }
    }
}
