import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Stopping, pausing, and closing", .exclusive, .realTime("threads that race"))
struct EngineStopTests {
    @Test("an interrupt ends the running statement but not the next one", arguments: [endless, endlessRows])
    func interruptStatement(sql: String) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        for _ in 0..<20 {
            let sink = try session.startQuery(sql, sink: CollectingSink(keepsParts: false))
            session.session.interrupt()
            #expect(sink.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
            // The first statement has ended and the next one has not started, so these interrupts have no effect.
            session.session.interrupt()
            session.session.interrupt()
            #expect(try session.query("SELECT 1").rows == [[.integer(1)]])
        }
    }

    @Test("an interrupt ends all remaining statements of a request")
    func interruptRequest() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        let sql = Array(repeating: "INSERT INTO t VALUES (1)", count: 100_000).joined(separator: ";")
        let sink = try session.startExec(sql)
        session.session.interrupt()
        guard case .failure(let error) = sink.waitForEnd() else {
            Issue.record("not interrupted")
            return
        }
        #expect(error.code == 9)
        let rows = try session.query("SELECT count(*) FROM t").rows
        #expect(error.outcome == (rows == [[.integer(0)]] ? .notCommitted : .committed))
    }

    @Test("an interrupt ends the wait for the write lock")
    func interruptWaitForLock() throws {
        let engine = try TestEngine()
        let (one, two, three) = (try engine.session(), try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
        let sink = try two.startExec("INSERT INTO t VALUES (2)")
        two.waitUntilQueued()
        let last = try three.startExec("INSERT INTO t VALUES (3)")
        three.waitUntilQueued()
        two.session.interrupt()
        var expected = EngineError(code: 9, message: "interrupted")
        expected.awaitedWriteLock = true
        #expect(sink.waitForEnd() == .failure(expected))
        #expect(try two.query("SELECT 1").rows == [[.integer(1)]])
        try one.exec("COMMIT")
        _ = try TestSession.result(of: last)
        #expect(try one.query("SELECT a FROM t").rows == [[.integer(3)]])
    }

    @Test("an interrupt ends a paused result and undoes its uncommitted writes")
    func interruptPausedResult() throws {
        let engine = try TestEngine { $0.partSize = 64 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        let sink = try session.startQuery(endlessRows, sink: CollectingSink(pausesAfterEachPart: true))
        sink.wait { $0.pauses == 1 }
        session.session.interrupt()
        #expect(sink.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
        #expect(sink.now.partCount == 1)
        let numbers = (1...100).map(String.init).joined(separator: ",")
        let insert = "INSERT INTO t SELECT value FROM json_each('[\(numbers)]') RETURNING a"
        try session.exec("BEGIN")
        let second = try session.startQuery(insert, sink: CollectingSink(pausesAfterEachPart: true))
        second.wait { $0.pauses == 1 }
        session.session.interrupt()
        // Like sqlite3_reset, this keeps the changes.
        #expect(failure { try session.rows(of: second) }?.outcome == .unknown)
        #expect(try session.query("SELECT count(*), changes() FROM t").rows == [[.integer(100), .integer(100)]])
        try session.exec("ROLLBACK")
        // Outside of a transaction, the statement is committed before its rows are sent.
        let third = try session.startQuery(insert, sink: CollectingSink(pausesAfterEachPart: true))
        third.wait { $0.pauses == 1 }
        session.session.interrupt()
        guard case .failure(let error) = third.waitForEnd() else {
            Issue.record("not interrupted")
            return
        }
        #expect(error.code == 9)
        #expect(error.outcome == .committed)
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(100)]])
        try engine.session().exec("INSERT INTO t VALUES (1)")
    }

    @Test("an interrupt at any moment after the first part of a write only drops rows", arguments: ["", "TEMP"])
    func interruptedRowsOfWrite(kind: String) throws {
        let engine = try TestEngine { $0.partSize = 64 }
        let session = try engine.session()
        try session.exec(
            "CREATE \(kind) TABLE t AS WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 5000) "
                + "SELECT 0 AS a FROM s")
        if kind.isEmpty { try session.exec("BEGIN") }
        for _ in 0..<50 {
            let sink = try session.startQuery("UPDATE t SET a = a + 1 RETURNING a")
            sink.wait { $0.partCount > 0 }
            session.session.interrupt()
            _ = sink.waitForEnd()
        }
        if kind.isEmpty { try session.exec("COMMIT") }
        #expect(try session.query("SELECT DISTINCT a FROM t").rows == [[.integer(50)]])
    }

    @Test("another failure after the first part of a write ends its transaction, and the next request says so")
    func failedRowsOfWrite() throws {
        let engine = try TestEngine { $0.partSize = 64 }
        let session = try engine.session("test", .dqlite)
        try session.exec("CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)")
        let insert = "INSERT INTO t VALUES (zeroblob(99)), (zeroblob(99)), (zeroblob(99)), (char(0)) RETURNING a"
        #expect(failure { try session.query(insert) }?.message.contains("rolled back") == true)
        #expect(failure { try session.exec("INSERT INTO t VALUES (2)") }?.message.contains("rolled back") == true)
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(0)]])
    }

    @Test("a request can time out while it runs, is paused, or waits for the write lock or a thread")
    func timeouts() throws {
        let engine = try TestEngine {
            $0.maximumThreads = 1
            $0.maximumShortRead = .seconds(600)
            $0.partSize = 64
        }
        let session = try engine.session()
        let timeout = Duration.milliseconds(20)
        let expected = EngineError(
            code: 9, message: "interrupted: the request took longer than its timeout of 20 ms")
        #expect(failure { try session.query(endless, timeout: timeout) } == expected)
        let paused = try session.startQuery(
            endlessRows, timeout: timeout, sink: CollectingSink(pausesAfterEachPart: true))
        #expect(paused.waitForEnd() == .failure(expected))
        try session.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
        let other = try engine.session()
        var lockedOut = expected
        lockedOut.awaitedWriteLock = true
        #expect(failure { try other.exec("INSERT INTO t VALUES (1)", timeout: timeout) } == lockedOut)
        // Keep the only reader thread busy, so that the other request never starts. Writers have threads of their own.
        let reader = try engine.session()
        let running = try reader.startQuery(endless)
        #expect(failure { try other.query("SELECT 1", timeout: timeout) } == expected)
        reader.session.interrupt()
        _ = running.waitForEnd()
        #expect(try other.query("SELECT 1", timeout: .seconds(30)).rows == [[.integer(1)]])
        try session.exec("ROLLBACK")
    }

    @Test("an interrupted request that waits for a thread ends immediately")
    func interruptsWaitingRequest() throws {
        let engine = try TestEngine {
            $0.maximumThreads = 1
            $0.maximumShortRead = .seconds(600)
        }
        let running = try engine.session().startQuery(endless)
        let session = try engine.session()
        let waiting = try session.startQuery("SELECT 1")
        session.session.interrupt()
        #expect(waiting.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
        #expect(running.now.end == nil)
    }

    @Test("while a large result is paused, the engine writes no further rows")
    func pausedResult() throws {
        let engine = try TestEngine()
        for encoding in [WireEncoding.dqlite, .protobuf] {
            let session = try engine.session("test", encoding)
            let sink = try session.startQuery(
                """
                WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c LIMIT 100000)
                SELECT x, zeroblob(1000) FROM c
                """, sink: CollectingSink(pausesAfterEachPart: true, keepsParts: false))
            var seen = 0
            while true {
                let state = sink.wait { $0.end != nil || $0.pauses > seen }
                seen = state.pauses
                if state.end != nil { break }
                // The engine paused after this part and has not started to write the next one.
                #expect(state.part.isEmpty && state.partCount == seen)
                session.session.resume()
            }
            #expect(sink.now.end == .rows)
            #expect(sink.now.byteCount > 100_000_000)
            #expect(sink.now.partCount > 1500)
            // The limit is the requested part size plus the word that ends a part.
            #expect(sink.now.largestPart <= 65_536 + 8)
        }
    }

    @Test("a paused result occupies no thread")
    func pausedResultsNeedNoThread() throws {
        let engine = try TestEngine {
            $0.maximumThreads = 2
            $0.partSize = 64
        }
        let sessions = try (0..<10).map { _ in try engine.session() }
        let sinks = try sessions.map { try $0.startQuery(endlessRows, sink: CollectingSink(pausesAfterEachPart: true)) }
        for sink in sinks { sink.wait { $0.pauses == 1 } }
        #expect(try engine.session().query("SELECT 1").rows == [[.integer(1)]])
        for session in sessions { session.close() }
        for sink in sinks { #expect(sink.now.ends == 1) }
    }

    @Test("a part never exceeds its limit, and a row that does not fit waits")
    func partLimits() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        let sql = "SELECT 'abcdefghij' AS c FROM (VALUES (1), (2), (3), (4), (5))"
        let sink = CollectingSink(limit: 10)
        _ = try session.startQuery(sql, sink: sink)
        // The column name takes 3 bytes, the row takes 14 bytes, and the end of the part takes 2 bytes.
        sink.wait { $0.blocked == [19] }
        session.session.resume()
        sink.wait { $0.blocked == [19, 19] }
        sink.setLimit(35)
        session.session.resume()
        #expect(sink.waitForEnd() == .rows)
        #expect(sink.now.parts.map(\.count) == [33, 30, 14])
        #expect(try session.decode(sink.now.parts).rows.count == 5)
        let blocked = CollectingSink(limit: 0)
        _ = try session.startQuery(sql, sink: blocked)
        blocked.wait { !$0.blocked.isEmpty }
        session.session.interrupt()
        #expect(blocked.waitForEnd() == .failure(EngineError(code: 9, message: "interrupted")))
    }

    @Test("an unread result that holds the write lock times out, and other sessions can write")
    func unreadResultTimesOut() throws {
        let engine = try TestEngine {
            $0.partSize = 64
            $0.transactionIdleLimit = .milliseconds(20)
        }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        let numbers = (1...100).map(String.init).joined(separator: ",")
        let insert = "INSERT INTO t SELECT value FROM json_each('[\(numbers)]') RETURNING a"
        try one.exec("BEGIN")
        let sink = try one.startQuery(insert, sink: CollectingSink(pausesAfterEachPart: true))
        sink.wait { $0.pauses == 1 }
        try two.exec("INSERT INTO t VALUES (0)")
        guard case .failure(let error) = sink.waitForEnd() else {
            Issue.record("the result did not time out")
            return
        }
        #expect(error.code == 516)
        // The client may have skipped that error together with the rows.
        #expect(failure { try one.exec("INSERT INTO t VALUES (1)") }?.code == 516)
        #expect(try one.query("SELECT DISTINCT a FROM t").rows == [[.integer(0)]])
    }

    @Test("rows of an autocommit write are held until the commit and do not block other writers")
    func heldRows() throws {
        let engine = try TestEngine {
            $0.partSize = 64
            $0.maximumHeldResult = 20_000
        }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        let numbers = (1...100).map(String.init).joined(separator: ",")
        let insert = "INSERT INTO t SELECT value FROM json_each('[\(numbers)]') RETURNING a"
        let sink = try one.startQuery(insert, sink: CollectingSink(pausesAfterEachPart: true))
        sink.wait { $0.pauses == 1 }
        // The write lock is free, although the client has not read all rows yet.
        try two.exec("DELETE FROM t WHERE a = 1")
        var seen = 1
        while true {
            one.session.resume()
            let state = sink.wait { $0.end != nil || $0.pauses > seen }
            seen = state.pauses
            if state.end != nil { break }
        }
        #expect(try one.rows(of: sink).rows == (1...100).map { [.integer($0)] })
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(99)]])
        let tooMany = "INSERT INTO t SELECT value FROM json_each('[\(numbers)]') RETURNING zeroblob(1000)"
        let error = failure { try one.query(tooMany) }
        #expect(error?.code == 18)
        #expect(error?.outcome == .notCommitted)
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(99)]])
    }

    @Test("closing a session in any state ends its request exactly once")
    func closeInAnyState() throws {
        let engine = try TestEngine { $0.partSize = 64 }
        let writer = try engine.session()
        try writer.exec("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        for round in 0..<30 {
            let session = try engine.session()
            let sink: CollectingSink
            switch round % 6 {
            case 0: sink = try session.startQuery(endless)
            case 1: sink = try session.startQuery(endlessRows, sink: CollectingSink(keepsParts: false))
            case 2:
                sink = try session.startQuery(endlessRows, sink: CollectingSink(pausesAfterEachPart: true))
                sink.wait { $0.pauses == 1 }
            case 3: sink = try session.startExec("INSERT INTO t VALUES (2)")
            case 4:
                sink = try session.startExec("INSERT INTO t VALUES (2)")
                session.waitUntilQueued()
            default: sink = try session.startQuery("SELECT 1")
            }
            session.close()
            #expect(sink.now.ends == 1)
        }
        try writer.exec("COMMIT")
        #expect(try engine.session().query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("closing the engine closes all sessions")
    func closeEngine() throws {
        let engine = try TestEngine()
        let sessions = try (0..<5).map { try engine.session("test\($0)") }
        try sessions[0].exec("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        let sinks = try sessions[1...].map { try $0.startQuery(endless) }
        let paused = try sessions[0].startQuery(endlessRows, sink: CollectingSink(pausesAfterEachPart: true))
        paused.wait { $0.pauses == 1 }
        engine.engine.close()
        for sink in sinks + [paused] { #expect(sink.now.ends == 1) }
        #expect(throws: EngineError.self) { try engine.session() }
        #expect(engine.engine.pool.threads == 0)
        engine.engine.close()
        let again = try TestEngine(after: engine) { $0.maximumThreads = 1 }
        #expect(try again.session("test0").query("SELECT count(*) FROM t").rows == [[.integer(0)]])
    }

    @Test("a request is rejected if too many requests wait for a thread, and the waiting requests still run")
    func tooManyRequests() throws {
        let engine = try TestEngine {
            $0.callerMayRunSQL = { false }
            $0.maximumThreads = 1
            $0.maximumShortRead = .seconds(600)
            $0.maximumWaitingRequests = 2
        }
        let busy = try engine.session()
        let running = try busy.startQuery(endlessRows, sink: CollectingSink(keepsParts: false))
        running.wait { $0.partCount > 0 }
        let waiting = try (0..<2).map { _ in try engine.session().startQuery("SELECT 1") }
        let refused = try engine.session().startQuery("SELECT 1")
        guard case .failure(let error) = refused.waitForEnd() else {
            Issue.record("the request was accepted")
            return
        }
        #expect(error.code == 5)
        #expect(error.message.contains("too many requests are waiting"))
        busy.session.interrupt()
        for sink in waiting { #expect(sink.waitForEnd() == .rows) }
    }

    @Test("a request is rejected while another request of the same session runs")
    func overlappingRequests() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let running = try session.startQuery(endless)
        #expect(failure { try session.query("SELECT 1") }?.code == 21)
        session.session.interrupt()
        _ = running.waitForEnd()
        #expect(try session.query("SELECT 1").rows == [[.integer(1)]])
    }

    @Test("long queries do not delay other sessions while threads are available")
    func longQueries() throws {
        let engine = try TestEngine { $0.maximumThreads = 6 }
        let sessions = try (0..<3).map { _ in try engine.session() }
        let sinks = try sessions.map { try $0.startQuery(endless) }
        #expect(try engine.session().query("SELECT 1").rows == [[.integer(1)]])
        for session in sessions { session.session.interrupt() }
        for sink in sinks { _ = sink.waitForEnd() }
    }
}
