import DqliteProtocol
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// A leadership transfer fails no short transaction after its BEGIN (rule 30).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct AdmissionTests {
    @Test(arguments: ["BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT s", "BEGIN; INSERT INTO t VALUES (0)"], [false, true])
    func beginWaitsForTheEndOfTheTransfer(sql: String, succeeds: Bool) throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        let session = try engine.steppedSession()
        try session.exec("CREATE TABLE t (a)")
        engine.engine.beginPause()
        let response = try session.startExec(sql)
        #expect(response.now.end == nil && engine.engine.isIdle)
        if succeeds { engine.engine.stepDown() } else { engine.engine.resumeWrites() }
        engine.runJobs()
        if succeeds {
            let error = try #require(failure { try TestSession.result(of: response) })
            #expect([FailureCode.notLeader, FailureCode.leadershipLost].contains(error.code))
            #expect(error.outcome == .notCommitted)
        } else {
            _ = try TestSession.result(of: response)
            try session.exec("INSERT INTO t VALUES (1); COMMIT")
        }
    }

    @Test func waitingBeginCanBeInterrupted() throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        let session = try engine.steppedSession()
        try session.exec("CREATE TABLE t (a)")
        engine.engine.beginPause()
        let response = try session.startExec("BEGIN")
        session.session.interrupt()
        engine.runJobs()
        #expect(failure { try TestSession.result(of: response) }?.code == FailureCode.interrupted)
        engine.engine.resumeWrites()
        try session.exec("BEGIN; COMMIT")
    }

    @Test func earlierTransactionGetsTheWriteLockAfterOtherWriters() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session(), try engine.session())
        try session.exec("CREATE TABLE t (a); BEGIN")
        let (database, isQuiet) = (session.session.database, Promise<Bool>())
        #expect(startThread { isQuiet.fulfil(engine.engine.pause(grace: .seconds(100), atMost: .seconds(100))) })
        while !database.state.withLock({ $0.admission.stage == .writers }) { sched_yield() }
        try other.exec("BEGIN IMMEDIATE")
        let insert = try session.prepare("INSERT INTO t VALUES (1)").statementID
        let response = try session.start(ExecRequest(statementID: insert))
        try other.exec("INSERT INTO t VALUES (2); COMMIT")
        _ = try TestSession.result(of: response)
        try session.exec("COMMIT")
        #expect(isQuiet.wait())
        #expect(try other.query("SELECT a FROM t").rows == [[.integer(2)], [.integer(1)]])
    }

    @Test func earlierTransactionOutlastsALongHolderOfTheWriteLock() throws {
        let engine = try TestEngine()
        let (session, holder) = (try engine.session(), try engine.session())
        try holder.exec("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (2)")
        try session.exec("PRAGMA busy_timeout = 100000; BEGIN")
        let response = try session.start(ExecSQLRequest(sql: "INSERT INTO t VALUES (1); COMMIT"))
        while !session.session.database.hasAdmittedWaiter { sched_yield() }
        #expect(engine.engine.pause(grace: .seconds(1), atMost: .seconds(4)))
        _ = try TestSession.result(of: response)
        #expect(failure { try holder.exec("COMMIT") }?.outcome == .notCommitted)
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)]])
    }
}
