import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// Transactions that do not wait for earlier ones until they end (rule 6).
@Suite(.exclusive) struct EarlyResponseTests {
    /// Returns an engine with an uncommitted row, and a session whose open transaction has read that row.
    private func afterEarlyRead() throws -> (TestEngine, TestSession) {
        let engine = try TestEngine.holdingCommits(after: "CREATE TABLE t (a UNIQUE)") { $0.respondsEarly = true }
        _ = try engine.session().startExec("INSERT INTO t VALUES (1)")
        engine.log.awaitProposal()
        let session = try engine.session()
        try session.exec("BEGIN IMMEDIATE")
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)]])
        return (engine, session)
    }

    /// Returns once the lane has run all earlier requests, and their sessions have released the write lock.
    private func passWriteLock(of engine: TestEngine) throws { try engine.session().exec("BEGIN IMMEDIATE") }

    @Test func transactionsShareOneEntry() throws {
        let (engine, first) = try self.afterEarlyRead()
        let before = engine.log.now.entries.count
        var commits = [try first.startExec("COMMIT")]
        let sessions = try (2...9).map { _ in try engine.session() }
        for (number, session) in zip(2...9, sessions) {
            try session.exec("BEGIN IMMEDIATE")
            #expect(try session.query("SELECT max(a) FROM t").rows == [[.integer(Int64(number - 1))]])
            try session.exec("INSERT INTO t VALUES (\(number))")
            commits.append(try session.startExec("COMMIT"))
        }
        try self.passWriteLock(of: engine)
        #expect(commits.allSatisfy { $0.now.end == nil })
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        for commit in commits { _ = try TestSession.result(of: commit) }
        #expect(engine.log.now.entries.count == before + 1)
    }

    static let endings = ["COMMIT", "ROLLBACK", "INSERT OR ROLLBACK INTO t VALUES (1)"]

    @Test(arguments: Self.endings) func endFailsIfTheRowsAreLost(_ ending: String) throws {
        let (engine, session) = try self.afterEarlyRead()
        let end = try session.startExec(ending)
        try self.passWriteLock(of: engine)
        #expect(end.now.end == nil)
        try engine.log.loseLeadership(engine.engine)
        #expect(failure { try TestSession.result(of: end) }?.code == FailureCode.leadershipLost)
    }

    @Test func rollbackSucceedsOnceTheRowsAreCommitted() throws {
        let (engine, session) = try self.afterEarlyRead()
        let end = try session.startExec("ROLLBACK")
        engine.log.commit()
        _ = try TestSession.result(of: end)
    }

    @Test func rollbackReportsAnEarlierLoss() throws {
        let (engine, session) = try self.afterEarlyRead()
        let statement = try session.prepare("SELECT 1")
        try engine.log.loseLeadership(engine.engine)
        try session.finalize(statement.statementID)
        #expect(failure { try session.exec("ROLLBACK") }?.code == FailureCode.leadershipLost)
        engine.log.lead(engine.engine)
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(0)]])
    }

    @Test func rollbackProvesThatTheNodeStillLeads() throws {
        let (engine, session) = try self.afterEarlyRead()
        engine.log.commit()
        engine.log.change { ($0.holdsLease, $0.isReplaced) = (false, true) }
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        #expect(failure { try session.exec("ROLLBACK") }?.code == FailureCode.leadershipLost)
    }

    @Test func otherClientsStillWait() throws {
        let (engine, early) = try self.afterEarlyRead()
        _ = try early.startExec("ROLLBACK")
        let session = try engine.session("test", .protobuf)
        try session.exec("BEGIN IMMEDIATE")
        let read = try session.startQuery("SELECT a FROM t")
        try engine.log.loseLeadership(engine.engine)
        #expect(failure { try session.rows(of: read) }?.code == FailureCode.leadershipLost)
    }
}
