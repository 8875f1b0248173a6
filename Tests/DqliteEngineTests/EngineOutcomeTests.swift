import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// The reported outcomes of writes, and the engine's state after failures and leadership changes.
@Suite("Outcomes", .exclusive)
struct EngineOutcomeTests {
    private func engine(_ change: (inout EngineConfiguration) -> Void = { _ in }) throws -> TestEngine {
        try .holdingCommits(after: "CREATE TABLE t (a UNIQUE)", change)
    }

    @Test(
        "if the second statement of a request fails, the error says that the first one is committed"
    )
    func failureAfterCommit() throws {
        let engine = try self.engine()
        let session = try engine.session()
        let sink = try session.startExec("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
        engine.log.awaitProposal()
        engine.log.change { $0.refusal = .noSpace("no space left") }
        engine.log.commit()
        guard case .failure(let error) = sink.waitForEnd() else { throw EngineError(code: 999, message: "no failure") }
        #expect(error.code == 13)
        #expect(error.outcome == .committed)
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test(
        "an error after which SQLite keeps some rows says that they are committed",
        arguments: ["INSERT OR FAIL INTO t VALUES (1), (2), (1)", "INSERT INTO v VALUES (1)"])
    func keptRows(sql: String) throws {
        let engine = try self.engine()
        engine.log.change { $0.commitsImmediately = true }
        let session = try engine.session()
        try session.exec("CREATE VIEW v AS SELECT a FROM t")
        try session.exec(
            """
            CREATE TRIGGER r INSTEAD OF INSERT ON v BEGIN
                INSERT INTO t VALUES (1), (2);
                SELECT RAISE(FAIL, 'no');
            END
            """)
        #expect(failure { try session.exec(sql) }?.outcome == .committed)
        #expect(try session.query("SELECT a FROM t ORDER BY a").rows == [[.integer(1)], [.integer(2)]])
        #expect(failure { try session.exec("INSERT INTO t VALUES (3), (1)") }?.outcome == .notCommitted)
        #expect(failure { try session.exec("INSERT OR FAIL INTO t VALUES (1), (3)") }?.outcome == .notCommitted)
    }

    @Test("if leadership is lost while rows that OR FAIL keeps are in flight, the outcome is unknown")
    func leadershipLostWithKeptRows() throws {
        let engine = try self.engine()
        let session = try engine.session()
        let sink = try session.startExec("INSERT OR FAIL INTO t VALUES (1), (1)")
        engine.log.awaitProposal()
        try engine.log.loseLeadership(engine.engine, keeping: 1)
        guard case .failure(let error) = sink.waitForEnd() else { throw EngineError(code: 999, message: "no failure") }
        #expect(error.outcome == .unknown)
    }

    @Test("if leadership is lost while the first statement is in flight, the outcome is unknown")
    func leadershipLostInFlight() throws {
        let engine = try self.engine()
        let session = try engine.session()
        let sink = try session.startExec("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
        engine.log.awaitProposal()
        try engine.log.loseLeadership(engine.engine, keeping: 1)
        guard case .failure(let error) = sink.waitForEnd() else { throw EngineError(code: 999, message: "no failure") }
        #expect(error.outcome == .unknown)
    }

    @Test("a database exists even if the session that created it closed before the first commit")
    func creatorCloses() throws {
        let engine = try self.engine()
        let creator = try engine.session("new")
        _ = try creator.startExec("CREATE TABLE a (b)")
        engine.log.awaitProposal()
        creator.close()
        // Until the commit, the database cannot be opened with mode=ro. The attempt must not discard the pending
        // creation.
        #expect(
            failure {
                try engine.engine.openSession(database: "file:new?mode=ro", encoding: .dqlite, isStateless: false)
            } != nil)
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        let session = try engine.session("new")
        try session.exec("INSERT INTO a VALUES (1)")
        #expect(try session.query("SELECT b FROM a").rows == [[.integer(1)]])
    }

    @Test("after a timeout, the next read in the transaction waits for the same commit")
    func readAfterTimeout() throws {
        let engine = try self.engine()
        let (one, two) = (try engine.session(), try engine.session())
        let insert = try one.startExec("INSERT INTO t VALUES (1)")
        engine.log.awaitProposal()
        try two.exec("BEGIN")
        for _ in 0..<2 {
            let error = failure { try two.query("SELECT a FROM t", timeout: .milliseconds(30)) }
            #expect(error?.code == 9)
        }
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        _ = try TestSession.result(of: insert)
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(1)]])
        #expect(try two.query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("a read on the committed view continues after the session's overlay is discarded")
    func readSurvivesOverlay() throws {
        let engine = try self.engine()
        let session = try engine.session("test", .protobuf)
        engine.log.change { $0.commitsImmediately = true }
        try session.exec("INSERT INTO t VALUES (1), (2), (3)")
        let sink = CollectingSink(limit: 10)
        _ = try session.startQuery("SELECT 'abcdefghij' AS c FROM t", sink: sink)
        sink.wait { !$0.blocked.isEmpty }
        try engine.log.loseLeadership(engine.engine)
        engine.log.lead(engine.engine)
        sink.setLimit(100)
        session.session.resume()
        #expect(try session.rows(of: sink).rows.count == 3)
    }

