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

@Suite("Endless statements", .exclusive)
struct EngineDurationTests {
    private static let endless = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT max(x) FROM n"

    @Test("an endless query fails when it reaches its maximum duration")
    func query() throws {
        let engine = try TestEngine { $0.maximumStatementDuration = .milliseconds(50) }
        let error = failure { try engine.session().query(Self.endless) }
        #expect(error?.code == 9)
        #expect(error?.message.contains("--maximum-statement-duration") ?? false)
    }

    @Test("an endless DELETE in autocommit mode releases the write lock after the maximum duration of a transaction")
    func writeLock() throws {
        let engine = try TestEngine { $0.maximumTransactionDuration = .seconds(1) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        let sink = try one.startExec("DELETE FROM t WHERE a = (\(Self.endless))")
        one.waitUntilWriting()
        try two.exec("INSERT INTO t VALUES (2)")
        #expect(failure { try TestSession.result(of: sink) }?.code == 516)
    }

    @Test("closing the session of an endless DELETE releases the write lock")
    func close() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        let sink = try one.startExec("DELETE FROM t WHERE a = (\(Self.endless))")
        one.waitUntilWriting()
        let next = try two.startExec("INSERT INTO t VALUES (2)")
        two.waitUntilQueued()
        one.close()
        #expect(failure { try TestSession.result(of: sink) }?.code == 9)
        _ = try TestSession.result(of: next)
    }
}

extension TestSession {
    /// Waits until the session holds the write lock.
    fileprivate func waitUntilWriting() {
        let limit = ContinuousClock.now + .seconds(30)
        while self.session.database.state.withLock({ $0.queue.holder?.owner }) != self.session.number {
            guard ContinuousClock.now < limit else {
                Issue.record("the session did not get the write lock")
                return
            }
            sched_yield()
        }
    }
}
