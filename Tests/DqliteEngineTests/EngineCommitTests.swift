import DqliteProtocol
import DqliteRaft
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Responses and commits", .exclusive)
struct EngineCommitTests {
    private func engine(_ change: (inout EngineConfiguration) -> Void = { _ in }) throws -> TestEngine {
        try .holdingCommits(after: "CREATE TABLE t (a UNIQUE); INSERT INTO t VALUES (0)", change)
    }

    @Test("results, rows, and errors wait until the data that they reveal is committed")
    func responsesWaitForCommits() throws {
        let engine = try self.engine()
        let (one, two, reader) = (try engine.session(), try engine.session(), try engine.session())
        let insert = try one.startExec("INSERT INTO t VALUES (1)")
        engine.log.awaitProposal()
        // The responses to these statements depend on writes that could still be discarded.
        let conflict = try two.startExec("INSERT INTO t VALUES (1)")
        let returning = try engine.session().startQuery("INSERT INTO t VALUES (2) RETURNING a")
        let create = try engine.session().startExec("CREATE TABLE u (a)")
        let useless = try engine.session().startExec("DELETE FROM t WHERE a = 77")
        // Reads outside of transactions do not see the writes, and do not wait for them.
        #expect(try reader.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        #expect(failure { try reader.query("SELECT * FROM u") }?.code == 1)
        for sink in [insert, conflict, returning, create, useless] { #expect(sink.now.end == nil) }
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        #expect(insert.waitForEnd() == .result(ResultResponse(lastInsertRowID: 2, rowsAffected: 1)))
        guard case .failure(let error) = conflict.waitForEnd() else {
            throw EngineError(code: 999, message: "no conflict")
        }
        #expect(error.code == 2067)
        for sink in [returning, create, useless] { _ = sink.waitForEnd() }
        #expect(try reader.query("SELECT count(*) FROM t").rows == [[.integer(3)]])
    }

    @Test("transactions share the next batch while one batch is in flight")
    func transactionsShareBatches() throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        let reader = try engine.steppedSession()
        try reader.exec("CREATE TABLE t (a UNIQUE)")
        engine.log.change { $0.commitsImmediately = false }
        let before = engine.log.now.entries.count
        let sinks = try (0..<20).map { number in
            defer { engine.runJobs() }
            return try engine.session().startExec("INSERT INTO t VALUES (\(number))")
        }
        for committed in [1, 20] {
            engine.log.commit(1)
            engine.runJobs()
            #expect(sinks.count { $0.now.end != nil } == committed)
        }
        #expect(engine.log.now.entries.count - before == 2)
        #expect(try reader.query("SELECT count(*) FROM t").rows == [[.integer(20)]])
    }

