import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests a database that closes while the last write of a closed session is still on its way (rule 80).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct ClosingDatabaseTests {
    /// Starts a thread, and gives it a moment to reach a lock. If that is too short, the round only misses the race.
    private func start(_ body: @escaping @Sendable () -> Bool) -> Promise<Bool> {
        let (started, result): (Promise<Bool>, Promise<Bool>) = (Promise(), Promise())
        Thread.detachNewThread {
            started.fulfil(true)
            result.fulfil(body())
        }
        _ = started.wait()
        usleep(5000)
        return result
    }

    /// Linux hands a lock to its waiters in order, so the commit follows the closing thread's first look at the state.
    @Test(.realTime("the order in which the kernel hands over a lock"))
    func commitDuringTheDecisionKeepsTheDatabaseOpen() throws {
        for _ in 0..<5 {
            let engine: TestEngine = try .holdingCommits(after: "CREATE TABLE t (a)") { _ in }
            let database: Database = engine.engine.openDatabases[0]
            database.hastenCheckpoint()
            while database.state.withLock({ $0.oldestNeeded != nil }) || database.isUnsettled { usleep(1000) }
            _ = try engine.session().startExec("INSERT INTO t VALUES (1)")
            engine.log.awaitProposal()
            for session in engine.engine.openSessions { TestSession(session, .dqlite).close() }
            let closed: Promise<Bool> = database.overlayLock.withLock { _ in
                let (closed, committed): (Promise<Bool>, Promise<Bool>) = database.state.withLock { _ in
                    let closed: Promise<Bool> = self.start { database.closeIfComplete() != nil }
                    let committed: Promise<Bool> = self.start {
                        engine.log.commit()
                        return true
                    }
                    return (closed, committed)
                }
                _ = committed.wait()
                return closed
            }
            let isClosed: Bool = closed.wait()
            try #require(!isClosed)
            #expect(try engine.session().query("SELECT a FROM t").rows == [[.integer(1)]])
        }
    }

    @Test func fileStaysIfItHasGotContentSinceItWasSeenBlank() throws {
        let engine = try TestEngine()
        let session: TestSession = try engine.session()
        try session.exec("CREATE TABLE t AS SELECT 1 AS a")
        session.close()
        let database: Database = engine.engine.openDatabases[0]
        database.hastenCheckpoint()
        while database.state.withLock({ $0.oldestNeeded != nil }) || database.isUnsettled { usleep(1000) }
        engine.engine.state.withLock { engine.engine.removeBlank(database, &$0) }
        #expect(try engine.session().query("SELECT a FROM t").rows == [[.integer(1)]])
    }
}