    @Test("after a view changes to read the last inserted rowid, it runs on the session's own connection")
    func viewReadsRowID() throws {
        let engine = try self.engine()
        engine.log.change { $0.commitsImmediately = true }
        let (one, two) = (try engine.session(), try engine.session())
        try two.exec("INSERT INTO t VALUES (1), (2), (3); CREATE VIEW v AS SELECT 7 AS x")
        #expect(try one.query("SELECT x FROM v").rows == [[.integer(7)]])
        let prepared = try one.prepare("SELECT x FROM v")
        #expect(try one.query(prepared.statementID).rows == [[.integer(7)]])
        try one.exec("INSERT INTO t VALUES (4)")
        try two.exec("DROP VIEW v; CREATE VIEW v AS SELECT last_insert_rowid() AS x; INSERT INTO t VALUES (5)")
        #expect(try one.query("SELECT x FROM v").rows == [[.integer(4)]])
        #expect(try one.query(prepared.statementID).rows == [[.integer(4)]])
        #expect(try two.query("SELECT x FROM v").rows == [[.integer(5)]])
    }

    @Test("the end of an earlier term does not affect the current overlay")
    func endOfEarlierTerm() throws {
        let engine = try self.engine()
        engine.log.change { $0.commitsImmediately = true }
        let session = try engine.session()
        session.session.database.doomOverlay(.leadershipLost, generation: 0, endingTerm: .zero)
        try session.exec("INSERT INTO t VALUES (1)")
        let generation = session.session.database.generation
        session.session.database.doomOverlay(.leadershipLost, generation: generation - 1, endingTerm: .zero)
        #expect(session.session.database.generation == generation)
    }

    @Test("the number of scheduled alarms does not grow with writes and checkpoints")
    func alarmCount() throws {
        let engine = try TestEngine { $0.checkpointPages = 1 }
        let sessions = try (0..<4).map { _ in try engine.session() }
        try sessions[0].exec("CREATE TABLE t (a)")
        for _ in 0..<200 {
            let sinks = try sessions.map { try $0.startExec("INSERT INTO t VALUES (1)") }
            for sink in sinks { _ = try TestSession.result(of: sink) }
        }
        #expect(engine.engine.clock.count <= 10)
    }

    @Test("a waiter is removed after its commit, even while other waiters remain")
    func passedWaiters() throws {
        let session = try self.engine().session().session
        var gates = Gates()
        for sequence in 1...UInt64(1000) {
            gates.insert(.init(sequence: sequence, session: session, ticket: sequence))
            #expect(gates.take(through: sequence - 1).map(\.sequence) == (sequence == 1 ? [] : [sequence - 1]))
        }
        #expect(gates.waiters.count <= 2)
        #expect(gates.take(above: 0).map(\.sequence) == [1000])
    }
}