    @Test("writes fail while the disk is full, and reads continue")
    func fullDisk() throws {
        let engine = try self.engine()
        engine.log.change { $0.commitsImmediately = true }
        let (one, two) = (try engine.session(), try engine.session())
        try two.exec("BEGIN")
        _ = try two.query("SELECT count(*) FROM t")
        engine.log.change { $0.refusal = .noSpace("no space left for the log: /data/log/spare") }
        let error = failure { try one.exec("INSERT INTO t VALUES (1)") }
        #expect(error?.code == 13)
        #expect(error?.outcome == .notCommitted)
        #expect(error?.message.contains("/data/log/spare") ?? false)
        #expect(try one.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        // The open transaction is rolled back, and its session gets the reason once.
        let lost = failure { try two.query("SELECT count(*) FROM t") }
        #expect(lost?.code == 516)
        #expect(lost?.message.contains("rolled back") ?? false)
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        engine.log.change { $0.refusal = nil }
        try one.exec("INSERT INTO t VALUES (1)")
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(2)]])
    }

    @Test("a batch is proposed again if the log's queue was full")
    func fullQueue() throws {
        let engine = try self.engine()
        let session = try engine.session()
        engine.log.change { $0.refusal = .queueFull }
        let sink = try session.startExec("INSERT INTO t VALUES (1)")
        engine.log.awaitProposal()
        engine.log.awaitProposal()
        #expect(sink.now.end == nil)
        engine.log.change {
            $0.refusal = nil
            $0.commitsImmediately = true
        }
        _ = try TestSession.result(of: sink)
    }

    @Test("a timeout during a commit leaves the outcome unknown, and an interrupt does not end the wait")
    func timeoutDuringCommit() throws {
        let engine = try self.engine()
        let session = try engine.session()
        // The timeout is long enough for the proposal, even on a busy machine.
        let sink = try session.startExec("INSERT INTO t VALUES (1)", timeout: .seconds(2))
        engine.log.awaitProposal()
        session.session.interrupt()
        guard case .failure(let error) = sink.waitForEnd() else { throw EngineError(code: 999, message: "no timeout") }
        #expect(error.code == 9)
        #expect(error.outcome == .unknown)
        // Commit the write whose outcome was reported as unknown.
        engine.log.commit()
        engine.log.forgetProposals()
        let other = try session.startExec("INSERT INTO t VALUES (2)")
        engine.log.awaitProposal()
        session.session.interrupt()
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        _ = try TestSession.result(of: other)
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(3)]])
    }

    @Test("a node that is not the leader rejects writes")
    func writesNeedLeader() throws {
        let engine = try TestEngine(leads: false)
        let session = try engine.session()
        #expect(failure { try session.exec("CREATE TABLE t (a)") }?.code == 10250)
        #expect(try session.query("SELECT 1").rows == [[.integer(1)]])
    }

    @Test("a transaction that exceeds the size limit fails with a message that names the limit")
    func maximumTransactionSize() throws {
        let engine = try TestEngine { $0.maximumTransactionSize = 1 << 20 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        let error = failure { try session.exec("INSERT INTO t VALUES (randomblob(2000000))") }
        #expect(error?.code == 13)
        #expect(error?.message.contains("1048576 bytes") ?? false, "\(error?.message ?? "")")
        try session.exec("INSERT INTO t VALUES (randomblob(500000))")
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
    }

    @Test("writers wait when the next batch reaches the size limit")
    func maximumBatchSize() throws {
        let engine = try self.engine { $0.maximumTransactionSize = 1 << 20 }
        let database = try engine.session().session.database
        var sinks = [try engine.session().startExec("INSERT INTO t VALUES (1)")]
        engine.log.awaitProposal()
        // Each INSERT uses more than half of the size limit, because the index stores the value a second time. Two of
        // them reach the limit, so the third one has to wait, regardless of the order in which the sessions write.
        for _ in 0..<3 { sinks.append(try engine.session().startExec("INSERT INTO t VALUES (randomblob(300000))")) }
        let limit = ContinuousClock.now + .seconds(30)
        while !database.lane.isHalted, ContinuousClock.now < limit { sched_yield() }
        #expect(database.lane.isHalted)
        #expect(sinks.allSatisfy { $0.now.end == nil })
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        for sink in sinks { _ = try TestSession.result(of: sink) }
    }

    @Test("short reads finish on the caller's thread, and long reads move to another thread")
    func shortReadsOnCallersThread() throws {
        let engine = try TestEngine()
        for encoding in [WireEncoding.dqlite, .protobuf] {
            let session = try engine.session("test", encoding)
            try session.exec("CREATE TABLE IF NOT EXISTS t (a INTEGER PRIMARY KEY); INSERT INTO t VALUES (NULL)")
            let short = "SELECT a FROM t WHERE a = 1"
            // The first runs compile and examine the statement on another thread.
            for _ in 0..<2 { #expect(try session.query(short).rows == [[.integer(1)]]) }
            // The session becomes idle shortly after the response arrives.
            while session.session.idleSince == nil { sched_yield() }
            #expect(try session.startQuery(short).now.end == .rows)
            let long =
                "WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c LIMIT 200000) SELECT sum(x) FROM c"
            for _ in 0..<3 { #expect(try session.query(long).rows == [[.integer(20_000_100_000)]]) }
            let many = "WITH RECURSIVE c (x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c LIMIT 50000) SELECT x FROM c"
            for _ in 0..<3 {
                let rows = try session.query(many).rows
                #expect(rows.count == 50_000)
                #expect(rows.last == [.integer(50_000)])
            }
            // In autocommit mode, writes never run on the caller's thread.
            try session.exec("INSERT INTO t VALUES (NULL)")
            #expect(try session.query("SELECT count(*) FROM t").rows.count == 1)
        }
    }
}
