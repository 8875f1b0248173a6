import DqliteProtocol
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Sessions share read connections.
@Suite("Read connections", .exclusive)
struct EngineReaderTests {
    private static let table = "CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'one'), (2, 'two')"

    private func engine(_ change: (inout EngineConfiguration) -> Void = { _ in }) throws -> TestEngine {
        let engine = try TestEngine(change)
        try engine.session().exec(Self.table)
        return engine
    }

    /// Returns the number of compiled statements on each idle connection.
    private func idle(_ session: TestSession) -> [Int] {
        session.session.database.idleReaders.withLock { $0.all.map { $0.statements.count + $0.prepared.count } }
    }

    @Test("sessions that read one after the other share a connection and its compiled statements")
    func sharedConnection() throws {
        let engine = try self.engine()
        let sessions = try (0..<5).map { try engine.session("test", $0 % 2 == 0 ? .dqlite : .protobuf) }
        for session in sessions {
            #expect(try session.query("SELECT b FROM t WHERE a = ?", [.integer(2)]).rows == [[.text("two")]])
            let prepared = try session.prepare("SELECT a FROM t WHERE b = ?").statementID
            #expect(try session.query(prepared, [.text("one")]).rows == [[.integer(1)]])
            #expect(
                failure { try session.query(prepared) }?.code == 25, "the query used a parameter of the previous run")
        }
        #expect(self.idle(sessions[0]) == [2])
        for session in sessions { session.close() }
        let late = try engine.session()
        #expect(self.idle(late) == [2])
    }

    @Test("a slow result keeps its connection and its snapshot")
    func slowResult() throws {
        let engine = try self.engine { $0.partSize = 16 }
        let (slow, other) = (try engine.session(), try engine.session())
        let sink = CollectingSink(pausesAfterEachPart: true)
        _ = try slow.startQuery("SELECT b FROM t ORDER BY a", sink: sink)
        sink.wait { $0.pauses == 1 }
        #expect(self.idle(other) == [])
        try other.exec("UPDATE t SET b = 'new'")
        #expect(try other.query("SELECT b FROM t ORDER BY a").rows == [[.text("new")], [.text("new")]])
        #expect(self.idle(other) == [1])
        while sink.now.end == nil {
            let pauses = sink.now.pauses
            slow.session.resume()
            sink.wait { $0.end != nil || $0.pauses > pauses }
        }
        #expect(try slow.rows(of: sink).rows == [[.text("one")], [.text("two")]])
        #expect(self.idle(other) == [1, 1])
    }

    @Test("closed sessions and interrupted results return their connections, up to the idle limit")
    func idleConnections() throws {
        let engine = try self.engine {
            $0.partSize = 16
            $0.maximumIdleReaders = 2
        }
        let sessions = try (0..<4).map { _ in try engine.session() }
        let sinks = sessions.map { _ in CollectingSink(pausesAfterEachPart: true) }
        for (session, sink) in zip(sessions, sinks) {
            _ = try session.startQuery("SELECT b FROM t", sink: sink)
            sink.wait { $0.pauses == 1 }
        }
        sessions[0].close()
        let other = try engine.session()
        #expect(self.idle(other) == [1])
        for (session, sink) in zip(sessions, sinks).dropFirst() {
            session.session.interrupt()
            #expect(sink.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
        }
        #expect(self.idle(other) == [1, 1])
        #expect(try other.query("SELECT b FROM t").rows.count == 2)
    }

    @Test("a shared connection gives a session no additional permissions")
    func permissions() throws {
        let engine = try self.engine()
        let (full, stateless) = (try engine.session(), try engine.session(isStateless: true))
        let reading = try engine.session("file:test?mode=ro")
        for sql in ["PRAGMA foreign_keys = OFF", "PRAGMA query_only = OFF", "BEGIN", "SELECT count(*) FROM temp.t"] {
            // Compile the statement in a session that may run it, so that a shared connection may have it in its cache.
            _ = try? full.query(sql)
        }
        #expect(failure { try stateless.query("PRAGMA foreign_keys = OFF") }?.message.contains("session") == true)
        #expect(failure { try stateless.query("BEGIN") }?.message.contains("BEGIN needs a session") == true)
        #expect(failure { try reading.query("PRAGMA query_only = OFF") }?.message.contains("mode=ro") == true)
        // A rejected statement does not affect sessions that may run it.
        let another = try engine.session()
        _ = try another.query("PRAGMA foreign_keys = OFF")
        #expect(try another.query("PRAGMA foreign_keys").rows == [[.integer(0)]])
        #expect(try engine.session().query("PRAGMA foreign_keys").rows == [[.integer(1)]])
    }

    @Test("a session can prepare more statements than a connection keeps compiled")
    func statementCache() throws {
        let engine = try self.engine { $0.statementCacheCapacity = 1 }
        let session = try engine.session()
        let statements = try (0..<17).map { try session.prepare("SELECT b, \($0) FROM t WHERE a = ?").statementID }
        for _ in 0..<2 {
            for (number, statement) in statements.enumerated() {
                let rows = try session.query(statement, [.integer(1)]).rows
                #expect(rows == [[.text("one"), .integer(Int64(number))]])
            }
        }
        #expect(self.idle(session) == [4])
        // Statements that are not prepared do not evict prepared ones.
        for number in 0..<20 { #expect(try session.query("SELECT \(number)").rows == [[.integer(Int64(number))]]) }
        #expect(self.idle(session) == [8])
        // A statement that is too long for the cache works too.
        let list = Array(repeating: "1", count: StatementCache.maximumLength).joined(separator: ",")
        let long = try session.prepare("SELECT count(*) FROM t WHERE a IN (\(list))").statementID
        #expect(try session.query(long).rows == [[.integer(1)]])
        #expect(self.idle(session) == [8])
    }

    @Test("a statement that moves to the session's own connection returns the shared one first")
    func returnsSharedConnection() throws {
        let engine = try self.engine()
        let (one, two) = (try engine.session(), try engine.session())
        #expect(try one.query("SELECT foreign_keys FROM pragma_foreign_keys").rows == [[.integer(1)]])
        #expect(self.idle(two).count == 1)
        // While the INSERT waits for the write lock, it must not keep the read connection.
        try two.exec("BEGIN IMMEDIATE")
        let sink = try one.startQuery("INSERT INTO t (b) VALUES ('three') RETURNING a")
        one.waitUntilQueued()
        let limit = ContinuousClock.now + .seconds(30)
        while self.idle(two).isEmpty, ContinuousClock.now < limit { sched_yield() }
        #expect(self.idle(two).count == 1)
        try two.exec("ROLLBACK")
        #expect(try one.rows(of: sink).rows == [[.integer(3)]])
    }

    @Test("the last run of a statement decides whether the next one starts on the caller's thread")
    func lastRunDecides() throws {
        let engine = try self.engine()
        let session = try engine.session()
        let numbers = "WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c WHERE x < ?) SELECT"
        for (sql, reads) in [("\(numbers) count(*) FROM c", 1), ("\(numbers) x FROM c", 0)] {
            func isLong() throws -> Bool {
                let sql = Array(sql.utf8)
                return try session.session.database.idleReaders.withLock { idle in
                    let reader = try #require(idle.all.last)
                    return try #require(sql.withUnsafeBytes { reader.statements.statement(for: $0) }).isLong
                }
            }
            // A run with a few thousand rows exceeds the time budget of the caller's thread, so it counts as long.
            for count in [1, 40_000, 4000, 4000, 1] {
                let rows = try session.query(sql, [.integer(Int64(count))]).rows
                #expect(rows.count == (reads == 1 ? 1 : count))
                #expect(try isLong() == (count > 1), "\(sql) \(count)")
            }
            // On the caller's thread, the query ends before the call returns.
            let limit = ContinuousClock.now + .seconds(30)
            while session.session.idleSince == nil, ContinuousClock.now < limit { sched_yield() }
            let sink = try session.startQuery(sql, [.integer(1)])
            #expect(sink.now.end == .rows)
        }
    }
}
